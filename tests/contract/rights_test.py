#!/usr/bin/env python3
"""The table of rules in docs/reference/acl.md, row by row, and what each list shows to whom. The mode is deny."""

import functools

from cases import Case, Suite, ask, b64, get, post, put, soon, story
from loopback_site import Host
from patterns import ABSENT, AnyOrder, Has, Keep, Names, Not, Text, nothing


def rule(resource, name, access, more=""):
    return f'{resource} = "{access}"\n' if name is None else f'{resource} "{name}" {{ policy = "{access}" {more} }}\n'


@functools.cache
def secret_for(agent, *policies):
    """Of a token with a policy for each of these texts."""
    links = [{"ID": put("", "acl/policy", {"Name": f"p{abs(hash((policies, rules)))}", "Rules": rules})(agent)["ID"]} for rules in policies]
    return put("", "acl/token", {"Policies": links})(agent)["SecretID"]


def holder(policies, request, body=None, *answer, **how):
    policies = (policies,) if isinstance(policies, str) else policies
    return Case(f"{request} by {' '.join(' '.join(policies).split())}",
                lambda agent: ask("", *request.split(" ", 1), body, *answer, token=secret_for(agent, *policies), **how)(agent))


def denied(policies, request, body=None):
    return holder(policies, request, body, Text("^Permission denied"), 403)


def needs(resource, name, access, request, body=None, status=200, beside=""):
    """One level less is refused, so is the same for another name; this is enough."""
    less = [rule(resource, name, "read" if access == "write" else "deny"), *([] if name is None else [rule(resource, "unrelated", access)])]
    return story(f"{request} needs {resource}:{access}", *[denied(beside + rules, request, body) for rules in less],
                 holder(beside + rule(resource, name, access), request, body, object, status))


def instance(node, service):
    return put(f"{service} runs on {node}", "catalog/register", {"Node": node, "Address": "10.0.0.1", "Service": {"Service": service, "Connect": {"Native": True}},
                                                                 "Checks": [{"Name": f"{service}-up", "Status": "passing", "ServiceID": service}]})


def kv(verb, key):
    return {"KV": {"Verb": verb, "Key": key, "Value": b64("x")}}


THINGS = [
    *[instance(node, service) for node in ("seen", "hidden") for service in ("web", "db")],
    *[story(f"there is something of each kind for {name}", put("", "agent/service/register", {"Name": name, "Check": {"TTL": "1h", "Status": "passing"}}),
            put("", f"kv/{name}/a", "1"), put("", f"event/fire/{name}"), post("", "query", {"Name": name, "Service": {"Service": name}}, {"ID": Keep(name)}),
            put("", "config", {"Kind": "service-defaults", "Name": name, "Protocol": "http"}),
            put("", f"connect/intentions/exact?source=x&destination={name}", {"Action": "allow"})) for name in ("web", "db")],
    *[put(f"{node} has a session", "session/create", {"Node": node, "NodeChecks": []}, {"ID": Keep(node)}) for node in ("seen", "hidden")],
    soon(get("all is in the catalog", "health/service/db", [dict] * 3)),
    soon(get("the events have come", "event/list", [dict] * 2)),
]

SOME = "".join(rule(resource, name, "read") for resource, name in (
    ("service", "web"), ("node", "seen"), ("key_prefix", "web/"), ("session", "seen"), ("event", "web"), ("query", "web")))
