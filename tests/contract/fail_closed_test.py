#!/usr/bin/env python3
"""Security settings in requests, flags and token files are either enforced or rejected by name."""

import contextlib
import pathlib
import resource
import socket

from cases import MESHCTL, Case, Suite, ctl, delete, expect, get, post, put, run, soon, story
from loopback_site import PORTS, Host
from patterns import All, Keep, Not, Text

RULE = {"SourceName": "shop", "DestinationName": "db", "Action": "allow"}
PAIR = "source=shop&destination=db"
DESCRIPTION = "payroll (prod), with token owner"
WATCH_SHARE = 6000


def rejected(field, send, path, body):
    return send(f"{path} rejects {field}", path, body, Text(field), 400)


def permission(action, **http):
    return {**RULE, "Action": "", "Permissions": [{"Action": action, "HTTP": http}]}


def service(field, **fields):
    return rejected(field, put, "agent/service/register", {"Name": "web", **fields})


BODIES = [
    *[rejected(field, post, "connect/intentions", {**RULE, field: "an/other"}) for field in (
        "SourcePeer", "source_peer", "SourceNS", "DestinationNS", "SourcePartition", "DestinationPartition",
        "SourceSamenessGroup", "SourceType", "Permission")],
    rejected("SourcePeer", put, f"connect/intentions/exact?{PAIR}", {**RULE, "SourcePeer": "*"}),
    rejected(r"Permissions\[0\].HTTP.Path:", post, "connect/intentions", permission("allow", Path="/a")),
    rejected("PUT,POST", post, "connect/intentions", permission("deny", Methods=["PUT,POST"])),
    rejected("Claims", post, "connect/intentions",
             {**RULE, "JWT": {"Providers": [{"Name": "sso", "Claims": [{"Path": ["a"], "Value": "b"}]}]}}),
    rejected("Audit", put, "config", {"Kind": "service-intentions", "Name": "db",
                                      "Sources": [{"Name": "shop", "Action": "deny", "Audit": True}]}),
    get("no intention was stored", "connect/intentions", []),
    post("Consul's defaults are accepted", "connect/intentions", {
        **RULE, "SourceNS": "default", "SourcePartition": "default", "SourcePeer": "", "SourceType": "consul",
        "Hash": "AAAA", "DefaultPort": 0, "Precedence": 9, "CreatedAt": "0001-01-01T00:00:00Z"}),
    *[rejected(field, post, "query", {"Service": {"Service": "db", field: "an/other"}})
      for field in ("Peer", "Namespace", "SamenessGroup")],
    rejected("PeerName", put, "catalog/register", {"Node": "x", "Address": "127.0.0.1", "PeerName": "other"}),
    rejected("Partition", put, "catalog/deregister", {"Node": "s", "Partition": "other"}),
    rejected("Namespace", put, "txn", [{"KV": {"Verb": "delete-tree", "Key": "a", "Namespace": "other"}}]),
    rejected("Namespace", put, "session/create", {"Namespace": "other"}),
    service("Namespace", Namespace="other"),
    service("did you mean Exposure", Exposur="mesh"),
    service("Process.Uid", Process={"Uid": "33"}),
    service("AllowFrom", Ingress=[{"Bind": "127.0.0.1:1", "Service": "db", "AllowFrom": ["127.0.0.2"]}]),
    service("peer", Upstreams=[{"Name": "db", "DestinationPeer": "an/other"}]),
    service("DestinationPear", Upstreams=[{"Name": "db", "DestinationPear": "other"}]),
    service("EnvoyExtensions", Connect={"SidecarService": {"Proxy": {"EnvoyExtensions": [{"Name": "x"}]}}}),
    put("harmless fields are ignored", "agent/service/register", {"Name": "web", "Locality": {"Zone": "a"}}),
    rejected("TTL", put, "acl/token", {"TTL": "1h"}),
    rejected("Namespace", put, "acl/policy", {"Name": "p", "Namespace": "other"}),
    rejected("Datacenter", put, "acl/role",
             {"Name": "r", "ServiceIdentities": [{"ServiceName": "web", "Datacenter": "dc2"}]}),
    rejected("BoundClaims", put, "acl/auth-method", {
        "Name": "m", "Type": "jwt", "Config": {"JWKSURL": "http://127.0.0.1:1", "BoundClaims": {"a": "b"}}}),
    rejected("Selecter", put, "acl/binding-rule", {"AuthMethod": "m", "BindName": "a", "Selecter": "a == b"}),
    rejected("Service", post, "mesh/join-tokens", {"Service": ["web"]}),
    put("", "acl/token", {}, {"SecretID": Keep("weak"), "AccessorID": Keep("weak_id")}),
    rejected("ExpirationTTL", put, "acl/token/@weak_id", {"ExpirationTTL": "1h"}),
    rejected("cas", put, "kv/a?cas=", "1"),
    *[get("", f"health/service/db?{name}=default", Text(name), 400) for name in ("peer", "sameness-group")],
    *[put(f"the hint for {path} grants nothing to anonymous", path, RULE,
          All(Text("acl token create"), Not(Text("grant anonymous"))), 403, token="")
      for path in ("kv/a", f"connect/intentions/exact?{PAIR}", "event/fire/a")],
]

