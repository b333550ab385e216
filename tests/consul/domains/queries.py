"""Prepared queries and templates."""

from domains.catalog import TAGS, any_case
from operations import MANAGEMENT, SERVICE_READER, SERVICES, Op, isolated

WEIGHT = 0.6
NAMES = ["find", "find-db", "geo-"]
LOOKUPS = [*NAMES, "geo-web", "geo-db", "other"]


def rules(g):
    return g.rules("query", NAMES, ["", "find"])


def reset(server):
    for query in server.api("GET", "/v1/query"):
        server.api("DELETE", f"/v1/query/{query['ID']}")


def definition(g):
    tags = [g.pick("", "", "!") + any_case(g, tag) for tag in g.sample(TAGS, g.pick(0, 1, 2))]
    service = {"Service": g.choice(SERVICES),
               **g.some(0.25, Tags=tags, OnlyPassing=True, IgnoreCheckIDs=["disk", "ttl-1"]),
               **g.some(0.1, NodeMeta={"rack": "1"}, ServiceMeta={"version": "1"}, Near="_agent",
                        Failover={"NearestN": 1})}
    body = {"Name": g.choice(NAMES), "Service": service, **g.some(0.3, DNS={"TTL": g.pick("10s", "1m")})}
    if body["Name"] == "geo-":
        body["Template"] = {"Type": "name_prefix_match", **g.some(Regexp="^geo-(.*)$", RemoveEmptyTags=True)}
        service["Service"] = g.pick("${name.suffix}", "${name.suffix}", "${match(1)}", "${name.full}", "web")
    elif g.chance(0.15):
        body.update(Name="", Session=g.known("session"))
    return body


def unusual_fields(g):
    return g.pick(
        {"Name": "11111111-2222-3333-4444-555555555555"}, {"Session": "x"},
        {"Name": "", "Template": {}},
        {"Service": g.pick({}, {"Service": "web", "Failover": {"NearestN": -1}}, {"Service": "${"},
                           {"Service": "web", "NodeMeta": {"a b": "v"}})},
        {"DNS": {"TTL": g.pick("x", "-1s", "0s", "")}}, {"Unknown": 1},
        {"Template": g.pick({"Type": "other"}, {"Type": "name_prefix_match", "Regexp": "("})})


def create(g):
    query = g.new("query")
    body = {**definition(g), **g.rarely({}, unusual_fields(g), probability=0.2)}
    return Op("POST", "/v1/query", g.rarely(body, "", "{", probability=0.02), creates={"ID": query},
              repair=(Op("DELETE", f"/v1/query/{query}"),))


def create_in_another_case(g):
    query = g.new("capitalized-query")
    body = {"Name": "Find", "Service": {"Service": "web"}}
    return isolated(Op("POST", "/v1/query", body, MANAGEMENT, {"ID": query}),
                    Op("GET", "/v1/query/Find/explain"), Op("DELETE", f"/v1/query/{query}", token=MANAGEMENT))


def naming(path):
    return lambda _, meshd: "unnamed" if (meshd.read(path) or [{}])[0].get("Name") == "" else ""


def update(g):
    path = f"/v1/query/{g.known('query')}"
    return Op("PUT", path, definition(g), repair=(Op("DELETE", path),), state=naming(path))


def delete(g):
    path = f"/v1/query/{g.known('query')}"
    return Op("DELETE", path, repair=(Op("DELETE", path),), state=naming(path))


def reader(g):
    """read_as_acl_writer covers the other tokens."""
    token = g.token()
    return MANAGEMENT if token in g.acl_writers else token


def read_as_acl_writer(g):
    query = g.new("private-query")
    body = {"Name": "private", "Service": {"Service": "web"}}
    return isolated(Op("POST", "/v1/query", body, MANAGEMENT, {"ID": query}),
                    Op("GET", "/v1/query/private/explain", token=g.choice(g.acl_writers or [MANAGEMENT])),
                    Op("DELETE", f"/v1/query/{query}", token=MANAGEMENT))


def read(g):
    path = g.pick("/v1/query", f"/v1/query/{g.rarely(g.known('query'), 'find')}")
    return Op("GET", path, token=reader(g), unordered=("body",))


def lookup(g):
    return g.pick(g.known("query"), *[any_case(g, g.choice(LOOKUPS))] * 2)


def count_nodes(body, _):
    """The order is random, so a limit selects arbitrary instances."""
    return {**body, "Nodes": len(body["Nodes"] or [])}


def execute(g):
    path = f"/v1/query/{lookup(g)}/execute"
    if g.chance(0.2):
        return Op("GET", f"{path}?limit={g.pick(0, 1, 2, 'x')}", normalize=count_nodes, watch=False)
    return Op("GET", path + g.rarely("", "?near=_agent", "?stale"), unordered=("body.Nodes",), watch=False)


def explain(g):
    path = f"/v1/query/{lookup(g)}"
    return Op("GET", f"{path}/explain", token=reader(g), watch=False, state=naming(path))


def examples():
    path, session = "/v1/query/<query-999>", "<query-session>"
    query = {"Session": session, "Service": {"Service": "web"}}
    return [Op("PUT", "/v1/session/create", {}, MANAGEMENT, {"ID": session}),
            Op("POST", "/v1/query", query, MANAGEMENT, {"ID": "<query-999>"}),
            Op("GET", path, token=SERVICE_READER),
            Op("DELETE", path, token=SERVICE_READER, state=naming(path)),
            Op("PUT", f"/v1/session/destroy/{session}", token=MANAGEMENT)]


OPERATIONS = {create: 22, create_in_another_case: 1, update: 8, delete: 6, read: 16, execute: 36, explain: 12,
              read_as_acl_writer: 1}
