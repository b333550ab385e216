#!/usr/bin/env python3
"""Ordinary Consul gateway settings, header values and key files take effect or get a clear message.

usage: gateway_settings_test.py BUILD

Needs root. The hosts are a server with the gateway, and an agent with the application. OpenSSL and curl
are the clients.
"""

import json
import re
import sys
from pathlib import Path

from harness import expect, wait_until
from mesh import MeshHost, run_steps

APPLICATION = """
import http.server, json, socketserver
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        if self.path == "/hold":
            self.rfile.read(1)
        self.wfile.write(json.dumps({name.lower(): value for name, value in self.headers.items()}).encode())
socketserver.ThreadingTCPServer(("", 9001), Handler).serve_forever()
"""
# Prints the statuses of six requests that stay open together.
HOLDING_CLIENT = """
import socket, sys
held = []
for _ in range(6):
    held.append(socket.create_connection(("127.0.0.1", int(sys.argv[1])), 10))
    held[-1].sendall(b"GET /hold HTTP/1.1\\r\\nHost: shop.test\\r\\n\\r\\n")
    print(held[-1].recv(4096).split()[1].decode())
"""
HOSTS_WITH_PORTS = """
Kind = "ingress-gateway"
Name = "edge"
Defaults { MaxConnections = 10 }
Listeners = [{
  Port     = 8080
  Protocol = "http"
  Services = [{ Name = "web", MaxConnections = 5,
                Hosts = ["shop.test", "shop.test:8080", "*.blog.test:8080"] }]
}]
"""
SERVER_NAMES = {"shop": "DNS:shop.test", "wild": "DNS:*.blog.test", "news": "DNS:a.test,DNS:News.blog.test"}
PINNED = "autopilot: {command_level_max: 3}\n"
DIRECT = {"Kind": "service-defaults", "Name": "cache", "TransparentProxy": {"DialedDirectly": True}}
CLIENT_IP = "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%"


def router(**destination):
    return {"Kind": "service-router", "Name": "web", "Routes": [{"Destination": destination}]}


