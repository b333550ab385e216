#!/usr/bin/env python3
"""Automatic HTTPS on one host, with Pebble as the CA. `scripts/clients acme` covers several hosts.

usage: acme_test.py BUILD

Needs root.
"""

import http.server
import json
import ssl
import threading
from pathlib import Path

from harness import Http, expect, wait_until
from manager import Adopted, become_subreaper
from mesh import MeshHost, run_steps
from pebble import (EXTERNAL_ACCOUNT, HOST, Dns, Https, Pebble, await_certificate, define_gateway,
                    served_serial, status_of, write_entries)

WILDCARD = "*.apps.shop.test"


class StallingCa(http.server.BaseHTTPRequestHandler):
    """As at ZeroSSL, a failed validation stays pending, and the client is told to return in a day."""

    orders = 0

    def respond(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        StallingCa.orders += self.path == "/new"
        base = f"https://{self.headers['Host']}"
        challenge = {"type": "http-01", "url": f"{base}/challenge", "token": "t", "status": "processing"}
        body = json.dumps({"newNonce": f"{base}/nonce", "newAccount": f"{base}/me", "newOrder": f"{base}/new",
                           "status": "pending", "authorizations": [f"{base}/authz"],
                           "challenges": [challenge]}).encode()
        self.send_response(200)
        for name, value in (("Replay-Nonce", "n"), ("Location", f"{base}/{self.orders}"),
                            ("Retry-After", 86400), ("Content-Length", len(body))):
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(b"" if self.command == "HEAD" else body)

    do_GET = do_HEAD = do_POST = respond

    def log_message(self, *_):
        pass


class Acme:
    def __init__(self, network, programs):
        self.edge = MeshHost(network.hosts[0], programs)
        self.hosts = [self.edge]

    def steps(self):
        return [self.start, self.wrong_account_key, self.http_challenge, self.redirect, self.reports,
                self.secrecy, self.permissions, self.tls_challenge, self.snapshot_restored,
                self.wildcard_during_restart, self.reused_authorization, self.failed_renewal,
                self.gateway_restored, self.stalled_order]

    def apply(self, *names, **settings):
        self.edge.ctl("apply", "-f", write_entries(self.edge, self.ca.issuer(**settings), names or [HOST]))

    def await_state(self, state):
        wait_until(f"the state {state}", lambda: status_of(self.edge)["State"] == state, 60, 0.1)
        return status_of(self.edge)

    def doctor(self):
        return self.edge.ctl("doctor", *self.edge.place, "--json", check=False)

    def start(self):
        self.edge.host.enter()
        self.dns = Dns(self.edge.host)
        self.dns.configure(self.edge)
        define_gateway(self.edge, with_backend=True)
        self.edge.be_first("allow")
        self.ca = Pebble(self.edge.host, self.dns)

    def wrong_account_key(self):
        self.apply(external_account={**EXTERNAL_ACCOUNT, "hmac_key": "A" * 64})
        error = self.await_state("failed")["Error"]
        expect("creating the account" in error and error in self.edge.ctl("https", "list"), error)
        return error

    def http_challenge(self):
        self.apply()
        self.serial = await_certificate(self.hosts, self.ca)
        log = self.ca.daemon.log_text()
        expect(self.ca.orders() == 1 and "validate w/ HTTP" in log, log)

    def redirect(self):
        plain = Http(f"{self.edge.host.address}:80")
        status, headers, _ = plain.call("GET", "/a?b=1", headers={"Host": HOST})
        expect((status, headers.get("location")) == (308, f"https://{HOST}/a?b=1"), f"{status} {headers}")
        for host, path in ((HOST, "/.well-known/acme-challenge/unknown"), ("other.test", "/")):
            status = plain.call("GET", path, headers={"Host": host})[0]
            expect(status == 404, f"{host}{path} gave {status}")

    def reports(self):
        status = self.await_state("valid")
        expect(int(status["Serial"], 16) == self.serial, f"another certificate: {status}")
        expect(status["NextAttempt"] < status["NotAfter"], f"no renewal before the expiry: {status}")
        doctor = self.doctor()
        expect("valid until" in doctor and "CA key" in doctor, doctor)
        metrics = self.edge.http.call("GET", "/v1/agent/metrics?format=prometheus")[2].decode()
        expect(f'meshd_acme_consecutive_failures{{host="{HOST}"}} 0' in metrics, "the metric is missing")

    def secrecy(self):
        gateway = self.edge.http.json("/v1/config/api-gateway/edge")
        texts = [json.dumps(gateway), self.edge.ctl("history", "--json"), self.edge.ctl("config", "list"),
                 self.edge.http.call("GET", "/v1/mesh/config")[2].decode(), self.edge.daemon.log_text()]
        for text in texts:
            expect(EXTERNAL_ACCOUNT["hmac_key"] not in text, f"the HMAC key is in: {text}")
        expect(not any("acme-certificate" in text for text in texts[:-1]), f"it is listed: {texts[:-1]}")
        for path in Path(self.edge.host.path("data")).rglob("*"):
            content = path.read_bytes() if path.is_file() else b""
            expect(EXTERNAL_ACCOUNT["hmac_key"].encode() not in content, f"the HMAC key is in {path}")
        self.apply()
        self.edge.http.put("/v1/config", gateway)
        expect(self.edge.http.json("/v1/config/api-gateway/edge") == gateway, "writing it back changed it")
        entry = {"Kind": "acme-certificate", "Name": HOST}
        for call in (("PUT", "/v1/config", entry), ("DELETE", f"/v1/config/acme-certificate/{HOST}")):
            expect(self.edge.http.call(*call)[0] == 400, f"{call} was accepted")

    def permissions(self):
        anonymous = Http("127.0.0.1:8500")
        gateway = {**self.edge.http.json("/v1/config/api-gateway/edge"), "Name": "other"}
        for call in (("PUT", "/v1/config", gateway), ("POST", f"/v1/mesh/gateway-certificates/{HOST}/renew")):
            expect(anonymous.call(*call)[0] == 403, f"{call[:2]} needs no token")

    def tls_challenge(self):
        held = Https(self.edge, self.ca)
        self.edge.ctl("snapshot", "save", self.edge.host.path("snapshot"))
        self.ca.switch_account()
        self.apply(challenge="tls-alpn-01")
        self.edge.ctl("https", "renew", HOST)
        self.serial = await_certificate(self.hosts, self.ca, self.serial)
        expect(held.works() and self.ca.orders() == 2, f"{self.ca.orders()} orders")
        expect(self.ca.validations() == 2, f"{self.ca.validations()} validations")
        held.close()

    def snapshot_restored(self):
        self.edge.ctl("snapshot", "restore", self.edge.host.path("snapshot"))
        path = "/v1/config/api-gateway/edge"
        wait_until("the restore", lambda: "tls-alpn-01" not in json.dumps(self.edge.http.json(path)), 30)
        expect(int(status_of(self.edge)["Serial"], 16) == self.serial, "the older certificate is back")

    def wildcard_during_restart(self):
        self.dns.hold.touch()
        self.apply(HOST, WILDCARD)
        wait_until("the hook", self.dns.log.exists, 30)
        old = self.edge.daemon.process
        self.edge.daemon.process = Adopted(self.edge.ctl_json("restart")["Main"]["PID"], old.stdout)
        self.dns.hold.unlink()
        await_certificate(self.hosts, self.ca, name="one.apps.shop.test")
        expect(self.ca.orders() == 3, f"{self.ca.orders()} orders")
        expected = [f"{verb} _acme-challenge.apps.shop.test." for verb in ("present", "present", "cleanup")]
        wait_until("the cleanup", lambda: self.dns.log.read_text().splitlines() == expected, 30)

    def reused_authorization(self):
        self.dns.api.call("POST", "/set-servfail", {"host": HOST})  # a validation would fail
        self.edge.ctl("https", "renew", HOST)
        self.serial = await_certificate(self.hosts, self.ca, self.serial)

    def failed_renewal(self):
        self.ca.switch_account()
        self.apply(HOST, WILDCARD)
        self.edge.ctl("https", "renew", HOST)
        error = self.await_state("failing")["Error"]
        expect(served_serial(self.edge, self.ca) == self.serial, "the old certificate is gone")
        expect("cannot be renewed" in self.doctor(), "doctor is silent")
        return error

    def gateway_restored(self):
        orders = self.ca.orders()
        self.edge.ctl("config", "delete", "api-gateway", "edge")
        keys = Path(self.edge.host.path("data", "cache", "gateway-keys"))
        wait_until("the keys are deleted", lambda: not list(keys.rglob("*.pem")), 30)
        deletion = next(line for line in self.edge.ctl("history").splitlines() if "deleted" in line)
        self.edge.ctl("history", "undo", deletion.split()[0], "--why", "its HMAC key must return too")
        self.apply(challenge="tls-alpn-01")
        serial = await_certificate(self.hosts, self.ca)
        expect((serial, self.ca.orders()) == (self.serial, orders), "it ordered again")

    def stalled_order(self):
        server = http.server.ThreadingHTTPServer((self.ca.address, 14100), StallingCa)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.ca.certificate, Path(self.ca.certificate).with_suffix(".key"))
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.apply(directory=f"https://{self.ca.address}:14100/dir", challenge="http-01")
        wait_until("the stall", lambda: "needs more than" in status_of(self.edge).get("Error", ""), 60, 0.1)
        expect(StallingCa.orders == 1, f"{StallingCa.orders} orders")
        self.edge.ctl("https", "renew", HOST)
        wait_until("a new order", lambda: StallingCa.orders == 2, 60, 0.1)


if __name__ == "__main__":
    become_subreaper()
    run_steps("acme", 1, Acme)
