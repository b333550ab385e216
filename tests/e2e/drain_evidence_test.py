#!/usr/bin/env python3
"""What `meshctl drain` reports, judged by the requests that the application itself has logged.

    drain_evidence_test.py BUILD-FOLDER
"""

import contextlib
import json
from concurrent.futures import ThreadPoolExecutor

from clustered import CapturingMesh, configure, eventually
from deadlines import scaled
from drain_test import ctl, shows
from echo_clients import OpenConnection
from harness import PYTHON, expect
from manager import Adopted, become_subreaper
from mesh import ECHO, run_steps

FRONT, STRANGER, MEMBER = 4411, 4412, 4413  # users: captured, not captured, and of the service db
# It closes each connection after one request, and logs the request.
WIKI = """
import http.server, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        print("request", file=sys.stderr, flush=True)
        self.send_response(200)
        self.end_headers()
    def log_message(self, *_):
        pass
http.server.ThreadingHTTPServer(("0.0.0.0", 8080), Handler).serve_forever()
"""
# Short requests, which are almost never open at the moment of a poll.
CALLS = """
import socket, sys, time
for _ in range(3000):
    try:
        with socket.create_connection((sys.argv[1], 8080), 20) as connection:
            connection.sendall(b"GET / HTTP/1.0\\r\\nHost: wiki\\r\\n\\r\\n")
            result = "ok" if b" 200 " in connection.makefile("rb").read()[:16] else "failed"
    except OSError:
        result = "failed"
    print(result, file=sys.stderr, flush=True)
    time.sleep(0.1)
"""
# It closes first, so the server's socket table keeps no trace of it.
KNOCKS = """
import socket, sys, time
for _ in range(600):
    socket.create_connection((sys.argv[1], 5432), 20).close()
    time.sleep(0.5)
"""
HOLD = """
import socket, sys, time
connection = socket.create_connection((sys.argv[1], int(sys.argv[2])), 20)
connection.sendall(sys.argv[3].encode())
time.sleep(300)
"""
SILENT = """
import socket, time
listener = socket.create_server(("127.0.0.1", 8090))
time.sleep(600)
"""
UDP_ECHO = """
import socket
server = socket.socket(type=socket.SOCK_DGRAM)
server.bind(("0.0.0.0", 5140))
while True:
    server.sendto(*server.recvfrom(100))
"""
DATAGRAMS = """
import socket, sys, time
client = socket.socket(type=socket.SOCK_DGRAM)
client.settimeout(5)
for _ in range(int(sys.argv[1])):
    client.sendto(b"ping", ("logs.mesh", 5140))
    client.recv(100)
    time.sleep(0.2)
"""
DRAIN_WIKI = ("drain", "wiki", "--node", "host-b")
QUICKLY = ("--quiet-period", "2s")


