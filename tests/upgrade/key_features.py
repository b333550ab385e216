"""Steps that use keys of more than 512 bytes while released hosts are members."""

from echo_clients import eventually, rejected
from harness import expect
from security_features import join_error

KEY = "long/" + "k" * 2000
PATH = f"/v1/kv/{KEY}"
WRITES = ((PATH, b"value"), ("/v1/txn", [{"KV": {"Verb": "set", "Key": KEY}}]))


class KeyFeatures:
    def __init__(self, mesh):
        self.mesh, self.server = mesh, mesh.server

    def expect_response(self, host, request, status, text):
        """`request` is a method, a path and optionally a body."""
        came, _, body = host.http.call(*request, headers={"X-Consul-Token": self.mesh.token})
        expect(came == status and text in body.decode(), f"{host.name}: {came} {body[:300]}")

    def long_keys_need_level_4(self):
        for write in WRITES:
            self.expect_response(self.server, ("PUT", *write), 501, "command level 4")
        self.expect_response(self.server, ("GET", PATH), 404, "")

    def hidden_listings_are_empty(self):
        anonymous = {"X-Consul-Token": "anonymous"}
        status, headers, _ = self.server.http.call("GET", "/v1/kv/data/?keys", headers=anonymous)
        expect(status == 404 and "key:read" in headers["x-mesh-hint"], (status, headers))
        status = self.mesh.agent.http.call("GET", "/v1/kv/data/?keys", headers=anonymous)[0]
        expect(status == 403, f"the released agent returned {status}")

    def long_keys_with_released_agents(self):
        for write in WRITES:
            self.expect_response(self.server, ("PUT", *write), 501, self.mesh.agent.name)
            self.expect_response(self.mesh.agent, ("PUT", *write), 400, "512")
        error = rejected(self.server, "lock", "--address", self.server.socket, KEY, "--", "true")
        expect(self.mesh.agent.name in error, error)
        return "they are rejected with the names of the released hosts"

    def expect_long_keys(self, host):
        self.expect_response(host, ("PUT", PATH, host.name.encode()), 200, "true")
        for reader in (self.server, self.mesh.agent):
            self.expect_response(reader, ("GET", PATH + "?raw&consistent"), 200, host.name)
        self.expect_response(host, ("DELETE", PATH), 200, "true")

    def long_keys_work(self):
        self.expect_response(self.mesh.agent, ("PUT", PATH, b"value"), 200, "true")
        self.expect_response(self.server, ("GET", PATH + "?raw"), 200, "value")
        error = join_error(self.mesh.spares[1], self.mesh.secrets["join_token"])
        expect("keys of more than 512 bytes" in error, error)
        return "a released host cannot join while one is stored"

    def long_keys_after_a_downgrade(self):
        host = self.mesh.backends[0]
        self.mesh.switch(host, self.mesh.old)
        eventually("the servers notice", lambda: host.name in self.mesh.outdated())
        for listing in ("keys", "recurse"):
            self.expect_response(host, ("GET", f"/v1/kv/long/?{listing}"), 200, KEY)
        self.expect_response(host, ("GET", PATH), 400, "at most 512")
        self.expect_response(self.server, ("PUT", PATH, b"changed"), 200, "true")
        self.expect_response(self.server, ("PUT", PATH + "2", b"new"), 501, host.name)
        self.expect_response(host, ("DELETE", "/v1/kv/long/?recurse"), 200, "true")
        self.mesh.switch(host, self.mesh.new)
        eventually("no outdated host", lambda: not self.mesh.outdated())
        return "the host lists the key and rejects a read of it; only new long keys are rejected"
