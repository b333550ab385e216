#!/usr/bin/env python3
"""Failover and diagnosis while gateways die and firewalls block the paths between three sites.

    peer_links_test.py BUILD-FOLDER [BUILD-FOLDER-OF-A-RELEASE]

West's `api` has no healthy instance and fails over to east, then north. With a second folder, those two
sites and west's dedicated gateway run that release.
"""

import json
import shutil
import sys
import time
from pathlib import Path

from deadlines import Fixed
from echo_clients import eventually
from harness import Failed, expect, wait_until
from manager import Adopted, become_subreaper
from mesh import MeshHost, Programs, run_steps
from sites import peering_state

WEB_USER = 4001
PORT = 8080
WEB = f'services: [{{name: web, port: 7000, process: {{user: "{WEB_USER}"}}}}]\n'
# Forwards port 9304 to the mesh gateway at the address in its argument.
FORWARDER = """
import socket, sys, threading
def copy(source, target):
    while data := source.recv(65536):
        target.sendall(data)
    target.shutdown(socket.SHUT_WR)
listener = socket.create_server(("", 9304))
while True:
    ends = listener.accept()[0], socket.create_connection((sys.argv[1], 8304))
    for pair in (ends, ends[::-1]):
        threading.Thread(target=copy, args=pair).start()
"""


def firewall(host, *rules):
    """Replaces the host's inbound rules."""
    script = ["add table inet links", "add chain inet links in { type filter hook input priority 0; }",
              "flush chain inet links in"]
    script += [f"add rule inet links in iifname eth0 {rule}" for rule in rules]
    host.host.run(["nft", "; ".join(script)])


def problems(host, *command):
    """The warnings and errors of `doctor` or `explain`, each as one line."""
    words = [host.programs.meshctl, *command, "--json", "--timeout", "60s", "--address", host.socket]
    _, out, error = host.host.run(words, timeout=70, check=False)
    expect(out, f"{command[0]} failed: {error}")
    findings = json.loads(out)["Findings"]
    return [f"{f['Check']} {f['Where']}: {f['What']}; {f['Fix']}" for f in findings if f["Level"] != "ok"]


def await_problem(host, command, *texts):
    seen = []

    def found():
        seen[:] = problems(host, *command)
        return next((line for line in seen if all(text in line for text in texts)), None)
    try:
        return eventually(f"a finding with {texts}", found)
    except Failed as failure:
        raise Failed(f"{failure}; found {seen}") from None


