"""Records what each token may do in Consul, and checks that the mesh allows the same after a migration."""

import collections
import json
import os
import pwd
import re
import socket
import string
from concurrent.futures import ThreadPoolExecutor

import access_probes as probes
from harness import Http, expect
from migration_site import ANONYMOUS, MASTER, PTR, MigrationSite, eventually

Outcome = collections.namedtuple("Outcome", "status denied names")
VERDICT = re.compile('(?:Allowed|Authorized)":true')
FINDINGS_SHOWN = 40
INVALID_TOKENS = ("deleted", "unknown")
CONCURRENT_REQUESTS = 48


def fill(value, variables):
    if isinstance(value, (dict, list)):
        return json.loads(fill(json.dumps(value), variables))
    return string.Template(value).substitute(variables) if isinstance(value, str) else value


def grant_anonymous(server, policy):
    server.api("PUT", f"acl/token/{ANONYMOUS}", {"Policies": [{"Name": policy}]})


def create_token(server, name, rules, **policy):
    server.api("PUT", "acl/policy", {"Name": name, "Rules": rules, **policy})
    return server.api("PUT", "acl/token", {"Policies": [{"Name": name}]})["SecretID"]


def create_tokens(server, host_name):
    """Returns secrets by name. Also writes the entries and intentions, which belong to the primary too."""
    tokens = {name: create_token(server, name, fill(rules, {"host": host_name}))
              for name, rules in probes.POLICIES.items()}
    tokens["only-dc2"] = create_token(server, "sec-policy", probes.read_all("key", "node", "service"),
                                      Datacenters=["dc2"])
    server.api("PUT", "acl/role",
               {"Name": "sec-role", "Policies": [{"Name": "keys"}, {"Name": "key-reader"}]})
    for name, token in {"empty": {}, "deleted": {"Policies": [{"Name": "keys"}]},
                        "role": {"Roles": [{"Name": "sec-role"}]},
                        "local": {"Local": True, "Policies": [{"Name": "discovery"}, {"Name": "keys"}]},
                        "service-identity": {"ServiceIdentities": [{"ServiceName": "pub-svc"}]},
                        "node-identity": {"NodeIdentities": [{"NodeName": "pub-node", "Datacenter": "dc1"}]},
                        }.items():
        created = server.api("PUT", "acl/token", token)
        tokens[name] = created["SecretID"]
        if name == "deleted":
            server.api("DELETE", "acl/token/" + created["AccessorID"])
    return tokens | {"none": "", "anonymous": "anonymous", "unknown": "no-such-secret", "management": MASTER}


def create_rules(server, connect=True):
    for entry in probes.ENTRIES:
        server.api("PUT", "config", entry)
    for intention in probes.INTENTIONS if connect else []:
        server.api("POST", "connect/intentions", intention)


