#!/usr/bin/env python3
"""Instance names and DialedDirectly, called from an agent with a partial catalog and from a peer.

    instances_test.py BUILD-FOLDER [nftables]
"""

import http.client
import json
import signal
import subprocess
import sys

from clustered import CapturingMesh, configure, eventually, instance_name, resolve
from harness import PYTHON, expect, run
from manager import Adopted, become_subreaper
from mesh import run_steps
from sites import peer

CALLER = 4201  # the user of the service `app`
REPEATS = 8  # enough for load balancing to show

# Arguments: ID and first port. That port speaks HTTP, and the next one sends a line.
MEMBER = """
import http.server, socket, sys, threading
name, port = sys.argv[1], int(sys.argv[2])
class Page(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_GET(self):
        self.wfile.write(f"HTTP/1.1 200 OK\\r\\nContent-Length: {len(name)}\\r\\n\\r\\n{name}".encode())
bus = socket.create_server(("", port + 1))
threading.Thread(target=http.server.ThreadingHTTPServer(("", port), Page).serve_forever).start()
while True:
    with bus.accept()[0] as client:
        client.sendall(f"{name} bus".encode())
"""

# Arguments: address, first port and a count. Prints the distinct results of calls to both ports.
CLIENT = """
import http.client, json, socket, sys
address, port = sys.argv[1], int(sys.argv[2])
def page():
    connection = http.client.HTTPConnection(address, port, timeout=30)
    connection.request("GET", "/")
    response = connection.getresponse()
    return response.getheader("x-meshd-reason") or response.read().decode()
def bus():
    return socket.create_connection((address, port + 1), 30).recv(100).decode()
def result(call):
    try:
        return call() or "reset"
    except OSError:
        return "reset"
print(json.dumps(sorted({result(call) for call in (page, bus) for _ in range(int(sys.argv[3]))})))
"""


class Member:
    def __init__(self, host, name, port):
        self.host, self.id, self.port = host, name, port
        self.name = instance_name("store", host, name.replace(":", "-"))
        self.responses = [name, f"{name} bus"]
        self.process = None

    def definition(self):
        return {"name": "store", "id": self.id, "exposure": "mesh",
                "ports": [{"name": "api", "port": self.port, "protocol": "http"},
                          {"name": "bus", "port": self.port + 1}],
                "check": {"ttl": "1h", "status": "passing"}}

    def start(self):
        self.process = self.host.host.start([PYTHON, "-c", MEMBER, self.id, str(self.port)], "member")

    def set_health(self, status):
        self.host.http.put(f"/v1/agent/check/update/service:{self.id}", {"Status": status})


