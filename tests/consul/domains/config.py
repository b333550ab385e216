"""Configuration entries of the kinds that Consul 1.8.7 has, and the rules that hold between them.

The services have no instances, because meshd also takes a service's protocol from its registration.
"""

from operations import MANAGEMENT, Op, index_of

WEIGHT = 0.5
SERVICES = ["web-shop", "web-cart", "billing"]
# In the order in which they can be deleted.
KINDS = ["ingress-gateway", "terminating-gateway", "service-router", "service-splitter", "service-resolver",
         "service-defaults", "proxy-defaults"]
SUBSETS = {"v1": {"Filter": "Service.Meta.version == v1"}, "v2": {"OnlyPassing": True}}


def reset(server):
    remaining = [f"/v1/config/{kind}/{entry['Name']}" for kind in KINDS
                 for entry in server.api("GET", f"/v1/config/{kind}")]
    for _ in remaining:  # an entry may depend on a later one
        remaining = [path for path in remaining
                     if server.call(Op("DELETE", path, token=MANAGEMENT)).status != 200]


def protocol(g):
    return g.pick("http", "http", "http", "http", "tcp", "grpc", "http2")


def target(g):
    return {**g.some(0.8, Service=g.choice(SERVICES)), **g.some(0.2, ServiceSubset=g.pick("v1", "v2"))}


def route(g):
    match = g.rarely(
        g.pick({"PathPrefix": "/a"}, {"PathExact": "/b"}, {"PathRegex": "/c.*"}, {"Methods": ["GET", "put"]},
               {"Header": [{"Name": "x", "Exact": "1"}]}, {"QueryParam": [{"Name": "q", "Present": True}]}),
        {"PathPrefix": "a"}, {"PathPrefix": "/a", "PathExact": "/b"}, {"Header": [{"Name": "x"}]},
        {"QueryParam": [{"Exact": "1"}]}, {"Methods": ["GET", "GET"]}, probability=0.15)
    options = g.some(0.15, PrefixRewrite="/", RequestTimeout="5s", NumRetries=2, RetryOnStatusCodes=[503])
    return {"Match": {"HTTP": match}, "Destination": {**target(g), **options}}


def resolver(g):
    return g.pick({}, {"Subsets": SUBSETS}, {"Subsets": SUBSETS, "DefaultSubset": g.pick("v1", "v3")},
                  {"Redirect": target(g)}, {"Failover": {g.pick("*", "*", "v1"): target(g)}},
                  {"ConnectTimeout": g.pick("5s", "90s", "-1s", "x")}, {"Subsets": {g.pick("", "a_b"): {}}})


def listener(g):
    names = g.sample([*SERVICES, "*"], g.pick(1, 1, 1, 2, 0))
    return {"Port": g.pick(8080, 8081, 8082), "Protocol": g.rarely(g.pick("http", "tcp"), "udp"),
            "Services": [{"Name": name, **g.some(0.15, Hosts=[g.pick("a.example", "*.example", "a.*")])}
                         for name in names]}


def fields(g, kind):
    weights = g.pick([100], [50, 50], [33.33, 66.67], [0, 100], [90], [])
    return {
        "service-defaults": g.some(0.9, Protocol=protocol(g)),
        "proxy-defaults": g.some(0.9, Config={"protocol": protocol(g)}),
        "service-router": {"Routes": [route(g) for _ in range(g.pick(0, 1, 1, 2))]},
        "service-splitter": {"Splits": [{"Weight": weight, **target(g)} for weight in weights]},
        "service-resolver": resolver(g),
        "ingress-gateway": {"Listeners": [listener(g) for _ in range(g.pick(0, 1, 1, 2))]},
        "terminating-gateway": {"Services": [{"Name": g.rarely(g.choice(SERVICES), "")}
                                             for _ in range(g.pick(0, 1, 2))]}}[kind]


def any_entry(g):
    kind = g.pick(*KINDS, "service-defaults", "proxy-defaults", "service-resolver")
    if kind == "proxy-defaults":
        return kind, "global"
    return kind, kind.partition("-")[0] if kind.endswith("gateway") else g.choice(SERVICES)


