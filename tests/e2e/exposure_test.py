#!/usr/bin/env python3
"""The exposure guard: a service's own port refuses or counts another host that dials it past the mesh, while local programs, listed
networks and the mesh itself reach it.

    exposure_test.py BUILD-FOLDER [nftables]
"""

import json
import os
import signal
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from echo_clients import CLIENT  # noqa: E402
from harness import expect, waiter  # noqa: E402
from mesh import ECHO, MeshHost, run_steps  # noqa: E402

MODE = ["--mode", "nftables"] if sys.argv[2:] == ["nftables"] else []
SIX = {"a": "fd77::11", "b": "fd77::12"}
PORT, OTHER = 5432, 5433  # of db, and of a program that is no service
ECHO_PORT = 5434

wait_until = waiter(30)


LISTEN = """
import socketserver, socket, sys
class Hello(socketserver.BaseRequestHandler):
    def handle(self):
        self.request.sendall(b"hello")
class Server(socketserver.ThreadingTCPServer):
    address_family = socket.AF_INET6
    allow_reuse_address = daemon_threads = True
Server(("::", int(sys.argv[1])), Hello).serve_forever()
"""

DIAL = """
import socket, sys
timeout = float(sys.argv[3]) if sys.argv[3:] else 3
try:
    print(socket.create_connection((sys.argv[1], int(sys.argv[2])), timeout).recv(9).decode())
except OSError as failure:
    print(failure.strerror or failure)
"""


