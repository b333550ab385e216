#!/usr/bin/env python3
"""The entries terminating-gateway, inline-certificate and mesh take effect.

usage: consul_entries_test.py BUILD

Needs root. The hosts are a server, a gateway, a client and a machine without an agent.
"""

import json
import sys
from pathlib import Path

from harness import expect, wait_until
from mesh import MeshHost, run_steps

# Arguments: port, and for mutual TLS the certificate, the key and the client's certificate.
APPLICATION = """
import http.server, socketserver, ssl, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(f"from {self.client_address[0]} {self.requestline} {self.headers}".encode())
server = socketserver.ThreadingTCPServer(("", int(sys.argv[1])), Handler)
if sys.argv[2:]:
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=sys.argv[4])
    context.load_cert_chain(*sys.argv[2:4])
    context.verify_mode = ssl.CERT_REQUIRED
    server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
"""
SERVICES = """services:
  - {name: egress, kind: terminating-gateway}
  - {name: edge, ingress: [{gateway: 0.0.0.0}]}
  - {name: web, port: 8001, protocol: http, http: {client_cert_header: true}}
"""


def eventually(text, probe):
    seen = []
    try:
        wait_until(text, lambda: seen.append(probe()) or text in seen[-1], 30)
    finally:
        expect(seen and text in seen[-1], f"expected {text!r}, got {seen[-1:]}")
    return seen[-1]


