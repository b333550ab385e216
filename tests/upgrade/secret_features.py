"""Steps that make token secrets readable while released hosts are members."""

import json

from echo_clients import eventually
from harness import expect

SETTING = "/v1/mesh/acl/secrets"


class SecretFeatures:
    def __init__(self, mesh):
        self.mesh = mesh

    def call(self, host, method, path, body=None, token=None, status=200):
        response = host.http.call(method, path, body, {"X-Consul-Token": token or self.mesh.token})
        expect(response[0] == status, f"{method} {path} on {host.name}: {response}")
        return json.loads(response[2]) if status == 200 else response[2].decode()

    def secret_of(self, host, token):
        return self.call(host, "GET", f"/v1/acl/token/{token['AccessorID']}")["SecretID"]

    def expect_readable_secrets(self, host):
        token = self.call(host, "PUT", "/v1/acl/token", {})
        expect(self.secret_of(host, token) == token["SecretID"], f"{host.name} cannot read the secret")
        self.call(host, "DELETE", f"/v1/acl/token/{token['AccessorID']}")

    def readable_secrets_need_level_4(self):
        return self.call(self.mesh.server, "PUT", SETTING, {"Secrets": "readable"}, status=501)

    def readable_secrets_with_a_released_agent(self):
        server, released = self.mesh.server, self.mesh.agent
        self.call(server, "PUT", SETTING, {"Secrets": "readable"})
        stored, hashed = (self.call(host, "PUT", "/v1/acl/token", {}) for host in (server, released))
        self.call(released, "PUT", f"/v1/acl/token/{stored['AccessorID']}", {"Description": "changed"})
        expect(self.secret_of(server, stored) == stored["SecretID"], "the released agent lost the secret")
        expect(self.secret_of(released, stored) == "<hidden>", "the released agent has the secret")
        expect(self.secret_of(server, hashed) == "<hidden>", "the released agent sent a secret")
        self.call(released, "GET", "/v1/acl/token/self", token=stored["SecretID"])
        self.call(released, "GET", "/v1/mesh/history")
        eventually("doctor names the older hosts", lambda: any(
            (finding["Check"], finding["Level"]) == ("acl", "warning")
            for finding in self.call(server, "GET", "/v1/mesh/doctor")["Findings"]))
        self.call(server, "PUT", SETTING, {"Secrets": "hashed"})
        for token in (stored, hashed):
            self.call(released, "DELETE", f"/v1/acl/token/{token['AccessorID']}")
        return "it accepts and updates such tokens, but neither stores nor returns secrets"
