#!/usr/bin/env python3
"""Applications on Unix sockets, called from another host through an agent without privilege.

    socket_path_test.py BUILD-FOLDER
"""

import json
import os
import sys

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import expect, waiter  # noqa: E402
from mesh import ECHO, MeshHost, run_steps  # noqa: E402

wait_until = waiter(30)

# Serves HTTP at argv[1]; the body is the request's Host and path.
WEB = """
import http.server, os, socketserver, sys
class Page(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_GET(self):
        body = (self.headers["Host"] + self.path).encode()
        self.send_response(404 if self.path == "/" else 200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
    def log_message(self, *_): pass
server = socketserver.ThreadingUnixStreamServer(sys.argv[1], Page)
server.daemon_threads = True
os.chmod(sys.argv[1], 0o666)
server.serve_forever()
"""

# Responds after the client's half-close, with everything that it has received.
STREAM = """
import contextlib, os, socket, sys
listener = socket.socket(socket.AF_UNIX)
listener.bind(sys.argv[1])
os.chmod(sys.argv[1], 0o666)
listener.listen()
while True:
    with listener.accept()[0] as client, contextlib.suppress(OSError):
        client.sendall(client.makefile("rb").read())
"""

CALL = """
import socket, sys
with socket.create_connection((sys.argv[1], int(sys.argv[2])), 5) as s:
    s.sendall(sys.argv[3].encode())
    s.shutdown(socket.SHUT_WR)
    print(s.makefile().read())
"""

SERVICES = """services:
  - name: web
    socket_path: {folder}/../app/web.sock
    protocol: http
    check: {{http: "http://localhost/health", socket_path: {folder}/web.sock,
            interval: 100ms, flap: {{off: true}}}}
  - name: stream
    socket_path: {folder}/stream.sock
    port: 9000
    exposure: mesh
    proxy_protocol: v1
    check: {{listener: {folder}/stream.sock, interval: 100ms, flap: {{off: true}}}}
  - name: linked
    socket_path: {folder}/link
    port: 9001
    upstreams: [{{name: web, bind: {run}/upstream.sock}}]
"""


class Test:
    def __init__(self, network, programs):
        self.a = MeshHost(network.hosts[0], programs)
        self.b = MeshHost(network.hosts[1], programs, user="nobody")
        self.hosts = [self.a, self.b]
        self.folder = self.b.host.path("app")
        os.makedirs(self.folder)
        os.chmod(self.folder, 0o755)

    def steps(self):
        return [self.http_and_tcp, self.the_hosts_port_is_not_claimed, self.permissions, self.links,
                self.the_api_cannot_name_a_socket, self.stopped_applications]

    def call(self, name, port, text="ping"):
        return self.a.host.run([sys.executable, "-c", CALL, name, str(port), text], check=False)[1]

    def wait_check(self, service, status):
        def current():
            return self.b.http.json("/v1/agent/checks")[f"service:{service}"]
        return wait_until(f"{service} is {status}",
                          lambda: (check := current())["Status"] == status and check)

    def findings(self, service):
        found = json.loads(self.b.ctl("doctor", "--json", check=False))["Findings"]
        return json.dumps([one for one in found if one["Where"] == service])

    def http_and_tcp(self):
        self.web = self.b.host.start([sys.executable, "-c", WEB, f"{self.folder}/web.sock"], "web")
        self.stream = self.b.host.start([sys.executable, "-c", STREAM, f"{self.folder}/stream.sock"],
                                        "stream")
        self.b.add_service_file("all", SERVICES.format(folder=self.folder, run=self.b.host.path("run")))
        self.a.be_first("allow")
        self.b.enter(self.a)
        for caller in self.hosts:
            wait_until("HTTP", lambda: caller.curl("http://web.mesh/a", check=False)[1] == "web.mesh/a")
        echoed = wait_until("TCP", lambda: self.call("stream.mesh", 9000).strip())
        expect(echoed.startswith("PROXY TCP4 ") and echoed.endswith("ping"), echoed)
        for service in ("web", "stream"):
            probed = self.a.ctl("explain", f"node/{self.a.name}", service, "--probe")
            expect(f"unix:{self.folder}/{service}.sock" in probed, probed)
        expect("listens on" in self.findings("stream"), self.findings("stream"))

    def the_hosts_port_is_not_claimed(self):
        self.b.host.start([sys.executable, "-c", ECHO, "0.0.0.0", "9000"], "other")
        wait_until("an unrelated application", lambda: self.call(self.b.host.address, 9000) == "ping\n")
        expect(self.a.http.json("/v1/catalog/service/stream")[0]["ServicePort"] == 0, "the row has a port")

    def permissions(self):
        os.chown(f"{self.folder}/stream.sock", 0, 4001)
        os.chmod(f"{self.folder}/stream.sock", 0o660)
        self.wait_check("stream", "critical")
        expect("SupplementaryGroups=4001" in self.findings("stream"), self.findings("stream"))
        os.chmod(f"{self.folder}/stream.sock", 0o666)
        self.wait_check("stream", "passing")

    def links(self):
        """The application controls its directory, so a link can appear at any time."""
        link, run = f"{self.folder}/link", self.b.host.path("run")
        request = "GET /v1/agent/self HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"
        for target, owner in ((f"{run}/agent.sock", "meshd"), (f"{run}/upstream.sock", "meshd"),
                              (f"{self.folder}/web.sock", "another service")):
            os.symlink(target, link)
            expect("HTTP" not in self.call("linked.mesh", 9001, request), f"{target} was reached")
            probed = self.a.ctl("explain", f"node/{self.a.name}", "linked", "--probe", check=False)
            for report in (probed, self.findings("linked")):
                expect(f"belongs to {owner}" in report, report)
            os.remove(link)
        self.b.host.start([sys.executable, "-c", STREAM, f"{self.folder}/real.sock"], "linked")
        os.symlink(f"{self.folder}/real.sock", link)
        wait_until("a link to its own socket works", lambda: self.call("linked.mesh", 9001) == "ping\n")

    def the_api_cannot_name_a_socket(self):
        path = f"{self.folder}/web.sock"
        body = {"Name": "api", "Port": 9002, "SocketPath": path,
                "Check": {"HTTP": "http://127.0.0.1:9002/health", "SocketPath": path, "Interval": "100ms"}}
        status, headers, _ = self.b.http.call("PUT", "/v1/agent/service/register", body)
        expect(status == 200 and "SocketPath has no effect" in str(headers), f"{status} {headers}")
        output = wait_until("a check", lambda: self.wait_check("api", "critical")["Output"])
        expect("refused" in output, output)
        expect("no effect: SocketPath" in self.findings("api"), self.findings("api"))
        expect(self.b.http.json("/v1/agent/services")["api"]["Port"] == 9002, "it is not a TCP service")
        body = {"Name": "unchecked", "Port": 9003, "Check": {"Listener": "127.0.0.1:9003"}}
        expect(self.b.http.call("PUT", "/v1/agent/service/register", body)[0] == 400, "the check was dropped")
        file = os.path.join(self.b.conf_dir, "all.yaml")
        command = [self.b.programs.meshctl, "services", "register", file, "--address", self.b.socket]
        status, _, err = self.b.host.run(command, check=False)
        expect(status != 0 and "conf.d" in err, f"{status}: {err}")

    def stopped_applications(self):
        for service, application in (("web", self.web), ("stream", self.stream)):
            self.wait_check(service, "passing")
            application.stop()  # its socket file stays
            self.wait_check(service, "critical")


run_steps("upath", 2, Test)
