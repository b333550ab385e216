#!/usr/bin/env python3
"""Requests with ?dc= that east forwards to its sibling west."""

import json

from cases import Suite, b64, blocks, ctl, delete, does, get, on, post, put, soon, story, write
from patterns import Has, Keep, Not, Text
from two_clusters import CONVERGENCE_SECONDS, TwoClusters

ROLE_RULES = """
key_prefix "" { policy = "write" }
key_prefix "private/" { policy = "deny" }
session_prefix "" { policy = "write" }
event "deploy" { policy = "write" }
node_prefix "" { policy = "write" }
query_prefix "" { policy = "write" }
service_prefix "" { policy = "write" intentions = "write" }
mesh = "write"
"""
APP_RULES = 'key_prefix "app/" { policy = "write" }'
MANY_SOURCES = [f"s{number:060}" for number in range(100)]  # too large to process on the API loop
DEFAULTS = {"Kind": "service-defaults", "Name": "db", "Protocol": "http"}


def token(name, rules, local=False, **policy):
    return story(f"the token {name}", put("", "acl/policy", {"Name": name, "Rules": rules, **policy}),
                 put("", "acl/token", {"Policies": [{"Name": name}], "Local": local},
                     {"SecretID": Keep(name), "AccessorID": Keep("accessor")}))


def intentions(*sources):
    allowed = [{"Name": name, "Action": "allow"} for name in sources]
    return {"Kind": "service-intentions", "Name": "db", "Sources": allowed}


def enabling(pair):
    return [
        pair.peer(),
        put("the origin rejects a partner", "kv/a?dc=west", "x", Text("partner"), 403),
        put("", "peering/west", {"Mode": "sibling"}),
        put("the target rejects a partner", "kv/a?dc=west", "x", Text("partner.*in datacenter"), 403),
        on(pair.west, put("", "peering/east", {"Mode": "sibling"})),
        put("no role means anonymous", "kv/a?dc=west", "x", Text("anonymous token lacks"), 403),
        on(pair.west, story("west grants a role",
                            put("", "acl/policy", {"Name": "guest", "Rules": ROLE_RULES}),
                            put("", "acl/role", {"Name": "guest", "Policies": [{"Name": "guest"}]}),
                            put("", "peering/east", {"Role": "guest"}), put("", "kv/private/a", "x"))),
    ]


def keys(pair):
    return [
        soon(put("", "kv/app/a?dc=west", "one", True)),
        on(pair.west, get("the key is in west", "kv/app/a?raw", "one")),
        get("it is not in east", "kv/app/a", status=404),
        get("", "kv/app/a?dc=west&consistent", [{"Value": b64("one")}]),
        put("", "kv/app/a?dc=west&cas=0", "lost", False),
        blocks("a watch", "kv/app/a?dc=west&raw", [on(pair.west, put("", "kv/app/a", "two"))], "two"),
        put("the largest value", "kv/big/a?dc=west", "x" * 512 * 1024, True),
        get("", "kv/big/?dc=west&recurse", [{"Key": "big/a"}]),
        put("the longest key", f"kv/{'big/':k<8192}?dc=west", "x", True),
        delete("", "kv/big/?dc=west&recurse", True),
        put("", "txn?dc=west", [{"KV": {"Verb": "set", "Key": "other", "Value": b64("t")}}]),
        put("", "txn?dc=west", [{"KV": {"Verb": "get", "Key": "other"}}],
            {"Results": [{"KV": {"Value": b64("t")}}]}),
    ]


TOKENS = [
    get("the role limits a management token", "kv/private/a?dc=west", Text("role 'guest'"), 403),
    get("the role filters lists", "kv/?dc=west&keys", ["app/a", "other"]),
    get("a prefix that the role hides is empty", "kv/private/?dc=west&keys", "", 404,
        headers={"x-mesh-hint": Text("role 'guest'")}),
    get("no token means anonymous", "kv/app/a?dc=west", Text("anonymous token lacks"), 403, token=""),
    get("west's secrets are unknown here", "kv/app/a?dc=west", Text("ACL not found"), 403, token="@west"),
    token("near", APP_RULES, Datacenters=["dc1"]),
    get("a policy for east only", "kv/app/a?dc=west", status=403, token="@near"),
    token("pinned", APP_RULES, local=True),
    get("a local token", "kv/app/a?dc=west", Text("local token"), 403, token="@pinned"),
    token("far", APP_RULES, Datacenters=["west"]),
    put("a policy for west", "kv/app/a?dc=west", "three", True, token="@far"),
    put("it does not apply in east", "kv/app/a", "x", status=403, token="@far"),
    get("the token filters lists", "kv/?dc=west&keys", ["app/a"], token="@far"),
    blocks("a deleted token gets no update", "kv/app/a?dc=west",
           [delete("", "acl/token/@accessor"), put("", "kv/app/a?dc=west", "four")],
           status=403, token="@far"),
]

SESSIONS = [
    put("", "session/create?dc=west", {}, Text("Node: required"), 400),
    put("", "session/create?dc=west", {"Node": "w1", "TTL": "1m"}, {"ID": Keep("session")}),
    put("", "kv/lock?dc=west&acquire=@session", "", True),
    put("", "session/renew/@session?dc=west", None, [{"Node": "w1"}]),
    get("", "session/list?dc=west", [{"ID": "@session"}]),
    token("stranger", 'session "e1" { policy = "write" }'),
    put("another node's session", "session/destroy/@session?dc=west", status=403, token="@stranger"),
    put("", "session/destroy/@session?dc=west", None, True),
    get("", "session/info/@session?dc=west", []),
]


