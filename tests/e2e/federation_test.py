#!/usr/bin/env python3
"""Two running clusters, both dc1 on 10.77.0.0/24 and one behind NAT, peer over a slow and lossy link.

    federation_test.py BUILD-FOLDER

Steps print how long a change took, but wait much longer before they fail.
"""

import contextlib
import json
import socket
import ssl
import sys
import time
from pathlib import Path

from echo_clients import OpenConnection, connects, eventually, rejected
from harness import PYTHON, expect, run, wait_until
from hosts import Load, Network, failures_text
from manager import Adopted, become_subreaper
from mesh import ECHO, MeshHost, run_steps
from programs import Nginx
from sites import Wan, await_active, peer, peering_state

WEB_USER = 4001
DB_PORT, SECRET_PORT, WATCHED_PORT, GRPC_PORT = 5432, 5433, 5434, 9090
ROUND_TRIP, LOSS = 0.1, 0.01
WEST_WAN = "203.0.113.98"
WEST_MOVED = "203.0.113.3"
EXPORTED = ("db", "site", "rpc", "flag", "watched")
GRPC = str(Path(__file__).with_name("grpc_calls.py"))
P256 = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes")
SERVICES = f"""services:
  - {{name: web, port: 7000, process: {{user: "{WEB_USER}"}}}}
  - {{name: db, port: {DB_PORT}}}
  - {{name: secret, port: {SECRET_PORT}}}
  - {{name: watched, port: {WATCHED_PORT}, timeouts: {{tcp_user: 3s, tcp_keepalive: 1s}}}}
  - {{name: site, port: 8080, protocol: http}}
  - {{name: rpc, ports: [{{name: main, port: {GRPC_PORT}, mesh_port: {GRPC_PORT}, protocol: grpc}}]}}
"""
# Writes to the echo service without reading, until every buffer on the path is full.
STALLED = f"""
import socket
socket.create_connection(("db.east.mesh", {DB_PORT})).sendall(bytes(256 << 20))
"""
DOWNLOAD = """
import sys, urllib.request
response = urllib.request.build_opener(urllib.request.ProxyHandler({})).open(sys.argv[1], timeout=60)
size = len(response.read(300_000))
print("started", flush=True)
while data := response.read(65536):
    size += len(data)
print(size)
"""


def timed(what, probe):
    started = time.monotonic()
    wait_until(what, probe, 90, pause=0.02)
    return f"{what} after {time.monotonic() - started:.2f} s"


class Site:
    """A server, an application host and any number of dedicated gateways."""

    def __init__(self, network, programs, other):
        self.name, self.other = network.name, other
        self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.server, self.app, *self.gateways = self.hosts
        self.access_log = Path(self.app.host.path("access.log"))

    def start(self):
        self.server.be_first("allow")
        self.app.add_service_file("services", SERVICES)
        self.app.add_service_file("log", f"log: {{requests: 1, requests_to: {self.access_log}}}\n")
        if self.name == "west":
            self.app.add_service_file("wan", f"advertise_wan: {WEST_WAN}\n")
        for gateway in self.gateways:
            gateway.add_service_file("gateway", "peering: {gateway: true}\n")
        for host in self.hosts[1:]:
            host.enter(self.server)
        for port in (DB_PORT, SECRET_PORT, WATCHED_PORT):
            self.app.host.start([sys.executable, "-c", ECHO, "127.0.0.1", str(port)], f"echo-{port}")
        self.app.host.start([PYTHON, GRPC, "serve", str(GRPC_PORT)], "grpc")
        self.nginx = Nginx(self.app, self.name).start()
        self.app.http.put("/v1/agent/service/register",
                          {"Name": "flag", "Port": 1, "Check": {"TTL": "1h", "Status": "passing"},
                           "TaggedAddresses": {"wan": {"Address": "203.0.113.99", "Port": 1}}})
        eventually("db responds locally", lambda: connects(self.app, "db", DB_PORT, WEB_USER))

    def export(self, services):
        self.server.http.put("/v1/config", {
            "Kind": "exported-services", "Name": "default",
            "Services": [{"Name": name, "Consumers": [{"Peer": self.other}]} for name in services]})

    def imported(self):
        return set(self.app.http.json("/v1/catalog/services", peer=self.other))

    def page(self, name):
        return self.app.curl(f"http://{name}.mesh/", "-m", "2", check=False, user=WEB_USER)[1].strip()

    def reaches_remote_db(self):
        return connects(self.app, f"db.{self.other}", DB_PORT, WEB_USER)

    def trust_domain(self):
        return self.server.http.json("/v1/connect/ca/roots")["TrustDomain"]


