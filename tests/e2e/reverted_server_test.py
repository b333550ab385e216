#!/usr/bin/env python3
"""The only server is reverted to a snapshot, which loses a denial that an agent enforces.

usage: reverted_server_test.py BUILD

Needs root.
"""

import json
import os
import shutil
import signal
import sys
from pathlib import Path

from harness import expect, run, wait_until
from lifecycle import LifecycleHost
from mesh import ECHO, run_steps

CALL = """
import socket
connection = socket.create_connection(("echo.mesh", 7000), 5)
connection.sendall(b"x")
assert connection.recv(1) == b"x"
"""
NOT_IN_EFFECT = "not in effect on hosts that reject"
LOST = "changes made after that copy are lost, including denials"


class RevertedServer:
    def __init__(self, network, programs):
        self.hosts = [LifecycleHost(host, programs) for host in network.hosts]
        self.server, self.agent = self.hosts
        self.pair = (f"node/{self.server.name}", "echo")

    def steps(self):
        return [self.start, self.the_index_passes_while_the_agent_is_away, self.the_agent_is_ahead,
                self.recover_ends_the_wait]

    def call_succeeds(self):
        return self.server.host.run([sys.executable, "-c", CALL], check=False)[0] == 0

    def write_keys(self, count):
        for _ in range(count):
            expect(self.server.http.call("PUT", "/v1/kv/key", b"x")[0] == 200, "a write failed")

    def severities(self, host):
        problems = json.loads(host.http.call("GET", "/v1/mesh/problems")[2])["Problems"]
        return [one["Severity"] for one in problems if one["Rule"] == "reverted-servers"]

    def copy_and_deny(self):
        self.server.kill()
        run(["cp", "-a", self.server.host.path("data"), self.server.host.path("copy")])
        self.server.start("server")
        self.write_keys(50)
        said = self.server.attempt("intentions", "deny", *self.pair)
        expect(said[0] == 0 and NOT_IN_EFFECT not in said[1], said)
        wait_until("the denial", lambda: not self.call_succeeds(), 30, 0.1)
        self.server.ctl("rollout", "--wait")

    def revert(self):
        self.server.kill()
        shutil.rmtree(self.server.host.path("data"))
        os.rename(self.server.host.path("copy"), self.server.host.path("data"))
        for policy in Path(self.server.host.path("run")).rglob("*policy*"):  # a VM's revert drops these too
            policy.unlink()
        self.server.start("server")

    def start(self):
        self.server.init("deny")
        self.server.start("server")
        self.agent.add_service_file("echo", "services: [{name: echo, port: 7000}]\n")
        self.agent.host.start([sys.executable, "-c", ECHO, "127.0.0.1", "7000"], "echo")
        self.agent.join(self.server.token())
        self.agent.start("agent")
        self.server.ctl("intentions", "allow", *self.pair)
        wait_until("a call", self.call_succeeds, 30, 0.2)

    def the_index_passes_while_the_agent_is_away(self):
        self.copy_and_deny()
        expect(not self.agent.problems("reverted"), "a restart was taken for a revert")
        self.agent.daemon.process.send_signal(signal.SIGSTOP)
        try:
            self.revert()
            self.write_keys(100)
        finally:
            self.agent.daemon.process.send_signal(signal.SIGCONT)
        wait_until("the notice", lambda: LOST in self.agent.problems("reverted"), 30, 0.2)
        self.agent.kill()  # forgets the notice
        self.agent.start("agent")
        wait_until("the denial is lost", self.call_succeeds, 30, 0.2)

    def the_agent_is_ahead(self):
        self.copy_and_deny()
        self.revert()
        wait_until("the agent's problem", lambda: self.severities(self.agent) == ["critical"], 30, 0.2)
        finding = self.agent.problems("reverted")
        expect("the servers were reverted" in finding, finding)
        expect("no server is reachable" not in self.agent.problems("servers"), "doctor blames an outage")
        wait_until("the leader's problem", lambda: self.severities(self.server) == ["critical"], 60, 0.5)
        said = self.server.attempt("intentions", "deny", "web", "echo")
        expect(said[0] == 0 and NOT_IN_EFFECT in said[1], said)
        expect(not self.call_succeeds(), "the agent dropped the denial")

    def recover_ends_the_wait(self):
        self.server.kill()
        self.server.ctl(*self.server.local("cluster", "recover", "--yes"))
        self.server.start("server")
        wait_until("the notice", lambda: LOST in self.agent.problems("reverted"), 30, 0.2)
        wait_until("a warning", lambda: self.severities(self.server) == ["warning"], 60, 0.5)


run_steps("rvrt", 2, RevertedServer)
