#!/usr/bin/env python3
"""Prepared queries: definitions, templates, and their answers by HTTP and DNS."""

from cases import Suite, blocks, delete, dig, get, post, put, story
from patterns import UUID, All, AnyOrder, Has, Keep, Text, nothing

FULL = {"Name": "main-db", "Service": {"Service": "db", "Tags": ["main"], "OnlyPassing": True, "Near": "_agent",
                                       "Failover": {"NearestN": 2, "Datacenters": ["dc2"]}}, "DNS": {"TTL": "10s"}}
GO_CLIENT = {"ID": "", "Name": "go", "Session": "", "Token": "", "DNS": {"TTL": ""}, "Template": {"Type": "", "Regexp": "", "RemoveEmptyTags": False},
             "Service": {"Service": "db", "SamenessGroup": "", "Namespace": "", "Near": "", "IgnoreCheckIDs": None, "OnlyPassing": False,
                         "Failover": {"NearestN": 0, "Datacenters": None, "Targets": None}, "Tags": None, "NodeMeta": None,
                         "ServiceMeta": None, "Connect": False}}


def instance(number, status, tags, **more):
    return put(f"db on d{number} is {status}", "catalog/register",
               {"Node": f"d{number}", "Address": f"10.0.0.{number}", "NodeMeta": {"rack": f"r{number % 2}"},
                "Service": {"Service": "db", "Port": 5000 + number, "Tags": tags, "Meta": {"shard": str(number)}, **more},
                "Check": {"CheckID": "up", "Name": "up", "Status": status, "ServiceID": "db"}})


def nodes(*numbers):
    return {"Nodes": AnyOrder(*[{"Node": {"Node": f"d{number}"}} for number in numbers])}


def selects(selection, *numbers):
    return story(f"{selection} selects {numbers}", post("", "query", {"Name": "pick", "Service": {"Service": "db", **selection}}, {"ID": Keep("pick")}),
                 get("", "query/@pick/execute", nodes(*numbers)), delete("", "query/@pick"))


def template(name, selection, **more):
    return post(f"the template '{name}' is made", "query", {"Name": name, "Template": {"Type": "name_prefix_match", **more}, "Service": selection})


DEFINITIONS = [
    instance(1, "passing", ["main"]), instance(2, "warning", ["main", "old"]), instance(3, "critical", ["main"]),
    instance(4, "passing", ["copy"], Connect={"Native": True}),
    get("", "query", []),
    post("a query is made", "query", FULL, {"ID": All(UUID, Keep("id"))}),
    get("", "query/@id", [{**FULL, "ID": "@id", "Session": "", "Token": ""}]),
    get("", "query", [{"ID": "@id"}]),
    *[get("", f"query/{name}/execute", {"Service": "db", "DNS": {"TTL": "10s"}, "Datacenter": "dc1", "Failovers": 0,
                                       "Nodes": [{"Node": {"Node": "d1"}, "Service": {"Port": 5001}, "Checks": [{"CheckID": "up"}]}]})
      for name in ("@id", "main-db", "MAIN-DB")],
    get("", "query/none/execute", Text("Query not found"), 404),
    get("", "query/00000000-1111-2222-3333-444444444444", status=404),
    post("all fields of the Go client are taken", "query", GO_CLIENT),
    get("", "query/go/execute?limit=2", {"Nodes": [dict, dict]}),
    get("", "query/go/execute?connect=true", nodes(4)),
    get("", "query/go/execute?near=d2", {"Nodes": [{"Node": {"Node": "d2"}}, dict, dict]}),
    selects({}, 1, 2, 4),
    selects({"OnlyPassing": True}, 1, 4),
    selects({"Tags": ["main", "!old"]}, 1),
    selects({"Tags": ["MAIN"]}, 1, 2),
    selects({"IgnoreCheckIDs": ["up"]}, 1, 2, 3, 4),
    story("an ignored check is still reported",
          post("", "query", {"Name": "pick", "Service": {"Service": "db", "Tags": ["old"], "IgnoreCheckIDs": ["up"]}}, {"ID": Keep("pick")}),
          get("", "query/@pick/execute", {"Nodes": [{"Checks": [{"CheckID": "up", "Status": "warning"}]}]}), delete("", "query/@pick")),
    selects({"NodeMeta": {"rack": "r0"}}, 2, 4),
    selects({"ServiceMeta": {"shard": "2"}}, 2),
    selects({"Connect": True}, 4),
    selects({"Service": "none"}),
    post("a name is taken once", "query", FULL, Text("main-db"), 409),
    post("a query needs a service", "query", {"Name": "empty"}, Text("Service"), 400),
    post("a TTL is a duration", "query", {"Name": "a", "Service": {"Service": "db"}, "DNS": {"TTL": "long"}}, Text("TTL"), 400),
    blocks("a change wakes", "query/@id", [put("", "query/@id", {**FULL, "ID": "@id", "DNS": {"TTL": "7s"}})], [{"DNS": {"TTL": "7s"}}]),
    story("a query ends with its session", put("", "session/create", {}, {"ID": Keep("session")}),
          post("", "query", {"Name": "brief", "Session": "@session", "Service": {"Service": "db"}}), get("", "query/brief/execute"),
          put("", "session/destroy/@session"), get("", "query/brief/execute", status=404)),
]

