#!/usr/bin/env python3
"""Peers two one-host clusters with meshctl, and checks its output, its errors and the doctor's findings.

    peer_cli_test.py BUILD-FOLDER
"""

import json
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from echo_clients import connects, eventually, rejected
from harness import expect
from mesh import ECHO, MeshHost, run_steps
from sites import await_active

WEB_USER = 4001
RULES = 'key_prefix "" { policy = "write" }\nservice_prefix "" { policy = "write"\nintentions = "write" }'


def contains(text, *parts):
    expect(all(part in text for part in parts), f"{parts} not in:\n{text}")


def write(host, name, text, encoding="utf-8"):
    Path(host.host.path(name)).write_text(text, encoding)
    return host.host.path(name)


def warnings(host):
    return "\n".join(row["What"] for row in host.http.json("/v1/mesh/doctor")["Findings"]
                     if row["Check"] in ("peering", "exports") and row["Level"] != "ok")


class PeerCli:
    def __init__(self, network, programs):
        self.hosts = self.east, self.west = [MeshHost(host, programs) for host in network.hosts]

    def steps(self):
        return [self.start, self.bad_input, self.join, self.exports, self.remote_names, self.update,
                self.sibling_keys, self.apply_to_both, self.mistakes, self.explain_failover,
                self.outage, self.delete]

    def exported(self):
        entry = self.east.http.json("/v1/config/exported-services/default")
        return {service["Name"]: [consumer["Peer"] for consumer in service["Consumers"]]
                for service in entry.get("Services") or []}

    def start(self):
        self.east.add_service_file("db", "services: [{name: db, port: 5432}]")
        self.east.host.start(["python3", "-c", ECHO, "127.0.0.1", "5432"], "echo")
        self.west.add_service_file("web",
                                   f'services: [{{name: web, port: 1, process: {{user: "{WEB_USER}"}}}}]')
        for host in self.hosts:
            host.be_first()

    def bad_input(self):
        policy = write(self.east, "policy", "services: [{name: db, allow: [web]}]")
        for words, message in (
                (("peer", "token", "west", "--life", "soon"), "not a duration"),
                (("peer", "token", "west", "--max-rows", "many"), "not a number"),
                (("peer", "join", "west"), "needs --token-file"),
                (("peer", "join", "west", "--token-file", "-"), "token is empty"),
                (("peer", "join", "west", "--token-file", policy), "token"),
                (("peer", "update", "west"), "specify a setting"),
                (("peer", "update", "west", "--root-file", policy), "not a PEM certificate"),
                (("peer", "export", "west", "db"), "no peer 'west'"),
                (("peer", "delete", "west", "--yes"), "no peer 'west'"),
                (("kv", "put", "key", "value", "--dc", ""), "--dc is empty"),
                (("kv", "put", "key", "value", "--dc", "west"), "No path to datacenter"),
                (("apply", "-f", policy, "--dc", "dc1,"), "empty name"),
                (("apply", "-f", policy, "--dc", "dc1", "--wait"), "mutually exclusive"),
                (("apply", "-f", policy, "--dc", "dc1,west"), "in datacenter west")):
            contains(rejected(self.east, *words), message)
        for noun in ("peer", "intentions"):
            expect(self.east.ctl_json(noun, "list") == [], f"a rejected command changed '{noun} list'")

    def join(self):
        self.east.ctl("peer", "token", "late", "--life", "1s")
        token = self.east.ctl("peer", "token", "west")
        expect(len(token.split()) == 1, "the output is more than the token")
        contains(self.east.ctl("peer", "show", "west"), "PENDING", "Token expires")
        path = write(self.west, "invitation", token.strip() + "\r\n", "utf-16")
        contains(self.west.ctl("peer", "join", "east", "--token-file", path), "Peered with east as a partner")
        await_active(self.east, self.west)
        contains(self.east.ctl("peer", "list"), "west  ACTIVE", "late  PENDING")
        eventually("an unused token raises no alert",
                   lambda: b'peering_failing{peer="late"} 0' in self.east.http.call("GET", "/metrics")[2])

    def exports(self):
        names = ["db", "a", "b", "c"]
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda name: self.east.ctl("peer", "export", "west", name), names))
        self.east.ctl("peer", "export", "West", "DB", "*")
        self.east.ctl("peer", "export", "late", "a")
        contains(rejected(self.east, "peer", "unexport", "west", "db"), "would still be exported")
        expect(set(self.exported()) == {*names, "*"}, self.exported())
        self.east.ctl("peer", "unexport", "west", "*", "a", "b", "c")
        expect(self.exported() == {"db": ["west"], "a": ["late"]}, self.exported())
        eventually("the token expires", lambda: "Token expired" in self.east.ctl("peer", "show", "late"))
        contains(warnings(self.east), "token expired", "callers: db")

    def remote_names(self):
        self.east.ctl("intentions", "allow", "peer/west/web", "db")
        eventually("web reaches db", lambda: connects(self.west, "db.east", 5432, WEB_USER))
        contains(self.west.ctl("peer", "show", "east"), "Imported services:  db")
        contains(self.west.ctl("services", "list", "--dc", "east"), "db")
        for words in (("services", "show", "db", "--dc", "east"), ("services", "show", "peer/east/db"),
                      ("nodes", "--dc", "east"), ("health", "--dc", "east")):
            contains(self.west.ctl(*words), self.east.name)
        node = self.east.http.json("/v1/catalog/nodes")[0]["Node"]
        contains(self.west.ctl("explain", "web", "peer/east/db"), f"db on peer/east/node/{node}: healthy")
        for words in (("intentions", "list"), ("explain", "peer/west/web", "db")):
            contains(self.east.ctl(*words), "peer/west/web", "allow")
        eventually("a flow appears", lambda: "db" in self.east.ctl("flows", "--service", "peer/west/web"))

    def update(self):
        addresses = [f"{self.east.host.address}:{port}" for port in (8304, 8305)]
        shown = self.east.ctl_json("peer", "update", "late", "--max-rows", "5000",
                                   "--external-address", addresses[0], "--external-address", addresses[1])
        expect(shown["ServerExternalAddresses"] == addresses, shown)
        shown = self.east.ctl_json("peer", "update", "late", "--external-address", "")
        expect("ServerExternalAddresses" not in shown and shown["MaxImportedRows"] == 5000, shown)

    def sibling_keys(self):
        contains(rejected(self.east, "kv", "put", "color", "blue", "--dc", "west"), "partner")
        self.west.http.put("/v1/acl/policy", {"Name": "east", "Rules": RULES})
        self.west.http.put("/v1/acl/role", {"Name": "east", "Policies": [{"Name": "east"}]})
        self.west.ctl("peer", "update", "east", "--mode", "sibling", "--role", "east")
        self.east.ctl("peer", "update", "west", "--mode", "sibling")
        await_active(self.east, self.west)
        contains(rejected(self.east, "peer", "unexport", "west", "db"), "is a sibling")
        self.east.ctl("kv", "put", "color", "blue", "--cas", "0", "--dc", "west")
        contains(self.west.ctl("kv", "get", "color"), "blue")
        contains(self.east.ctl("kv", "get", "color", "--dc", "west"), "blue")
        export = write(self.east, "keys", self.east.ctl("kv", "export", "--dc", "west"))
        self.east.ctl("kv", "import", export, "--prefix", "copy", "--dc", "west")
        self.east.ctl("kv", "delete", "color", "--dc", "west")
        expect(self.east.ctl_json("kv", "list", "--dc", "west") == ["copy/color"], "west has other keys")
        contains(rejected(self.east, "kv", "list"), "there is no key")

    def apply_to_both(self):
        policy = write(self.east, "policy", json.dumps([
            {"Kind": "service-defaults", "Name": "api", "Protocol": "http"},
            {"Kind": "service-intentions", "Name": "api", "Sources": [{"Name": "web", "Action": "allow"}]}]))
        self.east.ctl("apply", "-f", policy)
        for flags, change in ((["--diff"], "new"), ([], "new"), (["--diff"], "same")):
            rows = self.east.ctl_json("apply", "-f", policy, "--dc", "dc1,west", *flags)
            found = [(row["Datacenter"], row["Change"]) for row in rows]
            expect(found == [("dc1", "same")] * 2 + [("west", change)] * 2, rows)
        contains(self.west.ctl("apply", "-f", policy), "service-defaults/api: same", "web -> api: same")

    def mistakes(self):
        def stderr(*words):
            command = [self.east.programs.meshctl, *words, "--address", self.east.socket]
            return self.east.host.run(command, check=False)[2]

        expect("Token" not in self.east.ctl("peer", "show", "west"), "a used token is shown as valid")
        contains(stderr("peering", "list"), "meshctl peer --help")
        contains(stderr("peer", "update", "late", "--mode", "sibling", "--role", "typo"), "'typo' does not")
        contains(stderr("peer", "token", "late"), "remains a sibling")
        contains(stderr("intentions", "allow", "peer/wset/web", "db"), "no peer 'wset'")
        eventually("doctor reports the unknown peer", lambda: "no peer 'wset'" in warnings(self.east))
        contains(stderr("intentions", "allow", "db", "peer/west/web"), "write the intention there")
        output = self.east.ctl("peer", "token", "late", "--json")
        contains(stderr("peer", "join", "me", "--token-file", write(self.east, "json", output)), "itself")
        token = json.loads(output)["PeeringToken"]
        for words in ([token], ["--token-file", token]):
            message = stderr("peer", "join", "me", *words)
            expect("--token-file" in message and token not in message, message)

    def explain_failover(self):
        for name in ("db.east.mesh:5432", "db.service.east.mesh"):
            contains(self.west.ctl("explain", "web", name, check=False), "port: peer/east/db")
        group = ("{kind: sameness-group, name: prod, include_local: true, default_for_failover: true, "
                 "members: [{peer: east}]}\n---\n{kind: service-resolver, name: db}")
        self.west.ctl("apply", "-f", write(self.west, "group.yaml", "---\n" + group))
        eventually("an empty resolver uses the group", lambda: connects(self.west, "db", 5432, WEB_USER))
        self.west.http.call("DELETE", "/v1/config/sameness-group/prod")
        eventually("the group is gone", lambda: not connects(self.west, "db", 5432, WEB_USER))
        resolver = '{kind: service-resolver, name: db, failover: {"*": {targets: [{peer: east}]}}}'
        self.west.ctl("apply", "-f", write(self.west, "resolver.yaml", "---\n" + resolver))
        eventually("web fails over", lambda: connects(self.west, "db", 5432, WEB_USER))
        contains(self.west.ctl("explain", "web", "db"), "has no instances", " 0 errors")

    def outage(self):
        self.east.kill()
        cause = f"{self.east.host.address}:8304 is unreachable"
        eventually("peer show has the cause", lambda: cause in self.west.ctl("peer", "show", "east"))
        for name in ("peer/east/db", "db"):
            findings = json.loads(self.west.ctl("explain", "web", name, "--json", check=False))["Findings"]
            expect([one["Level"] for one in findings if one["Check"] == "peer"] == ["error"], findings)
        self.east.start_daemon("server")
        await_active(self.east, self.west)

    def delete(self):
        contains(rejected(self.east, "peer", "delete", "west"), "--yes")
        for name in ("west", "late"):
            self.east.ctl("peer", "delete", name, "--yes")
        eventually("no peers remain", lambda: not self.east.ctl_json("peer", "list"))
        for name in ("west", "late"):
            self.east.ctl("peer", "unexport", name, "db", "a")
        expect(not self.exported(), self.exported())
        eventually("west's doctor reports the loss", lambda: warnings(self.west))


run_steps("peercli", 2, PeerCli)