class PeerLinks:
    def __init__(self, network, programs):
        self.older = len(sys.argv) > 2
        others = Programs(sys.argv[2]) if self.older else programs
        self.hosts = [MeshHost(host, programs) for host in network.hosts[:2]]
        self.hosts += [MeshHost(host, others) for host in network.hosts[2:]]
        self.west, self.caller, self.gateway, self.east, self.api, self.north = self.hosts

    def steps(self):
        return [self.three_sites, self.peering_is_not_transitive, self.blocked_behind_the_gateway,
                self.local_gateway_blocked, self.direct_without_a_route, self.rate_limit_of_the_peer,
                self.critical_import, self.silent_peer, self.servers_stand_in, self.moved_peer,
                self.deleted_role, self.rebuilt_peer]

    def serve_api(self, host, site):
        folder = Path(host.host.path("www"))
        folder.mkdir()
        (folder / "index.html").write_text(site)
        host.host.start([sys.executable, "-m", "http.server", "-d", str(folder), str(PORT)], "api")
        self.register_api(host, "passing")

    @staticmethod
    def register_api(host, status):
        host.http.put("/v1/agent/service/register", {
            "Name": "api", "Port": PORT, "Protocol": "http", "Check": {"TTL": "1h", "Status": status}})

    def three_sites(self):
        for server in (self.west, self.east, self.north):
            server.be_first("allow")
        self.west.use_subscriptions()
        self.caller.add_service_file("web", WEB)
        self.caller.enter(self.west)
        self.api.enter(self.east)
        self.register_api(self.west, "critical")
        token = Path(self.west.host.path("peering-token"))
        for name, server, host in (("east", self.east, self.api), ("north", self.north, self.north)):
            self.serve_api(host, name)
            token.write_text(server.ctl("peer", "token", "west"))
            self.west.ctl("peer", "join", name, "--token-file", str(token), timeout=60)
            server.ctl("peer", "export", "west", "api")
            server.ctl("intentions", "allow", "peer/west/web", "api")
        targets = {"Targets": [{"Peer": "east"}, {"Peer": "north"}]}
        self.west.http.put("/v1/config",
                           {"Kind": "service-resolver", "Name": "api", "Failover": {"*": targets}})
        query = {"Name": "api", "Service": {"Service": "api", "Failover": targets}}
        expect(self.west.http.call("POST", "/v1/query", query)[0] == 200, "the query was rejected")
        eventually("north responds", lambda: self.page("api.north") == "north")
        self.await_east()

    def page(self, name="api"):
        return self.caller.curl(f"http://{name}.mesh/", check=False, user=WEB_USER)[1]

    def await_east(self):
        eventually("east is ACTIVE", lambda: peering_state(self.caller, "east") == "ACTIVE")
        eventually("DNS returns east", lambda: self.caller.dig("api.query.mesh") == [self.api.host.address])
        eventually("calls go to east", lambda: self.page() == "east")

    def peering_is_not_transitive(self):
        """West exports everything to north, but that does not include what it imports from east."""
        def imported():
            return {(service, row["Node"])
                    for service in self.north.http.json("/v1/catalog/services", peer="west")
                    for row in self.north.http.json(f"/v1/catalog/service/{service}", peer="west")}
        own = {("api", self.west.name), ("web", self.caller.name)}
        self.west.ctl("peer", "export", "north", "*")
        eventually("west's own services arrive", lambda: own <= imported())
        expect(imported() == own, f"north imports {imported()}")
        for name in ("api.east.mesh", "api.east.west.mesh"):
            expect(self.north.lacks_address(name), f"{name} resolves in north")
        self.west.ctl("peer", "unexport", "north", "*")

    def probe(self, *texts):
        return await_problem(self.caller, ["explain", "--probe", "web", "peer/east/api"], *texts)

    def blocked_behind_the_gateway(self):
        for verdict in ("reject with tcp reset", "drop"):
            firewall(self.api, f"tcp dport 8303 {verdict}")
            finding = self.probe("the peer's gateway cannot reach", f"{self.api.name} on TCP port 8303")
            expect("MTU" not in finding and "probably" not in finding, finding)
        firewall(self.api)
        return finding

    def local_gateway_blocked(self):
        firewall(self.west, f"ip saddr {self.caller.host.address} tcp dport 8304 drop")
        advice = "allow TCP port 8304 from this host to "
        await_problem(self.caller, ["doctor"], f"peers {self.west.name}", advice + self.west.name)
        finding = self.probe(advice + self.west.host.address)
        firewall(self.west)
        return finding

    def direct_without_a_route(self):
        self.west.ctl("peer", "update", "east", "--network", "direct")
        firewall(self.api, f"ip saddr {self.caller.host.address} drop")
        finding = self.probe("allow TCP port 8303", "'meshctl peer update east --network gateways'")
        self.west.ctl("peer", "update", "east", "--network", "gateways")
        eventually("the advice works", lambda: self.page("api.east") == "east")
        firewall(self.api)
        return finding

    def rate_limit_of_the_peer(self):
        limits = {"InstanceLevel": {"RequestsPerSecond": 1, "RequestsMaxBurst": 1}}
        self.east.http.put("/v1/config", {"Kind": "service-defaults", "Name": "api", "RateLimits": limits})
        eventually("a call is rejected", lambda: "RATE_LIMITED" in self.page("api.east"))
        finding = await_problem(self.caller, ["doctor"], "RATE_LIMITED", "in peer east",
                                "'meshctl config show service-defaults api'")
        expect(self.east.http.call("DELETE", "/v1/config/service-defaults/api")[0] == 200, "not deleted")
        return finding

    def critical_import(self):
        self.api.http.put("/v1/agent/check/fail/service:api")
        advice = "meshctl health --state critical --dc east"
        finding = await_problem(self.caller, ["explain", "web", "peer/east/api"], advice)
        listed = self.caller.ctl(*advice.split()[1:], check=False)
        expect(self.api.name in listed, f"the advice lists {listed}")
        self.api.http.put("/v1/agent/check/pass/service:api")
        self.await_east()
        return finding

    def expect_verdict(self, reachable):
        """Every report and every kind of failover agrees on east, with a full and a partial catalog."""
        first = self.api if reachable else self.north
        for host in (self.west, self.caller):
            row = next(line for line in host.ctl("peer", "list").splitlines() if line.startswith("east"))
            expect(("down" not in row) == reachable, f"{host.name} lists {row}")
            found = problems(host, "doctor")
            expect(any("no gateway has a link" in line for line in found) != reachable, f"doctor: {found}")
            addresses = host.dig("api.query.mesh")
            expect(addresses == [first.host.address], f"DNS on {host.name} returns {addresses}")
            site = host.http.json("/v1/query/api/execute")["Nodes"][0]["Node"]["Node"]
            expect(site == first.name, f"the query on {host.name} returns {site}")
        found = problems(self.caller, "explain", "web", "api")
        expect(any("no mesh gateway has a link" in line for line in found) != reachable, f"explain: {found}")
        expect(self.page() == ("east" if reachable else "north"), "the proxy chose another site")
        expect(self.has_metric("peering_reachable", int(reachable)), "the metric disagrees")

    def has_metric(self, name, value):
        metrics = self.west.http.call("GET", "/v1/agent/metrics?format=prometheus")[2].decode()
        return f'meshd_{name}{{peer="east"}} {value}' in metrics.splitlines()

    def silent_peer(self):
        self.expect_verdict(True)
        firewall(self.east, f"ip saddr {self.west.host.address} drop")
        started = time.monotonic()
        eventually("east is FAILING", lambda: peering_state(self.caller, "east") == "FAILING")
        failing = time.monotonic() - started
        # Both are timeouts of west's server, so load delays them alike. A released peer's last ping is late.
        limit = Fixed(5 if self.older else 3)
        wait_until("DNS leaves the failing peer",
                   lambda: self.caller.dig("api.query.mesh") == [self.north.host.address], limit, pause=0.1)
        skipped = time.monotonic() - started
        self.expect_verdict(False)
        firewall(self.east)
        self.await_east()
        return f"FAILING after {failing:.1f} s, and skipped by {skipped:.1f} s"

    def servers_stand_in(self):
        def standing_in():
            return any("standing in" in line for line in problems(self.caller, "doctor"))
        self.gateway.add_service_file("gateway", "peering: {gateway: true}\n")
        self.gateway.enter(self.west)
        eventually("the server drops its links", lambda: self.has_metric("mesh_gateway_links", 0))
        eventually("the gateway carries the traffic", lambda: not standing_in())
        self.await_east()
        if self.older:
            firewall(self.api, "tcp dport 8303 drop")
            self.probe("probably because the peer's gateway cannot reach", "allow TCP port 8303")
            firewall(self.api)
        self.gateway.kill()
        finding = await_problem(self.caller, ["doctor"], "peering east", "servers are standing in",
                                self.gateway.name)
        self.await_east()
        self.expect_verdict(True)
        self.gateway.start_daemon("agent")
        eventually("the gateway takes over again", lambda: not standing_in())
        self.await_east()
        return finding

    def moved_peer(self):
        """East can be reached only at an address that west does not know, and cannot dial west."""
        self.api.host.start([sys.executable, "-c", FORWARDER, self.east.host.address], "forwarder")
        firewall(self.east, *(f"ip saddr {host.host.address} drop" for host in (self.west, self.gateway)))
        advice = "meshctl peer update east --remote-address HOST:PORT"
        finding = await_problem(self.caller, ["doctor"], "peering east", "no gateway has a link", advice)
        self.west.ctl(*advice.replace("HOST:PORT", f"{self.api.host.address}:9304").split()[1:])
        self.await_east()
        firewall(self.east)
        return finding

    def deleted_role(self):
        rules = Path(self.west.host.path("reader.hcl"))
        rules.write_text('key_prefix "" { policy = "read" }')
        self.west.ctl("acl", "policy", "set", "reader", str(rules))
        self.west.ctl("acl", "role", "set", "guests", "--policy", "reader")
        self.west.ctl("peer", "update", "north", "--mode", "sibling", "--role", "guests")
        self.west.ctl("acl", "role", "delete", "guests")
        advice = "meshctl acl role set guests --policy POLICY"
        finding = await_problem(self.caller, ["doctor"], "forwarding north", advice)
        self.west.ctl(*advice.replace("POLICY", "reader").split()[1:])
        eventually("the finding clears", lambda: advice not in str(problems(self.caller, "doctor")))
        return finding

    def rebuilt_peer(self):
        self.north.kill()
        shutil.rmtree(self.north.host.path("data"))
        self.north.init("allow")
        self.north.start_daemon("server")
        eventually("north has a leader", lambda: self.north.ctl_json("cluster", "status")["Leader"])
        token = Path(self.west.host.path("peering-token"))
        token.write_text(self.north.ctl("peer", "token", "west"))  # also starts its gateway
        for host in (self.west, self.gateway):  # otherwise a link's error is updated only once a minute
            pid = json.loads(host.ctl("restart", "--json", timeout=60))["Main"]["PID"]
            host.daemon.process = Adopted(pid, host.daemon.process.stdout)
        advice = "meshctl peer delete north"
        finding = await_problem(self.caller, ["doctor"], "peering north", "rebuilt", advice)
        self.west.ctl(*advice.split()[1:], "--yes", timeout=60)
        eventually("north is deleted", lambda: "north" not in self.west.ctl("peer", "list"))
        self.west.ctl("peer", "join", "north", "--token-file", str(token), timeout=60)
        eventually("north is ACTIVE", lambda: peering_state(self.caller, "north") == "ACTIVE")
        return finding


if __name__ == "__main__":
    become_subreaper()
    run_steps("lnk", 6, PeerLinks)