class Test(CapturingMesh):
    def __init__(self, network, programs):
        super().__init__(network, programs, *sys.argv[2:])
        _, self.backend, self.client, self.other_site = self.hosts
        self.members = [Member(self.server, "store", 7000), Member(self.backend, "one", 7000),
                        Member(self.backend, "two:b", 7010)]
        self.addresses = {}

    def steps(self):
        common = [self.mesh, self.names, self.intentions, self.by_name, self.by_captured_address,
                  self.unhealthy_member, self.no_failover]
        if self.steering == "nftables":
            return common
        return [*common, self.subsets_do_not_apply, self.routes_apply, self.explain,
                self.restart_and_replacement, self.from_a_container, self.from_a_peer, self.deregistration,
                self.stored_addresses]

    def call(self, address, port, host=None, inside=None):
        command = [PYTHON, "-c", CLIENT, address, str(port), str(REPEATS)]
        command = inside + command if inside else (host or self.client).host.inside(command, CALLER)
        return json.loads(run(command, 120)[1])

    def expect_own_responses(self, member, addresses=None, **where):
        for address in addresses or (member.name, member.host.host.address):
            results = self.call(address, member.port, **where)
            expect(results == member.responses, f"{address}:{member.port} returned {results}")

    def await_own_responses(self, member, address, **where):
        eventually(f"{address} reaches only {member.id}",
                   lambda: self.call(address, member.port, **where) == member.responses)

    def mesh(self):
        for host in self.hosts[:3]:
            own = [member.definition() for member in self.members if member.host is host]
            configure(host, *own, {"name": "app", "port": 9000, "process": {"user": str(CALLER)}})
        for member in self.members:
            member.start()
        self.start_host(self.server)
        self.server.use_subscriptions()
        self.start_host(self.backend)
        self.start_host(self.client)

    def names(self):
        for member in self.members:
            resolve(self.server, member.name)
        self.addresses = {member.id: resolve(self.server, member.name) for member in self.members}
        expect(len(set(self.addresses.values())) == 3, self.addresses)
        one = self.addresses["one"]
        for name, expected in ((self.members[1].name, [one]), ("ONE.store.virtual.dc1.mesh", [one]),
                               (instance_name("store", self.server), [self.addresses["store"]]),
                               (instance_name("store", self.backend), []), ("three.store.virtual.mesh", [])):
            eventually(f"{name} is {expected}", lambda: self.backend.dig(name) == expected)
        for name, status in ((instance_name("store", self.backend), "NOERROR"),
                             (instance_name("store", self.server, "one"), "NXDOMAIN")):
            output = self.backend.host.run(["dig", name])[1]
            expect(f"status: {status}" in output, output)
        reverse = self.backend.dig(".".join(reversed(one.split("."))) + ".in-addr.arpa", "PTR")
        expect(reverse == [self.members[1].name + "."], reverse)
        return self.addresses

    def intentions(self):
        """The client's agent has not loaded the service, and no DNS query tells it to."""
        denied = ["DENIED_BY_DEFAULT", "reset"]
        eventually("a denial", lambda: self.call(self.addresses["one"], 7000) == denied)
        self.server.ctl("intentions", "allow", "app", "store")
        for member in self.members:
            self.await_own_responses(member, self.addresses[member.id])

    def by_name(self):
        for host in (self.client, self.backend):
            for member in self.members:
                self.expect_own_responses(member, [member.name], host=host)
        by_mesh_port = self.call(self.members[2].name, 7000)
        expect(by_mesh_port == self.members[2].responses, by_mesh_port)
        expect(self.call(self.members[1].name, 7020) == ["reset"], "an undeclared port is reachable")

    def by_captured_address(self):
        self.capture(self.client, CALLER)
        eventually("load balancing", lambda: len(self.call(self.backend.host.address, 7000)) == 6)
        self.apply(kind="proxy-defaults", name="global", transparent_proxy={"dialed_directly": True})
        for member in self.members:
            self.await_own_responses(member, member.host.host.address)
        self.apply(kind="service-defaults", name="store", transparent_proxy={"dialed_directly": False})
        eventually("load balancing", lambda: len(self.call(self.backend.host.address, 7000)) == 6)
        self.apply(kind="service-defaults", name="store", transparent_proxy={"dialed_directly": True})
        for member in self.members:
            self.await_own_responses(member, member.host.host.address)
        eventually("the service's name is balanced", lambda: len(self.call("store.mesh", 7000)) == 6)

    def unhealthy_member(self):
        member = self.members[1]
        member.set_health("critical")
        eventually("the service avoids it", lambda: len(self.call("store.mesh", 7000)) == 4)
        self.expect_own_responses(member)
        member.set_health("passing")

    def no_failover(self):
        member = self.members[1]
        member.process.stop(signal.SIGKILL)
        # A captured caller gets no status from the mesh.
        failures = {member.name: ["CONNECT_REFUSED", "reset"], member.host.host.address: ["reset"]}
        for address, expected in failures.items():
            results = self.call(address, member.port)
            expect(results == expected, f"{address} returned {results}")
        member.start()
        for address in failures:
            self.await_own_responses(member, address)

    def subsets_do_not_apply(self):
        self.apply(kind="service-resolver", name="store", default_subset="two",
                   subsets={"two": {"filter": 'Service.ID == "two:b"'}})
        self.await_own_responses(self.members[2], "store.mesh")
        self.expect_own_responses(self.members[1])

    def routes_apply(self):
        routes = {"/admin": {"direct_response": {"status": 403, "body": "blocked"}},
                  "/subset": {"service_subset": "two"}, "/other": {"service": "other"}}
        other = {"Name": "other", "Port": 7010, "Protocol": "http"}
        self.backend.http.put("/v1/agent/service/register", other)
        self.server.ctl("intentions", "allow", "app", "other")
        self.apply(kind="service-router", name="store",
                   routes=[{"match": {"http": {"path_prefix": path}}, "destination": destination}
                           for path, destination in routes.items()])
        for address in (self.members[1].name, self.backend.host.address):
            for path, expected in (("/admin", "blocked"), ("/subset", "one"), ("/other", "two:b")):
                url = f"http://{address}:7000{path}"
                eventually(f"{url} returns {expected}",
                           lambda: self.client.curl(url, check=False, user=CALLER)[1] == expected)
        text = self.client.ctl("explain", "app", self.members[1].name, "GET", "/other")
        expect("app -> other" in text and "app -> store" not in text, text)
        self.apply(kind="service-router", name="store", routes=[])
        self.backend.http.put("/v1/agent/service/deregister/other")

    def explain(self):
        def explained(name, *options):
            return self.client.ctl("explain", *options, "app", name, check=False)
        self.members[1].set_health("critical")
        eventually("the health is shown", lambda: "is unhealthy" in explained(self.members[1].name))
        for text in (explained(self.members[1].name + ":7000"), explained(self.members[1].name, "--probe")):
            expect(self.addresses["one"] in text and "allowed by" in text and "two:b" not in text, text)
        self.members[1].set_health("passing")
        text = explained(instance_name("store", self.backend))
        expect("matches 2 instances" in text and self.members[2].name.removesuffix(".mesh") in text, text)
        text = explained(self.members[1].name + ":9999")
        expect("has no such port" in text, text)
        expect("DialedDirectly" in explained("store"), explained("store"))

    def restart_and_replacement(self):
        member = self.members[1]
        expect(self.client.daemon.stop(signal.SIGTERM, 40) == 0, self.client.daemon.log_tail())
        self.start_daemon(self.client)
        self.await_own_responses(member, self.addresses["one"])
        self.server.ctl("intentions", "allow", f"node/{self.client.name}", "store")
        self.client.host.enter()
        connection = http.client.HTTPConnection(self.addresses["one"], member.port, timeout=30)

        def page():
            connection.request("GET", "/")
            return connection.getresponse().read().decode()
        eventually("the intention", lambda: page() == "one")
        port = connection.sock.getsockname()[1]
        old = self.client.daemon.process
        pid = json.loads(self.client.ctl("restart", "--json", timeout=120))["Main"]["PID"]
        self.client.daemon.process = Adopted(pid, old.stdout)
        expect(old.wait(60) == 0, "the replaced process failed")
        pages = {page() for _ in range(REPEATS)}
        expect(pages == {"one"} and connection.sock.getsockname()[1] == port, pages)
        connection.close()
        self.expect_own_responses(member, [self.addresses["one"], member.name, member.host.host.address])

    def from_a_container(self):
        command = ["unshare", "--net", "sh", "-c", "ip link set lo up; echo; exec cat"]
        sleeper = self.client.host.start(command, "container", stdin=subprocess.PIPE)
        expect(sleeper.process.stdout.readline() == b"\n", sleeper.log_tail())
        namespace = f"/proc/{sleeper.pid}/ns/net"
        service = {"name": "app", "id": "boxed", "port": 9001, "netns": namespace}
        self.client.add_service_file("container", json.dumps({"services": [service]}))
        self.client.host.start([self.client.programs.netns, "serve", *self.client.place, "--user", "root"],
                               "netns")
        self.client.ctl("reload")
        inside = self.client.host.inside(["nsenter", f"--net={namespace}"])
        for member in self.members:
            self.await_own_responses(member, member.name, inside=inside)

    def from_a_peer(self):
        configure(self.other_site, {"name": "app", "port": 9000, "process": {"user": str(CALLER)}})
        self.other_site.be_first()
        peer(self.server, self.other_site, [])
        self.server.ctl("peer", "export", "west", "store")
        self.server.ctl("intentions", "allow", "peer/west/app", "store")
        for member in self.members:
            name = member.name.replace(".virtual.", ".virtual.east.")
            self.await_own_responses(member, name, host=self.other_site)

    def deregistration(self):
        configure(self.backend, self.members[2].definition())
        self.backend.ctl("reload")
        eventually("the name is gone", lambda: self.client.lacks_address(self.members[1].name))
        eventually("its address has no route", lambda: self.call(self.addresses["one"], 7000) == ["reset"])
        self.expect_own_responses(self.members[2], [self.addresses["two:b"]])

    def stored_addresses(self):
        """In a service with more than 256 instances, each new one gets an address from a chunk."""
        crowd = [{"name": "crowd", "id": f"idle-{i}", "port": 10000 + i} for i in range(257)]
        configure(self.backend, *crowd)
        self.backend.ctl("reload")
        self.server.ctl("intentions", "allow", "app", "crowd")
        path = "/v1/catalog/service/crowd"
        eventually("the idle instances", lambda: len(self.server.http.json(path)) == len(crowd))
        late = self.members[1:]
        configure(self.backend, *crowd, *({**member.definition(), "name": "crowd"} for member in late))
        self.backend.ctl("reload")
        for member in late:
            name = member.name.replace(".store.", ".crowd.")
            address = resolve(self.server, name)
            expect(address.startswith("127.164."), address)
            self.await_own_responses(member, address)  # the client's agent has only the name's row
            self.expect_own_responses(member, [name])
            reverse = self.server.dig(".".join(reversed(address.split("."))) + ".in-addr.arpa", "PTR")
            expect(reverse == [name + "."], reverse)


if __name__ == "__main__":
    become_subreaper()
    run_steps("instances", 4, Test)
