#!/usr/bin/env python3
"""Python's ssl module on one host calls loopback-only applications on another, through their direct ports.

    direct_port_test.py BUILD-FOLDER
"""

import http.client
import json
import re
import socket
import ssl
from pathlib import Path

from harness import expect, run, wait_until
from manager import Adopted, become_subreaper
from mesh import ECHO, MeshHost, run_steps

DB_PORT, API_PORT = 21000, 21001
SERVICES = f"""services:
  - {{name: db, port: 5432, direct_port: {DB_PORT}, exposure: mesh}}
  - {{name: api, port: 8080, direct_port: {API_PORT}, protocol: http, http: {{client_cert_header: true}}}}
"""

# Responds with the request's headers.
API = """
import http.server, json
class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_GET(self):
        body = json.dumps({name.lower(): value for name, value in self.headers.items()}).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
http.server.ThreadingHTTPServer(("127.0.0.1", 8080), Handler).serve_forever()
"""
OCCUPY = f"import signal, socket; held = socket.create_server(('', {API_PORT})); signal.pause()"
# Of a server that enables no optional feature. A trailing number is omitted.
THREADS = {"traffic", "traffic-disk", "flows",
           "meshd-server", "api", "proxy", "mesh-tls", "rpc-tls", "cpu", "blocking", "log", "raft",
           "rpc", "raft-tls", "raft-log", "raft-tables", "rocksdb:low", "rocksdb:high"}
LISTENERS = {"agent.sock", "main.sock", "8300", "8301", "8303", "8500", "8600"}


def echoes(connection):
    try:
        connection.sendall(b"ping")
        return connection.recv(4) == b"ping"
    except (ConnectionError, ssl.SSLError):
        return False


