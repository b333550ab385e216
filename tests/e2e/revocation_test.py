#!/usr/bin/env python3
"""Revoking single certificates: new, resumed, pooled and open connections, and the replacement key.

    revocation_test.py BUILD-FOLDER
"""

import json
import signal
import subprocess
from pathlib import Path

from echo_clients import OpenConnection, connects, eventually, rejected
from harness import expect, run
from mesh import ECHO, MeshHost, run_steps

WEB_USER = 4001
PORT = 5432
HTTP_PORT = 8080

# An application with its own certificate. Each input line makes one connection to db's mesh port.
NATIVE_CLIENT = r"""
import socket, ssl, sys
address, name, identity, roots = sys.argv[1:]
context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
context.load_verify_locations(roots)
context.load_cert_chain(identity)
context.set_alpn_protocols(["mesh-tcp/1"])
session = None
for line in sys.stdin:
    offer = session if line == "resume\n" else None
    kind, received = "failed", b""
    try:
        plain = socket.create_connection((address, 8303), 20)
        with context.wrap_socket(plain, server_hostname=name, session=offer) as tls:
            kind = "resumed" if tls.session_reused else "new"
            tls.sendall(b"\x01\x00\x04\x0a\x02db" + b"ping")
            while b"ping" not in received and (data := tls.recv(4096)):
                received += data
            session = session or tls.session  # a TLS 1.3 ticket arrives after the handshake
    except OSError:
        pass
    print(kind, "accepted" if b"ping" in received else "rejected", flush=True)
"""