NAMES = [
    dig("", "main-db.query.mesh", ["10.0.0.1"], ttls=[7]),
    dig("", "@id.query.mesh", ["10.0.0.1"]),
    dig("", "main-db.query.dc1.mesh SRV", [Text(r"^1 1 5001 d1\.node\.dc1\.mesh\.$")], additional=Has(Text(r"A 10\.0\.0\.1$"))),
    dig("", "_main-db._tcp.query.mesh SRV", [Text(" 5001 ")]),
    dig("", "go.query.mesh", AnyOrder("10.0.0.1", "10.0.0.2", "10.0.0.4"), ttls=[0, 0, 0]),
    dig("", "none.query.mesh", [], "NXDOMAIN"),
]

TEMPLATES = [
    template("geo-", {"Service": "${match(1)}", "Tags": ["${match(2)}"]}, Regexp="^geo-(.*?)(?:-([^-]+?))?$", RemoveEmptyTags=True),
    get("", "query/geo-db-copy/execute", nodes(4)),
    get("an empty tag is removed", "query/geo-db/execute", nodes(1, 2, 4)),
    get("", "query/geo-db-copy/explain", {"Query": {"Name": "geo-", "Service": {"Service": "db", "Tags": ["copy"]}, "Template": {"Type": "name_prefix_match"}}}),
    dig("", "geo-db-old.query.mesh", ["10.0.0.2"]),
    template("geo-db-shard", {"Service": "db", "ServiceMeta": {"shard": "${name.suffix}"}}),
    get("the longest prefix wins", "query/geo-db-shard4/execute", nodes(4)),
    template("vars.", {"Service": "${name.suffix}", "Tags": ["${name.full}", "${name.prefix}", "x${agent.segment}", "${match(7)}y"]}),
    get("", "query/vars.db/explain", {"Query": {"Service": {"Service": "db", "Tags": ["vars.db", "vars.", "x", "y"]}}}),
    template("", {"Service": "${name.full}"}),
    get("a template without a name takes the rest", "query/db/execute", nodes(1, 2, 4)),
    get("a query of the very name wins", "query/main-db/execute", nodes(1)),
    get("what it does not find is empty", "query/none/execute", {"Service": "none", "Nodes": nothing}),
    dig("and has no name", "none.query.mesh", [], "NXDOMAIN"),
    *[post(f"a template with {what} is refused", "query", {"Name": name, "Template": {"Type": "name_prefix_match", **more}, "Service": {"Service": service}}, status=status)
      for what, name, more, service, status in (("no name, as another", "", {}, "db", 409), ("another type", "a", {"Type": "exact"}, "db", 400),
                                                ("a faulty expression", "a", {"Regexp": "("}, "db", 400), ("an unknown variable", "a", {}, "${nope}", 400),
                                                ("an open brace", "a", {}, "${name.full", 400))],
    story("a query is deleted", delete("", "query/@id"), get("", "query/@id", status=404)),
]

with Suite() as suite:
    suite.run(suite.dev(), [*DEFINITIONS, *NAMES, *TEMPLATES])
