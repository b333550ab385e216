"""Steps of from_0_1.py that use the security rules added since release 0.1."""

import signal

from echo_clients import connects, eventually, rejected
from harness import Failed, expect

ECHO_PORT = 7000


def mesh_address(host):
    return [line for line in host.dig("web.mesh") if line.startswith("127.")]


def join_error(host, token):
    try:
        host.join(token)
    except Failed as failure:
        return str(failure)
    raise Failed(f"{host.name} was allowed to join")


class SecurityFeatures:
    def __init__(self, mesh):
        self.mesh = mesh
        self.server = mesh.server
        self.upgraded, self.released = mesh.backends

    def with_released_agents(self):
        return [self.new_rules_name_released_hosts, self.default_action, self.consul_additions_wait,
                self.peer_rules_stay_remote, self.released_host_joins_and_restarts_offline]

    def after_the_upgrade(self):
        return [self.new_rules_work, self.released_host_cannot_join, self.downgraded_host]

    def serials(self, service):
        listed = self.server.ctl_json("certificates", "list", "--service", service)["Certificates"]
        return [row["SerialNumber"] for row in listed]

    def new_rules_name_released_hosts(self):
        for words in (("intentions", "deny", "node/*", "web"), ("intentions", "allow", "node/*", "vault"),
                      ("intentions", "allow", "node/*", "web", "--for", "1m", "--why", "test"),
                      ("certificates", "revoke", self.serials("web")[0])):
            error = rejected(self.server, *words)
            expect(f": {self.released.name}, {self.mesh.agent.name};" in error, error)
        remote = {"URI": "https://localhost/keys",
                  "JWKSCluster": {"TLSCertificates": {"TrustedCA": {"Filename": "/etc/meshd/issuer.pem"}}}}
        provider = {"Kind": "jwt-provider", "Name": "private", "JSONWebKeySet": {"Remote": remote}}
        response = self.server.http.call("PUT", "/v1/config", provider, {"X-Consul-Token": self.mesh.token})
        expect(f"JWKSCluster or UseSNI: {self.released.name}" in response[2].decode(), response)
        # A released agent rewrites the entry with the inactive rule. The data comparison shows any change.
        entry = self.server.http.json("/v1/config/service-intentions/vault")
        response = self.released.http.call("PUT", "/v1/config", entry, {"X-Consul-Token": self.mesh.token})
        expect(response[0] == 200, response)
        return error.strip()

    def consul_additions_wait(self):
        for path, body in (("config", {"Kind": "mesh"}),
                           ("config", {"Kind": "terminating-gateway", "Name": "egress"}),
                           ("coordinate/update", {"Node": "external", "Coord": {"Vec": [0] * 8}})):
            status, _, error = self.server.http.call("PUT", f"/v1/{path}", body)
            expect(status == 501 and self.released.name in error.decode(), error)
        self.server.http.put("/v1/agent/service/register", {"Name": "envoy", "Proxy": {"Config": {"a": 1}}})
        rows = eventually("it is in the catalog", lambda: self.server.http.json("/v1/catalog/service/envoy"))
        expect(rows[0]["ServiceProxy"] == {}, rows)
        self.server.http.put("/v1/agent/service/deregister/envoy")
        return "released agents receive no rows or fields that they cannot store"

    def default_action(self):
        for action in ("allow", "deny"):
            self.server.ctl("intentions", "default", action, "--yes")
            self.server.ctl("rollout", "--wait")
            eventually(f"the released agent enforces {action}",
                       lambda: connects(self.released, "vault", ECHO_PORT) == (action == "allow"))
            expect(self.released.http.call("PUT", "/v1/kv/anonymous", b"x")[0] == 403, "the API was opened")
        return "released agents follow the default, and the API stays closed"

    def released_host_joins_and_restarts_offline(self):
        """The release discards its catalog cache if any row has a field that it does not know."""
        host = self.mesh.spares[0]
        host.join(self.mesh.secrets["join_token"])
        host.start_steer()
        host.start_daemon("agent")
        address = eventually("the new host resolves names", lambda: mesh_address(host))
        host.daemon.stop(signal.SIGTERM, 40)
        self.mesh.network.partition(host.host, True)
        host.start_daemon("agent")
        eventually("it resolves names from its cache", lambda: mesh_address(host) == address)
        host.kill()
        self.server.ctl("cluster", "remove", host.name)
        return "the release can use a catalog cache that came from upgraded servers"

    def peer_rules_stay_remote(self):
        def send(host, method, path, body=None):
            status, _, text = host.http.call(method, "/v1/" + path, body, {"X-Consul-Token": self.mesh.token})
            return status, text.decode()

        check = "connect/intentions/check?source=stranger&destination=exported"
        before = send(self.released, "GET", check)
        expect(before[0] == 200, before)
        sources = [{"Name": name, "Peer": "west", "Action": "allow"} for name in ("stranger", "*")]
        entries = [{"Kind": "exported-services", "Name": "default",
                    "Services": [{"Name": "exported", "Consumers": [{"Peer": "west"}]}]},
                   {"Kind": "service-intentions", "Name": "exported", "Sources": sources}]
        for entry in entries:
            response = send(self.server, "PUT", "config", entry)
            expect(response[0] == 200, response)
        for host in (self.released, self.server):
            eventually("the rules arrive",
                       lambda: "peer/west/*" in send(host, "GET", "connect/intentions")[1])
        expect(send(self.released, "GET", check) == before, "a peer's rule matched a local caller")
        redirect = {"Kind": "service-resolver", "Name": "exported", "Redirect": {"Peer": "west"}}
        response = send(self.server, "PUT", "config", redirect)
        expect(self.released.name in response[1], response)
        for entry in entries:
            expect(send(self.server, "DELETE", f"config/{entry['Kind']}/{entry['Name']}")[0] == 200, entry)
        for host in (self.released, self.server):
            eventually("they are gone", lambda: "peer/" not in send(host, "GET", "connect/intentions")[1])
        self.mesh.accept_history_of(["exported"])
        return "the release applies no peer's rule to a local caller, and never receives a Peer field"

    def new_rules_work(self):
        self.server.ctl("intentions", "allow", "node/*", "vault")
        eventually("node/* is allowed", lambda: connects(self.mesh.agent, "vault", ECHO_PORT))
        for serial in self.serials("echo"):
            self.server.ctl("certificates", "revoke", serial)
        for connection in self.mesh.connections:
            eventually("a connection from before the upgrade closes", lambda: not connection.works())
        eventually("echo has new certificates", lambda: connects(self.mesh.agent, "echo", ECHO_PORT))
        return "node/* matches; a revocation also closes connections that the release opened"

    def released_host_cannot_join(self):
        host = self.mesh.spares[1]
        error = join_error(host, self.mesh.secrets["join_token"])
        expect("cannot enforce the intention node/*" in error, error)
        host.programs = self.mesh.new
        host.join(self.mesh.secrets["join_token"])
        expect(not self.mesh.outdated(), "a host that joined with the new version counts as outdated")
        return "it is rejected until it is upgraded"

    def downgraded_host(self):
        host, path = self.mesh.agent, "/v1/agent/connect/ca/leaf/registered"
        self.mesh.switch(host, self.mesh.old)
        eventually("the servers notice", lambda: self.mesh.outdated() == [host.name])
        response = host.http.call("GET", path)
        expect(b"older release" in response[2], response[0])
        self.mesh.switch(host, self.mesh.new)
        eventually("it gets certificates again", lambda: host.http.call("GET", path)[0] == 200)
        return "it is listed by rollout and gets no service certificates"
