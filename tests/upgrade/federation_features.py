"""Steps of from_0_1.py that peer the cluster while released agents are members."""

import re
from concurrent.futures import ThreadPoolExecutor

from echo_clients import connects, eventually
from federation_test import tls_response
from harness import expect
from mesh import MeshHost, end
from security_features import ECHO_PORT
from sites import peer

CALLER_USER = 4001
CALLER = f'services: [{{name: caller, port: 7100, process: {{user: "{CALLER_USER}"}}}}]\n'


class FederationFeatures:
    """Both clusters are dc1 and have a service named caller. Each backend hosts one destination."""

    def __init__(self, mesh):
        self.mesh = mesh
        self.server = mesh.server
        self.upgraded, self.released = mesh.backends
        self.destinations = {"on-upgraded": self.upgraded, "on-released": self.released}

    def steps(self):
        return [self.peer_with_released_agents, self.remote_rules_admit_no_local_caller,
                self.local_rules_admit_no_remote_caller, self.remote_certificate_with_a_local_name,
                self.delete_the_peer]

    def set_rules(self, verb, *sources):
        for source in sources:
            for name in self.destinations:
                self.server.ctl("intentions", verb, source, name)
        self.server.ctl("rollout", "--wait", "--timeout", "25s")

    def reachable_from(self, host):
        suffix = ".east" if host is self.west else ""
        return {name for name in self.destinations if connects(host, name + suffix, ECHO_PORT, CALLER_USER)}

    def failed_handshakes(self):
        metrics = self.released.http.call("GET", "/metrics")[2].decode()
        return sum(map(int, re.findall(r"handshake_failures_total\S+INSTANCE_UNKNOWN\S+ (\d+)", metrics)))

    def expect_release_rejects_west(self):
        """A connection that fails before it reaches the released agent does not count."""
        before = self.failed_handshakes()

        def rejected():
            expect("on-released" not in self.reachable_from(self.west), "the release admitted a peer")
            return self.failed_handshakes() > before
        eventually("the released agent rejects a handshake", rejected)

    def peer_with_released_agents(self):
        network = self.mesh.network
        network.add_host(len(network.hosts))
        self.west = MeshHost(network.hosts[-1], self.mesh.new)
        self.mesh.hosts.append(self.west)
        for host in (self.west, self.server):
            host.add_service_file("caller", CALLER)
        self.server.ctl("reload")
        self.west.be_first()
        for name, host in self.destinations.items():
            host.http.put("/v1/agent/service/register", {"Name": name, "Port": ECHO_PORT})
        peer(self.server, self.west, [])
        self.server.ctl("peer", "export", "west", *self.destinations)
        self.west.ctl("peer", "export", "east", "caller")
        for name in self.destinations:
            eventually(f"west imports {name}", lambda: self.west.dig(f"{name}.east.mesh"))
        eventually("east imports caller", lambda: self.upgraded.dig("caller.west.mesh"))
        rows = eventually("caller is listed", lambda: self.released.http.json("/v1/catalog/service/caller"))
        expect([row["Node"] for row in rows] == [self.server.name], rows)
        report = self.server.http.json("/v1/mesh/doctor")["Findings"]
        expect(any(row["Check"] == "peering" and self.released.name in row["What"] for row in report), report)
        return "released agents see no imports, and doctor names them"

    def remote_rules_admit_no_local_caller(self):
        self.set_rules("allow", "peer/west/caller", "peer/west/*")
        eventually("west reaches the upgraded host", lambda: "on-upgraded" in self.reachable_from(self.west))
        expect(not self.reachable_from(self.server), "a rule for the peer admitted a local caller")
        self.set_rules("delete", "peer/west/caller", "peer/west/*")

    def local_rules_admit_no_remote_caller(self):
        self.set_rules("allow", "caller", "*")
        eventually("the local caller connects", lambda: len(self.reachable_from(self.server)) == 2)
        expect(not self.reachable_from(self.west), "a local rule admitted a partner")
        self.expect_release_rejects_west()
        self.server.ctl("peer", "update", "west", "--mode", "sibling")
        for network in ("gateways", "direct"):
            self.west.ctl("peer", "update", "east", "--network", network)
            eventually("a sibling connects", lambda: "on-upgraded" in self.reachable_from(self.west))
            self.expect_release_rejects_west()
        return "the released agent rejects a partner and a sibling, through gateways and directly"

    def remote_certificate_with_a_local_name(self):
        """The release rejects a peer's proxy for its server name, before it sees the certificate."""
        domain = self.server.http.json("/v1/connect/ca/roots")["TrustDomain"]
        for name, host in self.destinations.items():
            request = bytes([1, 0, len(name) + 2, 0x0a, len(name)]) + name.encode() + b"ping"
            for caller in (self.server, self.west):
                identity = [caller.host.path("data", "certs", "caller.pem")]
                with ThreadPoolExecutor(1) as thread:  # the call moves its thread into the host's network
                    response = thread.submit(tls_response, host, 8303, f"{name}.dc1.{domain}", "mesh-tcp/1",
                                             identity, request).result()
                expect((b"ping" in response) == (caller is self.server),
                       f"{name} sent {caller.name} {response!r}")
        self.set_rules("delete", "caller", "*")

    def delete_the_peer(self):
        self.server.ctl("peer", "delete", "west", "--yes")
        self.server.ctl("config", "delete", "exported-services", "default")
        for name, host in self.destinations.items():
            host.http.put(f"/v1/agent/service/deregister/{name}")
        self.server.remove_service_file("caller")
        self.server.ctl("reload")
        eventually("the peering is gone", lambda: not self.server.ctl_json("peer", "list"))
        end([self.west])
        self.mesh.accept_history_of(self.destinations)