class GatewaySettings:
    def __init__(self, network, programs):
        self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.server, self.agent = self.hosts
        self.programs = programs
        self.path = self.server.host.path

    def steps(self):
        return [self.start, self.below_level_4, self.dialed_directly, self.hosts_with_ports, self.limits,
                self.header_values, self.client_address, self.tls_parameters, self.several_certificates,
                self.invalid_entries, self.file_formats]

    def ctl(self, *words):
        """Returns the exit status and everything that was printed."""
        command = [self.programs.meshctl, *words, "--address", self.server.socket]
        status, out, err = self.server.host.run(command, timeout=30, check=False)
        return status, out + err

    def try_apply(self, entry):
        path = Path(self.path("entry.hcl" if isinstance(entry, str) else "entry.json"))
        path.write_text(entry if isinstance(entry, str) else json.dumps(entry))
        return self.ctl("apply", "-f", str(path))

    def apply(self, entry):
        status, text = self.try_apply(entry)
        expect(status == 0, text)
        return text

    def stored(self, name):
        return self.server.http.json(f"/v1/config/{name}", consistent=1)

    def openssl(self, *words):
        self.server.host.run(["openssl", *words], timeout=60)

    def get(self, port, *headers):
        """Returns the response's headers and those that the application received, or None on failure."""
        options = [option for header in headers for option in ("-H", header)]
        status, out, _ = self.server.curl(f"http://127.0.0.1:{port}/", "-i", *options, check=False)
        head, _, body = out.partition("\n\n")
        return (head, json.loads(body)) if status == 0 else None

    def handshake(self, *options):
        command = ["sh", "-c", 'exec "$@" </dev/null', "-", "openssl", "s_client", "-brief", "-connect",
                   "127.0.0.1:8443", *options]
        return self.server.host.run(command, check=False)[2]

    def await_handshake(self, text, *options):
        wait_until(f"{text} with {options}", lambda: re.search(text, self.handshake(*options)), 30, 0.1)

    def start(self):
        for name, names in SERVER_NAMES.items():
            self.openssl("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                         "-subj", f"/CN={name}", "-addext", f"subjectAltName={names}",
                         "-out", self.path(f"{name}.crt"), "-keyout", self.path(f"{name}.key"))
        files = {name: {"certificate": self.path(f"{name}.crt"), "key": self.path(f"{name}.key")}
                 for name in SERVER_NAMES}
        self.server.add_service_file("edge", json.dumps({"services": [{"name": "edge", "ingress": [
            {"bind": "127.0.0.1:8000", "service": "web"},
            {"bind": "127.0.0.1:8001", "service": "web", "trusted_proxies": ["127.0.0.0/8", "10.1.0.0/16"]},
            {"gateway": "127.0.0.1", "certificates": files}]}]}))
        self.server.add_service_file("pinned", PINNED)
        self.server.be_first("allow")
        self.agent.host.start([sys.executable, "-c", APPLICATION], "web")
        self.agent.add_service_file("web", "services: [{name: web, port: 9001, protocol: http}]")
        self.agent.enter(self.server)
        wait_until("the application responds", lambda: self.get(8000), 60, 0.1)

    def below_level_4(self):
        expect("DialedDirectly has no effect yet" in self.apply(DIRECT), "no warning")
        wait_until("the entry", lambda: self.ctl("config", "show", "service-defaults", "cache")[0] == 0, 30)
        expect(not self.stored("service-defaults/cache")["TransparentProxy"], "the field was stored")
        for value in (CLIENT_IP, "a%20b%20c", "x" * 513):
            status, text = self.try_apply(router(RequestHeaders={"Set": {"x": value}}))
            expect(status != 0 and "command level 4" in text, text)
        self.server.remove_service_file("pinned")
        self.server.daemon.stop(seconds=60)
        self.server.start_daemon("server")
        raised = re.compile(r'"CommandLevel": ?[4-9]')
        wait_until("level 4", lambda: raised.search(self.ctl("cluster", "status", "--json")[1]), 60, 0.1)

    def dialed_directly(self):
        wait_until("a write without a warning", lambda: "warning" not in self.try_apply(DIRECT)[1], 30, 0.1)
        wait_until("the field is read back",
                   lambda: self.stored("service-defaults/cache").get("TransparentProxy"), 30)
        shown = self.stored("service-defaults/cache")
        expect(shown["TransparentProxy"] == {"DialedDirectly": True}, shown)
        expect("DialedDirectly has no effect" in self.apply({**DIRECT, "Kind": "mesh", "Name": "mesh"}),
               "no warning for the mesh entry")

    def hosts_with_ports(self):
        text = self.apply(HOSTS_WITH_PORTS)
        expect("has no effect" not in text, text)
        for host in ("shop.test", "shop.test:8080", "my.blog.test:8080"):
            wait_until(f"a route for {host}", lambda: self.get(8080, f"Host: {host}"), 30, 0.1)
        expect(self.get(8080, "Host: other.test:8080") is None, "an unlisted host is served")
        hosts = self.stored("ingress-gateway/edge")["Listeners"][0]["Services"][0]["Hosts"]
        expect(hosts == ["shop.test", "shop.test:8080", "*.blog.test:8080"], hosts)
        expect("edge: same" in self.apply(HOSTS_WITH_PORTS), "the same file counts as a change")
        self.server.http.put("/v1/config", {"Kind": "ingress-gateway", "Name": "edge", "Listeners": [
            {"Port": 8080, "Protocol": "http",
             "Services": [{"Name": "web", "Hosts": ["a.test:80", "*:8080"]}]}]})
        wait_until("a route for all hosts", lambda: self.get(8080, "Host: other.test:8080"), 30, 0.1)

    def await_limit(self, count, port=8000):
        command = [sys.executable, "-c", HOLDING_CLIENT, str(port)]
        expected = ["200"] * count + ["503"] * (6 - count)
        run = self.server.host.run
        wait_until(f"a limit of {count}", lambda: run(command, check=False)[1].split() == expected, 30, 0.1)

    def limits(self):
        def define_web(config):
            self.agent.add_service_file("web", json.dumps({"services": [
                {"name": "web", "port": 9001, "protocol": "http",
                 **({"connect": {"sidecar_service": {"proxy": {"config": config}}}} if config else {})}]}))
            self.agent.reload()

        self.apply({"kind": "proxy-defaults", "name": "global", "config": {"max_inbound_connections": 4}})
        self.await_limit(4)
        self.apply({"Kind": "service-defaults", "Name": "web", "MaxInboundConnections": 3})
        self.await_limit(3)
        expect(self.stored("service-defaults/web")["MaxInboundConnections"] == 3, "not read back")
        expect("at most 3 connections" in self.ctl("explain", "edge", "web")[1], "explain omits the limit")
        define_web({"max_inbound_connections": 2})
        self.await_limit(2)
        define_web(None)
        self.apply({"Kind": "service-defaults", "Name": "web"})
        self.apply({"kind": "proxy-defaults", "name": "global"})
        self.await_limit(6)
        listener = {"Port": 8080, "Protocol": "http", "Services": [{"Name": "web", "Hosts": ["shop.test"]}]}
        self.apply({"Kind": "ingress-gateway", "Name": "edge", "Defaults": {"MaxConcurrentRequests": 5},
                    "Listeners": [listener]})
        self.await_limit(5, 8080)

    def header_values(self):
        values = {"x-long": "v" * 8192, "x-url": "https%3A%2F%2Fa.test%2F%E2%82%AC%C3%A9", "x-one": "100%"}
        policy = "script-src" + " https://cdn.example.com" * 340
        self.apply(router(RequestHeaders={"Set": {**values, "x-escaped": "50%% of %%HOSTNAME%%"}},
                          ResponseHeaders={"Set": {"content-security-policy": policy}}))
        wait_until("the route", lambda: "x-long" in (self.get(8000) or ("", {}))[1], 30, 0.1)
        head, seen = self.get(8000)
        expect({name: seen[name] for name in values} == values, seen)
        expect(seen["x-escaped"] == "50% of %HOSTNAME%", seen["x-escaped"])
        expect(f"content-security-policy: {policy}\n" in head + "\n", head)

    def client_address(self):
        changes = {"Set": {"x-real-ip": CLIENT_IP, "x-peer": "from %DOWNSTREAM_REMOTE_ADDRESS%"}}
        self.apply(router(RequestHeaders=changes, ResponseHeaders=changes))
        wait_until("the route", lambda: "x-peer" in (self.get(8000) or ("", {}))[1], 30, 0.1)
        for port, forwarded, ip, peer in (
                (8000, "203.0.113.9", "127.0.0.1", r"127\.0\.0\.1:[1-9]\d+"),  # not a trusted proxy
                (8001, "", "127.0.0.1", r"127\.0\.0\.1:[1-9]\d+"),
                (8001, "203.0.113.9", "203.0.113.9", r"203\.0\.113\.9:0"),
                (8001, "198.51.100.1, 203.0.113.9:4711, 10.1.2.3", "203.0.113.9", r"203\.0\.113\.9:4711"),
                (8001, "2001:db8::1", "2001:db8::1", r"\[2001:db8::1\]:0"),
                (8001, "198.51.100.1, unknown, 10.1.2.3", "10.1.2.3", r"10\.1\.2\.3:0")):
            head, seen = self.get(port, f"X-Forwarded-For: {forwarded}", "X-Real-IP: 192.0.2.1")
            expect(seen["x-real-ip"] == ip and re.fullmatch(f"from {peer}", seen["x-peer"]), seen)
            expect(f"x-real-ip: {ip}\n" in head + "\n", head)
        self.apply(router(DirectResponse={"Status": 200, "Body": "{}"}, ResponseHeaders=changes))
        wait_until("the direct response", lambda: (self.get(8000) or ("", None))[1] == {}, 30, 0.1)
        expect("x-real-ip: 127.0.0.1" in self.get(8000)[0], "a direct response has the variable")

    def tls_parameters(self):
        def gateway(own=None, **tls):
            self.apply({"Kind": "ingress-gateway", "Name": "edge", "TLS": {"Enabled": True, **tls},
                        "Listeners": [{"Port": 8443, "Services": [{"Name": "web"}], "TLS": own}]})

        gateway(TLSMinVersion="TLSv1_2")
        self.await_handshake("Protocol version: TLSv1.2", "-tls1_2")
        gateway(TLSMinVersion="TLSv1_3")
        self.await_handshake("alert protocol version", "-tls1_2")
        self.await_handshake("Protocol version: TLSv1.3")
        gateway({"TLSMinVersion": "TLSv1_2", "TLSMaxVersion": "TLSv1_2"}, TLSMinVersion="TLSv1_3")
        self.await_handshake("Protocol version: TLSv1.2")
        gateway(CipherSuites=["TLS_RSA_WITH_AES_128_CBC_SHA", "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384"])
        self.await_handshake("Ciphersuite: ECDHE-ECDSA-AES256-GCM-SHA384", "-tls1_2")
        self.await_handshake("alert handshake failure", "-tls1_2", "-cipher", "ECDHE-ECDSA-AES128-GCM-SHA256")
        self.await_handshake("Protocol version: TLSv1.3")

    def several_certificates(self):
        self.server.ctl("config", "delete", "ingress-gateway", "edge")
        inline = {"Kind": "inline-certificate", "Name": "stored",
                  "Certificate": Path(self.path("news.crt")).read_text(),
                  "PrivateKey": Path(self.path("news.key")).read_text()}
        references = [{"Name": "shop"}, {"Name": "wild"}, {"Kind": "inline-certificate", "Name": "stored"}]
        self.apply([inline, {"Kind": "api-gateway", "Name": "edge", "Listeners": [
            {"Name": "https", "Port": 8443, "Protocol": "http",
             "TLS": {"Certificates": references, "MinVersion": "TLSv1_2"}}]}])
        for server_name, subject in (("news.blog.test", "news"), ("A.test", "news"), ("shop.test", "shop"),
                                     ("my.blog.test", "wild"), ("a.b.blog.test", "shop"),
                                     ("blog.test", "shop")):
            self.await_handshake(f"Peer certificate: CN ?= ?{subject}\n", "-servername", server_name)
        self.await_handshake("Peer certificate: CN ?= ?shop\n", "-noservername")

    def invalid_entries(self):
        def gateway(host="a.test", **tls):
            return {"Kind": "ingress-gateway", "Name": "other", "TLS": tls, "Listeners": [
                {"Port": 1, "Protocol": "http", "Services": [{"Name": "web", "Hosts": [host]}]}]}

        for entry, text in (
                (gateway("a.test:http"), "not a valid host name"),
                (gateway("a.test:65536"), "not a valid host name"),
                (gateway(TLSMaxVersion="TLSv1_1"), "use TLSv1_2 or TLSv1_3"),
                (gateway(TLSMinVersion="TLSv1_3", TLSMaxVersion="TLSv1_2"), "above the maximum"),
                (gateway(CipherSuites=["TLS_RSA_WITH_AES_128_CBC_SHA"]), "no supported suite"),
                ({"Kind": "mesh", "TLS": {"TLSMinVersion": "TLSv1_3"}}, "only Incoming and Outgoing"),
                (router(RequestHeaders={"Set": {"x": "%REQ(x-id)%"}}), "%REQ(x-id)%, which is not supported"),
                (router(RequestHeaders={"Set": {"x": "v" * 16385}}), "exceeds 16384 bytes")):
            status, _, body = self.server.http.call("PUT", "/v1/config", entry)
            expect(status == 400 and text in body.decode(), f"{text}: {status} {body!r}")

    def use_files(self, certificate, key):
        """Returns the results of `meshctl validate`, `meshd validate` and `meshctl reload`."""
        self.server.add_service_file("formats", json.dumps({"services": [{"name": "formats", "ingress": [
            {"bind": "127.0.0.1:8444", "service": "web",
             "tls": {"certificate": certificate, "key": key}}]}]}))
        file = str(Path(self.server.conf_dir, "formats.yaml"))
        results = [self.server.host.run([program, "validate", file], timeout=30, check=False)
                   for program in (self.programs.meshctl, self.programs.meshd)]
        return [(status, out + err) for status, out, err in results] + [self.ctl("reload")]

    def file_formats(self):
        certificate, key, odd = self.path("shop.crt"), self.path("shop.key"), self.path("odd")
        password = "-passout pass:secret"
        pkcs12 = f"pkcs12 -export -in {certificate} -inkey {key} {password}"
        for role, command, text in (
                ("key", f"pkcs8 -topk8 -in {key} {password}", "is encrypted"),
                ("key", f"pkcs8 -topk8 -in {key} -outform DER {password}", "is encrypted"),
                ("key", f"ec -aes128 -in {key} {password}", "is encrypted"),
                ("key", pkcs12, "PKCS#12"),
                ("certificate", pkcs12, "PKCS#12"),
                ("certificate", f"crl2pkcs7 -nocrl -certfile {certificate}", "PKCS#7"),
                ("certificate", f"crl2pkcs7 -nocrl -certfile {certificate} -outform DER", "PKCS#7"),
                ("certificate", f"x509 -in {certificate} -addtrust serverAuth", "TRUSTED CERTIFICATE")):
            self.openssl(*command.split(), "-out", odd)
            results = self.use_files(*((certificate, odd) if role == "key" else (odd, key)))
            expect(all(status != 0 and text in out and odd in out for status, out in results), results)
            # The command in the message must produce a usable file.
            remedy = re.search(r"'openssl ([^']+) -out \S+'", results[0][1])[1].replace("FILE", odd).split()
            fixed = self.path("fixed.pem")
            self.openssl(*remedy, "-out", fixed, *(["-passin", "pass:secret"] if "pass" in command else []))
            results = self.use_files(*((certificate, fixed) if role == "key" else (fixed, key)))
            expect(all(status == 0 and "warning" not in out for status, out in results), results)
        self.openssl("req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=rsa", "-outform", "DER",
                     "-out", self.path("rsa.der"), "-keyout", self.path("rsa.key"))
        self.openssl("pkey", "-in", self.path("rsa.key"), "-outform", "DER", "-out", odd)
        results = self.use_files(self.path("rsa.der"), odd)
        expect(all(status == 0 and "warning" not in out for status, out in results), results)
        expect(all(status != 0 and "swapped" in out for status, out in self.use_files(key, certificate)),
               "swapped files are accepted")
        results = self.use_files(certificate, self.path("wild.key"))
        expect(all(status == 0 for status, _ in results) and "does not match" in results[0][1], results)
        results = self.use_files(certificate, self.path("not-yet.key"))
        expect(all(status == 0 for status, _ in results), results)


run_steps("settings", 2, GatewaySettings)
