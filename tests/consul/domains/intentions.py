"""Intentions by ID, their precedence, and the decisions that follow from them."""

from operations import MANAGEMENT, SERVICES, Op

WEIGHT = 0.5
PATH = "/v1/connect/intentions"
NAMES = [*SERVICES, "*"]


def reset(server):
    for intention in server.api("GET", PATH):
        server.api("DELETE", f"{PATH}/{intention['ID']}")


def body(g):
    usual = {"SourceName": g.choice(NAMES), "DestinationName": g.choice(NAMES),
             "Action": g.pick("allow", "deny"),
             **g.some(0.2, Description="text", Meta=g.pick({}, {"team": "a"}), SourceType="consul",
                      SourceNS="default", DestinationNS="default", Precedence=1)}
    unusual = g.pick(
        {"Action": g.pick("", "permit", "ALLOW")}, {g.pick("SourceName", "DestinationName"): ""},
        {g.pick("SourceName", "DestinationName"): g.pick("web*", "**")}, {"SourceType": "other"},
        {"Description": "d" * g.pick(512, 513)}, {"Meta": {"k" * g.pick(128, 129): "v"}},
        {"Meta": {"k": "v" * g.pick(512, 513)}}, {"Meta": {f"k{n}": "" for n in range(g.pick(64, 65))}},
        {"SourceNS": "*", "SourceName": "web"}, {"Unknown": 1})
    return g.rarely(usual, *[{**usual, **unusual}] * 8, "{", "[]", None, probability=0.2)


def create(g):
    name = g.new("intention")
    return Op("POST", PATH, body(g), creates={"ID": name}, repair=(Op("DELETE", f"{PATH}/{name}"),))


def any_intention(g):
    return f"{PATH}/{g.rarely(g.known('intention', 6), 'not-a-uuid')}"


def update(g):
    path = any_intention(g)
    return Op("PUT", path, body(g), repair=(Op("DELETE", path),))


def delete(g):
    path = any_intention(g)
    return Op("DELETE", path, repair=(Op("DELETE", path),))


def read(g):
    return Op("GET", g.pick(PATH, any_intention(g)))


def match(g):
    names = "".join(f"&name={name}" for name in g.sample(NAMES, g.rarely(1, 0, 2, probability=0.2)))
    return Op("GET", f"{PATH}/match?by={g.rarely(g.pick('source', 'destination'), '', 'x')}{names}")


def check(g):
    source, destination = (g.rarely(g.choice(SERVICES), "", "other", "default/web") for _ in range(2))
    return Op("GET", f"{PATH}/check?source={source}&destination={destination}", watch=False)


def authorize(g):
    """Each server has its own trust domain."""
    source, target = g.choice(SERVICES), g.rarely(g.choice(SERVICES), "")
    uri = g.rarely(f"spiffe://{{}}/ns/default/dc/dc1/svc/{source}", "", "web", "spiffe://{}/other")

    def send(server, op):
        domain = server.api("GET", "/v1/connect/ca/roots")["TrustDomain"]
        return server.call(Op("POST", op.path, op.body.replace(b"{}", domain.encode()), op.token))

    # Consul decides from a cache that follows writes with a delay, so only the status is compared.
    return Op("POST", "/v1/agent/connect/authorize", {"Target": target, "ClientCertURI": uri},
              g.pick(MANAGEMENT, None), send=send, normalize=lambda body, server: sorted(body))


def examples():
    path = f"{PATH}/<intention-999>"
    intention = {"SourceName": "example", "DestinationName": "example", "Action": "allow"}
    return [Op("POST", PATH, intention, MANAGEMENT, {"ID": "<intention-999>"}),
            Op("PUT", path, intention, MANAGEMENT),
            *(Op(method, path, token=MANAGEMENT) for method in ("GET", "DELETE"))]


OPERATIONS = {create: 28, update: 8, delete: 7, read: 20, match: 15, check: 18, authorize: 4}
