#!/usr/bin/env python3
"""Ways into and out of the mesh: a machine without an agent calls services through an ingress, by port and by TLS server name, and
serves the mesh as a service that another host declares.

    gateway_test.py BUILD-FOLDER
"""

import os
import signal
import ssl
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import expect, waiter  # noqa: E402
from manager import Manager  # noqa: E402
from mesh import MeshHost, run_steps  # noqa: E402

wait_until = waiter(30)


# Echoes with a name in front; with certificate and key by TLS.
ECHO = """
import socketserver, ssl, sys
class Echo(socketserver.BaseRequestHandler):
    def handle(self):
        data = self.request.recv(4096)
        self.request.sendall(sys.argv[3].encode() + b" got " + data)
class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True
    def finish_request(self, request, client):
        if len(sys.argv) > 4:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(sys.argv[4], sys.argv[5])
            request = context.wrap_socket(request, server_side=True)
        super().finish_request(request, client)
        request.close()
Server((sys.argv[1], int(sys.argv[2])), Echo).serve_forever()
"""

# Asks once; by TLS if there are a server name and the certificate to believe, and as soon as there is the file WHEN.
CALL = """
import os, socket, ssl, sys, time
address, port, *tls = sys.argv[1:]
try:
    s = socket.create_connection((address, int(port)), 5)
    s.settimeout(10)
    if tls:
        s = ssl.create_default_context(cafile=tls[1]).wrap_socket(s, server_hostname=tls[0])
    if "WHEN" in os.environ:
        print("connected", flush=True)
    while not os.path.exists(os.environ.get("WHEN", "/")):
        time.sleep(0.05)
    s.sendall(b"ping")
    print(s.recv(200).decode())
except OSError as failure:
    print(failure)
"""

# Sends bytes in pieces of a size, with a pause after each, and tells what comes back.
SEND = """
import socket, sys, time
address, port, data, size, pause = sys.argv[1:]
try:
    s = socket.create_connection((address, int(port)), 5)
    s.settimeout(15)
    data, size = bytes.fromhex(data), int(size)
    due = time.monotonic()
    for at in range(0, len(data), size):
        s.sendall(data[at:at + size])
        due += float(pause)
        time.sleep(max(due - time.monotonic(), 0))
    print(s.recv(100).hex())
except OSError as failure:
    print(failure)
"""

# Opens many connections that begin to speak, and holds those that it gets.
FLOOD = """
import socket, sys, time
address, port, data, count = sys.argv[1:]
held = []
for _ in range(int(count)):
    try:
        held.append(socket.create_connection((address, int(port)), 5))
        held[-1].sendall(bytes.fromhex(data))
    except OSError:
        pass
print("all are open", flush=True)
time.sleep(60)
"""


def first_message(server_name):
    """Of a TLS client."""
    context, out = ssl.create_default_context(), ssl.MemoryBIO()
    context.check_hostname = server_name is not None
    try:
        context.wrap_bio(ssl.MemoryBIO(), out, server_hostname=server_name).do_handshake()
    except ssl.SSLWantReadError:
        return out.read()


DECODE_ERROR, UNRECOGNIZED_NAME = "15030300020232", "15030300020270"

EC, RSA = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"], ["-newkey", "rsa:2048"]

A_SERVICES = """services:
  - name: edge
    ingress:
      - {{bind: "{a}:15432", service: db}}
      - {{bind: "0.0.0.0:15433", service: db, allow: [{c}]}}
      - {{bind: "0.0.0.0:8443", sni: {{shop.example.com: shop, "*.api.example.com": api}}}}
      - {{bind: "0.0.0.0:15434", service: told}}
      - {{bind: "0.0.0.0:8444", service: db, tls: {{certificate: "{crt}", key: "{key}"}}}}
      - {{bind: "0.0.0.0:8445", service: db, tls: {{certificate: "{late}.crt", key: "{late}.key"}}}}
"""

B_SERVICES = """services:
  - {name: db, port: 5432}
  - {name: shop, port: 8441}
  - {name: api, port: 8442}
  - {name: told, port: 5433, proxy_protocol: v1}
  - {name: legacy, address: legacy.example.com, port: 7000, checks: [{tcp: "legacy.example.com:7000", interval: 1s}]}
  - {name: secured, address: CRT_HOST, port: 7001, tls: {name: secured.example.com, ca: CRT_FILE}}
"""


