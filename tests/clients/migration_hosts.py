"""Migrates clusters with tokens set through the API, with unusual node names, and with default allow."""

import json
import signal

from access_matrix import AccessMatrix, MatrixSite, create_rules, create_token, create_tokens, grant_anonymous
from access_probes import NEVER_OPEN, NODE_ADDRESSES, rule
from harness import expect
from migration_site import MASTER, Machine, acl_settings, eventually, service_settings


class AgentTokens(MatrixSite):
    """The persisted default token differs from both the anonymous token and the one in the agent's file."""

    def __init__(self, build, folder):
        super().__init__(build, folder, ["host-1", "host-2"])

    def begin(self):
        version = self.start_consul_server()
        self.tokens = create_tokens(self.old, self.hosts[0].name)
        create_rules(self.old)
        grant_anonymous(self.old, "key-reader")
        for host, default in zip(self.hosts, ("discovery", "keys")):
            host.configure(acl=acl_settings({"agent": "", "default": self.tokens["other-nodes"]},
                                            enable_token_persistence=True))
            self.start_consul(host)
            for name, secret in (("agent", MASTER), ("default", self.tokens[default])):
                eventually("the token is set", lambda: host.call(
                    "PUT", f"agent/token/{name}", {"Token": secret})[0] == 200)
        self.matrix = AccessMatrix(self.hosts[0], self.tokens)
        self.matrix.create_data()
        return version

    def steps(self):
        return [self.record, self.set_dns_token, self.create_mesh, self.import_and_sync,
                self.move_hosts, self.cut_over, self.compare, self.dns_token_survives_a_restart]

    def set_dns_token(self):
        """Consul 1.8.7 has no DNS token. Since 1.17, `set-agent-token dns` adds it to this file."""
        file = self.hosts[1].folder / "consul/acl-tokens.json"
        file.write_text(json.dumps(json.loads(file.read_text()) | {"dns": self.tokens["discovery"]}))

    def dns_token_survives_a_restart(self):
        host, address = self.hosts[1], NODE_ADDRESSES["pub-node"]
        self.stop(host.agent, signal.SIGTERM)
        self.run_meshd(host, "agent")
        eventually("DNS uses its token", lambda: host.resolves("pub-svc.service.consul", address))
        expect(not host.resolves("sec-svc.service.consul", address), "DNS uses the token in the agent's file")
        host.api("PUT", "kv/pub-dir/new", b"1", token="")
        expect(host.api("GET", "catalog/nodes", token="") == [], "the API does not use the default token")


class NodeNames(MatrixSite):
    """Two names share their first label, one is not valid for an agent, and one host is replaced."""

    def __init__(self, build, folder, names=("web1.site.test", "web1.other.test", "box+1", "db1.site.test")):
        super().__init__(build, folder, names)
        self.web, self.twin, self.box, self.db = self.hosts

    def begin(self):
        version = self.start_consul_server()
        self.tokens = create_tokens(self.old, self.web.name)
        create_rules(self.old)
        for host in self.hosts:
            host.configure(**service_settings("app"))
            self.start_consul(host)
        self.matrix = AccessMatrix(self.web, self.tokens)
        self.matrix.create_data()
        eventually("all instances", lambda: len(self.old.api("GET", "health/service/app?passing")) == 4)
        return version

    def steps(self):
        return [self.record, self.create_mesh, self.plan, self.import_and_sync, self.keep_names,
                self.rename, self.replace, self.cut_over, self.compare, self.rules_name_one_host]

    def plan(self):
        self.expect_findings((f"note: node {self.box.name}", "cannot keep this name"),
                             absent=[f"note: node {self.twin.name}"])
        rules = rule("session", self.box.name, "deny") + rule("node", self.twin.name, "deny") + rule(
            "node_prefix", f"{self.twin.name}-m", "deny")
        policy = self.old.api("PUT", "acl/policy", {"Name": "no-box", "Rules": rules})
        self.expect_findings((f"blocker: node {self.box.name}", "would stop applying"),
                             (f"blocker: node {self.twin.name}", f"the nodes {self.twin.name}-consul to"),
                             absent=[f"blocker: node {self.web.name}"], status=1)
        self.old.api("DELETE", "acl/policy/" + policy["ID"])
        self.dns = create_token(self.old, "dns", rule("node_prefix", "web1", "read"))
        self.expect_untouched()

    def expect_instances(self, *nodes):
        eventually(f"one instance on each of {nodes}", lambda: sorted(nodes) == sorted(
            one["Node"] for one in self.new.api("GET", "catalog/service/app")))

    def keep_names(self):
        self.move(self.web)
        self.move(self.twin)
        self.expect_instances(*(host.name for host in self.hosts))
        visible = [node["Node"] for node in self.old.api(
            "GET", "catalog/nodes", token=self.tokens["other-nodes"])]
        expect([name for name in visible if name.startswith("web1")] == [f"{self.twin.name}-meshd"], visible)

    def rename(self):
        """Consul retains a killed agent as a failed node, which must not be listed as a second instance."""
        self.move(self.box, "box-1", signal.SIGKILL)
        self.expect_instances(self.web.name, self.twin.name, "box-1", self.db.name)

    def replace(self):
        successor = Machine(self.folder, "db1", 30)
        successor.configure(**service_settings("app"))
        self.ctl("migrate", "hold", self.db.name, "--as", "not a name", status=2)
        self.ctl("migrate", "hold", self.db.name, "--as", successor.name)
        self.stop(self.db.agent, signal.SIGINT)
        self.join(successor)
        self.await_end_of_hold(self.db)
        self.expect_instances(self.web.name, self.twin.name, "box-1", successor.name)

    def rules_name_one_host(self):
        secret = self.tokens["sessions"]
        statuses = [host.call("PUT", "session/create", {}, secret)[0] for host in (self.web, self.twin)]
        expect(statuses == [200, 403], f"sessions on {self.web.name} and {self.twin.name}: {statuses}")
        self.web.api("PUT", "agent/token/dns", {"Token": self.dns})
        for host in (self.web, self.twin):
            eventually(f"{host.name} in DNS",
                       lambda: self.web.resolves(f"{host.name}.node.consul", host.address))


class DefaultAllow(MatrixSite):
    """Consul has ACLs but allows by default, and so does the mesh."""

    def __init__(self, build, folder):
        super().__init__(build, folder, ["host-1"])

    def begin(self):
        version = self.start_consul_server(acl=acl_settings({"master": MASTER}, default_policy="allow"))
        tokens = create_tokens(self.old, self.hosts[0].name)
        create_rules(self.old)
        self.hosts[0].configure(acl=acl_settings(default_policy="allow"))
        self.start_consul(self.hosts[0])
        self.matrix = AccessMatrix(self.hosts[0], tokens)
        self.matrix.stricter |= NEVER_OPEN
        self.matrix.create_data()
        return version

    def steps(self):
        return [self.record, self.create_mesh, self.plan, self.import_and_sync, self.move_hosts,
                self.cut_over, self.compare]

    def create_mesh(self):
        super().create_mesh("--default", "allow")
        self.ctl("intentions", "deny", "node/*", "pub-svc")  # as the plan demands for a rule that denies *

    def plan(self):
        self.expect_findings(("note: default allow", "explicit rule"))