def writes(pair):
    return [
        put("", "event/fire/deploy?dc=west", "v2", {"Name": "deploy"}),
        on(pair.west, soon(get("", "event/list", [{"Payload": b64("v2")}]))),
        get("east has no event", "event/list", []),
        put("", "event/fire/reboot?dc=west", "", status=403),
        put("Datacenter in the body", "catalog/register",
            {"Datacenter": "west", "Node": "ext", "Address": "192.0.2.1"}, True),
        on(pair.west, get("", "catalog/node/ext", {"Node": {"Datacenter": "dc1"}})),
        put("", "catalog/deregister?dc=west", {"Node": "ext"}, True),
        on(pair.west, get("", "catalog/nodes", [{"Node": "w1"}])),
        post("", "query?dc=west", {"Name": "q", "Service": {"Service": "db"}}, {"ID": Keep("query")}),
        get("", "query/@query?dc=west", [{"Name": "q"}]),
        post("a query with a secret", "query?dc=west", {"Token": "@east", "Service": {"Service": "db"}},
             Text("never forwarded"), 403),
        *[put("", f"{path}?dc=west", {}, Text("never forwarded"), 400)
          for path in ("acl/token", "connect/ca/configuration", "operator/keyring", "peering/west",
                       "operator/autopilot/configuration", "mesh/people/dave", "mesh/person-token",
                       "mesh/forwarding-hosts/w1")],
        get("", "snapshot?dc=west", Text("never forwarded"), 400),
    ]


def policy(pair):
    entry = write(pair.suite.path("entry.json"), json.dumps({**DEFAULTS, "Name": "api"}))
    return [
        get("", "config/service-defaults/db?dc=west", status=404),
        blocks("a watch on entries", "config/service-defaults?dc=west",
               [put("", "config?dc=west&cas=0", DEFAULTS, True)], [DEFAULTS]),
        get("east has no entry", "config/service-defaults", []),
        get("", "config/service-defaults?dc=west", [], token="@stranger"),
        get("", "config/service-defaults/db?dc=west", status=403, token="@stranger"),
        put("", "config", intentions("local"), True),
        put("", "config?dc=west&cas=0", intentions("a", "b"), True),
        put("the sibling compares the index", "config?dc=west&cas=0", intentions("c"), False),
        put("", "mesh/intentions?dc=west&destination=db", {"Deletions": [{"SourceName": "a"}]}, True),
        get("", "connect/intentions?dc=west", [{"SourceName": "b"}]),
        put("", "config?dc=west", intentions(*MANY_SOURCES), True),
        get("a large list", "connect/intentions?dc=west", Has({"SourceName": MANY_SOURCES[-1]})),
        put("replacing the entry deletes omitted rules", "config?dc=west", intentions("b"), True),
        get("", "connect/intentions?dc=west", [{"SourceName": "b", "UpdatedBy": Text("^peer east: ")}]),
        get("", "connect/intentions/exact?dc=west&source=b&destination=db", {"Action": "allow"}),
        delete("", "config/service-intentions/db?dc=west"),
        on(pair.west, get("", "connect/intentions", [])),
        get("east's rules remain", "connect/intentions", [{"SourceName": "local"}]),
        get("", "mesh/intentions/default?dc=west", {"DefaultAction": "deny"}),
        on(pair.east_server.socket, ctl("a diff", f"apply --dc dc1,west --diff -f {entry}", Text("west: "))),
        get("a diff writes nothing", "config/service-defaults/api?dc=west", status=404),
        on(pair.east_server.socket, ctl("root applies to both", f"apply --dc dc1,west -f {entry}")),
        *[on(site, get("", "config/service-defaults", Has({"Name": "api"})))
          for site in (pair.east, pair.west)],
    ]


def over_quota(pair):
    return [
        put("", "peering/west", {"MaxImportedRows": 1}),
        soon(get("the import exceeds its quota", "peering/west", {"State": "FAILING"}), CONVERGENCE_SECONDS),
        put("writes are still forwarded", "kv/quota?dc=west", "x", True),
        get("the import is not current", "catalog/nodes?dc=west&consistent", status=500),
        put("", "peering/west", {"MaxImportedRows": 1000}),
        pair.active(),
    ]


def outage(pair):
    return [
        does("west stops", pair.west_server.stop),
        put("a write fails", "kv/late?dc=west", "x", status=500, send={"X-Mesh-Timeout": "1s"}),
        put("local writes continue", "kv/late", "x", True),
        does("west starts", pair.west_server.start, "server"),
        soon(get("the write was not queued", "kv/?dc=west&keys", Not(Has("late"))), CONVERGENCE_SECONDS),
    ]


with Suite() as suite:
    clusters = TwoClusters(suite)
    agent = clusters.add_partial_agent().holding("@east")
    suite.run(clusters.east, enabling(clusters))
    suite.run(agent, [*keys(clusters), *TOKENS, *SESSIONS, *writes(clusters), *policy(clusters)])
    suite.run(agent, [*over_quota(clusters), *outage(clusters)])
