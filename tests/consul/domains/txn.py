"""Transactions on keys, and on the nodes, services and checks of hosts without an agent."""

import base64

from domains import kv
from operations import EXTERNAL_NODES, MANAGEMENT, NODE, SERVICES, Op, index_of

CHECKS = ["disk", "alive"]
KV_READS = {"get": 4, "get-tree": 3, "check-index": 2, "check-session": 1, "check-not-exists": 2}
KV_WRITES = {"set": 10, "cas": 3, "lock": 3, "unlock": 2, "delete": 2, "delete-cas": 2, "delete-tree": 1}
CATALOG_VERBS = {"set": 10, "get": 4, "cas": 3, "delete": 1, "delete-cas": 1}


def reset(server):
    for node in server.api("GET", "/v1/catalog/nodes"):
        if node["Node"] != NODE:
            server.api("PUT", "/v1/catalog/deregister", {"Node": node["Node"]})


def kv_operation(g, verbs):
    verb = g.weighted(verbs)
    if verb.endswith("-tree"):
        # Consul 1.8.7 crashes after a transaction that writes a key and then deletes the empty prefix.
        key = g.choice([prefix for prefix in kv.PREFIXES if prefix])
    elif verb in ("lock", "unlock", "check-session"):
        key = g.choice(kv.LOCK_KEYS)
    else:
        key = g.rarely(g.choice(kv.KEYS), *kv.LONG_KEYS, probability=0.02)
    fields = {"Verb": verb, "Key": key}
    if verb in ("set", "cas", "lock", "unlock"):
        fields.update(g.some(0.7, Value=base64.b64encode(g.choice(kv.VALUES)).decode()))
        fields.update(g.some(0.3, Flags=g.choice(kv.FLAGS)))
    if verb in ("cas", "delete-cas", "check-index"):
        fields["Index"] = kv.cas_index(g, key)
    if verb in ("lock", "unlock", "check-session"):
        fields["Session"] = g.rarely(g.known("session"), "")
    return {"KV": fields}


def with_index(g, verb, row, node, field):
    if verb.endswith("cas"):
        path = f"/v1/health/node/{node}" if field[0] == "0" else f"/v1/catalog/node/{node}"
        row["ModifyIndex"] = g.pick(0, 1, *[index_of(path, f"{field}.ModifyIndex")] * 3)
    return row


def node_operation(g, node, verb):
    row = {"Node": node, "Address": g.pick("10.0.0.1", "10.0.0.2"),
           **g.some(0.3, Meta={"rack": g.pick("1", "2")}, TaggedAddresses={"wan": "192.0.2.1"})}
    return {"Node": {"Verb": verb, "Node": with_index(g, verb, row, node, "Node")}}


def service_operation(g, node, verb):
    name = g.choice(SERVICES)
    row = {"ID": name, "Service": name,
           **g.some(0.4, Port=g.pick(80, 81), Tags=g.pick([], ["v1"], ["v2", "v1"]), Address="10.0.1.1",
                    Meta={"version": "1"}, Weights={"Passing": 3, "Warning": 1}, EnableTagOverride=True)}
    with_index(g, verb, row, node, f"Services.{name}")
    return {"Service": {"Verb": verb, "Node": node, "Service": row}}


def check_operation(g, node, verb):
    check = g.choice(CHECKS)
    row = {"Node": node, "CheckID": check, "Name": check,
           **g.some(0.9, Status=g.pick("passing", "passing", "warning", "critical")),
           **g.some(0.25, Output=g.pick("ok", "slow"), Notes="notes")}
    if verb != "cas" and g.chance(0.25):
        row["ServiceID"] = row["ServiceName"] = g.choice(SERVICES)
    return {"Check": {"Verb": verb, "Check": with_index(g, verb, row, node, "0")}}


def catalog_operation(g, node, verbs):
    return g.pick(node_operation, service_operation, check_operation)(g, node, g.weighted(verbs))