class Gateway:
    def __init__(self, network, programs):
        self.network = network
        self.a, self.b = self.hosts = [MeshHost(host, programs) for host in network.hosts[:2]]
        self.c = network.hosts[2]  # of no mesh
        self.manager = Manager(self.a)

    def steps(self):
        return [self.two_hosts_and_a_stranger, self.from_outside, self.allowed_networks, self.by_server_name, self.nonsense, self.own_address,
                self.tls_ends_here, self.late_certificate, self.taken_address, self.doctor_and_api, self.next_process, self.to_a_machine_without_an_agent, self.tls_begins_here, self.its_address_changes]

    def call(self, host, *words):
        return host.run(["python3", "-c", CALL, *(str(word) for word in words)])[1].strip()

    def send(self, data, size=10000, pause=0):
        return self.c.run(["python3", "-c", SEND, self.a.host.address, "8443", data.hex(), str(size), str(pause)])[1].strip()

    def certificate(self, name, kind=EC):
        """Self-signed: the files of certificate and key."""
        paths = [self.c.path(f"{name}.{end}") for end in ("crt", "key")]
        self.c.run(["openssl", "req", "-x509", *kind, "-nodes", "-days", "2", "-subj", "/CN=test", "-addext", f"subjectAltName=DNS:{name}",
                    "-out", paths[0], "-keyout", paths[1]])
        return paths

    def name_legacy(self, *addresses):
        """In b's /etc/hosts; written in place, since the daemon's is mounted."""
        with open(os.path.join(self.b.host.etc, "hosts"), "w") as out:
            out.write("127.0.0.1 localhost\n" + "".join(f"{address} legacy.example.com\n" for address in addresses))

    def logged(self, host, *parts):
        with open(host.daemon.log_path, errors="replace") as log:
            return [line.strip() for line in log if all(part in line for part in parts)]

    def wait_logged(self, host, *parts):
        return wait_until(f"a line with {', '.join(parts)}", lambda: self.logged(host, *parts))[-1]

    # ---- steps ----

    def two_hosts_and_a_stranger(self):
        self.site, self.secured = self.certificate("db.example.com", kind=RSA), self.certificate("secured.example.com", kind=RSA)
        self.a.add_service_file("a", A_SERVICES.format(a=self.a.host.address, c=self.c.address, crt=self.site[0], key=self.site[1],
                                                         late=self.c.path("late.example.com")))
        self.b.add_service_file("b", B_SERVICES.replace("CRT_HOST", self.c.address).replace("CRT_FILE", self.secured[0]))
        self.name_legacy("10.77.0.99", self.c.address)  # nobody has the first one
        self.a.be_first()
        self.b.enter(self.a)
        self.shop, self.api = self.certificate("shop.example.com"), self.certificate("v1.api.example.com")
        self.b.host.start(["python3", "-c", ECHO, "127.0.0.1", "5432", "db"], "db")
        self.b.host.start(["python3", "-c", ECHO, "127.0.0.1", "5433", "told"], "told")
        self.b.host.start(["python3", "-c", ECHO, "127.0.0.1", "8441", "shop", *self.shop], "shop")
        self.b.host.start(["python3", "-c", ECHO, "127.0.0.1", "8442", "api", *self.api], "api")
        self.c.start(["python3", "-c", ECHO, self.c.address, "7000", "legacy"], "legacy")
        wait_until("db in DNS", lambda: self.a.dig("db.mesh"))
        return "default deny; the third machine has no agent"

    def from_outside(self):
        wait_until("a refusal", lambda: self.call(self.c, self.a.host.address, 15432) != "db got ping" and self.logged(self.a, "DENIED_BY_DEFAULT", "source=edge"))
        for service in ("db", "shop", "api", "told"):
            self.a.ctl("intentions", "allow", "edge", service)
        wait_until("db from outside", lambda: self.call(self.c, self.a.host.address, 15432) == "db got ping")
        told = self.a.ctl("explain", "edge", "db")
        expect(f"external client that connects to {self.a.host.address}:15432" in told, told)
        held = self.c.start(["python3", "-c", f"import socket; s = socket.create_connection(('{self.a.host.address}', 15432)); s.recv(1)"], "held")
        row = wait_until("the connection in the list", lambda: [one for one in self.a.ctl_json("connections", "--from", "edge")["Connections"] if one["To"]])[0]
        expect(row["From"].startswith(f"{self.c.address}:") and row["Destination"] == "db" and row["Peer"] == self.b.name, f"{row}")
        self.a.ctl("intentions", "deny", "edge", "db")
        wait_until("the open connection ends", lambda: held.process.poll() is not None)
        self.a.ctl("intentions", "allow", "edge", "db")
        wait_until("db again", lambda: self.call(self.c, self.a.host.address, 15432) == "db got ping")
        return f"{self.c.name} reaches db of {self.b.name} as edge, when and as long as intentions say so"

    def allowed_networks(self):
        expect(self.call(self.c, self.a.host.address, 15433) == "db got ping", "an allowed client is refused")
        expect(self.call(self.b.host, self.a.host.address, 15433) != "db got ping", "another client got in")
        return self.wait_logged(self.a, "CALLER_NOT_ALLOWED", self.b.host.address)

    def by_server_name(self):
        for name, service, files in (("shop.example.com", "shop", self.shop), ("v1.api.example.com", "api", self.api)):
            got = self.call(self.c, self.a.host.address, 8443, name, files[0])
            expect(got == f"{service} got ping", f"{name}: {got}")
        ask = ["openssl", "s_client", "-connect", f"{self.a.host.address}:8443"]
        command = "printf ping | " + " ".join([*ask, "-quiet", "-servername", "shop.example.com", "-verify_return_error", "-CAfile", self.shop[0]])
        _, out, _ = self.c.run(["sh", "-c", command], check=False)
        expect("shop got ping" in out, f"openssl got {out}")
        _, out, err = self.c.run([*ask, "-servername", "other.example.com"], check=False)
        expect("unrecognized name" in out + err, out + err)
        return self.wait_logged(self.a, "NO_ROUTE", "other.example.com")

    def nonsense(self):
        """No ClientHello, one without a name, a slow one, and thousands that do not end."""
        hello = first_message("shop.example.com")
        self.send(b"GET / HTTP/1.1\r\n\r\n")
        self.wait_logged(self.a, "PROTOCOL_ERROR", "does not speak TLS")
        for data, answer in ((b"\x16\x03\x01\x00\x10" + bytes(range(16)), DECODE_ERROR), (first_message(None), UNRECOGNIZED_NAME)):
            got = self.send(data)
            expect(got == answer, f"{data.hex()} was answered by {got}")
        got = self.send(hello, 1, 0.002)
        expect(got.startswith("160303"), f"a slow client got {got}")
        started, served = time.monotonic(), []
        flood = self.c.start(["python3", "-c", FLOOD, self.a.host.address, "8443", hello[:100].hex(), "6000"], "flood")
        flood.read_ready_line()
        for _ in range(10):
            got = self.call(self.b.host, self.a.host.address, 8443, "shop.example.com", self.shop[0])
            expect(got == "shop got ping", f"beside 6,000 silent clients another one got {got}")
            served.append(time.monotonic() - started)
        self.wait_logged(self.a, "PREFACE_TIMEOUT", "source=edge")
        flood.stop(signal.SIGKILL)
        if served[0] > 5:  # the time for a ClientHello
            return f"the flood took {served[0]:.0f} s, so its first clients may have timed out before it reached the limit"
        return self.wait_logged(self.a, "OVERLOADED", "pending ingress handshakes")

    def own_address(self):
        got = self.call(self.c, self.a.host.address, 15434)
        expect(got.startswith(f"told got PROXY TCP4 {self.c.address} "), got)
        return got

    def tls_ends_here(self):
        got = self.call(self.c, self.a.host.address, 8444, "db.example.com", self.site[0])
        expect(got == "db got ping", f"by TLS: {got}")
        old = self.site
        with open(old[1], "w") as out:
            out.write("no key\n")
        self.a.reload()
        line = self.wait_logged(self.a, "TLS file is unusable", old[1])
        expect(self.call(self.c, self.a.host.address, 8444, "db.example.com", old[0]) == "db got ping", "the old certificate went with the bad key")
        before = open(old[0]).read()
        self.site = self.certificate("db.example.com", kind=EC)
        expect(open(self.site[0]).read() != before, "the same certificate")
        self.a.reload()
        wait_until("the new certificate", lambda: self.call(self.c, self.a.host.address, 8444, "db.example.com", self.site[0]) == "db got ping")
        return line

    def late_certificate(self):
        """It is not there when the agent starts, and has expired later."""
        name = "late.example.com"
        self.wait_logged(self.a, "TLS file is unusable", f"{name}.crt", "connections that need it fail")
        # The log leaves out what is too much at a time, and the clients that said nothing are still being told of.
        wait_until("a refusal", lambda: [self.call(self.c, self.a.host.address, 8445)] and self.logged(self.a, "NO_IDENTITY", "0.0.0.0:8445"))
        certificate, key = self.certificate(name)
        wait_until("the certificate that came late", lambda: self.call(self.c, self.a.host.address, 8445, name, certificate) == "db got ping")
        request = self.c.path("late.csr")
        self.c.run(["openssl", "req", "-new", "-key", key, "-subj", "/CN=test", "-addext", f"subjectAltName=DNS:{name}", "-out", request])
        self.c.run(["openssl", "x509", "-req", "-in", request, "-signkey", key, "-days", "0", "-copy_extensions", "copy", "-out", f"{certificate}.new"])
        time.sleep(1.1)  # its one second of validity
        os.replace(f"{certificate}.new", certificate)
        line = self.wait_logged(self.a, "expired on", f"{name}.crt")
        got = self.call(self.c, self.a.host.address, 8445, name, certificate)
        expect("certificate has expired" in got, f"a client got {got}")
        return line

    def taken_address(self):
        other = self.a.host.start(["python3", "-c", ECHO, "0.0.0.0", "15440", "other"], "other")
        wait_until("the other program", lambda: self.call(self.c, self.a.host.address, 15440) == "other got ping")
        self.a.add_service_file("taken", 'services: [{name: edge, id: edge-2, ingress: [{bind: "0.0.0.0:15440", service: db}]}]\n')
        self.a.reload()
        line = self.wait_logged(self.a, "cannot open service listener", "15440")
        other.stop(signal.SIGTERM)
        wait_until("db at the address that was taken", lambda: self.call(self.c, self.a.host.address, 15440) == "db got ping")
        return line

    def next_process(self):
        """The agent is started anew: what is open goes on, who comes meanwhile waits."""
        when = self.c.path("now")
        environment = {**os.environ, "WHEN": when}

        def start(name, *words):
            return self.c.start(["python3", "-c", CALL, self.a.host.address, *words], name, env=environment)

        clients = [start("open", "15432"), start("open-tls", "8444", "db.example.com", self.site[0])]
        for client in clients:
            client.read_ready_line()
        wait_until("both flow", lambda: len(self.a.ctl_json("connections", "--from", "edge")["Connections"]) == 2)
        self.manager.replace(meanwhile=lambda: clients.extend([start("early", "15432"), start("early-tls", "8444", "db.example.com", self.site[0])]))
        open(when, "w").close()
        for client in clients:
            answer = client.process.communicate(timeout=20)[0].decode()
            expect("db got ping" in answer, f"{answer}; {client.log_tail()}")
        return f"{len(clients)} clients, none failed"

    def doctor_and_api(self):
        _, out, _ = self.a.host.run([self.a.programs.meshctl, "doctor", "--address", self.a.socket], check=False)
        line = next((line for line in out.split("\n") if "0.0.0.0:8443" in line), "")
        expect("ingress of edge" in line and "the agent is listening" in line, out)
        body = '{"Name": "hole", "Ingress": [{"Bind": "0.0.0.0:1", "Service": "db"}]}'
        _, answer, _ = self.a.host.run(["curl", "-sS", "-w", " %{http_code}", "-X", "PUT", "-d", body, "--unix-socket", self.a.host.path("run", "agent.sock"),
                                        "http://localhost/v1/agent/service/register"])
        expect(answer.endswith(" 400") and "configuration" in answer, answer)
        return line.strip()

    def to_a_machine_without_an_agent(self):
        node = f"node/{self.a.name}"
        wait_until("its check passes", lambda: self.a.dig("legacy.mesh"))
        self.a.ctl("intentions", "allow", node, "legacy")
        got = wait_until("legacy by its name", lambda: (got := self.call(self.a.host, "legacy.mesh", 7000)) == "legacy got ping" and got)
        self.a.ctl("intentions", "deny", node, "legacy")
        wait_until("a refusal", lambda: self.call(self.a.host, "legacy.mesh", 7000) != "legacy got ping")
        self.wait_logged(self.b, "DENIED_BY_INTENTION", "destination=legacy")
        self.a.ctl("intentions", "allow", node, "legacy")
        return f"{got}, past an address that nobody has; {self.b.name} decides who may"

    def tls_begins_here(self):
        self.a.ctl("intentions", "allow", f"node/{self.a.name}", "secured")
        server = self.c.start(["python3", "-c", ECHO, self.c.address, "7001", "secured", *self.secured], "secured")
        wait_until("secured by its name", lambda: self.call(self.a.host, "secured.mesh", 7001) == "secured got ping")
        server.stop(signal.SIGTERM)
        self.c.start(["python3", "-c", ECHO, self.c.address, "7001", "false", *self.shop], "false")
        wait_until("another certificate is refused", lambda: self.call(self.a.host, "secured.mesh", 7001) and self.logged(self.b, "PEER_UNTRUSTED", "destination=secured"))
        expect(self.call(self.a.host, "secured.mesh", 7001) != "false got ping", "a program with another certificate was called")
        return self.wait_logged(self.b, "PEER_UNTRUSTED", "destination=secured")

    def its_address_changes(self):
        self.c.run(["ip", "addr", "add", "10.77.0.50/24", "dev", "eth0"])
        self.c.start(["python3", "-c", ECHO, "10.77.0.50", "7000", "moved"], "moved")
        self.name_legacy("10.77.0.50")
        return wait_until("legacy at its new address", lambda: (got := self.call(self.a.host, "legacy.mesh", 7000)) == "moved got ping" and got)


run_steps("gateway", 3, Gateway)
