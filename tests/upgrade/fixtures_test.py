#!/usr/bin/env python3
"""Opens the data that a release wrote. The daemons' clocks are set to the time at which it was written.

    fixtures_test.py BUILD-FOLDER [RELEASE]
"""

import json
import os
import signal
import sys
import time
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "e2e"))
import dataset  # noqa: E402
from echo_clients import connects, eventually  # noqa: E402
from harness import expect, run  # noqa: E402
from mesh import ECHO, MeshHost, run_steps  # noqa: E402

FIXTURES = HERE / "fixtures" / (sys.argv[2] if len(sys.argv) > 2 else "0.1.0")
EXPECTED = json.loads((FIXTURES / "expected.json").read_text())
YEAR = 365 * 24 * 3600


class ReleasedData:
    def __init__(self, network, programs):
        self.server, self.agent, self.newcomer = self.hosts = [MeshHost(h, programs) for h in network.hosts]
        for name, host in (("server", self.server), ("agent", self.agent)):
            run(["tar", "-xf", str(FIXTURES / f"{name}.tar.xz"), "-C", host.host.folder])
        self.clock = os.path.join(network.folder, "late_clock.so")
        run(["gcc", "-shared", "-fPIC", "-o", self.clock, str(HERE.parent / "e2e" / "late_clock.c")], 60)
        self.set_clock(EXPECTED["time"] + 60)

    def steps(self):
        return [self.agent_files, self.server_data, self.inactive_rule, self.snapshot, self.join_token,
                self.a_year_later]

    def set_clock(self, now):
        sanitizer = f"{os.environ.get('ASAN_OPTIONS', '')}:verify_asan_link_order=0".lstrip(":")
        self.variables = {"LD_PRELOAD": self.clock, "MESH_CLOCK_AHEAD": str(now - int(time.time())),
                          "ASAN_OPTIONS": sanitizer}
        for host in self.hosts:
            host.environment = {**os.environ, **self.variables}

    def expect_unchanged(self, paths=dataset.ALL_PATHS):
        return dataset.expect_unchanged(self.server, EXPECTED["data"], EXPECTED["secrets"], paths)

    def expect_traffic(self):
        eventually("a connection over mutual TLS", lambda: connects(self.server, "registered", 9000))

    def agent_files(self):
        self.agent.start_steer()
        self.agent.start_daemon("agent")
        eventually("the mesh address", lambda: self.agent.dig("registered.mesh") == EXPECTED["mesh_address"])
        services = self.agent.http.json("/v1/agent/services")
        expect(not list(dataset.differences(EXPECTED["agent_services"], services)), services)
        return "with no server, the agent has its services and its cached catalog"

    def server_data(self):
        self.server.start_steer()
        self.server.start_daemon("server")
        eventually("a new level", lambda: self.server.ctl_json("cluster", "status")["CommandLevel"] > 2)
        self.agent.host.start(["python3", "-c", ECHO, "127.0.0.1", "9000"], "registered")
        self.agent.http.put("/v1/agent/check/pass/service:registered")
        self.expect_traffic()
        return self.expect_unchanged()

    def inactive_rule(self):
        def expect_inactive(after):
            expect(not dataset.allows_every_host(self.server), f"allow node/* is active after {after}")
            expect("inactive" in self.server.ctl("intentions", "list").split("node/*")[1], "not marked")
        eventually("the agent's level", lambda: "Outdated" not in self.server.ctl_json("rollout"))
        entry = self.server.http.json("/v1/config/service-intentions/vault")
        entry["Sources"].append({"Name": "backup", "Action": "allow"})
        self.server.http.put("/v1/config", entry)
        expect_inactive("adding a rule to its entry")
        self.server.ctl("apply", "-f", str(dataset.POLICY))
        expect_inactive("applying its file again")
        self.server.ctl("intentions", "delete", "node/*", "vault")
        deletion = self.server.http.json("/v1/mesh/history?kind=intention")["Entries"][-1]["Index"]
        self.server.ctl("history", "undo", str(deletion), "--why", "test")
        expect_inactive("undoing its deletion")
        self.server.ctl("intentions", "allow", "node/*", "vault")
        expect(dataset.allows_every_host(self.server), "the rule cannot be activated")
        return "only an explicit command activates allow node/*"

    def snapshot(self):
        self.server.ctl("kv", "delete", "data/binary")
        self.server.ctl("config", "delete", "service-router", "shop")
        self.server.ctl("snapshot", "restore", str(FIXTURES / "state.snapshot"))
        return self.expect_unchanged(dataset.RESTORED_PATHS)

    def join_token(self):
        host = self.newcomer
        token = Path(host.host.path("token"))
        token.write_text(EXPECTED["secrets"]["join_token"])
        host.host.run(["env", *(f"{name}={value}" for name, value in self.variables.items()),
                       host.programs.meshctl, "join", "--no-start", "--token-file", str(token), *host.place])
        host.start_daemon("agent")
        eventually("the new member", lambda: self.server.members().get(host.name) == 1)
        host.daemon.stop(signal.SIGTERM, 40)
        return "a host joins with the release's token"

    def a_year_later(self):
        for host in (self.server, self.agent):
            host.kill()
        self.set_clock(EXPECTED["time"] + YEAR)
        self.server.start_daemon("server")
        self.agent.start_daemon("agent")
        self.agent.http.put("/v1/agent/check/pass/service:registered")
        self.expect_traffic()
        return "expired certificates are replaced; " + self.expect_unchanged(dataset.RESTORED_PATHS)


run_steps("fixture", 3, ReleasedData)
