"""Two Vault servers keep their data in keys, choose the active one by a lock, and register themselves; with a token."""

import json

from family import AGENT, SECONDS_MAX, Family, becomes, find, same
from harness import Http, expect

RULES = """
key_prefix "vault/" { policy = "write" }
service "vault" { policy = "write" }
agent_prefix "" { policy = "read" }
session_prefix "" { policy = "write" }
"""
FIRST, SECOND = 8200, 8210
# Version 2 of the KV engine encrypts each segment, so this path becomes a key of over 1 KiB.
DEEP_PATH = ("business-units/retail-banking/teams/payments-platform/environments/production/regions/"
             "eu-west-1/databases/postgres-primary/service-accounts/reconciliation-batch-credentials")
DEEP_SECRET = {"password": "correct horse"}


class Vault(Family):
    def version(self):
        return self.run(find("vault"), "version")

    def call(self, port, method, path, body=None):
        status, _, answer = Http(f"127.0.0.1:{port}").call(method, f"/v1/{path}", body, self.headers, SECONDS_MAX)
        expect(status in (200, 204), f"{method} {path} gave {status}: {answer[:300]!r}")
        return json.loads(answer or "null")

    def backends(self):
        consul = {"consul": {"address": AGENT, "token": self.secret}}
        return {"storage": consul, "service_registration": consul}

    def start_server(self, port):
        configuration = {**self.backends(), "disable_mlock": True, "api_addr": f"http://127.0.0.1:{port}",
                         "listener": {"tcp": {"address": f"127.0.0.1:{port}", "tls_disable": True}}}
        server = self.start(f"vault-{port}", [find("vault"), "server", "-config", self.write(f"{port}.json", configuration)])
        becomes("a sealed server", lambda: self.call(port, "GET", "sys/seal-status")["sealed"], True)
        return server

    def wait_for_roles(self, active, standby):
        def ports(tag):
            return [int(record.split()[2]) for record in self.records(f"{tag}.vault.service.consul", "SRV")]
        becomes("the active server and the standby in DNS", lambda: (ports("active"), ports("standby")), (active, standby))

    def starts(self):
        self.deny_by_default()
        self.secret, self.headers = self.token("vault", RULES), {}
        self.first = self.start_server(FIRST)
        made = self.call(FIRST, "PUT", "sys/init", {"secret_shares": 1, "secret_threshold": 1})
        self.headers = {"X-Vault-Token": made["root_token"]}
        self.call(FIRST, "PUT", "sys/unseal", {"key": made["keys"][0]})
        self.wait_for_roles([FIRST], [])
        self.start_server(SECOND)
        self.call(SECOND, "PUT", "sys/unseal", {"key": made["keys"][0]})
        self.wait_for_roles([FIRST], [SECOND])
        return "active.vault.service.consul and standby.vault.service.consul"

    def keeps_secrets(self):
        self.call(FIRST, "POST", "sys/mounts/shop", {"type": "kv"})
        for name in ("db", "old", "deep/er"):
            self.call(FIRST, "PUT", f"shop/{name}", {"word": name * 1000})
        self.call(FIRST, "DELETE", "shop/old")
        same(self.call(FIRST, "LIST", "shop")["data"]["keys"], ["db", "deep/"])
        return "written, deleted, listed"

    def read_deep_secret(self, port):
        becomes("the deep secret", lambda: self.call(port, "GET", f"deep/data/{DEEP_PATH}")["data"]["data"], DEEP_SECRET)
        segments = DEEP_PATH.split("/")
        for depth, name in enumerate(segments, 1):
            listed = self.call(port, "LIST", "/".join(["deep/metadata", *segments[:depth - 1]]))["data"]["keys"]
            same(listed, [name if depth == len(segments) else name + "/"])
        return f"read, and listed at each of {len(segments)} levels"

    def keeps_deep_secrets(self):
        self.call(FIRST, "POST", "sys/mounts/deep", {"type": "kv", "options": {"version": "2"}})
        becomes("the new engine", lambda: bool(self.call(FIRST, "GET", "deep/config")), True)
        for path in (DEEP_PATH, DEEP_PATH + "-old"):
            self.call(FIRST, "PUT", f"deep/data/{path}", {"data": DEEP_SECRET})
        self.call(FIRST, "DELETE", f"deep/metadata/{DEEP_PATH}-old")
        return self.read_deep_secret(FIRST)

    def signs_the_mesh_ca(self):
        self.call(FIRST, "POST", "sys/mounts/pki", {"type": "pki", "config": {"max_lease_ttl": "87600h"}})
        root = self.call(FIRST, "POST", "pki/root/generate/internal", {"common_name": "root", "ttl": "87600h"})
        request = {"csr": self.meshctl("ca", "request", "mesh.key"), "use_csr_values": True, "ttl": "17520h"}
        signed = self.call(FIRST, "POST", "pki/root/sign-intermediate", request)["data"]["certificate"]
        self.meshctl("ca", "rotate", "--certificate", self.write("mesh.crt", signed), "--key", "mesh.key")
        leaf = self.write("leaf.crt", self.api("GET", "/v1/agent/connect/ca/leaf/web")["CertPEM"])
        self.run("openssl", "verify", "-CAfile", self.write("root.crt", root["data"]["certificate"]), "-untrusted", "mesh.crt", leaf)
        return "a service certificate chains to Vault's root"

    def standby_takes_over(self):
        self.first.stop(seconds=SECONDS_MAX)
        self.wait_for_roles([SECOND], [])
        becomes("the secret", lambda: self.call(SECOND, "GET", "shop/db")["data"], {"word": "db" * 1000})
        self.read_deep_secret(SECOND)
        return "it has the lock, the name and the secrets"

    def steps(self):
        return [self.starts, self.keeps_secrets, self.keeps_deep_secrets, self.signs_the_mesh_ca, self.standby_takes_over,
                self.nothing_refused]