OWN = rule("service", "web", "read") + rule("node", "s", "read")
FILTERED = {"x-consul-results-filtered-by-acls": "true"}
ON_SEEN = [{"Node": {"Node": "seen"}}]
LISTS = [
    *[holder(rules, f"GET {path}", None, want, headers=FILTERED) for rules, path, want in (
        (SOME, "catalog/nodes", [{"Node": "seen"}]), (SOME, "catalog/services", Names("web")),
        (SOME, "catalog/service/web", [{"Node": "seen"}]), (SOME, "catalog/service/db", []), (SOME, "catalog/connect/web", [{"Node": "seen"}]),
        (SOME, "catalog/node/seen", {"Services": Names("web")}), (SOME, "catalog/node/hidden", None),
        (SOME, "catalog/node-services/seen", {"Services": [{"ID": "web"}]}),
        (SOME, "health/service/web", ON_SEEN), (SOME, "health/service/web?cached", ON_SEEN), (SOME, "health/connect/web", ON_SEEN),
        (SOME, "health/checks/web", [{"Node": "seen"}]), (SOME, "health/node/seen", [{"ServiceName": "web"}]), (SOME, "health/node/hidden", []),
        (SOME, "health/state/any", [{"Node": "seen", "ServiceName": "web"}]),
        (SOME, "kv/?keys", ["web/a"]), (SOME, "kv/?keys&separator=/", ["web/"]), (SOME, "kv/?recurse", [{"Key": "web/a"}]),
        (SOME, "session/list", [{"ID": "@seen"}]), (SOME, "session/node/hidden", []), (SOME, "session/info/@hidden", []),
        (SOME, "event/list", [{"Name": "web"}]), (SOME, "query", [{"Name": "web"}]), (SOME, "query/web/execute", {"Nodes": ON_SEEN}),
        (SOME, "connect/intentions", [{"DestinationName": "web"}]), (SOME, "config/service-defaults", [{"Name": "web"}]),
        (SOME, "config/service-intentions", [{"Name": "web"}]), (SOME, "agent/members", []),
        (OWN, "agent/services", Names("web")), (OWN, "agent/checks", Names("service:web")))],
    holder(SOME, "GET health/service/db", None, []),
    holder(SOME, "GET coordinate/nodes", None, []),
    holder(SOME, "GET query/db/execute", None, {"Nodes": nothing}),
    holder(SOME, "PUT txn", [kv("get-tree", "web/")], {"Results": [{"KV": {"Key": "web/a"}}]}),
    holder(SOME, "PUT txn", [kv("get-tree", "")], {"Results": [{"KV": {"Key": "web/a"}}]}),
    denied(SOME, "PUT txn", [kv("get-tree", ""), kv("set", "web/a")]),
    holder(SOME + rule("operator", None, "read"), "GET mesh/history?limit=1000", None,
           {"Entries": lambda rows: {"web", "seen"} <= {row["Name"] for row in rows} and not any(
               word in str(rows) for word in ("'db'", "'hidden'", "Rules", "global-management"))}),
    get("who sees all is not told of a filter", "health/service/web", [dict] * 3, headers={"x-consul-results-filtered-by-acls": ABSENT}),
    story("a query with a token runs with that token's rights",
          post("", "query", {"Name": "lent", "Token": "@root", "Service": {"Service": "db"}}, {"ID": Keep("lent")}),
          holder(SOME, "GET query/lent/execute", None, {"Nodes": [dict] * 3}),
          holder(rule("query", "lent", "read"), "GET query/@lent", None, [{"Token": "<hidden>"}])),
]

