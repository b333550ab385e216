#!/usr/bin/env python3
"""Consul's entries make a gateway of a host that has agreed to be one: a machine without an agent calls through an ingress-gateway, with
a certificate of the mesh's authority, and through an api-gateway, with the operator's.

    gateway_entries_test.py BUILD-FOLDER
"""

import os
import sys

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from deadlines import curl_timeout  # noqa: E402
from harness import expect, wait_until  # noqa: E402
from manager import Manager  # noqa: E402
from mesh import MeshHost, run_steps  # noqa: E402

# Tells who it is and what it was asked.
PROGRAM = """
import http.server, sys
class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_GET(self):
        text = f"{sys.argv[2]} {self.path} {self.headers['x-forwarded-proto']} {self.headers['x-team']}".encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)
    def log_message(self, *_): pass
http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
"""

GATEWAYS = """services:
  - {{name: edge, ingress: [{{gateway: 0.0.0.0}}]}}
  - name: door
    ingress:
      - gateway: 0.0.0.0
        certificates: {{one: {{certificate: "{one}.crt", key: "{one}.key"}}, two: {{certificate: "{two}.crt", key: "{two}.key"}}}}
"""

SERVICES = """services:
  - {name: web, port: 8001, protocol: http}
  - {name: admin, port: 8002, protocol: http}
  - {name: raw, port: 8003}
  - {name: edge, port: 8004}
"""

INGRESS = """
services:
  - {{name: web, route: [{{prefix: /admin/, to: admin, rewrite: /}}], allow: [edge, door]}}
  - {{name: admin, allow: [edge, door]}}
---
kind: ingress-gateway
name: edge
tls: {{enabled: true}}
listeners:
  - port: 8443
    protocol: http
    services: [{{name: web, hosts: [{host}], request_headers: {{set: {{x-team: blue}}}}}}, admin]
"""

API = """
- {kind: service-intentions, name: raw, sources: [{name: door, action: allow}]}
- kind: http-route
  name: site
  parents: [door]
  rules:
    - {services: [web]}
    - {matches: [{path: {match: prefix, value: /v2/}}], filters: {url_rewrite: {path: /}}, services: [{name: web, weight: 1}, {name: admin, weight: 1}]}
- {kind: tcp-route, name: bytes, parents: [door], services: [raw]}
- kind: api-gateway
  name: door
  listeners:
    - {name: one, port: 9443, protocol: http, hostname: one.test, tls: {certificates: [one]}}
    - {name: two, port: 9443, protocol: http, hostname: two.test, tls: {certificates: [two]}}
    - {name: plain, port: 9080, protocol: http}
    - {name: bytes, port: 9000}
"""


