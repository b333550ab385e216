"""Migrates a real Consul with ACLs, 10,000 keys and five hosts, while sync is killed and data changes."""

import base64
import concurrent.futures
import http.server
import json
import pathlib
import random
import signal
import threading
import time

from harness import expect, run, wait_until
from migration_site import ANONYMOUS, MASTER, Machine, MigrationSite, eventually

KEYS = 10_000
APP_RULES = 'key_prefix "app/" { policy = "write" } session_prefix "" { policy = "write" }'
DNS_RULES = " ".join(f'{kind}_prefix "" {{ policy = "read" }}' for kind in ("node", "service", "query"))


class SlowHealth(http.server.BaseHTTPRequestHandler):
    """The delay keeps a moved instance critical for a while, which the hold has to cover."""

    def do_GET(self):
        time.sleep(1)
        self.send_response(200)
        self.end_headers()

    def log_message(self, *_):
        pass


class ConsulMigration(MigrationSite):
    def __init__(self, build, folder):
        super().__init__(build, folder, [f"host-{n}" for n in range(1, 6)])
        self.pool, self.stopping = concurrent.futures.ThreadPoolExecutor(4), threading.Event()

    def steps(self):
        return [self.fill_consul, self.create_mesh, self.plan, self.lost_fields, self.without_acls,
                self.mutual_tls, self.corrupt_snapshot, self.import_data, self.kill_sync, self.revocations,
                self.blocked_rule, self.move_hosts, self.mirrored_health, self.old_watches, self.move_back,
                self.verify, self.cutover, self.old_tokens]

    def begin(self):
        health = http.server.ThreadingHTTPServer(("127.0.0.1", 8080), SlowHealth)
        health.handle_error = lambda *_: None  # a stopping agent abandons its check
        threading.Thread(target=health.serve_forever, daemon=True).start()
        self.certificate, self.key = f"{self.folder}/tls.pem", f"{self.folder}/tls.key"
        run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=consul.test",
             "-addext",
             "subjectAltName=DNS:consul.test", "-out", self.certificate, "-keyout", self.key], 60)
        version = self.start_consul_server(ports={"https": 8501}, key_file=self.key,
                                           cert_file=self.certificate, ca_file=self.certificate,
                                           verify_incoming_https=True)
        self.old.api("PUT", "acl/policy", {"Name": "dns", "Rules": DNS_RULES})
        self.old.api("PUT", f"acl/token/{ANONYMOUS}", {"Policies": [{"Name": "dns"}]})
        for host in self.hosts:
            check = {"http": "http://127.0.0.1:8080/", "interval": "6s"}
            host.configure(services=[{"name": f"only-{host.name}", "port": 8080, "token": MASTER,
                                      "check": check},
                                     {"name": "web", "port": 8081, "token": MASTER, "tags": [host.name]}])
            self.start_consul(host)
        eventually("all services", lambda: not self.misses(self.old))
        return version

    def misses(self, server):
        return [f"{name} at {server.name}" for host in self.hosts
                for name in (f"only-{host.name}", f"{host.name}.web")
                if not server.resolves(f"{name}.service.consul", host.address)]

    def write_keys(self, numbers, verb="set"):
        operations = [{"KV": {"Verb": verb, "Key": f"app/{n}", "Flags": n,
                              "Value": base64.b64encode(random.randbytes(n % 50)).decode()}} for n in numbers]
        for start in range(0, len(operations), 64):
            self.old.api("PUT", "txn", operations[start:start + 64])

    def fill_consul(self):
        api = self.old.api
        self.write_keys(range(KEYS))
        api("PUT", f"kv/app/large%20%C3%A9?flags={2**64 - 1}", random.randbytes(512 * 1024))
        api("PUT", "acl/policy", {"Name": "app", "Rules": APP_RULES})
        api("PUT", "acl/role", {"Name": "app", "Policies": [{"Name": "app"}]})
        self.token, self.revoked = (api("PUT", "acl/token", {
            "Roles": [{"Name": "app"}], "ServiceIdentities": [{"ServiceName": "web"}],
            "ExpirationTTL": "12h"})
            for _ in range(2))
        self.rules = [api("POST", "connect/intentions", {
            "SourceName": source, "DestinationName": "db", "Action": action, "SourceType": "consul"})["ID"]
            for source, action in (("*", "allow"), ("web", "deny"), ("batch", "deny"))]
        for entry in ({"Kind": "proxy-defaults", "Name": "global", "Config": {"protocol": "http"}},
                      {"Kind": "service-defaults", "Name": "db", "Protocol": "tcp"},
                      {"Kind": "service-resolver", "Name": "web", "ConnectTimeout": "3s",
                       "Subsets": {"v1": {"Filter": "Service.Meta.version == 1"}}},
                      {"Kind": "service-splitter", "Name": "web",
                       "Splits": [{"Weight": 33.3, "ServiceSubset": "v1"}, {"Weight": 66.7}]},
                      {"Kind": "service-router", "Name": "web", "Routes": [
                          {"Match": {"HTTP": {"PathPrefix": "/a"}},
                           "Destination": {"RequestTimeout": "2s"}}]}):
            api("PUT", "config", entry)
        self.query = api("POST", "query",
                         {"Name": "find-db", "Token": MASTER, "Service": {"Service": "db"}})["ID"]
        api("PUT", "catalog/register", {
            "Node": "mainframe", "Address": "127.0.1.99", "Service": {"Service": "db", "Port": 5432},
            "Check": {"Name": "up", "Status": "passing",
                      "Definition": {"TCP": "127.0.0.1:8080", "Interval": "30s"}}})
        self.session = api("PUT", "session/create", {})["ID"]
        api("PUT", f"kv/app/leader?acquire={self.session}", b"a")

    def plan(self):
        plan = self.expect_findings(
            ("note: key app/leader", "lock"), ("note: sessions", "1 not copied"),
            ("note: CA", "provider consul"), ("note: servers", "autopilot"), ("note: events", "not copied"),
            ("note: LeafCertTTL", "72h"),
            ("note: hosts", "node ID"), ("note: indexes", "timestamps"), ("note: local operators", "root"),
            ("note: permissions", "agent/host"),
            absent=["note: incomplete plan", "note: datacenter", "note: replication"])
        expect(plan["Counts"]["key"] == KEYS + 2 and len(plan["HostsToMove"]) == 5, plan)
        self.old.api("PUT", "acl/policy",
                     {"Name": "part", "Rules": 'acl="write" agent_prefix "" {policy="read"}'})
        partial = self.old.api("PUT", "acl/token", {"Policies": [{"Name": "part"}]})["SecretID"]
        error = self.ctl("migrate", "import", status=4, CONSUL_HTTP_TOKEN=partial)
        expect("global-management" in error, error)
        self.ctl("migrate", "import", "--consul", f"{self.new.address}:8500", status=2, CONSUL_HTTP_TOKEN="")
        self.expect_untouched()
        return plan["Counts"]

    def lost_fields(self):
        api = self.old.api
        api("PUT", "acl/auth-method", {"Name": "k8s", "Type": "kubernetes", "Config": {
            "Host": "https://127.0.0.1:1", "CACert": pathlib.Path(self.certificate).read_text(),
            "ServiceAccountJWT": "e30.e30.c2lnbmF0dXJl"}})
        api("PUT", "acl/binding-rule", {"AuthMethod": "k8s", "BindType": "service", "BindName": "web"})
        api("PUT", "acl/auth-method", {"Name": "ci", "Type": "jwt", "Description": "x" * 300, "Config": {
            "JWTValidationPubKeys": [run(["openssl", "pkey", "-in", self.key, "-pubout"])[1]],
            "ExpirationLeeway": 300 * 10**9}})
        query = api("POST", "query", {"Name": "nearest", "Service": {"Service": "db", "Near": "_ip"}})["ID"]
        for service in ({"Kind": "mesh-gateway"}, {"Kind": "ingress-gateway"},
                        {"Kind": "terminating-gateway"},
                        {"Kind": "connect-proxy", "Proxy": {"DestinationServiceName": "web"}},
                        {"Connect": {"Native": True}}):
            api("PUT", "catalog/register", {"Node": "edge", "Address": "127.0.1.98", "Service": {
                "Service": "my-" + service.get("Kind", "native"), "Port": 8443, **service}})
        self.expect_findings(
            ("unsupported: auth-method k8s", "jwt"), ("note: binding-rule", "auth method k8s"),
            ("note: auth-method ci", "ExpirationLeeway"), ("note: auth-method ci", "Description"),
            ("note: query nearest", "_ip"), ("note: instance my-native on edge", "Native"),
            *((f"note: {kind} instances", f"my-{kind}")
              for kind in ("connect-proxy", "mesh-gateway", "ingress-gateway", "terminating-gateway")),
            status=1)
        for path in ("acl/auth-method/k8s", "acl/auth-method/ci", f"query/{query}"):
            api("DELETE", path)
        api("PUT", "catalog/deregister", {"Node": "edge"})

    def without_acls(self):
        other = Machine(self.folder, "open-server", 3)
        address = f"unix://{other.folder}/http.sock"
        other.configure(server=True, bootstrap=True, acl={}, addresses={"http": address})
        self.start_consul(other, other)
        plan = eventually("a plan", lambda: self.ctl("migrate", "plan", "--consul", address))
        expect("Consul allows requests without a token" in plan, plan)
        self.stop(other.agent, signal.SIGTERM)

    def mutual_tls(self):
        words = ("migrate", "plan", "--consul", f"https://{self.old.address}:8501")
        files = {"CONSUL_CACERT": self.certificate, "CONSUL_CLIENT_CERT": self.certificate,
                 "CONSUL_CLIENT_KEY": self.key}
        self.ctl(*words, CONSUL_TLS_SERVER_NAME="consul.test", **files)
        return self.ctl(*words, status=4, CONSUL_TLS_SERVER_NAME="other.test", **files).strip()

    def corrupt_snapshot(self):
        self.snapshot = pathlib.Path(self.folder, "backup.snap")
        good = self.old.call("GET", "snapshot")[2]
        for bad in (good[:-9], good[:9000] + bytes([good[9000] ^ 1]) + good[9001:]):
            self.snapshot.write_bytes(bad)
            self.ctl("migrate", "import", str(self.snapshot), status=2)
        self.snapshot.write_bytes(good)
        self.expect_untouched()

    def import_data(self):
        self.ctl("migrate", "import", str(self.snapshot))
        differences = json.loads(self.ctl("migrate", "verify", "--json", status=1))["Differences"]
        expect(len(differences) == 6, f"the snapshot should lack only the six agents: {differences}")
        self.ctl("migrate", "import")
        expect("Imported 0 changes" in self.ctl("migrate", "import"), "a repeated import wrote something")
        expect(b"migrate cutover" in self.new.call("PUT", "kv/app/1", b"x")[2], "a write passed the fence")
        self.resolver = self.pool.submit(self.resolve_continuously)

    def resolve_continuously(self):
        lookups, missed = 0, []
        while not self.stopping.wait(0.05):
            missed += self.misses(self.old) + self.misses(self.new)
            lookups += 4 * len(self.hosts)
        return lookups, missed

    def same_keys(self):
        old, new = ([{**key, "Session": ""} for key in server.api("GET", "kv/?recurse")]
                    for server in (self.old, self.new))
        return old == new

    def kill_sync(self):
        for attempt in range(8):
            self.write_keys(random.sample(range(100, KEYS), 2500))
            self.write_keys(random.sample(range(100, KEYS), 50), "delete")
            self.start_sync()
            start = len(self.sync.log_text())
            if attempt % 2:
                wait_until("the first batch", lambda: "Copied" in self.sync.log_text()[start:], 120)
            else:
                time.sleep(random.uniform(0, 2))
            self.stop(self.sync, signal.SIGKILL)
        self.start_sync()
        eventually("equal keys, values, flags and indexes", self.same_keys)
        return "killed 4 times between batches and 4 times at random"

    def revocations(self):
        own = self.new.api("PUT", f"acl/token/{self.token['AccessorID']}/clone", {})["SecretID"]
        self.new.api("GET", "kv/app/1", token=self.revoked["SecretID"])
        self.old.api("DELETE", "acl/token/" + self.revoked["AccessorID"])
        self.old.api("DELETE", "connect/intentions/" + self.rules.pop())
        eventually("revocation",
                   lambda: self.new.call("GET", "kv/app/1", token=self.revoked["SecretID"])[0] == 403)
        eventually("deletion", lambda: self.rule_ids() == set(self.rules))
        self.new.api("GET", "kv/app/1", token=own)

    def rule_ids(self):
        return {rule["ID"] for rule in self.new.api("GET", "connect/intentions")}

    def blocked_rule(self):
        added = [self.old.api("POST", "connect/intentions", {
            "SourceName": source, "DestinationName": "vault", "Action": action, "SourceType": "consul"})["ID"]
            for source, action in (("node/x", "deny"), ("*", "allow"))]
        for value in (b"1", b"2"):
            self.old.api("PUT", "kv/app/1", value)
            eventually("keys are still copied", lambda: self.new.call("GET", "kv/app/1?raw")[2] == value)
        expect(self.rule_ids() == set(self.rules), "a wildcard was copied without its exception")
        problem = eventually("a report", lambda: self.new.api("GET", "mesh/migration")["Problem"])
        for rule in reversed(added):
            self.old.api("DELETE", "connect/intentions/" + rule)
        eventually("recovery", lambda: not self.new.api("GET", "mesh/migration")["Problem"])
        return problem

    def move_hosts(self):
        self.ctl("migrate", "hold", self.hosts[0].name, "--for", "15s")
        self.await_end_of_hold(self.hosts[0])
        expect("app/leader" in self.ctl("migrate", "cutover", status=1), "the lock is not reported")
        self.old.api("PUT", "session/destroy/" + self.session)
        for number, host in enumerate(self.hosts):
            expect(host.name in self.ctl("migrate", "cutover", status=1), "the host is not reported")
            self.ctl("migrate", "hold", host.name)
            if number == 2:
                self.stop(self.sync, signal.SIGKILL)
            self.stop(host.agent, signal.SIGKILL if number == 1 else signal.SIGINT)
            self.join(host)
            if number == 2:
                self.start_sync()
            self.await_end_of_hold(host)
            expect(not self.misses(host), self.misses(host))
        for server in (self.old, self.new):
            eventually("no duplicates", lambda: len(server.api("GET", "health/service/web?passing")) == 5)

    def mirrored_health(self):
        for origin, copy in ((self.old, self.new), (self.hosts[0], self.old)):
            def statuses():
                return [check["Status"] for check in copy.api("GET", "health/checks/job")]
            origin.api("PUT", "agent/service/register", {"Name": "job", "Check": {"TTL": "1h"}})
            eventually("a critical copy", lambda: statuses() == ["critical"])
            origin.api("PUT", "agent/check/pass/service:job")
            eventually("a passing copy", lambda: statuses() == ["passing"])
            origin.api("PUT", "agent/service/deregister/job")
            eventually("no copy", lambda: copy.api("GET", "catalog/service/job") == [])

    def old_watches(self):
        host, secret = self.hosts[0], self.token["SecretID"]
        for path in ("health/service/web?passing", "catalog/services?stale", "kv/app/2?recurse"):
            before = int(self.old.call("GET", path)[1]["x-consul-index"])
            after = int(host.call("GET", f"{path}&index={before}&wait=10m",
                                  token=secret)[1]["x-consul-index"])
            expect(after > before, f"the index of {path} fell from {before} to {after}")
        index = self.old.call("GET", "kv/app/2")[1]["x-consul-index"]
        watches = [self.pool.submit(host.api, "GET", path, token=secret)
                   for path in (f"kv/app/2?index={index}", f"kv/app/2?recurse&index={after}")]
        expect(not concurrent.futures.wait(watches, 1).done, "a watch returned without a change")
        self.old.api("PUT", "kv/app/2", b"new")
        expect(all(watch.result()[0]["Value"] == "bmV3" for watch in watches), "a watch missed the change")

    def move_back(self):
        host = Machine(self.folder, "undecided", 20)
        host.configure(services=[{"name": "spare", "port": 8082, "token": MASTER}])

        def nodes():
            return [one["Node"] for server in (self.old, self.new)
                    for one in server.api("GET", "catalog/service/spare")]
        self.join(host)
        eventually("the host is in the mesh", lambda: nodes() == ["undecided-meshd", "undecided"])
        self.stop(host.agent, signal.SIGTERM)
        self.ctl("cluster", "remove", host.name)
        self.start_consul(host)
        eventually("the host is in Consul", lambda: nodes() == ["undecided", "undecided"])
        self.stop(host.agent, signal.SIGINT)
        eventually("the host is gone", lambda: not nodes())

    def verify(self):
        self.ctl("intentions", "allow", "peer/west/web", "db")  # a source that Consul cannot check
        return self.ctl("migrate", "verify").splitlines()[-1]

    def cutover(self):
        attempt = self.pool.submit(self.ctl, "migrate", "cutover", "--quiet-period", "2s", status=1)
        while not concurrent.futures.wait([attempt], 0.3).done:
            self.old.api("PUT", "kv/app/busy", random.randbytes(8))
        expect("app/busy" in attempt.result(), attempt.result())
        self.ctl("migrate", "cutover")
        expect(self.sync.process.wait(60) == 0, "sync did not exit cleanly")
        expect(self.same_keys(), "the keys differ")
        self.stopping.set()
        lookups, missed = self.resolver.result()
        expect(lookups and not missed, f"{len(missed)} of {lookups} lookups missed: {missed[:5]}")
        return f"{lookups} DNS lookups in both systems, none missed"

    def old_tokens(self):
        host, secret = self.hosts[4], self.token["SecretID"]
        path = f"kv/app/3?cas={self.old.api('GET', 'kv/app/3')[0]['ModifyIndex']}"
        self.stop(self.old.agent, signal.SIGTERM)
        expect([host.api("PUT", path, b"x", secret) for _ in range(2)] == [True, False], "compare-and-set")
        expect(host.call("PUT", "kv/other", b"x", secret)[0] == 403, "the token gained access")
        session = host.api("PUT", "session/create", {}, secret)["ID"]
        expect(host.api("PUT", f"kv/app/leader?acquire={session}", b"b", secret), "the lock is not free")
        expect(host.api("GET", "kv/app/leader")[0]["LockIndex"] == 2, "the lock index did not continue")
        expect(host.resolves(f"{self.query}.query.consul", "127.0.1.99"), "the query lost its ID")

    def end(self):
        self.stopping.set()
        super().end()
