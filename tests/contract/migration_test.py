#!/usr/bin/env python3
"""`meshctl migrate` from snapshot files. tests/clients/consul_migration.py covers a running Consul."""

import http.server
import json
import pathlib
import re

from cases import Suite, b64, blocks, ctl, delete, does, get, on, post, put, soon, story
from consul_snapshot import (INTENTION, METHOD, NODE, POLICY, QUERY, ROLE, RULE, SESSION, TOKEN, entry,
                             go_time, key, snapshot)
from loopback_site import Host
from patterns import ABSENT, All, Has, Keep, Not, Text
from targets import certificate, serve

ROOT = pathlib.Path(__file__).resolve().parents[2]
SAVED_BY_CONSUL = ROOT / "tests/fuzz/corpus/consul_snapshot/consul-1.7.3"
CLOSE = re.search(r"## Close the mesh.*?```sh\n(.*?)```", (ROOT / "docs/from-consul.md").read_text(), re.S)[1]


def uuid(number):
    return f"00000000-0000-0000-0000-{number:012}"


def token(number, secret, policy=100, **more):
    return TOKEN, {"AccessorID": uuid(number), "SecretID": secret, "Policies": [{"ID": uuid(policy)}], **more}


def sources(name, *rules, **more):
    return entry({"Kind": "service-intentions", "Name": name, "Sources": list(rules), "Hash": 7, **more})


def allow(name, **more):
    return {"Name": name, "Action": "allow", **more}


JWT = {"Providers": [{"Name": "sso", "VerifyClaims": [{"Path": ["team"], "Value": "a\\b c"}]}]}
OIDC = (METHOD, {"Name": "corp", "Type": "oidc", "Config": {
    "OIDCDiscoveryURL": "http://127.0.0.1:1", "OIDCClientID": "consul", "OIDCClientSecret": "s3cret",
    "AllowedRedirectURIs": ["http://localhost:8550/oidc/callback"], "VerboseOIDCLogging": True}})
DATA = [
    OIDC,
    *[key(f"app/{name}", "old", 8_000_000) for name in "abc"],
    (POLICY, {"ID": uuid(100), "Name": "app", "Rules": 'key_prefix "app/" { policy = "write" }'}),
    token(101, "master", policy=1), token(102, "app", ExpirationTime=go_time(4102444800)),
    token(103, "expired", ExpirationTime=go_time(1000)),
    (METHOD, {"Name": "nomad", "Type": "jwt", "Config": {"JWKSURL": "http://127.0.0.1:1/jwks"}}),
    (RULE, {"ID": uuid(104), "AuthMethod": "nomad", "BindType": "service", "BindName": "web"}),
    entry({"Kind": "service-defaults", "Name": "api", "Protocol": "http", "MeshGateway": {"Mode": "local"}}),
    entry({"Kind": "jwt-provider", "Name": "sso", "JSONWebKeySet": {"Local": {"Filename": "/nonexistent"}}}),
    entry({"Kind": "mesh", "Meta": {"owner": "ops"}}),
    sources("api", allow("web"), {"Name": "*", "Action": "deny"}, JWT=JWT),
    (INTENTION, {"ID": uuid(105), "SourceName": "api", "DestinationName": "db", "Action": "allow"}),
    (INTENTION, {"SourceName": "old", "DestinationName": "api", "Action": "allow", "JWT": JWT}),
    (QUERY, {"ID": uuid(106), "Service": {"Service": "db"}}),
    (NODE, {"Node": "mainframe", "ID": uuid(107), "Address": "127.0.0.9", "Service": {"Service": "db"}}),
    (NODE, {"Node": "moved", "Address": "127.0.0.8", "Service": {
        "Service": "envoy", "Kind": "connect-proxy",
        "Proxy": {"DestinationServiceName": "web", "Upstreams": [{"DestinationName": "api"}]}}}),
    (SESSION, {"ID": uuid(108)}), (99, ["a future record"]),
]
WITHOUT_TOKENS = [(POLICY, {"ID": uuid(1), "Name": "global-management"}),
                  (ROLE, {"ID": uuid(109), "Name": "ops"}),
                  *[record for record in DATA if record[0] in (POLICY, METHOD, RULE)]]
