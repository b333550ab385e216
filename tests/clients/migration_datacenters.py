"""Migrates two WAN-federated datacenters into two meshes, and peers these as siblings.

The secondary does not replicate tokens. Both have a host of the same name, so the same rules apply to each.
"""

import pathlib

from access_matrix import AccessMatrix, create_rules, create_token, create_tokens, grant_anonymous
from access_probes import KEYS, NODE_ADDRESSES, Probe, for_both, get, read_all, rule
from harness import expect
from migration_site import MASTER, MigrationSite, acl_settings, eventually

HOST = "host-1"


def remote_probes(datacenter):
    return [*for_both(*(f"{path}dc={datacenter}" for path in (
                "health/service/@-svc?", "catalog/node/@-node?", "kv/@-dir/?recurse&"))),
            *get(f"catalog/services?dc={datacenter}"), *for_both("query/@-failover/execute"),
            *(Probe("PUT", f"kv/{key}?dc={datacenter}", b"1") for key in KEYS)]


def expect_imports(host, datacenter):
    rows = host.api("GET", f"health/service/sec-svc?dc={datacenter}")
    nodes = sorted(row["Node"]["Node"] for row in rows)
    peerings = host.api("GET", "peerings")
    expect(nodes == [HOST, *NODE_ADDRESSES], f"instances on {nodes}; peerings: {peerings}")
    return True


class Datacenters:
    chained = True

    def __init__(self, build, folder):
        self.primary = MigrationSite(build, folder, [HOST])
        self.secondary = MigrationSite(build, folder, [HOST], "dc2", 100)
        self.running = self.secondary.running = self.primary.running
        self.pairs = [(self.primary, "dc2"), (self.secondary, "dc1")]

    def steps(self):
        return [self.record, self.plan, self.secondary_snapshot, self.stalled_replication, self.migrate,
                self.peer, self.compare]

    def end(self):
        self.primary.end()

    def begin(self):
        version = self.primary.start_consul_server()
        self.tokens = create_tokens(self.primary.old, HOST)
        create_rules(self.primary.old)
        self.token_without_acl = create_token(self.primary.old, "without-acl",
                                              read_all("service") + 'operator = "read"')
        grant_anonymous(self.primary.old, "discovery")
        self.primary.old.api("PUT", "config", {"Kind": "service-resolver", "Name": "db",
                                               "Failover": {"*": {"Datacenters": ["dc1", "dc2"]}}})
        # Consul's secondary responds erratically to the primary's local token, so `migrate` checks that one.
        global_tokens = {name: secret for name, secret in self.tokens.items() if name != "local"}
        self.secondary.start_consul_server(acl=acl_settings({"replication": MASTER}),
                                           retry_join_wan=[self.primary.old.address])
        for site, other in self.pairs:
            host = site.hosts[0]
            host.configure()
            site.start_consul(host)
            tokens = self.tokens if site is self.primary else global_tokens
            site.matrix = AccessMatrix(host, tokens, extra_probes=remote_probes(other), extra_names=[
                f"pub-svc.service.{other}.consul", f"sec-svc.service.{other}.consul",
                "pub-failover.query.consul"])
            site.matrix.create_data()
        self.create_failover_queries()
        return version

    def create_failover_queries(self):
        for (site, other), own, remote in zip(self.pairs, ("east", "west"), ("west", "east")):
            for side in ("pub", "sec"):
                site.old.api("PUT", "catalog/register", {
                    "Node": f"{side}-node", "SkipNodeUpdate": True, "Address": "unused",
                    "Service": {"Service": f"{side}-{own}", "Port": 80}})
                site.old.api("POST", "query", {"Name": f"{side}-failover", "Service": {
                    "Service": f"{side}-{remote}", "Failover": {"Datacenters": [other]}}})

    def record(self):
        for site, _ in self.pairs:
            eventually("failover", lambda: site.old.api("GET", "query/pub-failover/execute")["Nodes"])
            site.matrix.await_instances()
        return [site.matrix.record() for site, _ in self.pairs]

    def plan(self):
        for site, other in self.pairs:
            site.create_mesh()
            site.expect_findings((f"note: datacenter {other}", f"?dc={other}"),
                                 ("note: replication", "intentions"),
                                 ("note: query pub-failover", "peerings"),
                                 ("note: entry service-resolver/db", f"routes to {other} once"),
                                 *([("note: tokens", "read from dc1")] if site is self.secondary else []))
            site.expect_untouched()

    def secondary_snapshot(self):
        file = pathlib.Path(self.secondary.old.folder, "backup.snap")
        file.write_bytes(self.secondary.old.call("GET", "snapshot")[2])
        self.secondary.expect_findings(("blocker: tokens", "secondary"), ("note: datacenter dc1", "WAN"),
                                       ("note: autopilot records", "skipped"), words=[str(file)], status=1)
        self.secondary.ctl("migrate", "import", "--skip-unsupported", str(file), status=1)
        self.secondary.expect_untouched()

    def stalled_replication(self):
        """The secondary lists a new global token, but never receives the policy that limits it."""
        # Consul's secondary deletes the intentions and entries that its replication token cannot read.
        self.secondary.old.api("PUT", "agent/token/replication", {"Token": self.token_without_acl})
        for name in ("flush", "late"):  # the first change ends the replicator's pending query
            create_token(self.primary.old, name, rule("key_prefix", "pub-dir/", "deny"))
            eventually("replication fails", lambda: not self.secondary.old.api(
                "GET", "acl/replication")["LastError"].startswith("0001"))
        expect("late" not in [policy["Name"] for policy in self.secondary.old.api("GET", "acl/policies")],
               "the policy was replicated")
        self.limited = self.primary.old.api(
            "PUT", "acl/token", {"Policies": [{"Name": "key-reader"}, {"Name": "late"}]})["SecretID"]

    def migrate(self):
        for site in (self.secondary, self.primary):
            site.import_and_sync()
            site.move_hosts()
            site.cut_over()
            statuses = [site.new.call("GET", f"kv/{KEYS[0]}", token=secret)[0]
                        for secret in (self.tokens["key-reader"], self.limited)]
            expect(statuses == [200, 403], f"global tokens in {site.new.datacenter}: {statuses}")
        statuses = [site.new.call("GET", f"kv/{KEYS[0]}", token=self.tokens["local"])[0]
                    for site, _ in self.pairs]
        expect(statuses == [200, 403], f"the primary's local token in dc1 and dc2: {statuses}")

    def peer(self):
        for site, _ in self.pairs:
            site.ctl("acl", "role", "set", "sibling", "--policy", "global-management")
        flags = ("--mode", "sibling", "--role", "sibling")
        file = self.secondary.new.folder / "peering.token"
        file.write_text(self.primary.ctl("peer", "token", "dc2", *flags))
        self.secondary.ctl("peer", "join", "dc1", "--token-file", str(file), *flags)
        for site, other in self.pairs:
            host = site.hosts[0]
            eventually(f"imports from {other}", lambda: expect_imports(host, other))
            eventually("failover", lambda: host.api("GET", "query/pub-failover/execute")["Nodes"])
            eventually("forwarding", lambda: host.api("GET", f"kv/{KEYS[0]}?dc={other}"))

    def compare(self):
        return [site.matrix.compare() for site, _ in self.pairs]
