#!/usr/bin/env python3
"""Capture and closed ports on hosts with several addresses, called from an agent with a partial catalog.

    host_addresses_test.py BUILD-FOLDER [nftables]
"""

import json
import os
import sys

from clustered import CapturingMesh, configure, eventually
from control_groups import Slice
from harness import PYTHON, expect, run
from mesh import run_steps

CALLER, STRANGER, NEIGHBOR = 4301, 4302, 4303  # users: captured, not captured, and of another application
FLOATING, TAGGED, SECOND, SECOND6 = "10.77.0.50", "10.77.0.51", "10.77.0.52", "fd77::52"
WORKER = f"worker{os.getpid()}"  # units are found by name on the whole machine
REFUSED = "Connection refused"

# Arguments: a name, a port and addresses. It responds to TCP and HTTP clients with the name.
SERVER = """
import select, socket, sys
name, port, *addresses = sys.argv[1:]
family = lambda address: socket.AF_INET6 if ":" in address else socket.AF_INET
listeners = [socket.create_server((address, int(port)), family=family(address)) for address in addresses]
head = f"HTTP/1.1 200 OK\\r\\nConnection: close\\r\\nContent-Length: {len(name)}\\r\\n\\r\\n"
while True:
    with select.select(listeners, [], [])[0][0].accept()[0] as client:
        try:
            client.recv(4096)
            client.sendall((head + name).encode())
        except OSError:
            pass
"""

# Arguments: an address and a port. Prints the distinct results of several calls.
CLIENT = """
import http.client, json, sys
def call():
    try:
        connection = http.client.HTTPConnection(sys.argv[1], int(sys.argv[2]), timeout=30)
        connection.request("GET", "/")
        response = connection.getresponse()
        return response.getheader("x-meshd-reason") or response.read().decode()
    except ConnectionRefusedError as failure:
        return failure.strerror
    except OSError:
        return "reset"
print(json.dumps(sorted({call() for _ in range(12)})))
"""


