#!/usr/bin/env python3
"""ipv6_loopback_test.py BUILD-FOLDER: applications that listen only on ::1, and other processes that do."""

import json
from pathlib import Path

from harness import PYTHON, as_user, expect, wait_until
from lifecycle import LifecycleHost
from mesh import run_steps

# Responds with its name. Arguments: name, address, port.
APPLICATION = """
import http.server, socket, sys
name, address, port = sys.argv[1:]
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(name.encode())
class Server(http.server.ThreadingHTTPServer):
    address_family = socket.AF_INET6 if ":" in address else socket.AF_INET
    def server_bind(self):
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self.socket.bind(self.server_address)
server = Server((address, int(port)), Handler)
print("ready", flush=True)
server.serve_forever()
"""
SERVICES = [
    {"name": "web", "port": 8000, "protocol": "http"},
    {"name": "raw", "port": 8001, "address": "localhost"},
    {"name": "moves", "port": 8002},
    {"name": "ruled", "port": 8003, "process": {"user": "4003"}},
    {"name": "pinned", "port": 8004, "address": "127.0.0.1"},
    {"name": "idle", "port": 8005},
    {"name": "neighbor", "port": 8005, "address": "::1"},
]
PORTS = {service["name"]: service["port"] for service in SERVICES}
STRANGER = 4999


class Ipv6Loopback:
    def __init__(self, network, programs):
        self.a, self.b = self.hosts = [LifecycleHost(host, programs) for host in network.hosts]

    def listen(self, service, uid, address="::1"):
        command = [*as_user(uid), PYTHON, "-c", APPLICATION, f"uid {uid}", address, str(PORTS[service])]
        program = self.b.host.start(command, f"{service}-{uid}")
        program.read_ready_line()
        return program

    def responses(self, service):
        """What callers on the other host and on the same one receive; None if the call fails."""
        calls = [host.curl(f"http://{service}.mesh:{PORTS[service]}", check=False) for host in self.hosts]
        return [output if status == 0 else None for status, output, _ in calls]

    def served_by(self, service, uid):
        wait_until(f"{service} responds", lambda: self.responses(service) == [f"uid {uid}"] * 2, 30, 0.2)

    def identity(self, uid):
        return self.b.http.json("/v1/mesh/whoami", uid=uid)["Identity"]

    def identified(self, uid, service):
        wait_until(f"uid {uid} is {service}", lambda: self.identity(uid) == service, 30, 0.1)

    def scanned(self):
        """Returns after a scan of the listeners that began after this call."""
        for process in ({"user": "4100"}, {"user": "4101"}):
            self.b.http.call("PUT", "/v1/agent/service/register", {"Name": "marker", "Process": process})
            self.identified(int(process["user"]), "marker")

    def ignored(self, service, uid):
        self.scanned()
        expect(self.responses(service) == [None, None], f"a call to {service} succeeded")
        expect(self.identity(uid) != service, f"uid {uid} is identified as {service}")

    def reported(self, service):
        finding = f"{service}: a process listens on [::1]:{PORTS[service]}, but receives no calls"
        expect(finding in self.b.problems("services"), self.b.problems("services"))

    def create_mesh(self):
        self.a.init("allow")
        self.a.start("server")
        self.b.add_service_file("all", json.dumps({"services": SERVICES}))
        self.b.join(self.a.token())
        self.b.start("agent")

    def the_agent_hides_no_ipv4_application(self):
        """Clients of localhost try ::1 first, so the agent's port there must not be free on 127.0.0.1."""
        rows = self.b.host.run(["ss", "-Hlntp"])[1].splitlines()
        own = {row.split()[3] for row in rows if f"pid={self.b.daemon.pid}," in row}
        twins = {address.replace("[::1]", "127.0.0.1") for address in own if address.startswith("[::1]")}
        expect(len(twins) == 1 and twins <= own, f"the agent listens on {sorted(own)}")

    def http_and_tcp(self):
        for service, uid in (("web", 4000), ("raw", 4001)):
            self.listen(service, uid)
            self.served_by(service, uid)
            self.identified(uid, service)
            expect(f"{service}:" not in self.b.problems("services"), self.b.problems("services"))
        probe = self.a.ctl("explain", f"node/{self.a.name}", "web", "--probe")
        expect("accepts connections at [::1]:8000" in probe, probe)

    def a_bystander_does_not_take_over(self):
        for uid in (STRANGER, 4002):
            application = self.listen("moves", 4002, "127.0.0.1")
            bystander = self.listen("moves", uid)
            self.scanned()
            self.served_by("moves", 4002)
            application.stop()
            self.ignored("moves", STRANGER)
            self.reported("moves")
            bystander.stop()

    def nor_does_a_later_listener_of_another_user(self):
        stranger = self.listen("moves", STRANGER)
        self.ignored("moves", STRANGER)
        stranger.stop()

    def the_application_may_move_from_ipv4(self):
        self.listen("moves", 4002)
        self.served_by("moves", 4002)

    def a_process_rule_decides(self):
        stranger = self.listen("ruled", STRANGER)
        self.ignored("ruled", STRANGER)
        self.reported("ruled")
        stranger.stop()
        self.listen("ruled", 4003)
        self.served_by("ruled", 4003)

    def declared_addresses_are_kept(self):
        self.listen("pinned", 4004)
        self.ignored("pinned", 4004)
        self.listen("neighbor", 4005)
        self.served_by("neighbor", 4005)
        self.ignored("idle", 4005)

    def an_upgraded_host_needs_a_rule(self):
        self.b.kill()
        Path(self.b.host.path("data", "ipv6-loopback")).unlink()
        self.b.start("agent")
        self.served_by("ruled", 4003)
        self.ignored("web", 4000)
        self.reported("web")

    def steps(self):
        return [self.create_mesh, self.the_agent_hides_no_ipv4_application, self.http_and_tcp,
                self.a_bystander_does_not_take_over, self.nor_does_a_later_listener_of_another_user,
                self.the_application_may_move_from_ipv4, self.a_process_rule_decides,
                self.declared_addresses_are_kept, self.an_upgraded_host_needs_a_rule]


if __name__ == "__main__":
    run_steps("loopback6", 2, Ipv6Loopback)