DELETED_LATER = [key("app/gone", "x", 5), token(110, "revoked"), sources("db", allow("batch"))]
PEERED = [
    sources("db", allow("shop", Peer="partner"), allow("shop", SamenessGroup="prod")),
    (INTENTION, {"SourceName": "shop", "SourcePeer": "other", "DestinationName": "db", "Action": "allow"}),
    entry({"Kind": "service-resolver", "Name": "shop", "Failover": {"*": {"SamenessGroup": "prod"}}}),
    entry({"Kind": "sameness-group", "Name": "prod", "Members": [{"Peer": "partner"}]}),
    entry({"Kind": "exported-services", "Name": "default",
           "Services": [{"Name": "db", "Consumers": [{"Peer": "partner"}]}]}),
]
UNSUPPORTED = {
    "512 KiB": key("large", "x" * (512 * 1024 + 1), 5),
    "8192 bytes": key("k" * 8193, "x", 5),
    "legacy": token(111, "legacy", Rules='key "app/" { policy = "deny" }'),
    "ExpirationTime": token(112, "odd", ExpirationTime="unreadable"),
}
BLOCKERS = {
    "Namespace": sources("db", allow("*"), {"Name": "shop", "Namespace": "team", "Action": "deny"}),
    "OnlyOnSundays": sources("db", allow("shop", OnlyOnSundays=1)),
    "differ only in case": sources("db", allow("shop"), {"Name": "Shop", "Action": "deny"}),
    "would mean a host": sources("db", allow("node/new")),
    "would mean a peer": sources("db", allow("peer/west/web")),
    "also written in the mesh": sources("vault", allow("web")),
    "query of this name": (QUERY, {"ID": uuid(114), "Name": "own", "Service": {"Service": "db"}}),
    "not a known resource": (POLICY, {"ID": uuid(113), "Name": "new", "Rules": 'future = "deny"'}),
}
WILDCARD = entry({"Kind": "ingress-gateway", "Name": "edge",
                  "Listeners": [{"Port": 8080, "Protocol": "http", "Services": [{"Name": "*"}]}]})
OVERRIDDEN = [
    (INTENTION, {"SourceName": "web", "DestinationNS": "*", "DestinationName": "*", "Action": "allow"}),
    (INTENTION, {"SourceName": "*", "DestinationNS": "default", "DestinationName": "*", "Action": "deny"}),
]
CORRUPT = {
    "not a Consul snapshot": b"", "truncated": snapshot(DATA)[:-5],
    "checksum": snapshot(DATA, unsigned_tail=b"\x63\0"),
    "a value is truncated": snapshot(DATA, tail=b"\2\xdd\xff\xff\xff\xff"),
    "nested too deeply": snapshot(DATA, tail=b"\2" + b"\x91" * 100_000),
    "namespace": snapshot([(2, {"Key": "a", "Namespace": "team", "ModifyIndex": 1})]),
}


class MovingConsul(http.server.BaseHTTPRequestHandler):
    """Host a is held, `new` is in both systems, and `gone` leaves between the reads of nodes and checks."""

    nodes = {"a": {}, "a-moving": {"meshd-migration": "hold"}, "new": {}, "gone": {}}

    def do_GET(self):
        path = self.path.removeprefix("/v1/").split("?")[0]
        if path == "health/state/any":
            self.nodes.pop("gone", None)
        responses = {
            "agent/self": {"Config": {"Server": True},
                           "DebugConfig": {"RaftProtocol": 3, "ACLsEnabled": False}},
            "catalog/nodes": [{"Node": name} for name in self.nodes],
            "health/state/any": [{"Node": name, "CheckID": "serfHealth", "Status": "passing"}
                                 for name in ("a", "new")],
            **{f"catalog/node/{name}": {"Node": {"Node": name, "Address": "127.0.0.9", "Meta": meta},
                                        "Services": {"db": {"Service": "db"}}}
               for name, meta in self.nodes.items()}}
        self.send_response(200)
        self.send_header("X-Consul-Index", "1")
        self.end_headers()
        self.wfile.write(json.dumps(responses.get(path, [])).encode())

    def log_message(self, *_):
        pass


