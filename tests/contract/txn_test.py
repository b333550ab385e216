#!/usr/bin/env python3
"""Transactions: every verb, on keys, nodes, services and checks; all or nothing."""

from cases import Suite, b64, blocks, get, put, story
from patterns import ABSENT, Keep, Text, nothing

NODE_ID = "67539c9d-b948-ba67-edd4-d07a676d6673"
NODE = {"ID": NODE_ID, "Node": "far", "Address": "10.0.0.2", "Datacenter": "dc1", "Meta": {"rack": "r2"}}
SERVICE = {"ID": "db-1", "Service": "db", "Port": 5432, "Tags": ["main"]}
CHECK = {"Node": "far", "CheckID": "alive", "Name": "Alive", "Status": "passing", "ServiceID": "db-1",
         "Definition": {"HTTP": "http://10.0.0.2/", "Interval": "10s"}}


def kv(verb, key, value=None, **more):
    return {"KV": {"Verb": verb, "Key": key, **({} if value is None else {"Value": b64(value)}), **more}}


def node(verb, **more):
    return {"Node": {"Verb": verb, "Node": {**NODE, **more}}}


def service(verb, **more):
    return {"Service": {"Verb": verb, "Node": "far", "Service": {**SERVICE, **more}}}


def check(verb, **more):
    return {"Check": {"Verb": verb, "Check": {**CHECK, **more}}}


def entry(key, value=None, **more):
    return {"KV": {"Key": key, "Value": value and b64(value), **more}}


def done(name, operations, *results, **how):
    return put(name, "txn", operations, {"Errors": nothing, "Results": list(results) or nothing}, **how)


def refused(name, *operations):
    """The last operation fails, and the write before it is undone."""
    return story(name, put("", "txn", [kv("set", "trace", "x"), *operations], {"Results": nothing, "Errors": [{"OpIndex": len(operations), "What": str}]}, 409),
                 get("", "kv/trace", status=404))


KEYS = [
    done("set answers without the value", [kv("set", "t/a", "1", Flags=7), kv("set", "t/b", "2")],
         entry("t/a", Flags=7, LockIndex=0, ModifyIndex=Keep("first")), entry("t/b", CreateIndex="@first")),
    done("get answers as a read does", [kv("get", "t/a")], entry("t/a", "1", Flags=7), headers={"x-consul-knownleader": "true", "x-consul-lastcontact": str}),
    *[put(f"a read may be {mode}", f"txn?{mode}", [kv("get", "t/b")], {"Results": [entry("t/b", "2")]}) for mode in ("stale", "consistent")],
    done("get sees the write before it", [kv("set", "t/c", "3"), kv("get", "t/c")], entry("t/c"), entry("t/c", "3")),
    refused("get of a missing key fails", kv("get", "none")),
    put("also where nothing is written", "txn", [kv("get", "none")], {"Errors": [{"OpIndex": 0, "What": Text("doesn't exist")}]}, 409),
    done("get-or-empty", [kv("get-or-empty", "none"), kv("get-or-empty", "t/a")], entry("none", ModifyIndex=0), entry("t/a", "1")),
    done("get-tree", [kv("get-tree", "t/")], entry("t/a", "1"), entry("t/b", "2"), entry("t/c", "3")),
    done("get-tree of nothing", [kv("get-tree", "none/")]),
    done("get-tree of all", [kv("get-tree", "")], dict, dict, dict),
    done("check-index", [kv("check-index", "t/a", Index="@first")], entry("t/a")),
    refused("check-index with another index", kv("check-index", "t/a", Index=1)),
    refused("check-index of a missing key", kv("check-index", "none", Index=0)),
    done("check-not-exists", [kv("check-not-exists", "none")]),
    refused("check-not-exists of a key", kv("check-not-exists", "t/a")),
    done("cas", [kv("cas", "t/a", "4", Index="@first"), kv("cas", "t/d", "5", Index=0)], entry("t/a", ModifyIndex=Keep("second")), entry("t/d")),
    refused("cas with an old index", kv("cas", "t/a", "5", Index="@first")),
    refused("cas 0 of a key", kv("cas", "t/a", "5", Index=0)),
    refused("delete-cas with an old index", kv("delete-cas", "t/a", Index="@first")),
    done("delete-cas and delete", [kv("delete-cas", "t/a", Index="@second"), kv("delete", "t/b"), kv("delete", "none"), kv("get-tree", "t/")],
         entry("t/c", "3"), entry("t/d", "5")),
    refused("a tree that was deleted comes back", kv("delete-tree", "t/"), kv("get", "t/c")),
    blocks("a watcher sees all of it at once", "kv/t/?keys", [done("", [kv("delete-tree", "t/"), kv("set", "t/z")], entry("t/z"))], ["t/z"]),
    put("each failure is told", "txn", [kv("get", "x"), kv("set", "y"), kv("get", "z")], {"Errors": [{"OpIndex": 0}, {"OpIndex": 2}]}, 409),
    done("fields that the Go client sends empty", [{"KV": {"Verb": "set", "Key": "go", "Value": None, "Flags": 0, "Index": 0, "Session": "",
                                                           "Namespace": "", "Partition": ""}, "Node": None, "Service": None, "Check": None}], entry("go")),
    done("names in lower case", [{"kv": {"verb": "get", "key": "go"}}], entry("go")),
]

