#!/usr/bin/env python3
"""Three servers whose hosts are reverted to a snapshot, have a disk that hangs, or all move to new addresses.

usage: server_hosts_test.py BUILD [OLD_BUILD leader|follower]

With OLD_BUILD, the leader or the affected follower runs release 0.4.0. Needs root.
"""

import fcntl
import json
import os
import shutil
import sys
from pathlib import Path

from harness import expect, run, wait_until
from lifecycle import LifecycleHost
from mesh import ECHO, Programs, Servers, run_steps

CALL = """
import socket
connection = socket.create_connection(("echo.mesh", 7000), 5)
connection.sendall(b"x")
assert connection.recv(1) == b"x"
"""


class ServerHosts(Servers):
    def __init__(self, network, programs):
        old = {sys.argv[3]: Programs(sys.argv[2])} if len(sys.argv) > 2 else {}
        self.hosts = [LifecycleHost(host, old.get(role, programs))
                      for host, role in zip(network.hosts, ("leader", "follower", "other"))]
        self.first, self.follower, self.agent = self.hosts
        for host in self.hosts if old else []:
            host.configure("autopilot", {"command_level_max": 5})
        self.reports_stalls = "leader" not in old
        self.disk_lock = open(os.path.join(network.folder, "disk.lock"), "w")
        shim = os.path.join(network.folder, "stalled_disk.so")
        run(["gcc", "-shared", "-fPIC", "-o", shim, str(Path(__file__).with_name("stalled_disk.c"))])
        sanitizer = f"{os.environ.get('ASAN_OPTIONS', '')}:verify_asan_link_order=0".lstrip(":")
        self.follower.environment = {**os.environ, "LD_PRELOAD": shim, "MESH_DISK_LOCK": self.disk_lock.name,
                                     "ASAN_OPTIONS": sanitizer}

    def steps(self):
        stall = [self.a_stalled_follower_is_reported] if self.reports_stalls else []
        return [self.start, self.a_reverted_follower_catches_up, *stall, self.all_servers_move]

    def call_succeeds(self):
        return self.first.host.run([sys.executable, "-c", CALL], check=False)[0] == 0

    def tolerance(self):
        return json.loads(self.agent.http.call("GET", "/v1/operator/autopilot/health")[2])["FailureTolerance"]

    def lead_from_first(self):
        if self.leader() is not self.first:
            self.agent.ctl("cluster", "transfer", self.first.name)

    def start(self):
        self.first.init("allow")
        self.first.start("server")
        self.follower.add_service_file("echo", "services: [{name: echo, port: 7000}]\n")
        self.follower.host.start([sys.executable, "-c", ECHO, "127.0.0.1", "7000"], "echo")
        for host in (self.follower, self.agent):
            host.join(self.first.token("--server"))
            host.start("server")
        self.voters(3)
        self.lead_from_first()
        wait_until("a call", self.call_succeeds, 30, 0.2)

    def a_reverted_follower_catches_up(self):
        data, copy = self.follower.host.path("data"), self.follower.host.path("copy")
        self.follower.kill()
        run(["cp", "-a", data, copy])
        self.follower.start("server")
        self.first.ctl("intentions", "deny", f"node/{self.first.name}", "echo")
        self.first.ctl("kv", "put", "key", "new")

        def has_key():
            return self.follower.http.call("GET", "/v1/kv/key?stale&raw")[0] == 200
        wait_until("the follower has the writes", has_key, 30)
        self.follower.kill()
        shutil.rmtree(data)
        os.rename(copy, data)
        self.follower.start_daemon("server")
        wait_until("it has them again", has_key, 30, 0.1)
        wait_until("it enforces the denial", lambda: not self.call_succeeds(), 10, 0.1)
        wait_until("it counts again", lambda: self.tolerance() == 1, 10, 0.1)

    def a_stalled_follower_is_reported(self):
        self.lead_from_first()
        fcntl.flock(self.disk_lock, fcntl.LOCK_EX)
        try:
            self.first.ctl("kv", "put", "key", "newer")
            wait_until("no fault tolerance", lambda: self.tolerance() == 0, 30, 0.2)
            finding = self.agent.problems("servers")
            expect("not catching up; failure tolerance is 0" in finding, finding)
            wait_until("a problem", lambda: "is behind the leader" in self.agent.ctl("problems", check=False),
                       30, 0.5)
        finally:
            fcntl.flock(self.disk_lock, fcntl.LOCK_UN)
        wait_until("it counts again", lambda: self.tolerance() == 1, 30, 0.1)

    def all_servers_move(self):
        addresses = [f"10.77.0.{81 + number}" for number in range(3)]
        for host in self.hosts:
            host.kill()
        for host, address in zip(self.hosts, addresses):
            host.renumber(address)
            host.configure("join", addresses[:1])
            host.start_daemon("server")
        self.voters(3)
        wait_until("their new addresses",
                   lambda: sorted(self.cluster()["Voters"]) == [f"{one}:8300" for one in addresses], 30, 0.2)
        self.follower.ctl("kv", "put", "key", "moved")
        wait_until("fault tolerance", lambda: self.tolerance() == 1, 30, 0.1)


run_steps("srvh", 3, ServerHosts)