class Revocation:
    def __init__(self, network, programs):
        self.a, self.b = self.hosts = [MeshHost(host, programs) for host in network.hosts]

    def steps(self):
        return [self.mesh, self.caller_certificate, self.application_certificate,
                self.destination_certificates, self.invalid_requests,
                self.a_restore_undoes_no_revocation, self.restart_without_servers]

    @staticmethod
    def stored(host, service, field="-serial"):
        path = host.host.path("data", "certs", f"{service}.pem")
        return run(["openssl", "x509", "-noout", field, "-in", path])[1].strip().removeprefix("serial=")

    def http_works(self):
        return self.a.curl(f"http://site.mesh:{HTTP_PORT}/", check=False)[0] == 0

    def native(self, kind):
        self.client.stdin.write(f"{kind}\n".encode())
        self.client.stdin.flush()
        return self.client.stdout.readline().decode().strip()

    def mesh(self):
        self.a.add_service_file("web", f"services: [{{name: web, process: {{user: '{WEB_USER}'}}}}]")
        self.b.add_service_file("db", f"services: [{{name: db, port: {PORT}}}, {{name: cache, port: {PORT}}},"
                                      f" {{name: site, port: {HTTP_PORT}, protocol: http}}]")
        self.a.be_first("allow")
        self.b.enter(self.a)
        self.b.host.start(["python3", "-c", ECHO, "127.0.0.1", str(PORT)], "db")
        self.b.host.start(["python3", "-m", "http.server", "-b", "127.0.0.1", "-d", self.b.conf_dir,
                           str(HTTP_PORT)], "site")
        for service in ("db", "cache"):
            eventually(f"web reaches {service}", lambda: connects(self.a, service, PORT, WEB_USER))
        eventually("site responds", self.http_works)
        listed = self.b.ctl_json("certificates", "list", "--service", "db")["Certificates"]
        expect([row["SerialNumber"] for row in listed] == [self.stored(self.b, "db").lower()], listed)
        self.snapshot = self.a.host.path("earlier.snapshot")
        self.a.ctl("snapshot", "save", self.snapshot)
        return "the list has the serial number that openssl reads from the file"

    def caller_certificate(self):
        web, other = OpenConnection(self.a, "db", PORT, WEB_USER), OpenConnection(self.a, "db", PORT)
        serial, key = self.stored(self.a, "web"), self.stored(self.a, "web", "-pubkey")
        for _ in range(2):
            self.a.ctl("certificates", "revoke", serial, "--reason", "key leaked")
        eventually("web's connection closes", lambda: not web.works())
        eventually("web has a new key", lambda: self.stored(self.a, "web", "-pubkey") != key)
        eventually("web reconnects", lambda: connects(self.a, "db", PORT, WEB_USER))
        expect(other.works(), "a connection with another certificate was closed")
        listed = self.a.ctl_json("certificates", "list", "--revoked")["Certificates"]
        expect([(row["Service"], row["Reason"]) for row in listed] == [("web", "key leaked")], listed)
        return self.a.ctl("certificates", "list", "--service", "web")

    def application_certificate(self):
        leaf = self.a.http.json("/v1/agent/connect/ca/leaf/web")
        identity = Path(self.a.host.path("native.pem"))
        identity.write_text(leaf["PrivateKeyPEM"] + leaf["CertPEM"])
        name = "db.dc1." + self.a.http.json("/v1/connect/ca/roots")["TrustDomain"]
        command = ["python3", "-c", NATIVE_CLIENT, self.b.host.address, name, str(identity),
                   self.a.host.path("data", "roots.pem")]
        self.client = self.a.host.start(command, "native", stdin=subprocess.PIPE).process
        results = [self.native("new"), self.native("resume")]
        expect(results == ["new accepted", "resumed accepted"], results)
        self.a.ctl("certificates", "revoke", leaf["SerialNumber"])
        eventually("a resumed session is rejected", lambda: self.native("resume") == "resumed rejected")
        eventually("a new session is rejected", lambda: self.native("new").endswith("rejected"))
        renewed = self.a.http.json("/v1/agent/connect/ca/leaf/web", index=leaf["ModifyIndex"])
        expect(renewed["PrivateKeyPEM"] != leaf["PrivateKeyPEM"], "the API still returns the revoked key")
        for one, authorized in ((leaf, False), (renewed, True)):
            body = {"Target": "db", "ClientCertURI": one["ServiceURI"],
                    "ClientCertSerial": one["SerialNumber"]}
            response = json.loads(self.a.http.call("POST", "/v1/agent/connect/authorize", body)[2])
            expect(response["Authorized"] == authorized, response)
        return "new and resumed sessions and the authorize endpoint reject it; the API issues a new key"

    def destination_certificates(self):
        """The destination cannot reach the server, so it keeps presenting the revoked certificates."""
        db, cache = OpenConnection(self.a, "db", PORT), OpenConnection(self.a, "cache", PORT)
        expect(self.http_works(), "site does not respond")  # leaves a pooled connection
        self.b.host.run(["nft", "table inet offline { chain input { type filter hook input priority 0; "
                                "tcp sport 8300 drop; }; }"])
        for service in ("site", "db"):
            self.a.ctl("certificates", "revoke", self.stored(self.b, service))
        eventually("the open connection closes", lambda: not db.works())
        eventually("the pooled connection is not reused", lambda: not self.http_works())
        expect(not connects(self.a, "db", PORT), "a new connection was accepted")
        expect(cache.works(), "another service of the same host was affected")
        behind = [node["Name"] for node in self.a.ctl_json("rollout")["Behind"]]
        expect(self.b.name in behind, behind)
        self.b.host.run(["nft", "delete table inet offline"])
        eventually("both services recover", lambda: self.http_works() and connects(self.a, "db", PORT))
        return "callers reject them until the host has replaced them"

    def invalid_requests(self):
        listed = self.a.ctl_json("certificates", "list", "--node", self.b.name)["Certificates"]
        node = next(row["SerialNumber"] for row in listed if not row["Service"])
        for host, serial, text in ((self.a, "web", "not a valid serial"), (self.a, "1234", "no unexpired"),
                                   (self.a, node, f"cluster remove {self.b.name}"),
                                   (self.b, self.stored(self.b, "db"), "Permission denied")):
            error = rejected(host, "certificates", "revoke", serial)
            expect(text in error, error)
        return "malformed, unknown, node certificate, no permission"

    def a_restore_undoes_no_revocation(self):
        def revoked():
            listed = self.a.ctl_json("certificates", "list", "--revoked")["Certificates"]
            return {row["SerialNumber"] for row in listed}
        self.a.ctl("kv", "put", "later", "1")
        serials = revoked()
        self.a.ctl("snapshot", "restore", self.snapshot)
        self.a.ctl("rollout", "--wait")
        expect(self.a.http.call("GET", "/v1/kv/later")[0] == 404, "the snapshot was not restored")
        expect(serials and revoked() == serials, f"of {serials}, only {revoked()} are still revoked")
        expect(self.native("new").endswith("rejected"), "a revoked certificate is accepted again")
        return f"the snapshot is older than {len(serials)} revocations"

    def restart_without_servers(self):
        self.a.kill()
        self.b.daemon.stop(signal.SIGTERM, 40)
        logged = len(self.b.daemon.log_text())
        self.b.start_daemon("agent")

        def rejected_as_revoked():
            expect(self.native("new").endswith("rejected"), "the revoked certificate was accepted")
            return "certificate was revoked" in self.b.daemon.log_text()[logged:]
        eventually("the agent rejects the certificate", rejected_as_revoked)
        return "the list is read from the agent's disk"


run_steps("revoke", 2, Revocation)