def put(g):
    kind, name = any_entry(g)
    body = {"Kind": kind, "Name": name, **fields(g, kind)}
    body = g.rarely(body, {**body, "Name": ""}, {**body, "Kind": "other"}, {**body, "Unknown": 1}, {}, "{",
                    {key.lower(): value for key, value in body.items()}, probability=0.1)
    path = f"/v1/config/{kind}/{name}"
    cas = g.pick(0, "x", index_of(path, "ModifyIndex"), index_of(path, "ModifyIndex", 1))

    def state(*servers):
        theirs, ours = (contents(server.read(path)) for server in servers)
        return "same contents" if theirs == ours else ""

    return Op("PUT", "/v1/config" + (f"?cas={cas}" if g.chance(0.2) else ""), body, state=state)


def contents(value):
    """An entry without its empty fields and its history."""
    if isinstance(value, list):
        return [contents(item) for item in value]
    if not isinstance(value, dict):
        return value
    return {key: contents(item) for key, item in value.items()
            if item and key not in ("CreateIndex", "ModifyIndex", "UpdatedBy")}


def delete(g):
    kind, name = any_entry(g)
    return Op("DELETE", "/v1/config/" + g.rarely(f"{kind}/{name}", kind, f"other/{name}"))


def read(g):
    kind, name = any_entry(g)
    return Op("GET", "/v1/config/" + g.rarely(g.pick(kind, f"{kind}/{name}"), "other", f"other/{name}"))


def destinations(body, server):
    """The targets that can receive traffic. The names of a chain's nodes are opaque."""
    chain = body["Chain"]

    def targets(name):
        node = chain["Nodes"][name]
        if resolver := node.get("Resolver"):
            ids = [resolver["Target"], *(resolver.get("Failover") or {}).get("Targets", [])]
            return {f"{one['Service']}/{one.get('ServiceSubset', '')}"
                    for one in map(chain["Targets"].get, ids)}
        splits = [split for split in node.get("Splits") or [] if split.get("Weight")]
        edges = (node.get("Routes") or []) + splits
        return set().union(*(targets(edge["NextNode"]) for edge in edges))

    return {"ServiceName": chain["ServiceName"], "Protocol": chain["Protocol"],
            "Targets": sorted(targets(chain["StartNode"]))}


def chain(g):
    service = g.choice(SERVICES)

    def state(consul, _):
        defaults = consul.read(f"/v1/config/service-defaults/{service}")
        return "defaults without a protocol" if defaults and not defaults.get("Protocol") else ""

    return Op("GET", f"/v1/discovery-chain/{service}", normalize=destinations, watch=False, state=state)


def examples():
    """Consul accepts few random routers and splitters, because their services must use HTTP."""
    routes = [{"Match": {"HTTP": {"PathPrefix": "/a", "Methods": ["GET", "put"]}},
               "Destination": {"ServiceSubset": "v2", "PrefixRewrite": "/", "RequestTimeout": "5s",
                               "NumRetries": 2, "RetryOnStatusCodes": [503]}},
              {"Match": {"HTTP": {"Header": [{"Name": "x", "Exact": "1"}],
                                  "QueryParam": [{"Name": "q", "Present": True}]}}, "Destination": {}}]
    entries = {"service-defaults": {"Protocol": "http"}, "service-resolver": {"Subsets": SUBSETS},
               "service-splitter": {"Splits": [{"Weight": 33.33, "ServiceSubset": "v1"}, {"Weight": 66.67}]},
               "service-router": {"Routes": routes}}
    for kind, rest in entries.items():
        yield Op("PUT", "/v1/config", {"Kind": kind, "Name": "example", **rest}, MANAGEMENT)
        yield Op("GET", f"/v1/config/{kind}/example", token=MANAGEMENT)
    yield Op("GET", "/v1/discovery-chain/example", token=MANAGEMENT, normalize=destinations)
    for kind in reversed(entries):
        yield Op("DELETE", f"/v1/config/{kind}/example", token=MANAGEMENT)


OPERATIONS = {put: 50, delete: 8, read: 32, chain: 10}