class Test(CapturingMesh):
    def __init__(self, network, programs):
        super().__init__(network, programs, *sys.argv[2:])
        self.one, self.two, self.client = self.hosts
        self.processes = {}

    def steps(self):
        return [self.mesh, self.released_definition_is_balanced, self.dialed_address_keeps_its_host,
                self.no_retry_or_failover, self.floating_address, self.tagged_address,
                self.released_definition_closes_every_address, self.service_scope,
                self.wildcard_listener_closes_again, self.template]

    def start_daemon(self, host):
        """With the control groups visible, so that the agent can identify units."""
        mount = ["sh", "-c", 'mount -t cgroup2 cgroup2 /sys/fs/cgroup && exec "$@"', "sh"]
        host.start_daemon("server" if host is self.server else "agent", through=self.agents.inside(mount))

    def serve(self, host, name, port, *addresses, user=None):
        command = [PYTHON, "-c", SERVER, name, str(port), *addresses]
        self.processes[name, port] = host.host.start(command, f"{name}{port}", user)

    def call(self, address, port, user=CALLER, group=None):
        command = self.client.host.inside([PYTHON, "-c", CLIENT, address, str(port)], user)
        return json.loads(run(group.inside(command) if group else command, 120)[1])

    def await_result(self, address, port, *expected, user=CALLER):
        eventually(f"{address}:{port} returns {expected}",
                   lambda: self.call(address, port, user) == list(expected))

    @staticmethod
    def warnings(host):
        findings = host.http.json("/v1/mesh/doctor")["Findings"]
        return "\n".join(one["What"] for one in findings if one["Level"] != "ok")

    @staticmethod
    def address(host, verb, address):
        options = [f"{address}/64", "nodad"] if ":" in address else [f"{address}/24"]
        host.host.run(["ip", "addr", verb, options[0], "dev", "eth0", *options[1:]])

    def define(self, host, *more, **settings):
        ports = [{"name": "tcp", "port": 7000}, {"name": "http", "port": 7001, "protocol": "http"}]
        db = {"name": "db", "ports": ports, "exposure": "mesh", "http": {"retries": 2}, **settings}
        configure(host, db, *more)
        if host.daemon:
            host.ctl("reload")

    def mesh(self):
        for host, name in ((self.one, "one"), (self.two, "two")):
            self.define(host)
            for port in (7000, 7001):
                self.serve(host, name, port, "0.0.0.0")
        configure(self.client, {"name": "app", "port": 9000, "process": {"user": str(CALLER)}},
                  {"name": "pool", "port": 9001, "process": {"unit": f"{WORKER}@*.service"}})
        self.start_host(self.one)
        self.one.use_subscriptions()
        self.start_host(self.two)
        self.start_host(self.client)
        for source, destination in (("app", "db"), ("app", "web"), ("pool", "db")):
            self.one.ctl("intentions", "allow", source, destination)
        self.capture(self.client, CALLER)

    def released_definition_is_balanced(self):
        self.await_result(self.two.host.address, 7000, "one", "two")
        eventually("doctor warns", lambda: "can reach another instance of db" in self.warnings(self.client))
        expect("another instance" not in self.warnings(self.one), "a host without captures warns")
        text = self.client.ctl("explain", "app", f"{self.two.host.address}:7000", check=False)
        expect("is balanced like its name" in text, text)

    def dialed_address_keeps_its_host(self):
        for host, name in ((self.one, "one"), (self.two, "two")):
            self.define(host, dialed_directly=True)
            for port in (7000, 7001):
                self.await_result(host.host.address, port, name)
        self.await_result("db.mesh", 7000, "one", "two")
        expect("another instance" not in self.warnings(self.client), self.warnings(self.client))
        text = self.client.ctl("explain", "app", f"{self.two.host.address}:7000", check=False)
        expect(f"reaches only db on {self.two.name}" in text and f"db on {self.one.name}" not in text, text)

    def no_retry_or_failover(self):
        for port in (7000, 7001):
            self.processes["two", port].stop()
            results = self.call(self.two.host.address, port)
            expect(set(results) <= {"reset", REFUSED}, f"port {port} returned {results}")
            self.await_result(self.two.host.address, port, REFUSED)
            self.serve(self.two, "two", port, "0.0.0.0")
            self.await_result(self.two.host.address, port, "two")

    def floating_address(self):
        for host in (self.one, self.two):
            self.define(host)
        self.address(self.one, "add", FLOATING)
        self.await_result(FLOATING, 7000, "one")
        expect(self.call(FLOATING, 7000, STRANGER) == [REFUSED], "the floating address is open")
        self.address(self.one, "del", FLOATING)
        self.address(self.two, "add", FLOATING)
        self.client.host.run(["ip", "neigh", "flush", "all"])  # as a gratuitous ARP would
        for port in (7000, 7001):
            self.await_result(FLOATING, port, "two")

    def web(self, **settings):
        self.define(self.one, {"name": "web", "port": 8000, "address": self.one.host.address,
                               "exposure": "mesh", **settings})

    def tagged_address(self):
        self.serve(self.one, "web", 8000, self.one.host.address)
        self.address(self.one, "add", TAGGED)
        self.web(tagged_addresses={"vip": {"address": TAGGED}})
        self.await_result(TAGGED, 8000, "web")

    def released_definition_closes_every_address(self):
        self.address(self.client, "add", "fd77::13")
        for address in (SECOND, SECOND6):
            self.address(self.one, "add", address)
        self.serve(self.one, "neighbor", 8000, SECOND, SECOND6, user=NEIGHBOR)
        eventually("doctor warns", lambda: f"also closes {SECOND}:8000" in self.warnings(self.one))
        for address in (SECOND, SECOND6):
            expect(self.call(address, 8000, STRANGER) == [REFUSED], f"{address} is open")

    def service_scope(self):
        self.web(exposure_scope="service")
        for address in (SECOND, SECOND6):
            for user in (STRANGER, CALLER):
                self.await_result(address, 8000, "neighbor", user=user)
        expect(self.call(self.one.host.address, 8000, STRANGER) == [REFUSED], "the service is open")
        expect("also closes" not in self.warnings(self.one), self.warnings(self.one))

    def wildcard_listener_closes_again(self):
        for name in ("neighbor", "web"):
            self.processes[name, 8000].stop()
        self.serve(self.one, "web", 8000, "0.0.0.0")
        self.await_result(SECOND, 8000, "web")
        self.await_result(SECOND, 8000, REFUSED, user=STRANGER)

    def template(self):
        with Slice(self.cgroup_flag[1], "workers") as units:
            command = [self.client.programs.meshctl, "capture", "on", f"{WORKER}@.service"]
            self.client.host.run([*command, *self.client.steer_place, *self.cgroup_flag])
            for name in ("1", "2"):
                instance = units.group(f"{WORKER}@{name}.service")
                eventually(f"instance {name} is captured and calls as the service",
                           lambda group=instance: self.call(FLOATING, 7000, STRANGER, group) == ["two"])
            other = units.group(f"{WORKER}.service")
            results = self.call(FLOATING, 7000, STRANGER, other)
            expect(results == [REFUSED], f"another unit got {results}")
            expect(self.call("db.mesh", 7000, STRANGER, other) == ["reset"], "another unit is the service")


if __name__ == "__main__":
    run_steps("host_addresses", 3, Test)