class DepartedAgent(MovingConsul):
    """The agent of `new` registered itself again after it had left, so the node has no serfHealth check."""

    nodes = {"new": {"consul-network-segment": ""}}

    def do_GET(self):
        if self.path.startswith("/v1/health/"):
            self.path = "/v1/empty"
        super().do_GET()


class ExternalNamesake(DepartedAgent):
    nodes = {"new": {}}


class SecondaryConsul(http.server.BaseHTTPRequestHandler):
    """Responds as a secondary datacenter of Consul 1.7.3 without token replication does."""

    tokens = [token(101, "master", policy=1)[1]]

    def do_GET(self):
        path = self.path.removeprefix("/v1/").split("?")[0]
        status, body = 200, json.dumps({
            "agent/self": {"Config": {"Server": True},
                           "DebugConfig": {"RaftProtocol": 3, "ACLsEnabled": True}},
            "acl/token/self": {"Policies": [{"ID": uuid(1)}]}, "acl/tokens": self.tokens,
            **{f"acl/token/{one['AccessorID']}": one for one in self.tokens}}.get(path, []))
        if path in ("acl/binding-rules", "acl/auth-methods"):
            status, body = 500, "Token replication is required for auth methods to function"
        self.send_response(status)
        self.send_header("X-Consul-Index", "1")
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *_):
        pass


class TokenlessConsul(SecondaryConsul):
    tokens = []


class ConnectOff(MovingConsul):
    """Since 1.9, Consul does not list intentions while Connect is off."""

    def do_GET(self):
        if not self.path.startswith("/v1/connect/"):
            return super().do_GET()
        self.send_response(500)
        self.end_headers()
        self.wfile.write(b"Connect must be enabled in order to use this endpoint")


class ReplacedBytes(MovingConsul):
    """Lists three keys as a\\ufffd and one as b\\ufffd. Only one of the former really has that name."""

    def do_GET(self):
        real = key("a\ufffd", b64("real"), 5)[1]
        body = {"/v1/kv/?recurse&consistent": [real, *[key(f"{name}\ufffd", "", 6)[1] for name in "aab"]],
                "/v1/kv/a%EF%BF%BD?consistent": [real]}.get(self.path)
        if body is None:
            return super().do_GET()
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())


def inline_certificate(name, **more):
    chain, private_key = (pathlib.Path(path).read_text() for path in certificate(suite, name))
    return entry({"Kind": "inline-certificate", "Name": name, "Certificate": chain, "PrivateKey": private_key,
                  **more})


def migrate(name, words, content, want=str, status=0):
    path = pathlib.Path(suite.path("consul.snap"))
    return story(name, does("save", path.write_bytes, content),
                 ctl("", f"migrate {words} {path}", want, status))


def rule_case(want, status, *rules):
    """Plans a token that has one policy for each rule."""
    policies = [(POLICY, {"ID": uuid(200 + n), "Name": f"case{n}",
                          "Rules": '{} "{}" {{ policy = "{}" }}'.format(*rule.split())})
                for n, rule in enumerate(rules)]
    holder = token(199, "case", Policies=[{"ID": policy["ID"]} for _, policy in policies])
    return migrate(", ".join(rules), "plan", snapshot([*DATA, *policies, holder]), Text(want), status)


def scoped(*datacenters):
    """One record for each way to limit permissions to datacenters."""
    scope = {"Datacenters": list(datacenters)}
    return [
        (POLICY, {"ID": uuid(210), "Name": "scoped", "Rules": 'operator = "write"', **scope}),
        (ROLE, {"ID": uuid(211), "Name": "scoped", "ServiceIdentities": [{"ServiceName": "web", **scope}]}),
        token(212, "node", NodeIdentities=[{"NodeName": "web1", "Datacenter": datacenters[0]}]),
        token(213, "dns", TemplatedPolicies=[{"TemplateName": "builtin/dns", **scope}])]


def connects(source, allowed):
    return get("", f"connect/intentions/check?source={source}&destination=db", {"Allowed": allowed})


def above_consul(index):
    return int(index) > 9_000_000


def restart(_):
    new.stop()
    new.start("server")