class Evidence(CapturingMesh):
    """front on the server host-a calls wiki and db on host-b and host-c."""

    def __init__(self, network, programs):
        super().__init__(network, programs)
        self.a, self.b, self.c = self.hosts
        self.wiki = {}

    def steps(self):
        return [self.start, self.captured_caller_leaves, self.pinned_caller_is_named, self.agent_restarts,
                self.client_ip_is_no_bypass, self.direct_clients, self.members,
                self.direct_client_that_closes_first, self.datagrams,
                self.unrelated_call_of_a_replaced_agent, self.last_routable_instance, self.self_registration]

    def define(self, host, **wiki):
        services = [{"name": "wiki", "port": 8080, "protocol": "http", **wiki},
                    {"name": "db", "port": 5432, "process": {"user": str(MEMBER)}}]
        if host is self.b:
            services += [{"name": "jobs"}, {"name": "logs", "udp_ports": [5140]},
                         {"name": "stream", "port": 8090, "protocol": "http"}]
        configure(host, *services)
        if host.daemon:
            host.ctl("reload")
            self.a.ctl("rollout", "--wait")

    def requests(self):
        return self.wiki[self.b].log_text().count("request")

    def state(self, service):
        return self.b.http.json(f"/v1/mesh/drain?service={service}")

    def restore(self, service):
        ctl(self.a, "undrain", service, "--node", "host-b")
        self.a.ctl("rollout", "--wait")

    @contextlib.contextmanager
    def running(self, host, user, *words):
        program = host.host.start([PYTHON, "-c", *words], f"client-{len(host.host.programs)}", user)
        try:
            yield program
        finally:
            program.process.kill()
            program.process.wait()

    @contextlib.contextmanager
    def calling(self, user):
        """Calls the address of host-b. Yields once wiki there gets the calls."""
        before = self.requests()
        with self.running(self.a, user, CALLS, self.b.host.address) as client:
            eventually("calls arrive", lambda: self.requests() > before + 2)
            yield client

    def start(self):
        configure(self.a, {"name": "front", "process": {"user": str(FRONT)}})
        self.start_host(self.a)
        for host in (self.b, self.c):
            self.wiki[host] = host.host.start([PYTHON, "-c", WIKI], "wiki")
            host.host.start([PYTHON, "-c", ECHO, "0.0.0.0", "5432"], "db")
            self.define(host)
            self.start_host(host)
        self.b.host.start([PYTHON, "-c", UDP_ECHO], "logs")
        self.b.host.start([PYTHON, "-c", SILENT], "stream")
        self.a.ctl("intentions", "allow", "front", "*")
        self.a.ctl("intentions", "allow", "db", "db")
        eventually("wiki has two instances", lambda: len(self.a.http.json("/v1/health/service/wiki")) == 2)
        self.capture(self.a, FRONT)
        self.a.ctl("rollout", "--wait")
        eventually("front reaches wiki",
                   lambda: self.a.curl("http://wiki.mesh:8080/", check=False, user=FRONT)[0] == 0)

    def captured_caller_leaves(self):
        with self.calling(FRONT) as client:
            expect(ctl(self.a, *DRAIN_WIKI) == "wiki on host-b is drained\n", "there are caveats")
            arrived, calls = self.requests(), client.log_text().count("ok")
            eventually("the caller continues", lambda: client.log_text().count("ok") > calls + 10)
            expect(self.requests() == arrived, "the drained instance still gets requests")
            expect("failed" not in client.log_text(), "a call failed")
        self.restore("wiki")

    def pinned_caller_is_named(self):
        self.define(self.b, dialed_directly=True)
        shows(ctl(self.a, *DRAIN_WIKI, "--dry-run"), "captured callers will not leave wiki")
        with self.calling(FRONT) as client:
            report = ctl(self.a, *DRAIN_WIKI, "--timeout", "3s", status=6)
            shows(report, "front on host-a", "dialed_directly")
            arrived = self.requests()
            eventually("the caller stays", lambda: self.requests() > arrived + 2)
            expect("failed" not in client.log_text(), "a call failed")
        shows(ctl(self.a, *DRAIN_WIKI, *QUICKLY), "is drained")
        expect(self.state("wiki")["Evidence"]["QuietPeriod"] == "10s", self.state("wiki"))
        self.restore("wiki")
        return report.strip()

    def restart_b(self):
        old = self.b.daemon.process
        self.b.daemon.process = Adopted(self.b.ctl_json("restart")["Main"]["PID"], old.stdout)
        return old

    def agent_restarts(self):
        with self.calling(FRONT), ThreadPoolExecutor() as pool:
            drain = pool.submit(ctl, self.a, *DRAIN_WIKI, *QUICKLY, "--timeout", "6s", status=6)
            eventually("the drain begins", lambda: self.state("wiki")["Drained"])
            self.restart_b().wait(scaled(30))
            expect("is drained" not in drain.result(), drain.result())
        self.restore("wiki")

    def client_ip_is_no_bypass(self):
        self.define(self.b, preserve_client_ip=True)
        with self.calling(FRONT):
            expect(ctl(self.a, *DRAIN_WIKI) == "wiki on host-b is drained\n", "there are caveats")
        self.define(self.b)
        self.restore("wiki")

    def direct_clients(self):
        with self.calling(STRANGER):
            report = ctl(self.a, *DRAIN_WIKI)
            shows(report, "is drained", "warning:", self.a.host.address)
            shows(ctl(self.a, *DRAIN_WIKI, "--strict", "--timeout", "1s", status=6),
                  f"still bypass the mesh from {self.a.host.address}")
        shows(ctl(self.a, *DRAIN_WIKI, "--strict", *QUICKLY), "is drained")
        with self.running(self.b, STRANGER, HOLD, "127.0.0.1", "8080", ""):
            eventually("a local client is named",
                       lambda: "127.0.0.1 (1 open)" in ctl(self.a, *DRAIN_WIKI, "--dry-run"))
        self.restore("wiki")
        return report.strip()

    def members(self):
        replication = OpenConnection(self.c, "host-b.db.virtual", 5432, MEMBER)
        with self.running(self.c, STRANGER, HOLD, self.b.host.address, "5432", ""):
            eventually("both connect", lambda: len(self.state("db")["Evidence"]["Callers"]) == 2)
            shows(ctl(self.a, "drain", "db", "--node", "host-b", "--strict", *QUICKLY), "is drained",
                  "not awaited", "db on host-c (1 open)", f"{self.c.host.address} (1 open)")
        expect(replication.works(), "the drain cut a member's connection")
        replication.process.terminate()
        replication.process.communicate()
        self.restore("db")

    def direct_client_that_closes_first(self):
        with self.running(self.a, STRANGER, KNOCKS, self.b.host.address):
            shows(ctl(self.a, "drain", "db", "--node", "host-b", "--strict", "--timeout", "3s", status=6),
                  f"still bypass the mesh from {self.a.host.address}")
        self.restore("db")

    def datagrams(self):
        drain = ("drain", "logs", "--node", "host-b", "--yes")
        self.state("logs")
        eventually("a datagram returns", lambda: self.a.host.run(
            [PYTHON, "-c", DATAGRAMS, "1"], check=False, user=FRONT)[0] == 0)
        expect([one["Name"] for one in self.state("logs")["Evidence"]["Callers"]] == ["front"], "no caller")
        shows(ctl(self.a, *drain, "--strict", status=1), "nothing was changed", "UDP")
        shows(ctl(self.a, *drain, "--timeout", "30s"), "is drained", "could not be checked")
        self.restore("logs")

    def unrelated_call_of_a_replaced_agent(self):
        with self.running(self.a, FRONT, HOLD, "stream.mesh", "8090", "POST / HTTP/1.1\r\nHost: a\r\n\r\n"):
            eventually("the call arrives", lambda: self.state("stream")["Requests"] == 1)
            old = self.restart_b()
            shows(ctl(self.b, "drain", "wiki", "--timeout", "30s"), "is drained")
            shows(ctl(self.b, "drain", "stream", "--yes", "--timeout", "3s", status=6),
                  "requests: 1", "front on host-a")
        old.wait(scaled(60))
        self.restore("wiki")
        self.restore("stream")

    def last_routable_instance(self):
        external = {"Node": "outside", "Address": "192.0.2.1", "Service": {"Service": "stream", "Port": 8090}}
        self.a.http.put("/v1/catalog/register", external)
        self.c.http.put("/v1/agent/service/register", {"Name": "stream"})
        eventually("three instances", lambda: len(self.b.http.json("/v1/health/service/stream")) == 3)
        shows(ctl(self.a, "drain", "stream", "--node", "host-b", status=1), "remain for stream")
        preview = json.loads(self.a.ctl("drain", "--node", "host-b", "--dry-run", "--json"))
        expect(preview["LastOf"] == ["logs", "stream"], preview)

    def self_registration(self):
        undrain = ("undrain", "cart", "--node", "host-b")
        ctl(self.a, *undrain, "--no-wait", status=3)
        ctl(self.a, *undrain, "--timeout", "1s", status=3)
        command = [self.a.programs.meshctl, *undrain, "--address", self.a.socket]
        waiting = self.a.host.start(command, "undrain")
        eventually("undrain waits", lambda: "to register" in waiting.log_text())
        self.b.http.put("/v1/agent/service/register", {"Name": "cart", "Port": 8091})
        expect(waiting.process.wait(scaled(60)) == 0, waiting.log_text())


if __name__ == "__main__":
    become_subreaper()
    run_steps("host", 3, Evidence, independent=True)
