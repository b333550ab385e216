#!/usr/bin/env python3
"""A captured connection to a pinned instance is refused for as long as a direct one would be.

    failover_test.py BUILD-FOLDER [sk_lookup|nftables]

With a steering mode, it adds the steps that depend on timeouts.
"""

import contextlib
import json
import os
import re
import signal
import socket
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from clustered import CapturingMesh, configure, eventually  # noqa: E402
from harness import expect, run  # noqa: E402
from manager import Manager  # noqa: E402
from mesh import Capture, run_steps  # noqa: E402

TIMED = len(sys.argv) > 2
APP = 4101
IPV6 = {"a": "fd77::11", "b": "fd77::12"}
PORTS = {"db": 7001, "six": 7002, "near": 7003, "web": 7004}
REFUSED, RESET = "Connection refused", "Connection reset by peer"

# Logs each connection, and responds to each request on it. A request for /drop closes it instead.
SERVICE = r"""
import socket, socketserver, sys
class Handler(socketserver.BaseRequestHandler):
    def handle(self):
        print("accepted", file=sys.stderr, flush=True)
        while (request := self.request.recv(4096)) and b"/drop" not in request:
            self.request.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
class Server(socketserver.ThreadingTCPServer):
    address_family = socket.AF_INET6
    allow_reuse_address = daemon_threads = True
server = Server(("::", int(sys.argv[1])), Handler)
print("ready", flush=True)
server.serve_forever()
"""

# Each line is "HOST PORT PATH TIMEOUT" for a request on a new connection, or one of the words below.
CLIENT = r"""
import socket, sys
for line in sys.stdin:
    words = line.split()
    try:
        if words == ["keep"]:
            kept = last
            print("kept", flush=True)
            continue
        if words in (["hold"], ["release"]):
            held = last if words == ["hold"] else None
            print("done", flush=True)
            continue
        if words == ["read"]:
            last = kept
        else:
            last = socket.create_connection((words[0], int(words[1])), float(words[3]))
            last.sendall(f"POST {words[2]} HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\n".encode())
        print(last.recv(4096)[9:12].decode() or "closed", flush=True)
    except OSError as failure:
        print(failure.strerror or "timeout", flush=True)
"""


