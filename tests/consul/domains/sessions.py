"""Sessions: their checks, behaviors and lock delays.

No TTL or lock delay may expire during a sequence, and a reset cannot remove a lock delay. Therefore only
sessions without a delay lock the shared keys.
"""

from domains.txn import CHECKS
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
                  {"NodeChecks": [], "ServiceChecks": [{"ID": check}]}, {"Checks": [check]},
                  {"Checks": ["serfHealth"]}, {"NodeChecks": ["serfHealth"]})


def create(g):
    body = {"LockDelay": "0s", **g.some(Name=g.pick("", "leader"), Behavior=g.pick("release", "delete", ""),
                                        TTL=g.pick("", "0s", "30m", "3600s", "24h"))}
    if g.chance(0.4):
        body.update(Node=g.choice(NODES), **checks(g))
    return creation(g, "session", body)


def create_unusual(g):
    body = g.pick(
        None, {},
        {"LockDelay": g.pick("1s", "1500ms", "60s", "61s", 5, 999, 1000, 2_000_000_000, "x", "-1s")},
        {"TTL": g.pick("9s", "24h1s", "x", "10", 10, "-10s")}, {"Behavior": g.pick("keep", "Delete")},
        {"Node": g.pick("", "nowhere", NODE.upper())}, {"name": "lower", "lockdelay": "2s", "ttl": "1h"},
        {"Checks": None}, {"NodeChecks": None}, {"NodeChecks": ["serfHealth", "serfHealth"]},
        {"Name": g.pick(1, "n" * 300, "caf\u00e9")}, {"Unknown": 1}, "{", "[]", "null")
    op = creation(g, "unusual-session", body)
    return [op, Op("GET", f"/v1/session/info/{op.creates['ID']}", token=MANAGEMENT), *op.repair]


def any_session(g):
    return g.rarely(g.known("session"), "", "not-a-uuid")


def destroy(g):
    return Op("PUT", f"/v1/session/destroy/{any_session(g)}")


def renew(g):
    return Op("PUT", f"/v1/session/renew/{any_session(g)}", repair=())


def read(g):
    path = g.pick(f"info/{any_session(g)}", "list", f"node/{g.rarely(g.choice(NODES), '', 'nowhere')}")
    return Op("GET", f"/v1/session/{path}{g.rarely('', '?stale', '?consistent')}", unordered=("body",))


def lock_delay(g):
    body = {"LockDelay": "60s", "Behavior": g.pick("release", "delete")}
    create_holder = creation(g, "holder", body, MANAGEMENT)
    holder = create_holder.creates["ID"]
    key = f"delayed/<run>/{holder.strip('<>')}"
    ops = [create_holder, Op("PUT", f"/v1/kv/{key}?acquire={holder}", "held", MANAGEMENT)]
    if g.chance(0.3):
        ops.append(Op("PUT", f"/v1/kv/{key}?release={holder}", "released", MANAGEMENT))
    successor = g.known("session")
    return ops + [
        Op("PUT", f"/v1/session/destroy/{holder}", token=MANAGEMENT),
        g.pick(Op("PUT", f"/v1/kv/{key}?acquire={successor}", "next"),
               Op("PUT", "/v1/txn", [{"KV": {"Verb": "lock", "Key": key, "Session": successor}}])),
        Op("GET", f"/v1/kv/{key}")]


OPERATIONS = {create: 30, create_unusual: 5, destroy: 12, renew: 10, read: 35, lock_delay: 2}