EMPTY_FLAGS = [
    ctl("an empty --path does not allow every path", "intentions allow shop db --path ''", Text("--path"), 2),
    ctl("an empty --life does not mean forever", "acl token create --life ''", Text("--life"), 2),
    ctl("an empty --services does not mean all", "token join --services ''", status=2),
]


def token_files(suite):
    def using(name, content, want, status):
        pathlib.Path(suite.path(name)).write_bytes(content)
        return ctl(f"token file {name}", f"acl policy list --secret-file @folder/{name}", Text(want), status)
    secret = suite.kept["weak"]
    return [
        *[using(encoding, f"\ufeff{secret}\r\n".encode(encoding), "@weak_id", 4)
          for encoding in ("utf-8", "utf-16-le", "utf-16-be")],
        using("indented", f"\n  {secret}".encode(), "@weak_id", 4),
        *[using(name, content, f"token file .*/{name}", 2) for name, content in (
            ("empty", b""), ("blank", b" \n"), ("mark", b"\xef\xbb\xbf"), ("comment", b"# ops\nx"),
            ("utf-32", secret.encode("utf-32")), ("unmarked", secret.encode("utf-16-be")))],
        ctl("an empty --secret-file", "acl policy list --secret-file ''", Text("--secret-file"), 2),
    ]


def join_with_utf16_token(suite):
    def join(server):
        path = pathlib.Path(suite.path("join-token"))
        path.write_bytes(ctl("", "token join")(server).encode("utf-16"))
        return run([MESHCTL, "join", "--no-start", "--token-file", str(path), *Host(suite, "a", 2).place], 30)
    return Case("a join token saved as UTF-16 works", join)


def hides_description(path):
    def check(agent):
        for token, visible in (("@root", True), ("", False)):
            text = str(get("", path, token=token)(agent))
            expect(agent.kept["ops_id"] in text and ("payroll" in text) == visible, f"{token!r} reads {text}")
    return Case(f"{path} shows token descriptions only with acl:read", check)


DESCRIPTIONS = [
    story("a token with a description writes",
          put("", "acl/token", {"Description": DESCRIPTION, "Policies": [{"Name": "global-management"}]},
              {"SecretID": Keep("ops"), "AccessorID": Keep("ops_id")}),
          put("", f"connect/intentions/exact?{PAIR}", {"Action": "deny"}, token="@ops"),
          put("", "config", {"Kind": "service-defaults", "Name": "db", "Protocol": "http"}, token="@ops"),
          put("", f"mesh/grants?{PAIR}", {"For": "1h", "Why": "test"}, token="@ops"),
          delete("", f"mesh/grants?{PAIR}", token="@ops")),
    *map(hides_description, (
        "mesh/history", "mesh/history/state", "mesh/grants", "connect/intentions", "config/service-defaults",
        "config/service-defaults/db", f"connect/intentions/exact?{PAIR}",
        "connect/intentions/match?by=source&name=shop")),
    get("filters do not reveal them", "connect/intentions?filter=payroll in UpdatedBy", [], token=""),
]


def watch_quota(host):
    def check(agent):
        hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
        path = "kv/watched?index=999999&wait="
        request = f"GET /v1/{path}5m&token={agent.kept['root']} HTTP/1.1\r\nHost: localhost\r\n\r\n"
        with contextlib.ExitStack() as stack:
            def catch_up():
                get("", "kv/watched", status=404)(agent)

            def watch(_):
                watcher = stack.enter_context(socket.create_connection((host.address, PORTS["http"])))
                watcher.sendall(request.encode())

            # Watches open and close in groups, so that no request waits behind all of them.
            for number in range(WATCH_SHARE):
                watch(agent)
                if number % 250 == 0:
                    catch_up()
                    stack.callback(catch_up)
            full = get("", path + "1ms", Text(rf"uid \d+ \({WATCH_SHARE}\)"), 429)
            # A probe holds a slot briefly and can displace a watcher, so each attempt adds one.
            soon(story("", Case("", watch), full), 60)(agent)
            full(host.socket)
            catch_up()
        return soon(get("", path + "1ms", status=404), 60)(agent)
    return Case("one user gets half of the KV watches, and gets them back", check)


with Suite() as suite:
    host = Host(suite, "s", 1).be_first("deny")
    suite.run(host.holding("@root"), BODIES)
    suite.run(host.socket, [*EMPTY_FLAGS, *token_files(suite), join_with_utf16_token(suite)])
    suite.run(host.holding("@root"), [*DESCRIPTIONS, watch_quota(host)])
