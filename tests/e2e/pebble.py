"""Pebble, the test CA of Let's Encrypt, with a DNS server for its challenges, and a client for the gateways.

Everything here connects from the calling thread, which must have entered the CA's host.
"""

import http.client
import json
import os
import socket
import ssl
from pathlib import Path

from harness import PYTHON, Http, expect, run, wait_until

HOST = "api.shop.test"
EXTERNAL_ACCOUNT = {"key_id": "shop",
                    "hmac_key": "YW4gZXh0ZXJuYWwgYWNjb3VudCBmb3IgdGhlIHRlc3RzIG9mIG1lc2hk"}
TO_LOG = ["sh", "-c", 'exec "$@" >&2', "-"]
# While the file `hold` exists, no record is published.
HOOK = """#!/bin/sh
echo "$1 $2" >>{folder}/hook.log
[ "$1" = present ] && path=set-txt || path=clear-txt
while [ -e {folder}/hold ]; do sleep 0.1; done
exec curl -fsS -d "{{\\"host\\": \\"$2\\", \\"value\\": \\"$3\\"}}" http://{address}:8055/$path
"""
WEB = """
import http.server
class Page(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_GET(self):
        self.wfile.write(b"HTTP/1.1 200 OK\\r\\nContent-Length: 4\\r\\n\\r\\nshop")
http.server.ThreadingHTTPServer(("127.0.0.1", 9001), Page).serve_forever()
"""
ROUTE = {"kind": "http-route", "name": "shop", "parents": ["edge"], "rules": [{"services": ["web"]}]}


def quietly(function, *arguments):
    """None while nothing listens or the handshake fails."""
    try:
        return function(*arguments)
    except (OSError, http.client.HTTPException):
        return None


class Dns:
    def __init__(self, host):
        self.address = f"{host.address}:8053"
        self.api = Http(f"{host.address}:8055")
        host.start([*TO_LOG, "pebble-challtestsrv", "-dns01", self.address, "-management", self.api.address,
                    "-defaultIPv6", "", "-http01", "", "-https01", "", "-tlsalpn01", ""], "dns")
        wait_until("the DNS server", lambda: quietly(self.point_at, host), 30, 0.05)
        self.hook, self.hold, self.log = (Path(host.path(name)) for name in ("hook", "hold", "hook.log"))
        self.hook.write_text(HOOK.format(folder=host.folder, address=host.address))
        self.hook.chmod(0o755)

    def point_at(self, host):
        """Every name then has this host's address."""
        return self.api.call("POST", "/set-default-ipv4", {"ip": host.address})[0] == 200

    def configure(self, server):
        with open(server.config, "a") as config:
            config.write(f"acme: {{dns_hook: {self.hook}}}\n")


class Pebble:
    """It requires an external account and rejects a fifth of all nonces.

    It validates a name once for each account, and then reuses the authorization, as a public CA does.
    PEBBLE_AUTHZREUSE=0 would still reuse one in a hundred, so call `switch_account` to get a validation.
    """

    def __init__(self, host, dns, port=14000, lifetime=90 * 86400, program="pebble"):
        self.address, self.port = host.address, port
        self.key_ids = [EXTERNAL_ACCOUNT["key_id"], *(f"spare-{number}" for number in range(10))]
        self.certificate, key, config = (host.path(f"ca-{port}.{end}") for end in ("crt", "key", "json"))
        run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
             "-subj", "/CN=pebble", "-addext", f"subjectAltName=IP:{host.address}", "-keyout", key,
             "-out", self.certificate])
        Path(config).write_text(json.dumps({"pebble": {
            "listenAddress": f"{host.address}:{port}",
            "managementListenAddress": f"{host.address}:{port + 1}",
            "certificate": self.certificate, "privateKey": key, "httpPort": 80, "tlsPort": 443,
            "certificateValidityPeriod": lifetime, "externalAccountBindingRequired": True,
            "externalAccountMACKeys": dict.fromkeys(self.key_ids, EXTERNAL_ACCOUNT["hmac_key"])}}))
        settings = {"PEBBLE_VA_NOSLEEP": "1", "PEBBLE_AUTHZREUSE": "100", "PEBBLE_WFE_NONCEREJECT": "20"}
        self.daemon = host.start([*TO_LOG, program, "-strict", "-config", config, "-dnsserver", dns.address],
                                 f"pebble-{port}", env={"PATH": os.environ["PATH"], **settings})
        self.root = wait_until("Pebble", lambda: quietly(self.get, "/roots/0", port + 1), 60, 0.05)

    def get(self, path, port=None):
        context = ssl.create_default_context(cafile=self.certificate)
        connection = http.client.HTTPSConnection(self.address, port or self.port, timeout=10, context=context)
        try:
            connection.request("GET", path)
            return connection.getresponse().read().decode()
        finally:
            connection.close()

    def issuer(self, **more):
        return {"directory": f"https://{self.address}:{self.port}/dir", "email": "ops@shop.test",
                "ca_certificates": Path(self.certificate).read_text(),
                "external_account": {**EXTERNAL_ACCOUNT, "key_id": self.key_ids[0]}, **more}

    def switch_account(self):
        """From now on, `issuer` names an account that has no authorizations."""
        del self.key_ids[0]

    def orders(self):
        return self.daemon.log_text().count("Added order")

    def validations(self):
        return self.daemon.log_text().count("set VALID by completed challenge")


class Https(http.client.HTTPConnection):
    """A connection to one gateway that verifies the certificate, and never reconnects."""

    auto_open = 0

    def __init__(self, gateway, ca, name=HOST):
        super().__init__(name, 443)
        plain = socket.create_connection((gateway.host.address, 443), 10)
        self.sock = ssl.create_default_context(cadata=ca.root).wrap_socket(plain, server_hostname=name)
        self.serial = int(self.sock.getpeercert()["serialNumber"], 16)

    def works(self):
        self.request("GET", "/")
        return self.getresponse().read() == b"shop"


def served_serial(gateway, ca, name=HOST):
    """None unless a request succeeds."""
    def request():
        connection = Https(gateway, ca, name)
        try:
            return connection.serial if connection.works() else None
        finally:
            connection.close()
    return quietly(request)


def await_certificate(gateways, ca, other_than=None, name=HOST):
    """Returns the serial number once all gateways serve the same new certificate."""
    def common():
        serials = {served_serial(gateway, ca, name) for gateway in gateways}
        return len(serials) == 1 and other_than not in serials and serials.pop()
    return wait_until(f"a new certificate for {name}", common, 90, 0.1)


def define_gateway(host, with_backend):
    services = [{"name": "edge", "ingress": [{"gateway": "0.0.0.0"}]}]
    if with_backend:
        services.append({"name": "web", "port": 9001, "protocol": "http"})
        host.host.start([PYTHON, "-c", WEB], "web")
    host.add_service_file("site", json.dumps({"services": services}))


def write_entries(host, issuer, names=(HOST,)):
    """Returns the path of a file with the gateway and its route."""
    listeners = [{"name": f"https{number}", "port": 443, "protocol": "http", "hostname": name,
                  "tls": {"acme": issuer}} for number, name in enumerate(names)]
    listeners.append({"name": "http", "port": 80, "protocol": "http"})
    path = Path(host.host.path("entries.json"))
    path.write_text(json.dumps([{"kind": "api-gateway", "name": "edge", "listeners": listeners}, ROUTE]))
    return str(path)


def status_of(host, name=HOST):
    found = [one for one in host.http.json("/v1/mesh/gateway-certificates") if one["Name"] == name]
    expect(found, f"{name} is not listed")
    return found[0]