with Suite() as suite:
    new = Host(suite, "new", 1).be_first("allow")
    FENCED = {"want": Text("migrate cutover"), "status": 500}
    DATA.append(inline_certificate("shop"))
    DELETED_LATER.append(inline_certificate("retired"))
    UNSUPPORTED["usable pair"] = inline_certificate("broken", PrivateKey="junk")
    suite.run(new.socket, [
        ctl("each host counts once", f"migrate plan --json --consul {serve(MovingConsul)}",
            {"HostsToMove": ["a", "new"], "Counts": {"node": 3}}),
        ctl("a departed agent is not copied as an external node",
            f"migrate plan --json --consul {serve(DepartedAgent)}",
            {"HostsToMove": [], "Counts": Not({"node": 1})}),
        ctl("an external node with a host's name is",
            f"migrate plan --json --consul {serve(ExternalNamesake)}", {"Counts": {"node": 1}}),
        ctl("keys that are not UTF-8 are not merged", f"migrate plan --consul {serve(ReplacedBytes)}",
            Text(r"key +1\n", r"(?s)(unsupported: key [ab].*?not UTF-8.*?){3}"), 1),
        migrate("their bytes are escaped", "plan", snapshot([key(b"a\xff", "x", 5)]), Text(r"a\\xff"), 1),
        migrate("LeafCertTTL is reported", "plan",
                snapshot([(15, {"Provider": "consul", "Config": {"LeafCertTTL": "24h"}})]),
                Text("note: LeafCertTTL: Consul's 24h")),
        ctl("sync accepts --skip-unsupported", "migrate sync --skip-unsupported --consul 127.0.0.1:1",
            Text("migrate import' first"), 1),
        ctl("Connect is off", f"migrate plan --consul {serve(ConnectOff)}",
            Text("Ready", r"(?s)\A(?!.*incomplete plan)")),
        migrate("a snapshot's proxy-defaults has a computed Protocol", "plan",
                snapshot([entry({"Kind": "proxy-defaults", "Name": "global", "Protocol": "http",
                                 "Config": {"protocol": "http"}})]), Text("Ready")),
        migrate("an open mesh would widen access", "plan", snapshot(DATA), status=1),
        migrate("so would deny * alone", "import", snapshot([sources("db", {"Name": "*", "Action": "deny"})]),
                Text(r"node/\*"), 1),
        *[migrate("any ACL record means that ACLs were on", words, snapshot([record]), Text(want), 1)
          for record in WITHOUT_TOKENS
          for words, want in (("plan", "blocker: ACL mode"), ("import --skip-unsupported", "no tokens"))],
        migrate("no ACL record", "plan", snapshot([]), Text("assumed to be off", "Ready")),
        connects("node/new", True),
        *[ctl(line, line.removeprefix("meshctl ")) for line in 2 * CLOSE.splitlines()],
        on(new.tcp, put("anonymous writes are denied", "kv/test", status=403)),
        migrate("a closed mesh needs the tokens too", "plan", snapshot(WITHOUT_TOKENS),
                Text("blocker: tokens", r"(?s)\A(?!.*Consul allows)"), 1),
        ctl("a running secondary lists them", f"migrate plan --json --consul {serve(SecondaryConsul)}",
            {"Counts": {"token": 1}}),
        ctl("unless it lags", f"migrate plan --consul {serve(TokenlessConsul)}", Text("lists no tokens"), 1),
        put("", "kv/own", "x"), migrate("own keys block", "import", snapshot(DATA), Text("has keys"), 1),
        delete("", "kv/own"), ctl("a rule of the mesh", "intentions deny web vault"),
        post("", "query", {"Name": "own", "Service": {"Service": "web"}}),
        *[migrate(f"corrupt: {why}", "import", file, Text(why), 2) for why, file in CORRUPT.items()],
        *[migrate(f"blocker: {why}", "import --skip-unsupported", snapshot([*DATA, record]), Text(why), 1)
          for why, record in BLOCKERS.items()],
        *[migrate(f"unsupported: {why}", "import", snapshot([*DATA, record]), Text(why), 1)
          for why, record in UNSUPPORTED.items()],
        *[migrate(f"{field} can be skipped", "import",
                  snapshot([*DATA, entry({"Kind": "service-defaults", "Name": "far", field: value})]),
                  Text(f"{field} is not supported", "--skip-unsupported"), 1)
          for field, value in (("ExternalSNI", "far.test"), ("MutualTLSMode", "permissive"),
                               ("Destination", {"Addresses": ["192.0.2.1"], "Port": 1}))],
        migrate("the ingress service * is copied", "plan", snapshot([*DATA, WILDCARD]), Text("Ready")),
        migrate("unless it would expose more services", "import",
                snapshot([*DATA, WILDCARD, entry({"Kind": "service-defaults", "Name": "db",
                                                  "Protocol": "http"})]),
                Text("would also expose db", "--skip-unsupported"), 1),
        migrate("an overridden allow stays inactive", "import", snapshot(OVERRIDDEN), Text("overrides"), 1),
        rule_case('write access to "db"', 1, "service DB write"),
        rule_case('read access to "mainframe"', 1, "node_prefix Main read"),
        rule_case('write access to "new"', 1, "session New write"),
        rule_case('write access to "pay-1"', 1, "service Pay-1 write", "service_prefix pay deny"),
        rule_case('write access to "Pay"', 1, "service pay write", "service Pay deny"),
        rule_case('will also match "pay"', 0, "service Pay write"),
        rule_case("in any other case", 0, "service db write"),
        rule_case("Ready", 0, "service DB deny", "key App write", "key app deny"),
        *[migrate("an uppercase datacenter matches only in the mesh", "import --skip-unsupported",
                  snapshot([*DATA, record]), Text('datacenter "DC1" matches none'), 1)
          for record in scoped("DC1")],
        migrate("a lowercase one matches in both", "plan", snapshot([*DATA, *scoped("dc1")]), Text("Ready")),
        migrate("so does a list with both", "plan", snapshot([*DATA, *scoped("dc1", "DC1")]), Text("Ready")),
        migrate("plan", "plan", snapshot(DATA), Text("together: api, web", "session records: 1", "Ready")),
        migrate("only weak secrets get a note", "plan", snapshot([*DATA, token(120, uuid(121))]),
                Text(f"{uuid(101)}: its secret is weak", rf"(?s)\A(?!.*{uuid(120)})")),
        ctl("a file saved by Consul", f"migrate plan --json {SAVED_BY_CONSUL}",
            {"Counts": {"key": 1, "token": 2, "policy": 1, "intention": 1, "entry": 2, "node": 1}}),
        story("nothing was written", get("", "mesh/migration", {"Phase": "none"}),
              get("", "connect/intentions", [dict]), get("", "kv/?keys", [])),
        get("the rows need acl:write", "mesh/migration/rows", status=403, token="anonymous"),
        put("", "mesh/migration/rows", "junk", status=400),

        migrate("import", "import --skip-unsupported",
                snapshot([*DATA, *DELETED_LATER, *PEERED, *UNSUPPORTED.values()])),
        *[get("a peer's rule stays remote", f"connect/intentions/exact?source={site}/shop&destination=db")
          for site in ("peer/partner", "peer/other", "sameness-group/prod")],
        get("", "config/exported-services/default", {"Services": [{"Name": "db"}]}),
        get("", "mesh/migration", {"Phase": "copying", "Counts": {"key": 4}}),
        *[get("the JWT requirement survives", f"connect/intentions/exact?source={source}&destination=api",
              {"JWT": JWT}) for source in ("web", "old")],
        connects("api", True), connects("batch", True), connects("shop", False), connects("node/new", False),
        get("", f"connect/intentions/{uuid(105)}"),
        get("", f"acl/binding-rule/{uuid(104)}", {"CreateTime": str}, token="master"),
        get("", "acl/token/self", {"AccessorID": uuid(102), "ExpirationTime": Text("^2100")}, token="app"),
        *[get(f"{name} token", "kv/app/a", status=403, token=name) for name in ("expired", "legacy", "odd")],
        put("", "kv/app/a", "x", **FENCED), delete("", "kv/?recurse", **FENCED),
        put("", f"acl/token/{uuid(102)}", {}, **FENCED), delete("", f"acl/policy/{uuid(100)}", **FENCED),
        put("", "session/create", {}, **FENCED),
        put("", "txn", [{"KV": {"Verb": "set", "Key": "x"}}], **FENCED),
        *[get("", f"{path}index=9000000", headers={"x-consul-index": above_consul})
          for path in ("kv/app/a?", "kv/?keys&", "catalog/services?", "session/list?")],
        migrate("verify finds differences", "verify", snapshot(DATA), status=1),
        blocks("a second import deletes", "kv/app/?keys", [migrate("", "import", snapshot(DATA))], [str] * 3),
        get("certificates are copied and deleted", "config/inline-certificate",
            [{"Name": "shop", "Certificate": Text("BEGIN"), "PrivateKey": ABSENT}]),
        get("revoked token", "kv/app/a", status=403, token="revoked"), connects("batch", False),
        get("the mesh's own objects stay", "connect/intentions", Has({"DestinationName": "vault"}),
            token="@root"),
        migrate("an older snapshot", "import", snapshot([], index=5), Text("older"), 1),
        restart, put("the fence survives a restart", "kv/app/a", "x", **FENCED),
        soon(get("the agent reconnects", "mesh/changes", {"Connected": True})),
        migrate("verify", "verify", snapshot(DATA), Text("No differences")),
        does("a host replaces its copy", Host(suite, "moved", 2).join, new),

        ctl("cutover", "migrate cutover --offline --yes", Text("complete")),
        migrate("no import after the cutover", "import", snapshot(DATA), Text("complete"), 1),
        get("", f"query/{uuid(106)}/execute", {"Nodes": [{"Node": {"ID": uuid(107), "Meta": {}}}]}),
        blocks("Consul's index still works for cas", "kv/app/a",
               [put("", "kv/app/a?cas=8000000", "new", True, token="app")],
               [{"Value": b64("new"), "CreateIndex": 8_000_000,
                 "ModifyIndex": All(above_consul, Keep("a"))}]),
        put("", "kv/app/a?cas=8000000", "x", False), put("", "kv/app/a?cas=@a", "x", True),
        get("", "kv/app/b", headers={"x-consul-index": Keep("b")}),
        put("so does X-Consul-Index", "kv/app/b?cas=@b", "x", True),
        put("once", "kv/app/b?cas=@b", "y", False),
        *[put("", f"kv/app/c?cas={index}", "x", False) for index in (0, 7, 2**40 + 1, 2**50)],
        blocks("catalog watches block", "catalog/service/late",
               [put("", "agent/service/register", {"Name": "late"})], [dict]),
        get("a client secret is copied", "acl/auth-method/corp",
            {"Config": {"OIDCClientSecret": "<hidden>"}}),
        put("a secret that is not a UUID can be written back", f"acl/token/{uuid(102)}", {"SecretID": "app"}),
        put("", "session/create", {}),
        story("Consul's permissions still apply",
              get("", "connect/ca/configuration", status=403, token="anonymous"),
              post("", "agent/connect/authorize", {"Target": "db", "ClientCertURI": "spiffe://x"},
                   Text("service:write"), status=403, token="anonymous"),
              on(new.tcp, get("", "acl/token/self", status=403)),
              get("", "acl/token/self", token="anonymous"),
              ctl("", "acl mode allow"), get("", "catalog/nodes", status=403, token="revoked")),
    ])
    DIRECT = snapshot([entry({"Kind": "service-defaults", "Name": "cache",
                              "TransparentProxy": {"DialedDirectly": True}})])
    pinned = Host(suite, "pinned", 3, autopilot={"command_level_max": 3}).be_first("allow")
    suite.run(pinned.socket, [
        migrate("below level 4, DialedDirectly gets a note", "import", DIRECT, Text("not copied until")),
        migrate("and is not a difference", "verify", DIRECT, Text("No differences")),
        migrate("below level 4, single sign-on is unsupported", "plan", snapshot([OIDC]),
                Text("oidc, first upgrade all hosts"), 1),
        migrate("below level 4, a long key is unsupported", "import", snapshot([key("k" * 513, "x", 5)]),
                Text("exceeds 512 bytes; first upgrade all servers"), 1),
        get("a Consul without ACLs adds no requirement", "connect/ca/configuration", token="unknown"),
    ])