class Entries:
    def __init__(self, network, programs):
        self.a, self.b = self.hosts = [MeshHost(host, programs) for host in network.hosts[:2]]
        self.c = network.hosts[2]  # of no mesh
        self.roots = self.c.path("roots.pem")
        self.manager = Manager(self.a)

    def steps(self):
        return [self.a_gateway_and_its_services, self.before_it_is_written, self.by_host, self.another_host, self.only_who_has_agreed,
                self.by_routes, self.next_process, self.wildcard, self.it_ends]

    def file(self, text):
        path = self.a.host.path("entries.yaml")
        with open(path, "w") as out:
            out.write(text)
        return path

    def ask(self, url, *options, at=None):
        """What a client from outside gets, or why it gets nothing."""
        _, out, err = self.c.run(["curl", "-sS", curl_timeout(5), "--connect-to", f"::{(at or self.a).host.address}:", *options, url], check=False)
        return out or err

    def by_mesh_ca(self, url, *options):
        return self.ask(url, "--cacert", self.roots, *options)

    # ---- steps ----

    def a_gateway_and_its_services(self):
        for name in ("one.test", "two.test"):
            self.c.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=test",
                        "-addext", f"subjectAltName=DNS:{name}", "-out", self.c.path(f"{name}.crt"), "-keyout", self.c.path(f"{name}.key")])
        self.a.add_service_file("gateways", GATEWAYS.format(one=self.c.path("one.test"), two=self.c.path("two.test")))
        self.b.add_service_file("services", SERVICES)
        self.a.be_first()
        self.b.enter(self.a)
        for port, name in ((8001, "web"), (8002, "admin"), (8003, "raw")):
            self.b.host.start([sys.executable, "-c", PROGRAM, str(port), name], name)
        with open(self.roots, "w") as out:
            out.write("".join(root["RootCert"] for root in self.a.http.json("/v1/connect/ca/roots")["Roots"]))
        return "default deny; the third machine has no agent"

    def before_it_is_written(self):
        entries = self.file(INGRESS.format(host="shop.test"))
        told = self.a.ctl("routes", "test", "GET", "/admin/./x?y", "--to", "edge:8443", "-H", "host: shop.test:8443", "-f", entries)
        expect(all(part in told for part in ("100 %", "GET /./x?y", "x-team: blue", "route 1 of web")), told)
        shown = self.a.ctl("routes", "show", "edge:8443", "-f", entries)
        expect("admin.ingress.*" in shown and "direct 404 response" in shown, shown)
        changes = self.a.ctl("apply", "-f", entries, "--diff")
        expect("ingress-gateway/edge: new" in changes and "edge -> web: new\n  + Action: allow" in changes, changes)
        expect(self.a.ctl_json("config", "list") == [] and self.a.ctl_json("intentions", "list") == [], "something was written")
        return "\n" + told + shown.rstrip()

    def by_host(self):
        entries = self.file(INGRESS.format(host="shop.test"))
        self.a.ctl("apply", "-f", entries)
        for url, answer in (("shop.test:8443/x", "web /x https blue"), ("shop.test:8443/admin/x", "admin /x https blue"), ("admin.ingress.mesh:8443/x", "admin /x https None")):
            for version in ("--http1.1", "--http2"):
                wait_until(f"{url} answers", lambda: self.by_mesh_ca(f"https://{url}", version) == answer, 30)
        got = self.by_mesh_ca("https://web.ingress.mesh:8443/")
        expect("no route for this host" in got, got)
        again = self.a.ctl_json("apply", "-f", entries)
        expect(len(again) == 6 and all(one["Change"] == "same" for one in again), f"{again}")
        in_the_mesh = f"edge.dc1.{self.a.http.json('/v1/connect/ca/roots')['TrustDomain']}"
        expect("unrecognized name" in self.by_mesh_ca(f"https://{in_the_mesh}:8443/"), "an agent could take the gateway's port for the service")
        return "curl believes the mesh's root, and gets to web by the routes of that"

    def another_host(self):
        self.a.ctl("apply", "-f", self.file(INGRESS.format(host="new.test")))
        wait_until("the certificate has the new name", lambda: self.by_mesh_ca("https://new.test:8443/") == "web / https blue", 20)
        got = self.by_mesh_ca("https://shop.test:8443/")
        expect("no alternative certificate subject name" in got, got)
        return "the certificate is another one at once"

    def only_who_has_agreed(self):
        got = self.ask("https://new.test:8443/", "--insecure", at=self.b)
        expect("Failed to connect" in got, got)
        self.a.ctl("apply", "-f", self.file("{kind: api-gateway, name: door, listeners: [{name: mesh, port: 8303, protocol: http}]}"))
        wait_until("the mesh port stays the agent's", lambda: "(meshd itself)" in self.a.daemon.log_tail(), 20)
        return f"{self.b.name} has a service of that name, and no open port; no entry takes a port that a host has for something else"

    def by_routes(self):
        self.a.ctl("apply", "-f", self.file(API))
        for name in ("one.test", "two.test"):
            wait_until(f"{name} answers", lambda: self.ask(f"https://{name}:9443/admin/x", "--cacert", self.c.path(f"{name}.crt")) == "web /admin/x https None", 20)
        expect("unrecognized name" in self.ask("https://three.test:9443/", "--insecure"), "a name without a listener got a certificate")
        answers = {self.ask("http://any.test:9080/v2/x") for _ in range(40)}
        expect(answers == {"web /x http None", "admin /x http None"}, f"{answers}")
        wait_until("bytes pass as they are", lambda: self.ask("http://any.test:9000/x") == "raw /x None None", 20)
        self.a.ctl("intentions", "deny", "door", "web")
        wait_until("intentions hold", lambda: "DENIED_BY_INTENTION" in self.ask("http://any.test:9080/"), 20)
        self.a.ctl("intentions", "allow", "door", "web")
        return "two certificates at one port, a rule with two services, and TCP"

    def next_process(self):
        wait_until("web answers", lambda: self.ask("http://any.test:9080/") == "web / http None", 20)
        clients = []
        ask = ["curl", "-sS", "-m", "20", "--connect-to", f"::{self.a.host.address}:", "--cacert", self.roots]
        self.manager.replace(meanwhile=lambda: clients.extend(self.c.start([*ask, url], "early") for url in ("http://any.test:9080/", "https://new.test:8443/")))
        for client in clients:
            answer = client.process.communicate(timeout=30)[0].decode()
            expect(answer.startswith("web / "), f"{answer}; {client.log_tail()}")
        return "who came while the agent was started anew was answered"

    def wildcard(self):
        self.a.ctl("apply", "-f", self.file("{kind: ingress-gateway, name: edge, listeners: [{port: 8080, protocol: http, services: ['*']}]}"))
        wait_until("admin is exposed", lambda: self.ask("http://admin.ingress.test:8080/") == "admin / http None", 20)
        for name in ("raw", "later"):
            expect("no route for this host" in self.ask(f"http://{name}.ingress.test:8080/"), f"{name} is exposed")
        self.b.http.put("/v1/agent/service/register", {"Name": "later", "Port": 8002, "Protocol": "http"})
        wait_until("a new service needs an intention", lambda: "DENIED" in self.ask("http://later.ingress.test:8080/", "-i"), 20)
        return "* follows the HTTP services"

    def it_ends(self):
        self.a.ctl("config", "delete", "api-gateway", "door")
        wait_until("the port is closed", lambda: "Failed to connect" in self.ask("http://any.test:9080/"), 20)
        self.a.ctl("apply", "-f", self.file("{kind: api-gateway, name: door, listeners: [{name: plain, port: 9080, protocol: http}]}"))
        wait_until("the waiting route takes effect", lambda: self.ask("http://any.test:9080/") == "web / http None", 20)
        for entry in (("http-route", "site"), ("tcp-route", "bytes"), ("api-gateway", "door")):
            self.a.ctl("config", "delete", *entry)
        wait_until("its ports are closed", lambda: all("Failed to connect" in self.ask(f"http://any.test:{port}/") for port in (9000, 9080, 9443)), 20)
        return "its ports are closed"


run_steps("entries", 3, Entries)
