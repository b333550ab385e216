"""Consul's own command line, and with it the Go client that most programs are built on."""

import json
import os
import re

from family import NODE, Family, becomes, fetched, has, same
from harness import Http, expect


class WithConsul(Family):
    chained = False

    def version(self):
        self.program = fetched("conda", "bin", "consul")
        return self.consul("version")

    def consul(self, words, *more, status=0):
        return self.run(self.program, *words.split(), *more, status=status)

    def lines(self, name):
        with open(self.path(name)) as file:
            return file.read().splitlines()


def field(text, name):
    found = re.search(rf"(?m)^{name}:?\s+(.*)$", text)
    expect(found, f"no {name} in {text!r}")
    return found[1]


class ConsulCli(WithConsul):
    def keys(self):
        self.consul("kv put -flags 7 shop/sale on")
        self.consul("kv put shop/deep/er 1")
        detailed = self.consul("kv get -detailed shop/sale")
        same((field(detailed, "Flags"), field(detailed, "Value")), ("7", "on"))
        for status in (0, 1):
            self.consul(f"kv put -cas -modify-index {field(detailed, 'ModifyIndex')} shop/sale off", status=status)
        same(self.consul("kv get -keys shop/").split(), ["shop/deep/", "shop/sale"])
        self.write("export.json", self.consul("kv export shop/"))
        self.consul("kv delete -recurse shop/")
        has(self.consul("kv get shop/sale", status=1), "No key exists")
        self.consul("kv import @export.json")
        same(self.consul("kv get -recurse shop/").split(), ["shop/deep/er:1", "shop/sale:off"])
        return "put, get, cas, export, delete, import"

    def catalog(self):
        self.write("web.hcl", 'service { name = "web" port = 8080 tags = ["v1"] check { ttl = "1h" status = "passing" } }')
        self.consul("services register web.hcl")
        becomes("the services", lambda: field(self.consul("catalog services -tags"), "web"), "v1")
        has(self.consul("catalog nodes -detailed -service web -near _agent"), NODE, "127.0.0.1")
        same(self.consul("catalog datacenters"), "dc1\n")
        self.consul("maint -enable -service web -reason painting")
        has(self.consul("maint"), "web", "painting")
        self.consul("services deregister -id web")
        becomes("web in the catalog", lambda: "web" in self.consul("catalog services").split(), False)
        return "services register and deregister, catalog, maint"

    def watches(self):
        self.watch("key", "-key=watched", lambda: self.consul("kv put watched new"), "bmV3")
        self.watch("keyprefix", "-prefix=tree/", lambda: self.consul("kv put tree/leaf new"), "tree/leaf")
        self.watch("services", "", lambda: self.register("cart", 1, 8080), "cart")
        self.watch("service", "-service=cart", lambda: self.register("cart", 2, 8080), "cart-2")
        self.watch("checks", "-state=warning", lambda: self.set_health("cart-1", "warning"), "service:cart-1")
        self.watch("nodes", "", lambda: self.api("PUT", "/v1/catalog/register", {"Node": "far", "Address": "192.0.2.1"}), "192.0.2.1")
        self.watch("event", "-name=deploy", lambda: self.consul("event -name deploy v2"), "djI=")
        return "the handler of each of seven types hears of a change"

    def watch(self, kind, options, change, sign):
        watch = self.start(f"watch-{kind}", [self.program, "watch", f"-type={kind}", *options.split(), f"cat >> {self.path(kind)}"])
        becomes(f"the first call for {kind}", lambda: sign in self.lines(kind)[0] if self.lines(kind) else None, False)
        change()
        becomes(f"{sign} for {kind}", lambda: sign in self.lines(kind)[-1], True)
        watch.stop()
        self.running.remove(watch)

    def intentions_and_entries(self):
        self.consul("intention create -deny web db")
        becomes("the decision", lambda: self.consul("intention check web db", status=None), "Denied\n")
        same(field(self.consul("intention get web db"), "Action"), "deny")
        self.consul("intention delete web db")
        becomes("the decision", lambda: self.consul("intention check web db", status=None), "Allowed\n")
        self.consul("config write", self.write("db.hcl", 'Kind = "service-defaults"\nName = "db"\nProtocol = "http"\n'))
        same(json.loads(self.consul("config read -kind service-defaults -name db"))["Protocol"], "http")
        self.consul("config delete -kind service-defaults -name db")
        same(self.consul("config list -kind service-defaults"), "")
        return "intention create, check, get, delete; config write, read, delete, list"

    def operators(self):
        has(field(self.consul("members"), NODE), "alive", "server", "dc1")
        has(field(self.consul("operator raft list-peers"), NODE), "leader", "true")
        has(self.consul("operator autopilot get-config"), "CleanupDeadServers = true")
        has(self.consul("operator autopilot set-config -cleanup-dead-servers=false -min-quorum=3"), "Configuration updated")
        has(self.consul("operator autopilot get-config"), "CleanupDeadServers = false", "MinQuorum = 3", "MaxTrailingLogs = 250")
        has(self.consul("info"), "agent:", "leader = true")
        return "members, operator, info"

    def authority(self):
        def roots():
            return self.api("GET", "/v1/connect/ca/roots")["Roots"]
        config = json.loads(self.consul("connect ca get-config"))
        self.consul("connect ca set-config -config-file", self.write("ca.json", json.dumps(config)))
        same(len(roots()), 1)
        self.run(*"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout ca.key -out ca.crt -subj /CN=ours -days 400".split())
        config["Config"].update(RootCert="\n".join(self.lines("ca.crt")), PrivateKey="\n".join(self.lines("ca.key")))
        self.consul("connect ca set-config -config-file", self.write("ca.json", json.dumps(config)))
        becomes("the root that signs", lambda: ["CN=ours" in root["Name"] for root in roots() if root["Active"]], [True])
        return "get-config; set-config leaves all as it is, or has a given root sign"

    def acl(self):
        self.deny_by_default(field(self.consul("acl bootstrap"), "SecretID"))
        self.env["CONSUL_HTTP_TOKEN"] = self.management
        self.consul("acl policy create -name shop -rules", 'key_prefix "shop/" { policy = "read" }')
        self.consul("acl role create -name clerk -policy-name shop")
        made = self.consul("acl token create -description till -role-name clerk -service-identity till")
        accessor, secret = field(made, "AccessorID"), field(made, "SecretID")
        has(self.consul(f"kv put -token {secret} shop/open yes", status=1), "403", "Permission denied")
        self.consul("acl policy update -name shop -rules", 'key_prefix "shop/" { policy = "write" }')
        becomes("a write by the token", lambda: "Success" in self.consul(f"kv put -token {secret} shop/open yes"), True)
        self.consul(f"acl token update -id {accessor} -description register -merge-roles -merge-service-identities")
        has(self.consul(f"acl token read -self -token {secret}"), accessor, "register", "clerk", "till")
        has(self.consul("acl token list") + self.consul("acl policy list") + self.consul("acl role list"), accessor, "shop:", "clerk:")
        self.consul(f"acl token delete -id {accessor}")
        becomes("the token's end", lambda: "ACL not found" in self.consul(f"kv put -token {secret} shop/open no", status=None), True)
        return "bootstrap; policies, roles and tokens are made, changed, listed and deleted, and count"

    def snapshots(self):
        self.consul("kv put shop/saved before")
        has(self.consul("snapshot save backup.snap"), "Saved and verified")
        self.consul("kv put shop/saved after")
        self.consul("snapshot restore backup.snap")
        same(self.consul("kv get shop/saved"), "before\n")
        self.run("sh", "-c", "tar -xzOf backup.snap state.bin > state")
        has(self.run(os.path.join(self.build, "cli", "meshctl"), "snapshot", "inspect", "state"), "verified")
        return "save, restore; tar gives the state for meshctl"

    def exports(self):
        self.consul("kv put -flags 9 export/a<b value")
        self.consul("kv put export/empty")
        exported = self.consul("kv export export/")
        same(self.meshctl("kv", "export", "export/"), exported)
        self.consul("kv delete -recurse export/")
        self.meshctl("kv", "import", self.write("export.json", exported))
        same(self.consul("kv export export/"), exported)
        return "meshctl's export is identical, and it imports Consul's"

    def registrations_carry_over(self):
        agent = self.start("consul", [self.program, "agent", "-bind=127.0.0.2", "-client=127.0.0.2", "-node=old",
                                      f"-data-dir={self.path('old')}", "-hcl=disable_update_check=true"])
        old = Http("127.0.0.2:8500")
        becomes("Consul's API", lambda: old.json("/v1/agent/services"), {})
        for name in ("up", "paused"):
            old.put("/v1/agent/service/register", {"Name": "spring", "ID": name, "Port": 80, "Check": {"TTL": "1h"},
                                                   "Connect": {"SidecarService": {}}})
            old.put(f"/v1/agent/check/pass/service:{name}")
        old.put("/v1/agent/service/maintenance/paused?enable=true")
        agent.stop(seconds=60)
        self.meshctl("services", "import", self.path("old"))
        same([service["ID"] for service in self.healthy("spring")], ["up"])
        for name in ("up", "paused"):
            self.set_health(name, "passing")
            self.deregister(name)
        return "services, TTL status and maintenance mode from a real Consul agent's data directory"

    def steps(self):
        return [self.keys, self.catalog, self.watches, self.intentions_and_entries, self.operators, self.authority,
                self.exports, self.registrations_carry_over, self.acl, self.snapshots]