class Entries:
    def __init__(self, network, programs):
        self.hosts = [MeshHost(host, programs) for host in network.hosts[:3]]
        self.server, self.gateway, self.client = self.hosts
        self.outside = network.hosts[3]

    def steps(self):
        return [self.start, self.leaves_follow_the_join_token, self.terminating_gateway, self.tls_origination,
                self.mesh_entry, self.inline_certificate, self.invalid_entries, self.rotation_and_restore,
                self.restart_without_servers, self.deletion, self.minimum_tls_version]

    def apply(self, *entries, flags=()):
        path = Path(self.outside.path("entries.json"))
        path.write_text(json.dumps(entries))
        return self.server.ctl("apply", "-f", str(path), *flags)

    def call(self, url, *options):
        return "".join(self.client.curl(url, "-i", "--path-as-is", *options, check=False)[1:])

    def call_edge(self, trusted):
        return self.call("https://shop.test:9443/", "--cacert", self.outside.path(f"{trusted}.crt"),
                         "--connect-to", f"::{self.gateway.host.address}:")

    def pem(self, name):
        return Path(self.outside.path(name)).read_text()

    def certificate(self, name):
        return {"Kind": "inline-certificate", "Name": "shop", "Certificate": self.pem(f"{name}.crt"),
                "PrivateKey": self.pem(f"{name}.key")}

    def hosts_with_key(self, name):
        line = self.pem(f"{name}.key").splitlines()[2]
        return [host for host in self.hosts if line in host.daemon.log_text() or
                host.host.run(["grep", "-rlF", "--", line, host.host.path("data")], check=False)[1]]

    def register(self, name, port, status="passing"):
        self.server.http.put("/v1/catalog/register", {
            "Node": "external", "Address": self.outside.address, "Service": {"Service": name, "Port": port},
            "Check": {"CheckID": name, "ServiceID": name, "Status": status}})

    def link(self, *services):
        self.apply({"Kind": "terminating-gateway", "Name": "egress", "Services": services})

    def start(self):
        path = self.outside.path
        for name in ("old", "new", "db", "client"):
            self.outside.run(["openssl", "req", "-x509", "-newkey", "ec", "-nodes", "-subj", f"/CN={name}",
                              "-pkeyopt", "ec_paramgen_curve:P-256",
                              "-addext", "subjectAltName=DNS:shop.test",
                              "-out", path(f"{name}.crt"), "-keyout", path(f"{name}.key")])
        program = [sys.executable, "-c", APPLICATION]
        self.outside.start([*program, "7000"], "plain")
        self.outside.start([*program, "7001", path("db.crt"), path("db.key"), path("client.crt")], "tls")
        self.gateway.host.start([*program, "8001"], "web")
        self.gateway.add_service_file("services", SERVICES)
        self.server.be_first()
        self.gateway.enter(self.server)
        self.client.join(self.server.ctl("token", "join", "--services", "cli").strip())
        self.client.start_steer()
        self.client.start_daemon("agent")
        self.server.ctl("intentions", "allow", "edge", "web")
        for service in ("web", "secure"):
            self.server.ctl("intentions", "allow", f"node/{self.client.name}", service)
        eventually("200 OK", lambda: self.call("http://web.mesh/"))

    def leaves_follow_the_join_token(self):
        for service, status in (("cli", 200), ("web", 403)):
            response = self.client.http.call("GET", f"/v1/agent/connect/ca/leaf/{service}")
            expect(response[0] == status, f"{service}: {response[0]}")

    def terminating_gateway(self):
        url = "http://legacy.mesh:7000/"
        self.register("legacy", 7000)
        self.apply({"Kind": "service-defaults", "Name": "legacy", "Protocol": "http"})
        self.link({"Name": "*"})
        eventually("DENIED_BY_DEFAULT", lambda: self.call(url))
        self.server.ctl("intentions", "allow", f"node/{self.client.name}", "legacy")
        for status, text in (("critical", "NO_HEALTHY"), ("passing", f"from {self.gateway.host.address} ")):
            self.register("legacy", 7000, status)
            eventually(text, lambda: self.call(url))
        for flag, text in (("--enable", "NO_HEALTHY"), ("--disable", "200 OK")):
            self.gateway.ctl("maint", flag, "--service", "egress")
            eventually(text, lambda: self.call(url))
        linked = self.client.http.json("/v1/catalog/gateway-services/egress")
        expect([(row["Service"]["Name"], row["FromWildcard"]) for row in linked] == [("legacy", True)],
               linked)

    def tls_origination(self):
        self.register("secure", 7001)
        link = {"Name": "secure", "CAFile": self.outside.path("db.crt"), "SNI": "shop.test",
                "CertFile": self.outside.path("client.crt"), "KeyFile": self.outside.path("client.key")}
        for change, text in (({}, "200 OK"), ({"SNI": "other.test"}, "curl: "), ({}, "200 OK")):
            self.link({"Name": "legacy"}, {**link, **change})
            eventually(text, lambda: self.call("http://secure.mesh:7001/"))

    def mesh_entry(self):
        def request():
            return self.call("http://web.mesh/a//b%2Fc/../d?x=%2F", "-H", "x_user: root",
                             "-H", "x-forwarded-client-cert: forged").lower()
        expect(all(text in request() for text in ("/a//b%2fc/../d", "x_user", "client-cert")), request())
        for settings, text in (
                ({"HeadersWithUnderscoresAction": "REJECT_REQUEST"}, "rejects header names"),
                ({"PathWithEscapedSlashesAction": "REJECT_REQUEST"}, "rejects escaped slashes"),
                ({"PathWithEscapedSlashesAction": "UNESCAPE_AND_REDIRECT"}, "location: /a//b/d?x=%2f"),
                ({"PathWithEscapedSlashesAction": "UNESCAPE_AND_FORWARD", "MergeSlashes": True,
                  "HeadersWithUnderscoresAction": "DROP_HEADER"}, "get /a/b/d?x=%2f")):
            self.apply({"Kind": "mesh", "HTTP": {"SanitizeXForwardedClientCert": True,
                                                 "Incoming": {"RequestNormalization": settings}}})
            response = eventually(text, request)
        expect("x_user" not in response and "client-cert" not in response, response)

    def inline_certificate(self):
        shown = self.apply(self.certificate("old"), flags=["--diff"]) + self.apply(self.certificate("old"))
        expect(not self.hosts_with_key("old"), "an unused key is stored in plain text")
        listener = {"Name": "tls", "Port": 9443, "Protocol": "http",
                    "TLS": {"Certificates": [{"Kind": "inline-certificate", "Name": "shop"}]}}
        from_files = {"Name": "files", "Port": 9444, "TLS": {"Certificates": [{"Name": "later"}]}}
        self.apply({**self.certificate("client"), "Name": "later"},
                   {"Kind": "api-gateway", "Name": "edge", "Listeners": [from_files, listener]},
                   {"Kind": "http-route", "Name": "all", "Parents": ["edge"],
                    "Rules": [{"Services": ["web"]}]})
        eventually("from 127.", lambda: self.call_edge("old"))
        expect(self.hosts_with_key("old") == [self.gateway], "the key reached another host")
        expect(not self.hosts_with_key("client"), "a reference without a kind received an inline key")
        for path in ("config/inline-certificate", "config/inline-certificate/shop", "mesh/history"):
            shown += str(self.server.http.json(f"/v1/{path}"))
        expect("BEGIN CERTIFICATE" in shown and "PRIVATE" not in shown and "Sealed" not in shown, shown)
        stored = self.server.http.json("/v1/config/inline-certificate/shop")
        for entry in (stored, self.certificate("old")):
            self.server.http.put("/v1/config", entry)
        expect(self.server.http.json("/v1/config/inline-certificate/shop") == stored, "a no-op changed it")

    def invalid_entries(self):
        new, gateway = self.certificate("new"), {"Kind": "terminating-gateway", "Name": "egress"}
        for entry, text in (
                ({**new, "PrivateKey": self.pem("old.key")}, "usable pair"),
                ({**new, "PrivateKey": ""}, "usable pair"),
                ({**new, "Name": "other", "PrivateKey": ""}, "PrivateKey is missing"),
                ({**new, "Certificate": new["Certificate"] + new["PrivateKey"]}, "contains a private key"),
                ({"Kind": "service-defaults", "Name": "web", "PrivateKey": "k"}, "PrivateKey belongs"),
                ({**gateway, "Services": [{"Name": "a", "SNI": "a.test"}]}, "require CAFile"),
                ({**gateway, "Services": ["a", "A"]}, "twice"),
                ({"Kind": "mesh", "Name": "other"}, "must be mesh"),
                ({"Kind": "mesh", "TLS": {"Incoming": {"CipherSuites": ["other"]}}}, "must include")):
            status, _, body = self.server.http.call("PUT", "/v1/config", entry)
            expect(status == 400 and text in body.decode(), f"{text}: {status} {body}")

    def rotation_and_restore(self):
        snapshot = self.server.http.call("GET", "/v1/snapshot")[2]
        self.apply(self.certificate("new"))
        eventually("from 127.", lambda: self.call_edge("new"))
        self.server.http.put("/v1/snapshot", snapshot)
        eventually("from 127.", lambda: self.call_edge("old"))

    def restart_without_servers(self):
        self.gateway.http.put("/v1/agent/service/register",
                              {"Name": "app", "Connect": {"SidecarService": {"Port": 20001}}})
        self.server.kill()
        self.gateway.daemon.stop()
        self.gateway.start_daemon("agent")
        eventually("from 127.", lambda: self.call_edge("old"))
        eventually("200 OK", lambda: self.call("http://legacy.mesh:7000/"))
        expect(self.gateway.http.json("/v1/agent/service/app-sidecar-proxy")["Port"] == 20001, "the sidecar")
        self.server.start_daemon("server")

    def deletion(self):
        self.server.ctl("config", "delete", "inline-certificate", "shop")
        self.server.ctl("config", "delete", "terminating-gateway", "egress")
        wait_until("the key is deleted", lambda: not self.hosts_with_key("old"), 30, 0.1)
        eventually("curl: ", lambda: self.call_edge("old"))
        eventually("curl: ", lambda: self.call("http://legacy.mesh:7000/"))

    def minimum_tls_version(self):
        domain = self.server.http.json("/v1/connect/ca/roots")["TrustDomain"]
        command = ["sh", "-c", 'exec "$@" </dev/null', "-", "openssl", "s_client", "-tls1_2", "-servername",
                   f"web.dc1.{domain}", "-connect", f"{self.gateway.host.address}:8303",
                   "-alpn", "mesh-tcp/1"]
        eventually("BEGIN CERTIFICATE", lambda: self.outside.run(command, check=False)[1])
        minimum = {"TLSMinVersion": "TLSv1_3"}
        self.apply({"Kind": "mesh", "TLS": {"Incoming": minimum, "Outgoing": minimum}})
        eventually("no peer certificate", lambda: self.outside.run(command, check=False)[1])
        eventually("200 OK", lambda: self.call("http://web.mesh/"))


run_steps("kinds", 4, Entries)