LOCKS = [
    *[put(f"session {name} is made", "session/create", {}, {"ID": Keep(name)}) for name in ("one", "two")],
    done("lock", [kv("lock", "lock", "a", Session="@one")], entry("lock", Session="@one", LockIndex=1)),
    refused("lock of what another holds", kv("lock", "lock", "b", Session="@two")),
    refused("lock by an unknown session", kv("lock", "free", "b", Session=NODE_ID)),
    done("check-session", [kv("check-session", "lock", Session="@one")], entry("lock", Session="@one")),
    refused("check-session of another", kv("check-session", "lock", Session="@two")),
    refused("unlock by another", kv("unlock", "lock", Session="@two")),
    done("unlock", [kv("unlock", "lock", "c", Session="@one"), kv("get", "lock")], entry("lock"), entry("lock", "c", Session=nothing)),
    refused("a lock that was undone", kv("lock", "lock", "d", Session="@two"), kv("get", "none")),
    story("a lock of a transaction ends with its session", done("", [kv("lock", "lock", Session="@one")], entry("lock", LockIndex=2)),
          put("", "session/destroy/@one"), get("", "kv/lock", [{"Session": nothing}])),
    refused("and the lock-delay holds", kv("lock", "lock", Session="@two")),
]

CATALOG = [
    refused("a service needs its node", service("set")),
    done("node, service and check are set at once", [node("set"), service("set"), check("set")],
         {"Node": {**NODE, "ModifyIndex": Keep("made")}}, {"Service": {**SERVICE, "ModifyIndex": "@made"}},
         {"Check": {"Node": "far", "CheckID": "alive", "ServiceName": "db", "ServiceTags": ["main"], "ModifyIndex": "@made"}}),
    get("they are in the catalog", "health/service/db", [{"Node": NODE, "Service": SERVICE, "Checks": [CHECK]}]),
    done("get", [node("get"), service("get"), check("get")], {"Node": NODE}, {"Service": SERVICE}, {"Check": CHECK}),
    done("a node is got by its name, or its ID", [{"Node": {"Verb": "get", "Node": {"Node": "far"}}}, {"Node": {"Verb": "get", "Node": {"ID": NODE_ID}}}],
         {"Node": NODE}, {"Node": NODE}),
    *[refused(f"{verb} of a {row.__name__} with another index", row(verb, ModifyIndex=index))
      for row in (node, service, check) for verb, index in (("cas", 1), ("cas", 0), ("delete-cas", 1))],
    refused("get of a missing node", node("get", ID="", Node="none")),
    refused("get of a missing service", service("get", ID="none")),
    refused("get of a missing check", check("get", CheckID="none")),
    refused("a check needs its service", check("set", CheckID="lost", ServiceID="none")),
    refused("a node that was deleted comes back", node("delete"), kv("get", "none")),
    done("cas", [node("cas", ModifyIndex="@made", Address="10.0.0.3"), service("cas", ModifyIndex="@made", Port=1),
                 check("cas", ModifyIndex="@made", Status="warning")],
         {"Node": {"Address": "10.0.0.3", "ModifyIndex": Keep("changed")}}, {"Service": {"Port": 1}}, {"Check": {"Status": "warning"}}),
    story("delete-cas", done("", [row("delete-cas", ModifyIndex="@changed") for row in (check, service, node)]), get("", "catalog/node/far", None)),
    *[refused(f"delete-cas 0 of a missing {row.__name__}", row("delete-cas", ModifyIndex=0)) for row in (node, service, check)],
    done("cas 0 makes", [row("cas", ModifyIndex=0) for row in (node, service, check)], dict, dict, dict),
    story("a session ends with the check that a transaction fails", put("", "session/create", {"Node": "far", "NodeChecks": ["alive"]}, {"ID": Keep("far")}),
          done("", [check("set", Status="critical")], dict), get("", "session/info/@far", [])),
    story("delete of a check", done("", [check("delete")]), get("", "health/node/far", [])),
    story("delete of a service", done("", [service("delete")]), get("", "catalog/services", {"db": ABSENT})),
    story("delete of a node", done("", [node("delete")]), get("", "catalog/node/far", None)),
]

LIMITS = [
    done("no operation at all", []),
    *[done(f"{count} operations", [kv("set", f"many/{n}") for n in range(count)], *[dict] * count) for count in (64, 128)],
    put("129 are too many", "txn", [kv("set", "a")] * 129, Text("too many operations"), 413),
    put("a value may be too large", "txn", [kv("set", "a", "x" * (512 * 1024 + 1))], Text("too large"), 413),
    put("the body is a list", "txn", kv("get", "a"), status=400),
    put("a value is base64", "txn", [kv("set", "a", Value="!")], status=400),
    *[put(f"an index cannot be {index!r}", "txn", [kv("cas", "a", Index=index)], Text("Index"), 400) for index in ("7", -1, 1.5)],
    put("a verb has to be known", "txn", [kv("swap", "a")], Text("swap"), 400),
    put("", "txn?dc=mars", [kv("get", "a")], status=500),
    get("", "txn", status=405, headers={"allow": Text("PUT")}),
]

with Suite() as suite:
    suite.run(suite.dev(), [*KEYS, *LOCKS, *CATALOG, *LIMITS])