class Test:
    def __init__(self, network, programs):
        self.a = MeshHost(network.hosts[0], programs)
        self.b = network.hosts[1]  # of no mesh
        self.hosts = [self.a]

    def steps(self):
        return [self.open_by_default, self.count, self.mesh, self.listed_networks, self.who_is_let_in_all_the_same, self.without_the_agent,
                self.a_typing_error, self.not_by_the_api, self.deregistered, self.open_again,
                self.closing_keeps_open_connections, self.declared_without_the_helper]

    def dial(self, host, address, port=PORT):
        return host.run(["python3", "-c", DIAL, address, str(port)])[1].strip()

    def from_outside(self):
        """What another host gets, by IPv4 and IPv6."""
        return {self.dial(self.b, self.a.host.address), self.dial(self.b, SIX["a"])}

    def declare(self, **keys):
        self.a.add_service_file("db", "services: [{" + ", ".join(f"{key}: {value}" for key, value in {"name": "db", "port": PORT, **keys}.items()) + "}]\n")
        if self.a.daemon:
            self.a.reload()

    def finding(self):
        """Of doctor, whose exit status tells of other things."""
        command = [self.a.programs.meshctl, "doctor", "--json", "--address", self.a.socket]
        findings = json.loads(self.a.host.run(command, check=False)[1])["Findings"]
        return next((f"{one['Level']}: {one['What']}" for one in findings if one["Check"] == "exposure"), "nothing")

    def outsiders(self):
        command = [self.a.programs.steer, "status", "--json", "--bpf-dir", self.a.host.path("bpf", "meshd"), "--run-dir", self.a.host.path("run")]
        return {(one["Address"], one["Port"]): one["Connections"] for one in json.loads(self.a.host.run(command)[1])["Outsiders"]}

    # ---- steps ----

    def open_by_default(self):
        for host, name in ((self.a.host, "a"), (self.b, "b")):
            host.run(["ip", "addr", "add", f"{SIX[name]}/64", "dev", "eth0", "nodad"])
        self.a.init(default="allow")
        self.declare()
        self.a.start_steer(*MODE)
        self.a.start_daemon("server")
        for port in (PORT, OTHER):
            self.a.host.start(["python3", "-c", LISTEN, str(port)], f"port{port}")
        wait_until("the service answers another host", lambda: self.from_outside() == {"hello"})
        wait_until("db in the mesh", lambda: self.dial(self.a.host, "db.mesh") == "hello")
        expect(self.outsiders() == {}, self.outsiders())
        said = self.finding()
        expect(said.startswith("ok: other hosts can connect to 10.77.0.11:5432 bypassing the mesh"), said)
        return said

    def count(self):
        self.declare(exposure="count")
        wait_until("callers are counted", lambda: self.from_outside() == {"hello"} and len(self.outsiders()) == 2)
        before = self.outsiders()
        self.from_outside()
        after = self.outsiders()
        expect(after == {(self.b.address, PORT): before[self.b.address, PORT] + 1, (SIX["b"], PORT): before[SIX["b"], PORT] + 1}, f"{before} {after}")
        return after

    def mesh(self):
        self.declare(exposure="mesh")
        wait_until("another host is refused", lambda: self.from_outside() == {"Connection refused"})
        expect(self.dial(self.b, self.a.host.address, OTHER) == "hello", "another program's port is guarded, too")
        wait_until("doctor confirms it", lambda: self.finding() == "ok: 10.77.0.11:5432 refuses other hosts")

    def who_is_let_in_all_the_same(self):
        for address in ("127.0.0.1", "::1", self.a.host.address, SIX["a"], "db.mesh"):
            expect(self.dial(self.a.host, address) == "hello", f"a local program does not reach {address}")

    def listed_networks(self):
        self.declare(exposure="mesh", exposure_except=f"[{self.b.address}/31, \"fd99::/16\"]")
        wait_until("a listed network gets in", lambda: self.dial(self.b, self.a.host.address) == "hello")
        expect(self.dial(self.b, SIX["a"]) == "Connection refused", "IPv6 of another network is let in")
        self.declare(exposure="mesh")
        wait_until("nobody is listed any more", lambda: self.from_outside() == {"Connection refused"})

    def without_the_agent(self):
        self.a.daemon.stop()
        expect(self.from_outside() == {"Connection refused"}, "the guard went with the agent")
        self.a.steer.stop()
        expect(self.from_outside() == {"Connection refused"}, "the guard went with the helper")
        self.a.start_steer(*MODE)
        self.a.start_daemon("server")
        expect(self.from_outside() == {"Connection refused"}, "the guard was lost at the start")

    def a_typing_error(self):
        """As in any other word of the configuration: all of it is refused, and what was in force stays."""
        self.a.add_service_file("db", f"services: [{{name: db, port: {PORT}, exposure: msh}}]\n")
        self.a.daemon.process.send_signal(signal.SIGHUP)  # reload() requires valid files
        said = wait_until("the log tells of it", lambda: [line for line in self.a.daemon.log_text().splitlines() if "msh" in line])[0]
        expect("db.yaml:1:" in said and self.from_outside() == {"Connection refused"}, said)
        return said

    def not_by_the_api(self):
        """Who may register services shall not close the host's ports."""
        status, _, said = self.a.http.call("PUT", "/v1/agent/service/register", {"Name": "other", "Port": OTHER, "Exposure": "mesh"})
        expect(status == 400 and b"conf.d" in said, f"{status} {said}")
        shown = self.a.http.json("/v1/agent/services")
        expect(shown["db"]["Exposure"] == "mesh" and "other" not in shown, shown)
        return said.decode().strip()

    def deregistered(self):
        def registered():
            with open(self.a.host.path("run", "registered")) as file:
                return file.read()
        wait_until("the helper knows the address", lambda: f":{PORT} " in registered())
        self.a.http.put("/v1/agent/service/deregister/db")
        wait_until("the address is gone", lambda: f":{PORT} " not in registered())
        expect(f"guard {PORT} mesh" in registered() and self.from_outside() == {"Connection refused"}, "deregistering opened the port")

    def open_again(self):
        self.declare()
        wait_until("the port is open again", lambda: self.from_outside() == {"hello"})

    def closing_keeps_open_connections(self):
        self.a.host.start(["python3", "-c", ECHO, "0.0.0.0", str(ECHO_PORT)], "echo")
        wait_until("it listens", lambda: self.a.host.run(["ss", "-Hltn", f"sport = :{ECHO_PORT}"])[1])
        command = ["python3", "-c", CLIENT, self.a.host.address, str(ECHO_PORT), "stay"]
        client = self.b.start(command, "held", stdin=subprocess.PIPE).process
        expect(client.stdout.readline() == b"ping\n", "the client cannot connect")
        self.a.add_service_file("echo", f"services: [{{name: echo, port: {ECHO_PORT}, exposure: mesh}}]\n")
        self.a.reload()
        wait_until("new clients are refused", lambda: "refused" in self.b.run(command[:-1], check=False)[2])
        expect(client.communicate(b"\n", timeout=60)[0] == b"ping\n", "the open connection ended")
        self.a.remove_service_file("echo")
        self.a.reload()

    def declared_without_the_helper(self):
        self.a.steer.stop()
        self.declare(exposure="mesh", exposure_except='["::/0"]')
        wait_until("doctor reports it", lambda: self.finding().startswith("error: exposure: mesh may not be enforced"))
        self.a.start_steer(*MODE)
        wait_until("doctor confirms the guard", lambda: self.finding().startswith("ok"))
        if not MODE:  # BPF alone
            self.a.steer.stop()
            self.a.host.run(["nft", "flush", "ruleset"])
        expect(self.dial(self.b, SIX["a"]) == "hello", "::/0 does not admit IPv6")
        expect(self.dial(self.b, self.a.host.address) == "Connection refused", "::/0 admits IPv4")


if __name__ == "__main__":
    run_steps("exposure", 2, Test)
