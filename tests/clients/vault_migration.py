"""Moves a Vault with a deep secret from Consul 1.8.7 to meshd, with meshctl and with Vault's own command."""

import json
import signal

from family import AGENT, SECONDS_MAX, becomes, fetched, find, has, same
from harness import Http
from vault_pair import FIRST, Vault

CONSUL_IP = "127.0.1.1"
CONSUL = f"{CONSUL_IP}:8500"


class VaultMigration(Vault):
    def steps(self):
        return [self.stores_in_consul, self.meshctl_migrates, self.vault_migrates]

    def backends(self):
        return {"storage": {"consul": self.storage}}

    def stop_server(self, server):
        self.running.remove(server)
        server.stop(signal.SIGTERM, SECONDS_MAX)

    def unseal(self):
        self.call(FIRST, "PUT", "sys/unseal", {"key": self.unseal_key})
        becomes("an active server", lambda: self.call(FIRST, "GET", "sys/health")["standby"], False)

    def read_from_the_mesh(self, path):
        self.storage = {"address": AGENT, "path": path}
        server = self.start_server(FIRST)
        self.unseal()
        result = self.read_deep_secret(FIRST)
        self.stop_server(server)
        return f"unsealed on meshd, {result}"

    def stores_in_consul(self):
        settings = {"server": True, "bootstrap": True, "node_name": "consul-server", "bind_addr": CONSUL_IP,
                    "client_addr": CONSUL_IP, "data_dir": self.path("consul"), "disable_update_check": True,
                    "connect": {"enabled": True}}
        self.start("consul", [fetched("consul-1.8.7", "usr", "bin", "consul"), "agent", "-config-file",
                              self.write("consul.json", settings)])
        becomes("Consul's leader", lambda: len(Http(CONSUL).json("/v1/catalog/nodes")), 1)
        self.storage, self.headers = {"address": CONSUL, "path": "vault/"}, {}
        server = self.start_server(FIRST)
        made = self.call(FIRST, "PUT", "sys/init", {"secret_shares": 1, "secret_threshold": 1})
        self.headers, self.unseal_key = {"X-Vault-Token": made["root_token"]}, made["keys"][0]
        self.unseal()
        self.keeps_deep_secrets()
        self.stop_server(server)
        self.keys = Http(CONSUL).json("/v1/kv/?keys")
        return f"the longest key has {max(map(len, self.keys))} bytes"

    def meshctl_migrates(self):
        plan = json.loads(self.meshctl("migrate", "plan", "--json", "--consul", CONSUL))
        same(plan["Counts"]["key"], len(self.keys))
        with open(self.path("consul.snap"), "wb") as snapshot:
            snapshot.write(Http(CONSUL).call("GET", "/v1/snapshot")[2])
        self.meshctl("migrate", "import", "consul.snap")
        same(self.api("GET", "/v1/kv/?keys"), self.keys)
        self.meshctl("migrate", "import", "--consul", CONSUL)
        has(self.meshctl("migrate", "verify", "--consul", CONSUL), "No differences")
        self.meshctl("migrate", "cutover", "--consul", CONSUL, "--quiet-period", "1s")
        return self.read_from_the_mesh("vault/")

    def vault_migrates(self):
        settings = {"storage_source": {"consul": {"address": CONSUL, "path": "vault/"}},
                    "storage_destination": {"consul": {"address": AGENT, "path": "copy/"}}}
        self.run(find("vault"), "operator", "migrate", "-config", self.write("migrate.json", settings))
        return self.read_from_the_mesh("copy/")
