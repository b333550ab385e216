#!/usr/bin/env python3
"""The replication setting, and an agent that restarts from its catalog journal without a server.

    replication_setting_test.py BUILD-FOLDER
"""

from pathlib import Path

from echo_clients import eventually, rejected
from harness import expect
from mesh import MeshHost, run_steps

ADDRESS = "192.0.2.7"


class ReplicationSetting:
    def __init__(self, network, programs):
        self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.server, self.agent = self.hosts

    def steps(self):
        return [self.new_cluster, self.invalid_modes, self.set_modes, self.restart_from_a_torn_journal,
                self.restart_server]

    def expect_mode(self, mode):
        shown = self.server.ctl("cluster", "replication")
        expect(shown == mode + "\n", shown)
        return mode

    def new_cluster(self):
        self.server.be_first()
        self.agent.enter(self.server)
        eventually("the base file", Path(self.agent.host.path("data", "cache", "catalog")).exists)
        return self.expect_mode("auto")

    def invalid_modes(self):
        error = rejected(self.server, "cluster", "replication", "some")
        expect("specify full, auto or subscriptions" in error, error)
        for body in ({}, {"Replication": ""}, {"Replication": "some"}, {"Mode": "full"}, b"full"):
            expect(self.server.http.call("PUT", "/v1/operator/replication", body)[0] == 400, body)
        rejected(self.agent, "cluster", "replication", "full")  # no token
        return self.expect_mode("auto")

    def set_modes(self):
        for mode in ("full", "auto", "subscriptions"):
            expect(self.server.ctl_json("cluster", "replication", mode) == {"Replication": mode}, mode)
            self.expect_mode(mode)
        return "each mode is read back"

    def restart_from_a_torn_journal(self):
        self.server.http.put("/v1/catalog/register", {
            "Node": "external", "Address": ADDRESS, "Service": {"Service": "db", "Tags": ["journaled"]}})
        eventually("db resolves", lambda: self.agent.dig("db.service.mesh") == [ADDRESS])
        journal = Path(self.agent.host.path("data", "cache", "catalog.journal"))
        eventually("db is in the journal", lambda: journal.exists() and b"journaled" in journal.read_bytes())
        self.agent.kill()
        self.server.kill()
        journal.write_bytes(journal.read_bytes() + b"\0\0\1")
        self.agent.start_daemon("agent")
        eventually("db resolves without a server", lambda: self.agent.dig("db.service.mesh") == [ADDRESS])
        return "the complete records are used"

    def restart_server(self):
        self.server.start_daemon("server")
        return self.expect_mode("subscriptions")


run_steps("replset", 2, ReplicationSetting)