NODE_S = rule("node", "s", "read")
WEB_ON_SEEN = {"Node": "seen", "Address": "10.0.0.1", "SkipNodeUpdate": True, "Service": {"Service": "web"}}
PROXY_OF_DB = {"Kind": "connect-proxy", "Port": 1, "Proxy": {"DestinationServiceName": "db"}}
SERVICES = [
    *[needs("service", "web", "read", f"GET {path}", beside=NODE_S) for path in (
        "agent/service/web", "agent/health/service/id/web", "agent/health/service/name/web", "config/service-defaults/web", "discovery-chain/web",
        "connect/intentions/match?by=destination&name=web", "connect/intentions/check?source=x&destination=web",
        "connect/intentions/exact?source=x&destination=web")],
    *[needs("service", "web", "write", request, body) for request, body in (
        ("PUT agent/service/register", {"Name": "web"}), ("PUT agent/check/register", {"Name": "more", "ServiceID": "web", "TTL": "1h"}),
        ("PUT agent/check/pass/more", None), ("PUT agent/check/update/more", {"Status": "passing"}), ("PUT agent/check/deregister/more", None),
        ("PUT agent/service/maintenance/web?enable=false", None), ("PUT catalog/register", WEB_ON_SEEN),
        ("PUT config", {"Kind": "service-resolver", "Name": "web"}), ("DELETE config/service-resolver/web", None),
        ("PUT txn", [{"Service": {"Verb": "set", "Node": "seen", "Service": {"ID": "web", "Service": "web"}}}]),
        ("PUT catalog/deregister", {"Node": "seen", "ServiceID": "web"}), ("PUT agent/service/deregister/web", None))],
    *[Case(f"web cannot {what}", denied(rule("service", "web", "write") + rule("node_prefix", "", "read"), request, body)) for what, request, body in (
        ("take the ID of db", "PUT agent/service/register", {"ID": "db", "Name": "web"}),
        ("deregister an absent instance", "PUT catalog/deregister", {"Node": "seen", "ServiceID": "absent"}),
        ("take it in the catalog", "PUT catalog/register", {**WEB_ON_SEEN, "Service": {"ID": "db", "Service": "web"}}),
        ("take it by a transaction", "PUT txn", [{"Service": {"Verb": "set", "Node": "seen", "Service": {"ID": "db", "Service": "web"}}}]),
        ("delete it by a transaction", "PUT txn", [{"Service": {"Verb": "delete", "Node": "seen", "Service": {"ID": "db", "Service": "web"}}}]),
        ("take the check of db", "PUT catalog/register", {**WEB_ON_SEEN, "Check": {"Name": "db-up", "ServiceID": "web"}}),
        ("be the proxy of db", "PUT agent/service/register", {"Name": "web", **PROXY_OF_DB}),
        ("be that in the catalog", "PUT catalog/register", {**WEB_ON_SEEN, "Service": {"Service": "web", **PROXY_OF_DB}}),
        ("move a node", "PUT catalog/register", {**WEB_ON_SEEN, "SkipNodeUpdate": False, "Address": "10.6.6.6"}),
        ("say who may call it", "PUT connect/intentions/exact?source=y&destination=web", {"Action": "allow"}),
        ("say it by an entry", "PUT config", {"Kind": "service-intentions", "Name": "web", "Sources": [{"Name": "y", "Action": "allow"}]}))],
    holder(rule("service", "web", "write") + rule("node_prefix", "", "read"), "PUT txn",
           [{"Service": {"Verb": "get", "Node": "seen", "Service": {"ID": "db", "Service": "web"}}}], {"Results": []}),
    holder(rule("service", "web", "write"), "PUT agent/service/register", {"Name": "web", "Check": {"CheckID": "service:db", "TTL": "1h"}}, str, 403),
]

CALLS = rule("service", "web", "read", 'intentions = "write"')
INTENTIONS = [
    holder(CALLS, "PUT connect/intentions/exact?source=y&destination=web", {"Action": "allow"}),
    holder(CALLS, "PUT mesh/grants?source=z&destination=web", {"For": "1h", "Why": "a test"}),
    denied(CALLS, "PUT mesh/grants?source=web&destination=db", {"For": "1h", "Why": "a test"}),
    denied(CALLS, "PUT connect/intentions/exact?source=web&destination=db", {"Action": "allow"}),
    denied(CALLS, "PUT connect/intentions/exact?source=web&destination=*", {"Action": "allow"}),
    denied(CALLS, "DELETE connect/intentions/exact?source=x&destination=db"),
    holder(rule("service", "x", "read"), "GET connect/intentions", None, AnyOrder({"DestinationName": "web"}, {"DestinationName": "db"})),
    holder(rule("service", "web", "read", 'intentions = "deny"'), "GET connect/intentions", None, []),
]