class Test(CapturingMesh):
    def __init__(self, network, programs):
        super().__init__(network, programs, (sys.argv[2:] or ["sk_lookup"])[0])
        self.network = network
        self.a, self.b = self.hosts
        self.managers = {host: Manager(host) for host in self.hosts}
        self.running = {}
        self.starts = 0

    def steps(self):
        slow = [self.silent_host, self.dead_agent_leaves_no_refusal] if TIMED else []
        return [self.start, self.failed_check_and_drain, self.refusal_and_recovery,
                self.nothing_in_plain_text, self.http_fails_as_a_connection, self.hot_restarts,
                self.intentions_apply, self.destination_agent_stops, *slow, self.own_agent_stops,
                self.helper_stops]

    def address(self, service):
        return IPV6["b"] if service == "six" else self.host_of(service).address

    def host_of(self, service):
        return (self.a if service == "near" else self.b).host

    def start_service(self, service):
        self.starts += 1
        command = ["python3", "-c", SERVICE, str(PORTS[service])]
        self.running[service] = self.host_of(service).start(command, f"{service}-{self.starts}")
        self.running[service].read_ready_line()

    def say(self, line):
        self.client.process.stdin.write(f"{line}\n".encode())
        self.client.process.stdin.flush()
        return self.client.process.stdout.readline().decode().strip()

    def call(self, service, path="/", timeout=30):
        return self.say(f"{self.address(service)} {PORTS[service]} {path} {timeout}")

    def await_result(self, service, result):
        eventually(f"a call to {service} gets {result}", lambda: self.call(service) == result)

    def expect_result(self, service, *results):
        seen = {self.call(service) for _ in range(5)}
        expect(seen <= set(results), f"calls to {service} got {seen}, not {results}")

    def refused_total(self):
        command = [self.a.programs.meshctl, "capture", "status", "--json"]
        status = self.a.host.run([*command, *self.a.steer_place, *self.cgroup_flag])[1]
        return json.loads(status)["RefusedTotal"]

    def kill(self, service):
        self.running[service].stop(signal.SIGKILL)
        self.await_result(service, REFUSED)

    def revive(self, service):
        self.start_service(service)
        self.await_result(service, "200")

    @contextlib.contextmanager
    def port_refuses(self, service):
        """The agent dials a port that shows no listener, so it would reach one that opens in between."""
        host, rule = self.host_of(service), f"tcp dport {PORTS[service]} reject with tcp reset"
        host.run(["nft", f"table inet test {{ chain in {{ type filter hook input priority 0; {rule}; }}; }}"])
        yield
        host.run(["nft", "delete table inet test"])

    def start(self):
        def pinned(name, **more):
            return {"name": name, "port": PORTS[name], "dialed_directly": True, **more}

        for host, address in zip(self.hosts, IPV6.values()):
            run(["ip", "-n", host.host.namespace, "addr", "add", f"{address}/64", "dev", "eth0", "nodad"])
        configure(self.a, {"name": "app", "process": {"user": str(APP)}}, pinned("near"), pinned("db"))
        configure(self.b, pinned("db", check={"ttl": "1h"}), pinned("six", address=IPV6["b"]),
                  pinned("web", protocol="http"))
        for host in self.hosts:
            self.start_host(host)
        self.capture(self.a, APP)
        self.client = self.a.host.start(["python3", "-c", CLIENT], "client", user=APP, stdin=subprocess.PIPE)
        for service in PORTS:
            self.start_service(service)
            eventually(f"{service} is captured and denied", lambda: self.call(service) in (RESET, "403"))
            self.a.ctl("intentions", "allow", "app", service)
            self.await_result(service, "200")

    def failed_check_and_drain(self):
        """The check of db never passes in this test."""
        states = [check["Status"] for check in self.b.http.json("/v1/agent/checks").values()]
        expect("critical" in states, states)
        self.b.http.put("/v1/agent/service/maintenance/db?enable=true")
        eventually("the drain", lambda: "maintenance" in str(self.a.http.json("/v1/health/checks/db")))
        self.expect_result("db", "200")

    def refusal_and_recovery(self):
        """Refused calls never reach the agent, so they cannot be what ends the refusal."""
        for service in PORTS:
            self.kill(service)
            before = self.refused_total()
            self.expect_result(service, REFUSED)
            for other in PORTS.keys() - {service}:
                self.expect_result(other, "200")
            counted = self.refused_total() - before
            expect(counted == 5, f"{counted} of 5 refused calls to {service} were counted")
            with self.port_refuses(service):
                self.start_service(service)
            self.await_result(service, "200")
            connections = self.running[service].log_text().count("accepted")
            expect(connections == 1, f"{service} got {connections} connections for one call")

    def nothing_in_plain_text(self):
        wire = Capture(self.network)
        self.kill("db")
        self.expect_result("db", REFUSED)
        self.revive("db")
        self.b.host.run(["bash", "-c", f"exec 3<>/dev/tcp/{self.a.host.address}/{PORTS['near']}"])
        data = wire.stop()

        def was_dialed(host, service):
            address, port = socket.inet_aton(host.address), PORTS[service].to_bytes(2, "big")
            return re.search(re.escape(address) + b".." + re.escape(port), data, re.DOTALL)
        expect(was_dialed(self.a.host, "near"), "the capture misses a direct connection")
        expect(not was_dialed(self.b.host, "db"), "a packet went directly to db")

    def http_fails_as_a_connection(self):
        result = self.call("web", "/drop")
        expect(result in ("closed", RESET), f"a request that the application dropped got {result}")
        expect(self.call("web") == "200" and self.say("keep") == "kept", "no connection to keep")
        self.running["web"].stop(signal.SIGKILL)
        self.expect_result("web", "closed", RESET, REFUSED)
        result = self.say("read")
        expect(result in ("closed", RESET), f"the idle connection got {result}")
        self.await_result("web", REFUSED)
        self.revive("web")

    def hot_restarts(self):
        self.kill("db")
        for host in self.hosts:
            self.managers[host].replace(self.agents.inside)
            self.expect_result("near", "200")
            # The refusal lasts only if the restart takes less time than its lease.
            (self.expect_result if TIMED else self.await_result)("db", REFUSED)
        self.revive("db")

    def intentions_apply(self):
        """A caller that is denied does not learn the state of the port."""
        self.kill("db")
        self.a.ctl("intentions", "delete", "app", "db")
        self.await_result("db", RESET)
        self.expect_result("db", RESET)
        self.a.ctl("intentions", "allow", "app", "db")
        self.await_result("db", REFUSED)
        self.revive("db")

    def destination_agent_stops(self):
        self.b.daemon.stop(signal.SIGKILL)
        self.managers[self.b].drop()
        for service in ("db", "web"):
            self.await_result(service, REFUSED)
        self.start_daemon(self.b)
        for service in ("db", "web"):
            self.await_result(service, "200")

    def silent_host(self):
        """Only db has another instance to fail over to."""
        self.network.partition(self.b.host, True)
        expect(self.call("six", timeout=1) != "200", "the host is not cut off")
        eventually("db is refused", lambda: self.call("db", timeout=1) == REFUSED)
        self.network.partition(self.b.host, False)
        for service in ("db", "six"):
            self.await_result(service, "200")

    def dead_agent_leaves_no_refusal(self):
        """A frozen agent's listeners accept connections, but nothing responds."""
        self.kill("db")
        self.a.daemon.process.send_signal(signal.SIGSTOP)
        try:
            eventually("the list expires", lambda: self.call("db", timeout=0.2) == "timeout")
        finally:
            self.a.daemon.process.send_signal(signal.SIGCONT)
        self.revive("db")

    def own_agent_stops(self):
        """As a queue worker does, the caller holds one connection and opens another for each job."""
        for service, word in (("db", "hold"), ("web", "keep")):
            expect(self.call(service) == "200" and self.say(word), f"no connection to {service}")
        self.a.daemon.process.send_signal(signal.SIGTERM)
        expect(self.say("read") == "closed", "the drain did not close the idle HTTP connection")
        for service in ("web", "near", "db"):
            self.expect_result(service, "200")
        self.say("release")  # the last connection to db stays open
        expect(self.a.daemon.process.wait(40) == 0, self.a.daemon.log_tail())
        self.expect_result("db", REFUSED)
        self.start_daemon(self.a)
        self.await_result("db", "200")

    def helper_stops(self):
        self.kill("db")
        self.a.steer.stop(signal.SIGTERM)
        self.start_service("db")
        self.expect_result("db", "200")
        self.client.stop(signal.SIGTERM)  # the agents would wait for its open connections


if __name__ == "__main__":
    if os.environ.get("FAILOVER_TEST_NAMESPACE") != "own":  # its mounts end with it
        os.environ["FAILOVER_TEST_NAMESPACE"] = "own"
        os.execvp("unshare", ["unshare", "--mount", "--propagation", "private", sys.executable, *sys.argv])
    run_steps("failover", 2, Test)