class AccessMatrix:
    """Sends every probe with every token to `host`, which runs Consul at first and meshd later."""

    def __init__(self, host, tokens, connect=True, extra_probes=(), extra_names=()):
        self.host, self.tokens, self.connect = host, tokens, connect
        self.variables = {"host": host.name, "dc": host.datacenter, "accessor": ANONYMOUS}
        self.probes = [*probes.READS, *extra_probes, *(probes.CONNECT_READS if connect else []),
                       *probes.WRITES, *(probes.CONNECT_WRITES if connect else [])]
        self.stricter = dict(probes.STRICTER)
        self.dns_names = [*probes.DNS_NAMES, *extra_names]
        self.names = re.compile(rf'\b(?:pub|sec)-[a-z]+|"{re.escape(host.name)}"|{VERDICT.pattern}')

    def create_data(self):
        api = self.host.api
        eventually("the agent accepts tokens", lambda: api("PUT", f"kv/{probes.KEYS[0]}", b"1"))
        for key in probes.KEYS[1:]:
            api("PUT", f"kv/{key}", b"1")
        for side in probes.SIDES:
            service = f"{side}-svc"
            api("PUT", "agent/service/register", probes.local(service))
            for node in probes.NODE_ADDRESSES:
                api("PUT", "catalog/register", probes.external(node, service))
            self.variables[f"{side}_query"] = api(
                "POST", "query", {"Name": f"{side}-query", "Service": {"Service": service}})["ID"]
        api("POST", "query", {"Name": "sec-delegated", "Token": MASTER, "Service": {"Service": "sec-svc"}})

    def await_instances(self):
        for side in probes.SIDES:
            eventually("all instances", lambda: [one["Service"]["ID"] for one in self.host.api(
                "GET", f"health/service/{side}-svc?passing")] == 3 * [f"{side}-svc"])

    def prepare(self):
        """Waits for the data, and creates what a migration does not copy."""
        api = self.host.api
        self.await_instances()
        for side in probes.SIDES:
            api("PUT", f"event/fire/{side}-event")
        eventually("events", lambda: len({event["Name"] for event in api("GET", "event/list")}) >= 2)
        eventually("entries", lambda: api("GET", "config/terminating-gateway"))
        self.variables["session"] = api("PUT", "session/create", {"LockDelay": "0s"})["ID"]
        self.variables["unnamed_query"] = api(
            "POST", "query", {"Session": self.variables["session"], "Service": {"Service": "sec-svc"}})["ID"]
        if not self.connect:
            return
        sources = {rule["SourceName"] for rule in probes.INTENTIONS}
        eventually("intentions", lambda: sources == {
            rule["SourceName"] for rule in api("GET", "connect/intentions")} - {"node/*"})
        ids = {rule["SourceName"]: rule["ID"] for rule in api("GET", "connect/intentions")}
        self.variables |= {f"{side}_intention": ids[f"{side}-caller"] for side in probes.SIDES}
        self.variables["trust"] = eventually("a CA", lambda: api("GET", "connect/ca/roots")["TrustDomain"])

    def send(self, client, probe, secret):
        status, _, body = client.call(probe.method, "/v1/" + fill(probe.path, self.variables),
                                      fill(probe.body, self.variables), {"X-Consul-Token": secret}, 120)
        text = body.decode(errors="replace")
        if status == 200 and probe.undo:
            created = json.loads(text) if text.startswith("{") else {}
            variables = self.variables | {"id": created.get("AccessorID", created.get("ID"))}
            self.host.api(*(fill(part, variables) for part in probe.undo))
        # Consul reports some denials with status 409 or 500.
        denied = status != 200 and (status == 403 or bool(re.search("Permission denied|ACL not found", text)))
        names = (VERDICT if probe.opaque else self.names).findall(text) if status == 200 else []
        return Outcome(status, denied, set(names))

    def resolve(self):
        addresses = [*probes.NODE_ADDRESSES.values(), self.host.address]
        found = {}
        for name in self.dns_names:
            response = self.host.lookup(fill(name, self.variables))
            found[name] = {one for one in addresses if b"\0\4" + socket.inet_aton(one) in response}
        for node, address in probes.NODE_ADDRESSES.items():
            reverse = ".".join(reversed(address.split("."))) + ".in-addr.arpa"
            found[reverse] = node.encode() in self.host.lookup(reverse, PTR)
        return found

    def send_all(self, client, requests, tokens):
        """Returns outcomes by request number and token.

        meshd delays each rejection of an invalid token by a second, so those requests run concurrently.
        """
        def send(pair):
            return pair, self.send(client, requests[pair[0]], self.tokens[pair[1]])

        pairs = [(number, token) for number in range(len(requests)) for token in tokens]
        with ThreadPoolExecutor(CONCURRENT_REQUESTS) as pool:
            invalid = dict(pool.map(send, [pair for pair in pairs if pair[1] in INVALID_TOKENS]))
        return invalid | dict(send(pair) for pair in pairs if pair not in invalid)

    def play(self, client, tokens):
        self.await_instances()
        return self.send_all(client, self.probes, tokens)

    def record(self):
        # A new Consul 1.8 agent briefly uses legacy ACLs, which reject every token that has no policy.
        eventually("Consul's current ACLs",
                   lambda: self.host.call("GET", "agent/services", None, self.tokens["empty"])[0] == 200)
        self.prepare()
        self.dns, self.recorded = self.resolve(), self.play(Http(f"{self.host.address}:8500"), self.tokens)
        self.host.api("PUT", "session/destroy/" + self.variables["session"])
        self.await_instances()
        denied = sum(outcome.denied for outcome in self.recorded.values())
        expect(len(self.recorded) / 20 < denied < len(self.recorded), f"Consul denied {denied} requests")
        return f"{len(self.probes)} requests with {len(self.tokens)} tokens; Consul denied {denied} times"

    def is_stricter(self, label, token):
        return any(re.match(start, label) and (token in tokens if tokens else token != "management")
                   for start, tokens in self.stricter.items())

    def differences(self, outcomes):
        for (number, token), after in outcomes.items():
            probe, before = self.probes[number], self.recorded[number, token]
            label = f"{probe.method} {probe.path} {probe.body or ''}"
            # A read whose result was filtered away completely may be denied instead.
            is_read = probe.method == "GET" or probe in probes.READS
            was_empty = is_read and not probe.opaque and not before.names
            lost = before.names - after.names or (before.status == 200 != after.status and not was_empty)
            if (before.denied and not after.denied) or after.names - before.names:
                yield f"widened for {token}: {label}: {before} became {after}"
            elif lost and not self.is_stricter(label, token):
                yield f"narrowed for {token}: {label}: {before} became {after}"

    def leaks(self, client):
        known = collections.defaultdict(set)
        for (_, token), outcome in self.recorded.items():
            known[token] |= outcome.names
        restricted = [token for token in self.tokens if token != "management"]
        for (number, token), outcome in self.send_all(client, probes.MESH_READS, restricted).items():
            if revealed := outcome.names - known[token]:
                yield f"revealed to {token}: {probes.MESH_READS[number].path}: {revealed}"

    def play_as_nobody(self):
        """Only root and the group mesh have implicit permissions on the agent's socket."""
        nobody = pwd.getpwnam("nobody")
        os.setegid(nobody.pw_gid)
        os.seteuid(nobody.pw_uid)
        try:
            return self.play(Http(self.host.socket), ["none"])
        finally:
            os.seteuid(0)
            os.setegid(0)

    def compare(self):
        self.prepare()
        client = Http(f"{self.host.address}:8500")
        found = [f"DNS: {name}: {self.dns[name]} became {now}"
                 for name, now in self.resolve().items() if now != self.dns[name]]
        found += [*self.leaks(client), *self.differences(self.play(client, self.tokens)),
                  *self.differences(self.play_as_nobody())]
        self.await_instances()
        expect(not found, f"{len(found)} differences:\n" + "\n".join(found[:FINDINGS_SHOWN]))
        return f"{len(self.recorded)} responses and {len(self.dns)} DNS lookups reveal and allow nothing new"


class MatrixSite(MigrationSite):
    """Its `begin` sets `matrix`."""

    def record(self):
        return self.matrix.record()

    def compare(self):
        return self.matrix.compare()