INGRESS = {"Kind": "ingress-gateway", "Name": "edge", "Listeners": [{"Port": 8080, "Protocol": "http", "Services": [{"Name": "web"}]}]}
OTHERS = [
    needs("node", "new", "write", "PUT catalog/register", {"Node": "new", "Address": "10.0.0.7"}),
    *[holder(rule("node", name, "read"), "PUT txn", [{"Node": {"Verb": "get", "Node": {"Node": "new"}}}], {"Results": results})
      for name, results in (("new", [dict]), ("unrelated", []))],
    needs("node", "new", "write", "PUT txn", [{"Check": {"Verb": "set", "Check": {"Node": "new", "CheckID": "c", "Name": "c"}}}]),
    needs("node", "new", "write", "PUT catalog/deregister", {"Node": "new"}),
    needs("node", "s", "write", "PUT agent/check/register", {"Name": "disk", "TTL": "1h", "Status": "passing"}),
    needs("node", "s", "write", "PUT agent/check/pass/disk"),
    needs("node", "s", "write", "PUT agent/maintenance?enable=false"),
    needs("key", "web/a", "read", "GET kv/web/a"),
    *[holder(rule("key", name, "read"), "PUT txn", [kv("get", "web/a")], {"Results": results}) for name, results in (("web/a", [dict]), ("unrelated", []))],
    needs("key", "web/a", "read", "PUT txn", [kv("check-not-exists", "web/a")], 409),
    *[needs("key", "web/a", "write", request, body) for request, body in (
        ("PUT kv/web/a", "1"), ("PUT kv/web/a?acquire=@seen", "1"), ("DELETE kv/web/a", None), ("PUT txn", [kv("set", "web/a")]))],
    needs("key_prefix", "tree/", "write", "DELETE kv/tree/?recurse"),
    story("a transaction needs what each operation needs", denied(rule("key", "t", "write"), "PUT txn", [kv("set", "t"), kv("get", "db/a")]),
          get("", "kv/t", status=404)),
    needs("session", "s", "write", "PUT session/create", {}),
    needs("session", "seen", "write", "PUT session/renew/@seen"),
    needs("session", "seen", "write", "PUT session/destroy/@seen"),
    needs("event", "deploy", "write", "PUT event/fire/deploy"),
    needs("query", "db", "read", "GET query/@db"),
    needs("query", "db", "read", "GET query/db/explain"),
    needs("query", "mine", "write", "POST query", {"Name": "mine", "Service": {"Service": "db"}}),
    denied(rule("query", "taken", "write"), "PUT query/@db", {"Name": "taken", "Service": {"Service": "db"}}),
    needs("query", "db", "write", "DELETE query/@db"),
    *[needs("agent", "s", "read", f"GET {path}") for path in ("agent/self", "agent/metrics", "mesh/doctor", "mesh/connections", "mesh/explain?source=x&destination=db")],
    needs("agent", "s", "write", "GET agent/host"),
    needs("agent", "s", "write", "PUT agent/reload"),
    needs("agent", "s", "write", "PUT agent/token/dns", {"Token": ""}),
    *[denied(rule("agent", "s", "read"), request) for request in ("PUT agent/leave", "GET agent/monitor", "GET mesh/tap", "POST mesh/probe")],
    needs("mesh", None, "write", "PUT config", INGRESS),
    needs("operator", None, "write", "PUT config", INGRESS),
    denied(rule("operator", None, "write") + rule("mesh", None, "read"), "PUT config", INGRESS),
    *[needs("operator", None, "read", f"GET {path}") for path in ("operator/raft/configuration", "operator/autopilot/health", "operator/usage", "mesh/flows", "mesh/history")],
    needs("operator", None, "write", "PUT agent/force-leave/none", status=404),
    needs("operator", None, "write", "PUT operator/autopilot/configuration", {}),
    needs("operator", None, "read", "GET operator/replication"),
    needs("operator", None, "write", "PUT operator/replication", {"Replication": "auto"}),
    needs("operator", None, "write", "POST operator/reset-time"),
    denied(rule("operator", None, "read"), "POST operator/raft/transfer-leader"),
    needs("keyring", None, "read", "GET operator/keyring"),
    needs("keyring", None, "write", "POST operator/keyring", {"Key": b64("k" * 32)}),
    *[needs("acl", None, "read", f"GET acl/{path}") for path in ("tokens", "policies", "roles", "templated-policies")],
    *[needs("acl", None, "write", request, body) for request, body in (
        ("PUT acl/token", {}), ("PUT acl/role", {"Name": "r"}), ("POST mesh/join-tokens", {}), ("POST mesh/ca?drill", None),
        ("PUT connect/ca/configuration", {"Provider": "consul"}), ("GET snapshot", None))],
]