def token_for(operations):
    """Operations whose permissions differ run alone or with all permissions, so that each has one cause."""
    pairs = [(kind, one[kind]["Verb"]) for one in operations for kind in one]
    only_reads = all(verb in KV_READS for _, verb in pairs)
    differ = any(verb == "check-not-exists" or (verb == "get" and only_reads) or kind == "Check"
                 or (kind == "Service" and verb != "set") for kind, verb in pairs)
    return MANAGEMENT if differ and len(pairs) > 1 else None


def transaction(operations, token):
    """The repair is cheaper than a reset, and preserves the other domains."""
    repair = (Op("DELETE", "/v1/kv/?recurse"),
              *(Op("PUT", "/v1/catalog/deregister", {"Node": node}) for node in EXTERNAL_NODES[:2]))
    return Op("PUT", "/v1/txn", operations, token, repair=repair)


def keys(g):
    operations = [kv_operation(g, KV_READS | KV_WRITES) for _ in range(g.pick(1, 1, 2, 2, 3, 5))]
    return transaction(operations, token_for(operations))


def catalog(g):
    node = g.choice(EXTERNAL_NODES[:2])
    operations = [catalog_operation(g, node, CATALOG_VERBS) for _ in range(g.pick(1, 1, 2))]
    # Consul ignores why a check's cas fails, so such a check always gets its node. See malformed().
    if any(one.get("Check", {}).get("Verb") == "cas" for one in operations):
        operations = [one for one in operations if "Node" not in one]
        operations.insert(0, node_operation(g, node, "set"))
    elif g.chance(0.3):
        operations.insert(0, node_operation(g, node, "set"))
    if g.chance(0.2):
        operations.append(kv_operation(g, KV_WRITES))
    return transaction(operations, token_for(operations))


def read_only(g):
    operations = [catalog_operation(g, g.choice(EXTERNAL_NODES[:2]), {"get": 1}) if g.chance(0.3)
                  else kv_operation(g, KV_READS) for _ in range(g.pick(1, 1, 2))]
    path = "/v1/txn" + g.rarely("", "?stale", "?consistent")
    return Op("PUT", path, operations, token_for(operations), writes=False)


def overwrite_lock(g):
    fields = {"Key": "overwritten", "Session": g.known("session")}
    return transaction([{"KV": {"Verb": verb, **fields}} for verb in ("lock", "set", "delete")], MANAGEMENT)


def malformed(g):
    get_tree = {"KV": {"Verb": "get-tree", "Key": "none/"}}
    body = g.pick(
        "", "{", "{}", "[]", "null", [{}], [{"KV": {"Verb": "shift", "Key": "a"}}], [{"KV": {"Key": "a"}}],
        [{"KV": {"Verb": "set", "Key": "a", "Value": "not base64"}}], [{"KV": {"Verb": "set", "Key": 1}}],
        [{"KV": {"Verb": "set", "Key": "a", "Flags": -1}}], [{"kv": {"verb": "set", "key": "a"}}],
        [{"KV": {"Verb": "cas", "Key": "a", "Index": g.pick("7", -1)}}],
        [{"Node": {"Verb": "lock", "Node": {"Node": "ext-a"}}}], [{"Node": {"Verb": "set", "Node": {}}}],
        [{"Node": {"Verb": "set", "Node": {"Node": "ext-a", "Address": "10.0.0.1", "ID": "x"}}}],
        [{"Service": {"Verb": "set", "Node": "ext-a", "Service": {"ID": "web"}}}],
        *([{"KV": {"Verb": verb, "Key": ""}}] for verb in ("set", "get", "get-tree", "delete-tree")),
        [{"Check": {"Verb": "cas", "Check": {"Node": "nowhere", "CheckID": "disk", "Name": "disk"}}}],
        [{"KV": {"Verb": "get-or-empty", "Key": "a"}}],
        [get_tree] * g.pick(64, 65, 129))
    return transaction(body, MANAGEMENT)


OPERATIONS = {keys: 40, catalog: 35, read_only: 20, overwrite_lock: 1, malformed: 5}
