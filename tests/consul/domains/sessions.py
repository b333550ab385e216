"""Sessions: their checks, behaviors and lock delays.

No TTL or lock delay may expire during a sequence, and a reset cannot remove a lock delay. Therefore only
sessions without a delay lock the shared keys.
"""

from domains.kv import LOCK_KEYS
from domains.txn import CHECKS, transaction
from operations import EXTERNAL_NODES, MANAGEMENT, NODE, Op

WEIGHT = 0.6
NODES = [NODE, NODE, *EXTERNAL_NODES[:2]]


def rules(g):
    return g.rules("session", NODES[1:], ["", "ext-"])


def reset(server):
    for session in server.api("GET", "/v1/session/list"):
        server.api("PUT", f"/v1/session/destroy/{session['ID']}")


def creation(g, kind, body, token=None):
    session = g.new(kind)
    return Op("PUT", "/v1/session/create", body, token, {"ID": session},
              repair=(Op("PUT", f"/v1/session/destroy/{session}"),))


def checks(g):
    check = g.choice(CHECKS)
    return g.pick({"Checks": []}, {"NodeChecks": []}, {"NodeChecks": []}, {"NodeChecks": [check]},
                  {"NodeChecks": [], "ServiceChecks": [{"ID": check}]},
                  {"Checks": ["serfHealth"]}, {"NodeChecks": ["serfHealth"]})


def create(g):
    body = {"LockDelay": "0s", **g.some(Name=g.pick("", "leader"), Behavior=g.pick("release", "delete", ""),
                                        TTL=g.pick("", "0s", "30m", "3600s", "24h"))}
    if g.chance(0.4):
        body.update(Node=g.choice(NODES), **checks(g))
    return creation(g, "session", body)


def create_unusual(g):
    """Not marked as writes, so that no listing is repeated while the session exists."""
    body = g.pick(
        None, {}, {"LockDelay": g.pick("1s", "1500ms", "60s", "61s", 5, 999, 1000, 2_000_000_000)},
        {"Node": NODE.upper()}, {"name": "lower", "lockdelay": "2s", "ttl": "1h"}, {"Checks": None},
        {"NodeChecks": None}, {"NodeChecks": ["serfHealth"] * 2}, {"Checks": ["serfHealth"] * 2},
        {"ServiceChecks": []}, {"Name": g.pick("n" * 300, "caf\u00e9")}, {"Unknown": 1})
    session = g.new("unusual-session")
    return [Op("PUT", "/v1/session/create", body, MANAGEMENT, {"ID": session}, writes=False),
            Op("GET", f"/v1/session/info/{session}", token=MANAGEMENT, watch=False),
            Op("PUT", f"/v1/session/destroy/{session}", token=MANAGEMENT, writes=False)]


def create_invalid(g):
    body = g.pick({"LockDelay": g.pick("x", "-1s")}, {"TTL": g.pick("9s", "24h1s", "x", "10", 10, "-10s")},
                  {"Behavior": g.pick("keep", "Delete")}, {"Node": g.pick("", "nowhere")}, {"Name": 1},
                  "{", "[]", "null")
    return creation(g, "invalid-session", body, MANAGEMENT)


def invalidate(g):
    """A session on a node without an agent holds a lock, until a transaction changes its check or node."""
    node, check, key = g.choice(EXTERNAL_NODES[:2]), g.choice(CHECKS), g.choice(LOCK_KEYS)

    def on_node(verb):
        return {"Node": {"Verb": verb, "Node": {"Node": node, "Address": "10.0.0.1"}}}

    def on_check(verb, status):
        row = {"Node": node, "CheckID": check, "Name": check, "Status": status}
        return {"Check": {"Verb": verb, "Check": row}}

    body = {"Node": node, "LockDelay": "0s", "Behavior": g.pick("release", "delete"),
            **g.pick({"NodeChecks": [check]}, {"NodeChecks": [], "ServiceChecks": [{"ID": check}]})}
    create_holder = creation(g, "session", body, MANAGEMENT)
    holder = create_holder.creates["ID"]
    change = g.pick(on_check("set", "critical"), on_check("set", "warning"), on_check("delete", "passing"),
                    on_node("delete"))
    reads = [Op("GET", f"/v1/kv/{key}", token=MANAGEMENT), Op("GET", f"/v1/session/info/{holder}")]
    return [transaction([on_node("set"), on_check("set", "passing")], MANAGEMENT), create_holder,
            Op("PUT", f"/v1/kv/{key}?acquire={holder}", "held", MANAGEMENT), *reads,
            transaction([change], MANAGEMENT), *reads]


def malformed(g):
    method, verb = g.pick(("PUT", "destroy"), ("PUT", "renew"), ("GET", "info"), ("GET", "node"))
    path = f"/v1/session/{verb}/{g.pick('', 'not-a-uuid')}"
    return Op(method, path, token=MANAGEMENT, watch=False, repair=())


def destroy(g):
    return Op("PUT", f"/v1/session/destroy/{g.known('session')}", repair=())


def renew(g):
    return Op("PUT", f"/v1/session/renew/{g.known('session')}", repair=())


def read(g):
    path = g.pick(f"info/{g.known('session')}", "list", f"node/{g.rarely(g.choice(NODES), 'nowhere')}")
    return Op("GET", f"/v1/session/{path}{g.rarely('', '?stale', '?consistent')}", unordered=("body",))


def lock_delay(g):
    body = {"LockDelay": "60s", "Behavior": g.pick("release", "delete")}
    create_holder = creation(g, "holder", body, MANAGEMENT)
    holder = create_holder.creates["ID"]
    key = f"delayed/<run>/{holder.strip('<>')}"
    ops = [create_holder, Op("PUT", f"/v1/kv/{key}?acquire={holder}", "held", MANAGEMENT)]
    if g.chance(0.3):
        ops.append(Op("PUT", f"/v1/kv/{key}?release={holder}", "released", MANAGEMENT))
    create_successor = creation(g, "session", {"LockDelay": "0s"}, MANAGEMENT)
    successor = create_successor.creates["ID"]
    return ops + [
        create_successor,
        Op("PUT", f"/v1/session/destroy/{holder}", token=MANAGEMENT),
        g.pick(Op("PUT", f"/v1/kv/{key}?acquire={successor}", "next"),
               Op("PUT", "/v1/txn", [{"KV": {"Verb": "lock", "Key": key, "Session": successor}}])),
        Op("GET", f"/v1/kv/{key}")]


OPERATIONS = {create: 30, create_unusual: 4, create_invalid: 3, destroy: 12, renew: 10, read: 35,
              invalidate: 3, lock_delay: 2, malformed: 2}
