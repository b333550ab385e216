#!/usr/bin/env python3
"""Hosts whose address changes while they run.

    address_test.py BUILD-FOLDER
"""

import subprocess
import sys
from pathlib import Path

from deadlines import Fixed
from harness import expect, wait_until
from lifecycle import LifecycleHost
from mesh import ECHO, run_steps

# Connects, exchanges a byte, waits for the end of standard input, and exchanges another.
CLIENT = """
import socket, sys
connection = socket.create_connection(("echo.mesh", 7000), 20)
def exchange():
    connection.sendall(b"x")
    assert connection.recv(1) == b"x"
exchange()
print("connected", flush=True)
sys.stdin.read()
exchange()
"""


class AddressChanges:
    def __init__(self, network, programs):
        self.server, self.agent, self.fixed = self.hosts = [LifecycleHost(h, programs) for h in network.hosts]

    def call_from(self, host):
        def succeeds():
            client = host.host.start([sys.executable, "-c", CLIENT], "client", stdin=subprocess.DEVNULL)
            return client.process.wait(30) == 0
        wait_until(f"a call from {host.name}", succeeds, 30, 0.2)

    def followed(self, host, observer):
        wait_until("the new address", lambda: observer.sees(host.name, host.host.address), 40, 0.1)
        host.wait()
        expect(host.daemon.process.poll() is None, "the process ID changed")
        expect(not host.problems("address"), host.problems("address"))

    def create_mesh(self):
        self.server.init("allow")
        self.server.start("server")
        self.fixed.configure("bind", self.fixed.host.address)
        self.agent.add_service_file("echo", "services: [{name: echo, port: 7000}]\n")
        self.agent.host.start([sys.executable, "-c", ECHO, "127.0.0.1", "7000"], "echo")
        for host in (self.agent, self.fixed):
            host.join(self.server.token())
            host.start("agent")
        self.call_from(self.server)
        return "three hosts"

    def agent_follows(self):
        # A new route on the server, as from a VPN, is not an address change.
        self.server.host.run(["ip", "addr", "add", "10.78.0.1/24", "dev", "eth0"])
        self.server.host.run(["ip", "route", "replace", "default", "dev", "eth0", "src", "10.78.0.1"])
        local = self.agent.host.start([sys.executable, "-c", CLIENT], "local", stdin=subprocess.PIPE)
        local.read_ready_line()
        self.agent.add_service_file("typo", "servces: []\n")
        self.agent.renumber("10.77.0.62")
        wait_until("a log line", lambda: "cannot move" in self.agent.daemon.log_text(), 30, 0.1)
        expect("valid configuration" in self.agent.problems("address"), "doctor does not report it")
        self.agent.remove_service_file("typo")
        self.followed(self.agent, self.server)
        self.call_from(self.server)
        local.process.stdin.close()
        expect(local.process.wait(30) == 0, f"the local connection broke: {local.log_tail()}")
        expect("address changed" not in self.server.daemon.log_text(), "the server followed a route")
        return "once its configuration is valid; a local connection survives"

    def only_server_follows(self):
        self.server.renumber("10.77.0.61")
        self.followed(self.server, self.agent)
        self.call_from(self.server)
        # Sooner than the periodic save: the next step kills this agent, which knows no other valid address.
        saved = Path(self.fixed.host.path("data"), "cache", "peers")
        wait_until("the other agent", lambda: self.fixed.sees(self.server.name, "10.77.0.61"), 40, 0.1)
        wait_until("a saved address", lambda: saved.exists() and b"10.77.0.61:" in saved.read_bytes(),
                   Fixed(15))
        return "the agents find it and remember it"

    def fixed_bind_is_reported(self):
        old = self.fixed.host.address
        self.fixed.renumber("10.77.0.63")
        running = self.fixed.problems("address")
        self.fixed.kill()
        for finding in (running, self.fixed.problems("address")):
            expect(old in finding and "update bind" in finding, f"doctor reports: {finding}")
        self.fixed.configure("bind", None)
        self.fixed.start_daemon("agent")
        self.followed(self.fixed, self.server)
        return "with and without a running agent; the fix works"

    def templates_are_followed(self):
        for key, address in (("bind", "10.77.0.66"), ("advertise", "10.77.0.67")):
            self.fixed.kill()
            self.fixed.configure(key, '{{ GetInterfaceIP "eth0" }}')
            self.fixed.start("agent")
            self.fixed.renumber(address)
            self.followed(self.fixed, self.server)
            self.call_from(self.fixed)
            self.fixed.configure(key, None)
        return "in bind and in advertise"

    def second_address_is_followed(self):
        def change(verb, address):
            self.fixed.host.run(["ip", "addr", verb, f"{address}/64", "dev", "eth0", "nodad"])

        def advertised(address):
            def tags():
                return self.server.http.json(f"/v1/catalog/node/{self.fixed.name}")["Node"]["TaggedAddresses"]
            wait_until(f"lan_ipv6 is {address}", lambda: tags().get("lan_ipv6") == address, 40, 0.1)
            self.fixed.wait()

        change("add", "fd77::1")
        self.fixed.kill()
        self.fixed.configure("advertise_ipv6",
                             '{{ GetAllInterfaces | include "network" "fd77::/64" | attr "address" }}')
        self.fixed.start("agent")
        advertised("fd77::1")
        change("del", "fd77::1")
        advertised(None)
        change("add", "fd77::2")
        advertised("fd77::2")
        expect(not self.fixed.problems("configuration"), self.fixed.problems("configuration"))
        self.fixed.configure("advertise_ipv6", None)
        return "a lost IPv6 address is withdrawn, and its replacement is advertised"

    def advertised_address_is_bound(self):
        def reached_at(address):
            wait_until(address, lambda: self.server.sees(self.agent.name, address), 40, 0.1)
            for port in (8301, 8303):
                connect = ["bash", "-c", f"exec 3<>/dev/tcp/{address}/{port}"]
                wait_until(f"port {port}", lambda: self.server.host.run(connect, check=False)[0] == 0, 30)
            self.call_from(self.server)

        def restart(advertise):
            self.agent.kill()
            self.agent.configure("advertise", advertise)
            self.agent.start_daemon("agent")

        self.agent.host.run(["ip", "addr", "add", "10.77.0.64/24", "dev", "eth0"])
        restart("10.77.0.64")
        reached_at("10.77.0.64")
        restart("10.77.0.65")
        self.agent.host.run(["ip", "addr", "add", "10.77.0.65/24", "dev", "eth0"])
        reached_at("10.77.0.65")
        self.agent.host.run(["ip", "addr", "add", "192.0.2.65/32", "dev", "lo"])
        restart("192.0.2.65")
        listeners = self.agent.host.run(["ss", "-Hltn", "sport = :8303"])[1]
        expect("10.77.0." in listeners and "192.0.2.65" not in listeners, listeners)
        restart("10.77.0.65")
        reached_at("10.77.0.65")
        return "instead of the default route's, even if it appears after the start"

    def leader_of_three_follows(self):
        for host in (self.agent, self.fixed):
            host.kill()
            self.server.ctl("cluster", "remove", host.name)
            host.ctl(*host.local("identity", "reset", "--yes"))
            host.join(self.server.token("--server"))
            host.start("server")

        def voters():
            return self.agent.ctl_json("cluster", "status")["Voters"]
        wait_until("three voters", lambda: len(voters()) == 3, 40, 0.2)
        self.server.renumber("10.77.0.71")
        self.followed(self.server, self.agent)
        wait_until("a vote at the new address", lambda: "10.77.0.71:8300" in voters(), 40, 0.2)
        return "it votes at its new address"

    def steps(self):
        return [self.create_mesh, self.agent_follows, self.only_server_follows, self.fixed_bind_is_reported,
                self.templates_are_followed, self.second_address_is_followed,
                self.advertised_address_is_bound, self.leader_of_three_follows]


run_steps("address", 3, AddressChanges)