ALL_KEYS = rule("key_prefix", "", "write")
PRECEDENCE = [
    holder(rule("key_prefix", "a", "deny") + rule("key", "a", "write"), "PUT kv/a"),
    denied(rule("key", "a", "write"), "PUT kv/ab"),
    denied(rule("key", "a", "write"), "PUT kv/A"),
    holder(rule("key_prefix", "a", "deny") + rule("key_prefix", "a/b", "write"), "PUT kv/a/b/c"),
    denied(ALL_KEYS + rule("key_prefix", "a/", "read"), "PUT kv/a/b"),
    denied((rule("key", "a", "write"), rule("key", "a", "deny")), "GET kv/a"),
    holder((rule("key", "a", "write"), rule("key", "a", "read")), "PUT kv/a"),
    holder(rule("key_prefix", "a", "list"), "GET kv/a"),
    denied(rule("key_prefix", "a", "list"), "PUT kv/a"),
    denied(ALL_KEYS + rule("key", "a/keep", "read"), "DELETE kv/a/?recurse"),
    denied(ALL_KEYS + rule("key", "a/keep", "read"), "PUT txn", [kv("delete-tree", "a/")]),
    holder('{"key_prefix": {"json/": {"policy": "write"}}, "operator": "read"}', "PUT kv/json/a"),
    holder('{"key_prefix": [{"json/": [{"policy": "write"}]}]}', "PUT kv/json/a"),
]


def identity(name, fields, *cases):
    return story(name, put("", "acl/token", fields, {"SecretID": Keep("it")}), *cases)


def registers(service, status=200):
    return put("", "agent/service/register", {"Name": service}, status=status, token="@it")


IDENTITIES = [
    *[identity(f"{kind} of a service", {kind: [fields]}, registers("api"), registers("api-sidecar-proxy"), registers("db", 403),
               get("", "health/service/db", [dict] * 3, token="@it"), get("", "kv/a", status=403, token="@it"))
      for kind, fields in (("ServiceIdentities", {"ServiceName": "api"}),
                           ("TemplatedPolicies", {"TemplateName": "builtin/service", "TemplateVariables": {"Name": "api"}}))],
    identity("an identity of another datacenter", {"ServiceIdentities": [{"ServiceName": "api", "Datacenters": ["dc2"]}]}, registers("api", 403)),
    identity("a node's identity", {"NodeIdentities": [{"NodeName": "s", "Datacenter": "dc1"}]}, put("", "agent/check/pass/disk", token="@it"),
             registers("api", 403), get("", "catalog/services", {"db": list}, token="@it"), get("", "catalog/nodes", [{"Node": "s"}], token="@it")),
    identity("global-read-only", {"Policies": [{"Name": "builtin/global-read-only"}]}, get("", "kv/a", token="@it"), registers("api", 403),
             get("", "acl/tokens", Not(Has({"SecretID": "@root"})), token="@it"), get("", "snapshot", status=403, token="@it")),
]

with Suite() as suite:
    server = Host(suite, "s", 1).be_first("deny")
    suite.run(server.holding("@root"), [*THINGS, *LISTS, *SERVICES, *INTENTIONS, *OTHERS, *PRECEDENCE, *IDENTITIES])
