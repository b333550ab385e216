"""Migrates a newer Consul that has Connect and peering off, which newer_consul.py imitates."""

import signal

from access_matrix import AccessMatrix, MatrixSite, create_rules, create_tokens
from harness import expect
from migration_site import Machine, acl_settings, eventually
from newer_consul import NewerConsul

INTENTIONS = {"Kind": "service-intentions", "Name": "db", "Hash": 7, "CreateIndex": 5, "ModifyIndex": 5,
              "Sources": [{"Name": "web", "Action": "allow", "Precedence": 9, "Type": "consul"}]}


class NewerVersion(MatrixSite):
    def __init__(self, build, folder):
        super().__init__(build, folder, ["host-1"])

    def begin(self):
        self.start_consul_server(connect={"enabled": False})
        self.relay = NewerConsul(self.old.address)
        self.environment["CONSUL_HTTP_ADDR"] = self.relay.address
        host = self.hosts[0]
        tokens = create_tokens(self.old, host.name) | {
            template: self.relay.create_token(self.old, template, name) for template, name in (
                ("builtin/service", "pub-svc"), ("builtin/dns", None), ("builtin/nomad-client", None))}
        create_rules(self.old, connect=False)
        self.relay.responses["config/mesh"] = 200, [{"Kind": "mesh", "TransparentProxy": {}}]
        host.configure(acl=acl_settings({"default": tokens["discovery"]}))
        self.start_consul(host)
        self.matrix = AccessMatrix(host, tokens, connect=False)
        self.matrix.create_data()

    def steps(self):
        return [self.record, self.create_mesh, self.plan, self.without_acls, self.newer_features,
                self.import_and_sync, self.move_hosts, self.intentions_without_connect, self.cut_over,
                self.compare]

    def plan(self):
        plan = self.expect_findings(
            ("note: policy consul/builtin/nomad-client", "templated policy"),
            absent=["note: incomplete plan", "note: CA", "note: peering",
                    "note: policy consul/builtin/service", "note: policy consul/builtin/dns"])
        expect("intention" not in plan["Counts"], plan["Counts"])
        self.expect_untouched()

    def without_acls(self):
        other = Machine(self.folder, "open-server", 3)
        other.configure(server=True, bootstrap=True, acl={}, performance={"raft_multiplier": 1})
        self.start_consul(other, other)
        eventually("a leader", lambda: other.api("GET", "catalog/nodes?consistent"))
        self.expect_findings(("note: ACL mode", "Consul allows"),
                             absent=["note: incomplete plan", "note: permissions"],
                             words=["--consul", NewerConsul(other.address).address])
        self.stop(other.agent, signal.SIGTERM)

    def newer_features(self):
        ordinary = self.relay.responses
        self.relay.responses = ordinary | {
            "peerings": (200, [{"Name": "partner", "State": "ACTIVE"}]),
            "namespaces": (200, [{"Name": "default"}, {"Name": "team"}]),
            "partitions": (200, [{"Name": "default"}, {"Name": "edge"}]),
            "session/list": (403, "Endpoint is blocked by agent configuration"),
            **{f"config/{kind}": (200, [{"Kind": kind, "Name": "global"}])
               for kind in ("control-plane-request-limit", "rate-limit", "file-system-certificate")}}
        self.expect_findings(
            ("note: peering partner", "not copied"), ("unsupported: namespace team", "lost"),
            ("unsupported: partition edge", "lost"), ("note: incomplete plan", "session/list"),
            *((f"unsupported: entry {kind}/global", "kind")
              for kind in ("control-plane-request-limit", "rate-limit", "file-system-certificate")),
            absent=["unsupported: namespace default"], status=1)
        self.relay.responses = ordinary

    def intentions_without_connect(self):
        """They can be written as entries, but `verify` cannot ask Consul for their verdicts."""
        self.relay.responses["config/service-intentions"] = 200, [INTENTIONS]
        eventually("the copy", lambda: self.new.api("GET", "connect/intentions"))