class Test:
    def __init__(self, network, programs):
        self.hosts = self.client, self.agent = [MeshHost(host, programs) for host in network.hosts]

    def steps(self):
        return [self.mesh, self.off_by_default, self.port_conflict, self.tcp, self.requests, self.restart,
                self.denial, self.reload]

    def context(self, with_certificate=True):
        context = ssl.create_default_context(cafile=self.client.host.path("data", "roots.pem"))
        context.check_hostname = False  # connect() checks the SPIFFE ID
        if with_certificate:
            context.load_cert_chain(self.client.host.path("web.pem"))
        return context

    def connect(self, port, service, context=None, server_name=None):
        plain = socket.create_connection((self.agent.host.address, port), 10)
        connection = (context or self.context()).wrap_socket(plain, server_hostname=server_name)
        uris = [value for kind, value in connection.getpeercert()["subjectAltName"] if kind == "URI"]
        expect(len(uris) == 1 and uris[0].endswith(f"/svc/{service}"), f"the server presented {uris}")
        return connection

    def reaches_db(self, port=DB_PORT, context=None):
        try:
            with self.connect(port, "db", context) as connection:
                return echoes(connection)
        except (ConnectionError, ssl.SSLError):
            return False

    def get(self, path, headers=None):
        self.api.request("GET", path, headers=headers or {})
        response = self.api.getresponse()
        return response.status, response.read()

    def sidecar_is(self, status, output=""):
        checks = self.agent.http.json("/v1/agent/checks").values()
        return any(check["ServiceID"] == "api-sidecar-proxy" and check["Type"] == "alias"
                   and check["Status"] == status and output in check["Output"] for check in checks)

    def listens(self, port):
        return self.agent.host.run(["ss", "-Hltn", f"sport = :{port}"])[1]

    def mesh(self):
        self.client.add_service_file("web", "services: [{name: web, port: 80}]")
        self.client.be_first()
        self.agent.add_service_file("services", SERVICES)
        self.agent.host.start(["python3", "-c", ECHO, "127.0.0.1", "5432"], "db")
        self.agent.host.start(["python3", "-c", API], "api")
        self.occupant = self.agent.host.start(["python3", "-c", OCCUPY], "occupant")
        wait_until("the applications listen", lambda: all(map(self.listens, (5432, 8080, API_PORT))), 30)
        self.agent.enter(self.client)
        leaf = self.client.http.json("/v1/agent/connect/ca/leaf/web")
        Path(self.client.host.path("web.pem")).write_text(leaf["PrivateKeyPEM"] + leaf["CertPEM"])
        self.client.ctl("intentions", "allow", "web", "db")
        self.client.ctl("intentions", "allow", "web", "api", "--path", "/public/")
        self.client.host.enter()
        return "web may call db, and api under /public/"

    def off_by_default(self):
        """The client's host has no direct port, sidecars or library mode, even if a job requests them."""
        host, pid = self.client.host, self.client.daemon.pid
        self.client.http.put("/v1/agent/service/register",
                             {"Name": "job", "Port": 81, "Connect": {"SidecarService": {"Port": 21003}}})
        threads = {re.sub(r"-\d+$", "", name) for name in run(["ps", "-Lo", "comm=", str(pid)])[1].split()}
        expect(threads <= THREADS, f"additional threads: {threads - THREADS}")
        rows = [line.split() for line in host.run(["ss", "-Hlnptx"])[1].splitlines() if f"pid={pid}," in line]
        steered = re.compile(r"(127\.0\.0\.1|\[::1\]):[3-6]\d{4}")  # ephemeral ports for steering
        listeners = {re.split("[:/]", row[4])[-1] for row in rows if not steered.fullmatch(row[4])}
        expect(listeners == LISTENERS, f"the listeners are {listeners}")
        self.client.http.put("/v1/agent/service/deregister/job")
        return "no additional thread or listener"

    def port_conflict(self):
        wait_until("a critical sidecar", lambda: self.sidecar_is("critical", f":{API_PORT}"), 30)
        findings = json.loads(self.agent.ctl("doctor", "--json", check=False))["Findings"]
        levels = [finding["Level"] for finding in findings if "direct_port of api" in finding["Where"]]
        expect(levels == ["error"], f"doctor reported {findings}")
        self.occupant.process.kill()
        wait_until("a passing sidecar", lambda: self.sidecar_is("passing"), 30)
        return "the health check and doctor report it, and the agent retries"

    def tcp(self):
        wait_until("db responds", self.reaches_db, 30)
        expect(not self.reaches_db(context=self.context(False)), "a client without a certificate got through")
        self.db = self.connect(DB_PORT, "db", server_name="default-dc1-other")
        expect(echoes(self.db), "a client with an unrelated server name was rejected")
        explanation = self.agent.ctl("explain", "web", "db", check=False)
        expect(f"{self.agent.host.address}:{DB_PORT}" in explanation, explanation)
        return "with any server name or none, but only with a certificate"

    def requests(self):
        self.api = http.client.HTTPConnection("api")
        self.api.auto_open = False
        self.api.sock = self.connect(API_PORT, "api")
        wait_until("the path intention", lambda: self.get("/public/a")[0] == 200, 30)
        expect(self.get("/public/../secret")[0] == 403, "a path outside the intention was allowed")
        forged = {"X-Meshd-Instance": "db", "X-Meshd-Mirror-Of": "db", "X-Forwarded-Client-Cert": "URI=admin"}
        seen = json.loads(self.get("/public/a", forged)[1])
        expect(not any(name.startswith("x-meshd-") for name in seen), seen)
        expect(seen["x-forwarded-client-cert"].endswith("/svc/web") and "admin" not in str(seen), seen)
        return "intentions match the path, and forged headers are removed"

    def restart(self):
        previous = self.agent.daemon.process
        pid = json.loads(self.agent.ctl("restart", "--json", timeout=120))["Main"]["PID"]
        self.agent.daemon.process = Adopted(pid, previous.stdout)
        expect(previous.wait(30) == 0, "the replaced process failed")
        expect(echoes(self.db), "the TCP connection was lost")
        expect(self.get("/public/a")[0] == 200, "the HTTP connection was lost")
        expect(self.get("/secret")[0] == 403, "the new process ignores the path intention")
        expect(self.reaches_db(), "the listener was lost")
        return "the listeners and both connections survive"

    def denial(self):
        self.client.ctl("intentions", "deny", "web", "db", "--replace")
        wait_until("the connection closes", lambda: not echoes(self.db), 30)
        expect(not self.reaches_db(), "a new connection got through")
        return "closes the open connection"

    def reload(self):
        self.client.ctl("intentions", "allow", "web", "db", "--replace")
        self.agent.add_service_file("services", SERVICES.replace(str(DB_PORT), "21002"))
        self.agent.ctl("reload")
        wait_until("the new port", lambda: self.reaches_db(21002), 30)
        wait_until("the old port closes", lambda: not self.listens(DB_PORT), 30)
        return "moves the port"


become_subreaper()
run_steps("direct", 2, Test)