def tls_response(host, port, name, alpn, identity, request):
    """What a listener of the host sends to a client with this certificate; empty if it is rejected."""
    host.host.enter()
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.load_verify_locations(host.host.path("data", "roots.pem"))
    context.load_cert_chain(*identity)
    context.set_alpn_protocols([alpn])
    received = b""
    with socket.create_connection((host.host.address, port), 10) as plain, contextlib.suppress(OSError):
        with context.wrap_socket(plain, server_hostname=name) as tls:
            tls.sendall(request)
            while data := tls.recv(4096):
                received += data
                if alpn == "h2" or b"ping" in received:
                    break
    return received


class Federation:
    def __init__(self, network, programs, cleanup):
        hidden = cleanup.enter_context(Network("west", 2))
        self.wan = cleanup.enter_context(Wan(network, hidden))
        self.sites = self.east, self.west = Site(network, programs, "west"), Site(hidden, programs, "east")
        self.hosts = self.east.hosts + self.west.hosts
        self.folder = Path(network.folder)
        self.replaced = []

    def steps(self):
        return [self.two_clusters, self.two_commands, self.exports, self.local_rules_admit_no_partner,
                self.traffic, self.health_change, self.congestion, self.black_hole, self.gateway_killed,
                self.rotation_under_load, self.certificates, self.lost_host, self.restart_during_download,
                self.unexport, self.delete]

    def two_clusters(self):
        for site in self.sites:
            site.start()
        self.west.server.use_subscriptions()
        self.wan.set(ROUND_TRIP, LOSS)

    def two_commands(self):
        addresses = [self.wan.forward(gateway.host) for gateway in self.east.gateways]
        peer(self.east.server, self.west.server, addresses, "--network", "overlapping")
        return rejected(self.west.server, "peer", "join", "again", "--token-file",
                        self.west.server.host.path("peering-token")).strip()

    def exports(self):
        for site in self.sites:
            expect(not site.imported(), f"{site.name} imports {site.imported()} without an export")
        for site in self.sites:
            site.export(EXPORTED)
        for site in self.sites:
            eventually("the exports arrive", lambda: site.imported() == set(EXPORTED))
            eventually("db has a mesh address", lambda: site.app.dig(f"db.{site.other}.mesh"))
            expect(site.app.dig(f"db.{site.other}.mesh") != site.app.dig("db.mesh"), "addresses collide")
            expect(site.app.lacks_address(f"secret.{site.other}.mesh"), "an unexported service resolves")
            expect(not site.app.http.json("/v1/health/service/secret", peer=site.other), "secret is listed")
        expect(self.west.app.lacks_address("db.service.east.mesh"), "DNS gave an overlapping address")
        eventually("DNS returns the host's WAN address",
                   lambda: self.east.app.dig("db.service.west.mesh") == [WEST_WAN])

    def local_rules_admit_no_partner(self):
        for source in ("*", "web"):
            for destination in ("db", "site"):
                self.east.server.ctl("intentions", "allow", source, destination)

        def status():
            return self.west.app.curl("http://site.east.mesh/", "-o", "/dev/null", "-w", "%{http_code}",
                                      check=False, user=WEB_USER)[1]
        eventually("the destination denies the request", lambda: status() == "403")
        expect(not self.west.reaches_remote_db(), "a local rule admitted a partner")

    def traffic(self):
        self.wan.set(ROUND_TRIP, LOSS / 50)  # the gRPC calls carry megabytes within a deadline
        for site in self.sites:
            site.server.ctl("intentions", "allow", f"peer/{site.other}/web", "*")
        for site in self.sites:
            eventually("TCP works", site.reaches_remote_db)
            eventually("HTTP works", lambda: site.page(f"site.{site.other}") == site.other)
            expect(site.page("site") == site.name, "the local name leads elsewhere")
            expect(not connects(site.app, f"db.{site.other}", DB_PORT), "a node was admitted without a rule")
            site.app.host.run([PYTHON, "-c", Path(GRPC).read_text(), "call",
                               f"rpc.{site.other}.mesh:{GRPC_PORT}"], timeout=90, user=WEB_USER)
        for site in self.sites:
            caller = f"peer/{site.other}/web"
            eventually(f"the access log names {caller}", lambda: caller in site.access_log.read_text())
        self.wan.set(ROUND_TRIP, LOSS)
        return "TCP, HTTP and gRPC in both directions"

    def health_change(self):
        def addresses():
            return self.west.app.dig("flag.service.east.mesh")
        eventually("DNS returns the WAN address", lambda: addresses() == ["203.0.113.99"])
        self.east.app.http.put("/v1/agent/check/fail/service:flag")
        return timed("remote DNS dropped the instance", lambda: not addresses())

    def download(self, name, size):
        """Returns once the body has begun to arrive."""
        with open(Path(self.east.nginx.folder, "www", name), "wb") as file:
            file.truncate(size)
        url = f"http://site.east.mesh/{name}"
        client = self.west.app.host.start([PYTHON, "-c", DOWNLOAD, url], name, user=WEB_USER)
        expect(client.process.stdout.readline() == b"started\n", f"{name} failed: {client.log_tail()}")
        return client

    def congestion(self):
        host = self.west.app.host
        self.wan.set(ROUND_TRIP)  # so that the buffers fill quickly
        stalled = host.start([PYTHON, "-c", STALLED], "stalled", user=WEB_USER)
        time.sleep(5)
        self.wan.set(ROUND_TRIP, LOSS)
        downloads = [self.download(f"bulk-{number}", 1 << 30) for number in range(3)]
        end, calls = time.monotonic() + 15, 0  # longer than the heartbeat timeout
        while time.monotonic() < end:
            for site in self.sites:
                expect(peering_state(site.server, site.other) == "ACTIVE", f"{site.name} lost heartbeats")
            expect(self.west.reaches_remote_db(), "another connection was blocked")
            self.west.app.curl("http://site.east.mesh/", "-m", "25", user=WEB_USER)
            calls += 1
        for program in (stalled, *downloads):
            expect(program.process.poll() is None, f"the load ended early: {program.log_tail()}")
            program.stop(program.stop_signal)
        return f"ACTIVE throughout, and {calls} other connections worked"

    def restart_during_download(self):
        size, spanned = 2 << 20, 0
        for host in (self.east.app, *self.east.gateways):
            client = self.download(f"restart-{host.name}", size)
            pid = json.loads(host.ctl("restart", "--json", timeout=300))["Main"]["PID"]
            self.replaced.append(host.daemon.process)
            host.daemon.process = Adopted(pid, host.daemon.process.stdout)
            spanned += client.process.poll() is None
            received = client.process.stdout.readline()
            expect(received == b"%d\n" % size, f"received {received!r} bytes: {client.log_tail()}")
        expect(spanned, "every download finished before the restart did")
        for site in self.sites:
            eventually("the new processes connect", site.reaches_remote_db)

    def lost_host(self):
        """The service's TCP timeouts close the far end of an idle connection, in either direction."""
        for site in self.sites:
            OpenConnection(site.app, f"watched.{site.other}", WATCHED_PORT, WEB_USER)

        def open_in_west():
            return self.west.app.ctl("connections").count("watched")
        expect(open_in_west() == 2, self.west.app.ctl("connections"))
        self.wan.networks[0].partition(self.east.app.host, True)
        closed = timed("closed", lambda: not open_in_west())
        self.wan.networks[0].partition(self.east.app.host, False)
        for site in self.sites:
            eventually("the host is back", site.reaches_remote_db)
        return closed

    def black_hole(self):
        self.west.server.http.put("/v1/config", {
            "Kind": "service-resolver", "Name": "front",
            "Failover": {"*": {"Targets": [{"Service": "site", "Peer": "east"}, {"Service": "site"}]}}})
        self.west.app.http.put("/v1/agent/service/register",
                               {"Name": "front", "Port": 8080, "Protocol": "http", "Check": {"TTL": "1h"}})
        eventually("front fails over to east", lambda: self.west.page("front") == "east")
        self.wan.set(ROUND_TRIP, loss=1)
        left = timed("traffic left east", lambda: self.west.page("front") == "west")
        eventually("east is FAILING", lambda: peering_state(self.west.server, "east") == "FAILING")
        self.west.server.http.put("/v1/kv/local", b"still works")

        def stale_import():
            _, headers, body = self.west.app.http.call("GET", "/v1/health/service/db?peer=east")
            return json.loads(body) and int(headers["x-consul-lastcontact"]) > 1000
        eventually("imports remain and report their age", stale_import)
        status = self.west.app.http.call("GET", "/v1/health/service/db?peer=east&consistent")[0]
        expect(status == 500, f"a consistent read returned {status}")
        self.wan.move_hidden_site(WEST_MOVED)
        self.wan.set(ROUND_TRIP, LOSS)
        returned = timed("returned", lambda: self.west.page("front") == "east")
        await_active(self.east.server, self.west.server)
        return f"{left} and {returned}"

    def await_links(self):
        links = ["ss", "-Htn", "state", "established", "dst", WEST_MOVED]
        for gateway in self.east.gateways:
            eventually(f"{gateway.name} has links", lambda: gateway.host.run(links)[1].count("\n") >= 4)
        await_active(self.east.server, self.west.server)

    def gateway_killed(self):
        results = []
        for gateway in self.east.gateways:
            self.await_links()
            time.sleep(20 * ROUND_TRIP)  # for the handshakes on those links
            gateway.kill()
            results.append(timed("west connected", self.west.reaches_remote_db))
            eventually("east connects", self.east.reaches_remote_db)
            gateway.start_daemon("agent")
        self.await_links()
        return ", ".join(results)

    def rotation_under_load(self):
        self.root = [str(self.folder / name) for name in ("root.crt", "root.key")]
        run(["openssl", "req", "-x509", *P256, "-out", self.root[0], "-keyout", self.root[1], "-days", "400",
             "-subj", "/CN=west", "-addext", "keyUsage=critical,keyCertSign"])
        loads = []
        for site in self.sites:
            site.server.ctl("intentions", "allow", f"peer/{site.other}/node/*", "site")
        for site in self.sites:
            url = f"http://site.{site.other}.mesh/"
            eventually("nodes are admitted", lambda: site.app.curl(url, check=False)[0] == 0)
            loads.append(Load(site.app.host, "load", ["http", url, "--rate", "40"]))
        leaves = [Path(self.west.app.host.path("data", "certs", f"{name}.pem")) for name in ("web", "site")]
        before = {leaf: leaf.read_text() for leaf in leaves}
        self.west.server.ctl("ca", "rotate", "--certificate", self.root[0], "--key", self.root[1])
        held = []

        def renewed():  # an open connection cannot be reused, so each one needs a handshake
            held.extend(OpenConnection(site.app, f"db.{site.other}", DB_PORT, WEB_USER)
                        for site in self.sites)
            return len(held) >= 10 and all(leaf.read_text() != before[leaf] for leaf in leaves)
        wait_until("west renews", renewed, 180, 0.5)
        expect(held[0].works() and held[1].works(), "the rotation closed a connection")
        for site in self.sites:
            expect(site.reaches_remote_db(), f"{site.name} cannot connect after the rotation")
        results = [load.stop() for load in loads]
        expect(not any(result["failed"] for result in results), "; ".join(map(failures_text, results)))
        requests = sum(result["requests"] for result in results)
        return f"{requests} requests and {len(held)} new connections, none failed"

    def issue_in_west(self, domain):
        identity = [str(self.folder / f"{domain}.{suffix}") for suffix in ("crt", "key")]
        node = self.west.app.http.json("/v1/agent/self")["Config"]["NodeID"]
        names = f"URI:spiffe://{domain}/ns/default/dc/dc1/svc/web,DNS:{node}.node.dc1.{domain}"
        run(["openssl", "req", "-x509", *P256, "-CA", self.root[0], "-CAkey", self.root[1], "-days", "1",
             "-out", identity[0], "-keyout", identity[1], "-subj", "/CN=web",
             "-addext", "basicConstraints=CA:FALSE", "-addext", f"subjectAltName={names}"])
        return identity

    def certificates(self):
        east, west = self.east.trust_domain(), self.west.trust_domain()
        suffix = west.split(".")[0] + ".peer"

        def admitted(identity, service, domain):
            preface = bytes([1, 0, len(service) + 2, 0x0a, len(service)]) + service.encode()
            return b"ping" in tls_response(self.east.app, 8303, f"{service}.{domain}", "mesh-tcp/1", identity,
                                           preface + b"ping")
        own, foreign = self.issue_in_west(west), self.issue_in_west(east)
        eventually("a leaf with west's own URI is admitted", lambda: admitted(own, "db", suffix))
        expect(not admitted(own, "secret", suffix), "an unexported service is reachable")
        for identity, domain in ((foreign, suffix), (foreign, f"dc1.{east}"), (own, f"dc1.{east}")):
            expect(not admitted(identity, "db", domain), f"{identity[0]} was admitted as {domain}")
        for site in self.sites:
            identity = [site.server.host.path("data", name) for name in ("node.crt", "node.key")]
            response = tls_response(self.east.server, 8300, f"server.dc1.{east}", "h2", identity, b"")
            expect(bool(response) == (site is self.east), f"Raft's port sent {site.name} {response!r}")

    def unexport(self):
        connection = OpenConnection(self.west.app, "db.east", DB_PORT, WEB_USER)
        self.east.export(["site"])
        closed = timed("closed", lambda: not connection.works())
        eventually("the import is removed", lambda: self.west.imported() == {"site"})
        expect(self.west.page("site.east") == "east", "another export was affected")
        self.east.export(EXPORTED)
        eventually("db is back", self.west.reaches_remote_db)
        return closed

    def delete(self):
        connections = [OpenConnection(site.app, f"db.{site.other}", DB_PORT, WEB_USER) for site in self.sites]
        self.east.server.ctl("peer", "delete", "west", "--yes")
        closed = timed("closed", lambda: not any(connection.works() for connection in connections))
        eventually("the peering is gone", lambda: not self.east.server.http.json("/v1/peerings"))
        eventually("west notices", lambda: peering_state(self.west.server, "east") != "ACTIVE")
        eventually("the names are gone", lambda: self.east.app.lacks_address("db.west.mesh"))
        for host in self.east.hosts:
            eventually("the gateway port closes", lambda: ":8304" not in host.host.run(["ss", "-Htln"])[1])
        expect(all(process.wait(60) == 0 for process in self.replaced), "a replaced process failed")
        return closed


if __name__ == "__main__":
    become_subreaper()
    with contextlib.ExitStack() as stack:
        run_steps("east", 4, lambda network, programs: Federation(network, programs, stack))
