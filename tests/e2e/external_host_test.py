#!/usr/bin/env python3
"""The Host header that an external service receives.

    external_host_test.py BUILD-FOLDER
"""

from pathlib import Path

from clustered import configure, eventually, instance_name
from harness import PYTHON, expect, run
from mesh import MeshHost, run_steps

# Responds with the Host header, on port 9001 and with TLS on port 9443.
APPLICATION = """
import http.server, ssl, sys, threading
class Page(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.wfile.write(f"HTTP/1.0 200 OK\\r\\n\\r\\n{self.headers['Host']}".encode())
plain, secure = (http.server.ThreadingHTTPServer(("", port), Page) for port in (9001, 9443))
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain(*sys.argv[1:])
secure.socket = context.wrap_socket(secure.socket, server_side=True)
threading.Thread(target=secure.serve_forever).start()
plain.serve_forever()
"""


class Test:
    def __init__(self, network, programs):
        *hosts, self.outside = network.hosts
        self.hosts = self.caller, self.gateway = [MeshHost(host, programs) for host in hosts]

    def steps(self):
        return [self.mesh, self.mesh_names_are_replaced, self.other_names_are_kept, self.other_services]

    def mesh(self):
        certificate, key = self.outside.path("tls.crt"), self.outside.path("tls.key")
        run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
             "-subj", "/CN=tls.vendor.test", "-addext", "subjectAltName=DNS:tls.vendor.test",
             "-out", certificate, "-keyout", key], 60)
        for host in (self.outside, self.gateway.host):
            host.start([PYTHON, "-c", APPLICATION, certificate, key], "application")
        Path(self.gateway.host.etc, "hosts").write_text(
            f"{self.outside.address} api.vendor.test\n{self.gateway.host.address} gateway.example.test\n")
        tls = {"port": 9443, "tls": {"name": "tls.vendor.test", "ca": certificate}}
        services = {"vendor": {"address": "api.vendor.test"}, "numeric": {"address": self.outside.address},
                    "secure": {"address": "api.vendor.test", **tls},
                    "secure-numeric": {"address": self.outside.address, **tls},
                    "own": {"address": "gateway.example.test"}, "own-secure": tls}
        configure(self.gateway, *({"name": name, "port": 9001, "protocol": "http", **more}
                                  for name, more in services.items()))
        self.gateway.add_service_file("dns", "dns: {alt_domains: [consul]}\n")
        self.caller.be_first("allow")
        self.gateway.enter(self.caller)
        for host in self.hosts:
            for name in services:
                eventually(f"{name} responds", lambda: host.curl(f"{name}.mesh", check=False)[0] == 0)

    def expect_host(self, service, sent, expected):
        for host in self.hosts:
            received = host.curl(f"{service}.mesh", "-H", f"Host: {sent}")[1]
            expect(received == expected, f"{service} received {received!r} for {sent!r} from {host.name}")

    def mesh_names_are_replaced(self):
        for name in ("vendor.mesh", "Vendor.MESH.", "vendor.virtual.consul", "vendor.virtual.dc1.mesh",
                     instance_name("vendor", self.gateway)):
            self.expect_host("vendor", name, "api.vendor.test")
        self.expect_host("vendor", "vendor.mesh:80", "api.vendor.test:9001")
        for service in ("secure", "secure-numeric"):
            self.expect_host(service, f"{service}.mesh", "tls.vendor.test")

    def other_names_are_kept(self):
        for name in ("bucket.vendor.test", "vendor", "vendor.example", "vendor.mesh.example", "myvendor.mesh",
                     "other.mesh", "vendor.service.mesh", "vendor.other.mesh", "[fd00::1]:80"):
            self.expect_host("vendor", name, name)

    def other_services(self):
        for service in ("numeric", "own", "own-secure"):
            self.expect_host(service, f"{service}.mesh", f"{service}.mesh")


if __name__ == "__main__":
    run_steps("external", 3, Test)
