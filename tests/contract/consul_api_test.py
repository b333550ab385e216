#!/usr/bin/env python3
"""Details of Consul's API that its Go client, consul-template, Prometheus and Terraform depend on."""

from cases import Suite, b64, blocks, delete, dig, get, post, put, soon, story
from loopback_site import Host
from patterns import ABSENT, Keep, Text

REGISTER = "agent/service/register"
FIRST_ID, SECOND_ID = "11111111-2222-4333-8444-555555555555", "21111111-2222-4333-8444-555555555555"
PROXY = {
    "DestinationServiceName": "web", "LocalServicePort": 80, "Mode": "direct",
    "Config": {"envoy_key": [1, {"nested": False}]}, "MeshGateway": {"Mode": "local"},
    "Expose": {"Checks": True, "Paths": [{"Path": "/metrics", "ListenerPort": 21500, "LocalPathPort": 80}]},
    "Upstreams": [{"DestinationType": "prepared_query", "DestinationName": "db", "LocalBindPort": 9191,
                   "Config": {"connect_timeout_ms": 1000}}],
}


def external(name, **fields):
    return {"Node": name, "Address": "192.0.2.1", **fields}


def coordinate(x):
    return {"Vec": [x, 0, 0, 0, 0, 0, 0, 0], "Error": 1.5, "Adjustment": 0, "Height": 0.5}


def place(name, x):
    return story("", put("", "catalog/register", external(name, Service={"Service": "placed"})),
                 put("", "coordinate/update", {"Node": name, "Coord": coordinate(x)}))


def gateway(kind):
    listener = {"Name": "tls", "Port": 443, "TLS": {"Certificates": [{"Kind": kind, "Name": "later"}]}}
    return {"Kind": "api-gateway", "Name": "edge", "Listeners": [listener]}


NODES = [
    get("agents have Consul's tagged addresses and segment", "catalog/nodes?filter=Node==s",
        [{"ID": Keep("server_id"), "Address": Keep("ip"), "Meta": {"consul-network-segment": ""},
          "TaggedAddresses": {"lan_ipv4": "@ip", "wan_ipv4": "@ip"}}]),
    story("an external node without an ID has none",
          put("", "catalog/register", external("far", Service={"Service": "db", "Port": 1}, Check={
              "CheckID": "up", "ServiceID": "db", "Definition": {"TCP": "127.0.0.1:1"}})),
          get("", "catalog/node/far", {"Node": {"ID": ""}}), get("", "catalog/service/db", [{"ID": ""}])),
    get("a check's type follows from its definition", "health/node/far", [{"Type": "tcp"}]),
    *[story("its ID can be replaced without losing services or checks",
            put("", "catalog/register", external("far", ID=node_id)),
            get("", "health/service/db", [{"Node": {"ID": node_id}, "Checks": [{"CheckID": "up"}]}]))
      for node_id in (FIRST_ID, SECOND_ID)],
    story("a token for the node alone",
          put("", "acl/policy", {"Name": "no-db", "Rules": 'service "db" { policy = "deny" }'}),
          put("", "acl/token", {"Policies": [{"Name": "no-db"}]}, {"SecretID": Keep("no_db")})),
    *[put("a new ID does not bypass service:write", "catalog/register", external("far", ID=node_id, **rows),
          Text("service:write"), 403, token="@no_db")
      for node_id in (SECOND_ID, FIRST_ID)
      for rows in ({"Check": {"CheckID": "up", "ServiceID": "db", "Status": "passing"}},
                   {"Service": {"ID": "db", "Service": "other"}})],
    put("an agent's ID cannot be replaced", "catalog/register", external("s", ID=FIRST_ID), status=409),
    put("an agent's ID cannot be taken", "catalog/register", external("far", ID="@server_id"), status=409),
    story("external nodes have coordinates", place("x", 1), place("y", 5), place("z", 2),
          put("", "catalog/register", external("x", NodeMeta={"rack": "1"})),
          get("", "coordinate/node/x", [{"Node": "x", "Coord": coordinate(1)}]),
          get("", "catalog/service/placed?near=y", [{"Node": name} for name in "yzx"])),
    put("an invalid coordinate", "coordinate/update", {"Node": "x", "Coord": {"Vec": [1]}}, status=400),
    *[put(f"no coordinate for {name}", "coordinate/update", {"Node": name, "Coord": coordinate(1)},
          status=status) for name, status in (("s", 400), ("unknown", 404))],
]
SERVERS = [
    get("the servers are the service consul", "catalog/service/consul?dc=dc1",
        [{"Node": "s", "ServiceID": "consul", "ServicePort": Keep("rpc")}]),
    get("", "status/leader", Text(":@rpc$")),
    soon(get("", "health/service/consul?passing", [{"Checks": [{"CheckID": "serfHealth"}]}])),
    get("", "catalog/services", {"consul": []}),
    get("", "catalog/services?registered", {"consul": ABSENT}),
    get("", "catalog/node/s", {"Services": {"consul": {"Port": "@rpc"}}}),
    story("it is listed in order of ID",
          put("", "catalog/register", external("s", SkipNodeUpdate=True, Service={"Service": "web"})),
          get("", "catalog/node-services/s", {"Services": [{"ID": "consul"}, {"ID": "web"}]}),
          put("", "catalog/deregister", {"Node": "s", "ServiceID": "web"})),
    dig("", "consul.service.mesh", ["@ip"]),
    dig("it has no mesh address", "consul.mesh", [], "NXDOMAIN"),
    blocks("a server's health wakes its watchers", "health/service/consul?passing",
           [put("", "catalog/register", external("s", SkipNodeUpdate=True, Check={"CheckID": "down"}))], []),
]
PROXIES = [
    *[story(f"a {kind} reads back", put("", REGISTER, {"Name": kind, "Kind": kind, "Proxy": proxy}),
            get("", f"agent/service/{kind}", {"Kind": kind, "Proxy": proxy}),
            soon(get("", f"catalog/service/{kind}", [{"ServiceKind": kind, "ServiceProxy": proxy}])))
      for kind, proxy in (("connect-proxy", PROXY), ("mesh-gateway", {"Config": {"foo": "bar"}}))],
    story("so does a catalog registration",
          put("", "catalog/register", external("far", Service={"Service": "p", "Proxy": PROXY})),
          get("", "health/service/p", [{"Service": {"Proxy": PROXY}}])),
    story("snake_case is converted, and a mistyped value is not passed on to readers",
          put("", REGISTER, {"name": "snake", "proxy": {"mesh_gateway": {"mode": "remote"}, "expose": 7}}),
          get("", "agent/service/snake", {"Proxy": {"MeshGateway": {"Mode": "remote"}, "Expose": ABSENT}})),
    story("the agent lists a sidecar",
          put("", REGISTER, {"Name": "shop", "Port": 80, "Tags": ["v1"],
                             "Connect": {"SidecarService": {"Proxy": {"Config": {"a": 1}}}}}),
          get("", "agent/services", {"shop-sidecar-proxy": {
              "Kind": "connect-proxy", "Port": 21000, "Tags": ["v1"],
              "Proxy": {"DestinationServiceID": "shop", "LocalServicePort": 80, "Config": {"a": 1}}}})),
    story("discovery omits it, because nothing listens there",
          get("", "health/service/shop-sidecar-proxy", []), get("", "health/connect/shop", [])),
    story("it can be deregistered alone", put("", "agent/service/deregister/shop-sidecar-proxy"),
          get("", "agent/services", {"shop": dict, "shop-sidecar-proxy": ABSENT})),
]
UNTYPED = {"Upstreams": [{"DestinationName": "db", "LocalBindPort": 9192}]}
EMPTY_FIELDS = [
    put("", "catalog/register", external("bare", Service={"Service": "untyped", "Proxy": UNTYPED},
                                         Check={"CheckID": "nameless"})),
    get("the catalog adds no upstream type", "catalog/service/untyped",
        [{"ServiceProxy": {"Upstreams": [{"DestinationType": ""}]}}]),
    story("an agent does", put("", REGISTER, {"Name": "typed", "Proxy": UNTYPED}),
          get("", "agent/service/typed", {"Proxy": {"Upstreams": [{"DestinationType": "service"}]}})),
    get("a check gets no name", "health/node/bare", [{"CheckID": "nameless", "Name": ""}]),
    put("a transaction returns null for empty collections", "txn",
        [{"Node": {"Verb": "get", "Node": {"Node": "bare"}}},
         {"Service": {"Verb": "get", "Node": "bare", "Service": {"ID": "untyped"}}},
         {"Check": {"Verb": "get", "Check": {"Node": "bare", "CheckID": "nameless"}}}],
        {"Results": [{"Node": {"Address": "192.0.2.1", "TaggedAddresses": None, "Meta": None}},
                     {"Service": {"Tags": None, "Meta": None}},
                     {"Check": {"Name": "", "ServiceTags": None}}]}),
    story("an ingress service without hosts",
          put("", "config", {"Kind": "ingress-gateway", "Name": "door",
                             "Listeners": [{"Port": 8081, "Services": [{"Name": "untyped"}]}]}),
          get("", "catalog/gateway-services/door", [{"Port": 8081, "Hosts": ABSENT}])),
]
AGENT = [
    get("DebugConfig has addresses and ports", "agent/self", {
        "Member": {"Addr": Keep("own"), "Port": Keep("gossip")},
        "DebugConfig": {"SerfAdvertiseAddrLAN": "tcp://@own:@gossip", "HTTPPort": lambda port: port > 0,
                        "HTTPSPort": -1, "DNSAddrs": [Text("^tcp://"), Text("^udp://")]}}),
    get("the build tag has Consul's version and form, which Nomad checks", "agent/self", {
        "Config": {"Version": Keep("version")},
        "Member": {"Tags": {"meshd_version": Keep("release"), "build": "@version:meshd-@release"}}}),
    put("joining a member succeeds", "agent/join/@own:@gossip"),
    put("joining it on another port fails", "agent/join/@own:9", status=500),
    *[story(f"a gossip key of {size} bytes", post("", "operator/keyring", {"Key": b64("k" * size)}),
            put("", "operator/keyring", {"Key": b64("k" * size)}),
            soon(get("", "operator/keyring", [{"PrimaryKeys": {b64("k" * size): 2}}]))) for size in (16, 24)],
    post("a gossip key of another size", "operator/keyring", {"Key": b64("k" * 8)}, status=400),
    *[get("", path, [], headers={"x-consul-index": str})
      for path in ("peerings", "exported-services", "imported-services")],
]
ERRORS = [
    put("a lock without a session", "txn", [{"KV": {"Verb": "lock", "Key": "a"}}],
        {"Errors": [{"What": Text("missing session")}]}, 409),
    get("", "connect/intentions/hello", Text("UUID"), 400),
    get("", f"connect/intentions/{FIRST_ID}", status=404),
    put("an invalid TTL", REGISTER, {"Name": "a", "Check": {"TTL": "nope"}}, Text("invalid duration"), 400),
    put("in allow mode an unknown token is anonymous", "kv/a", "1", True, token="unknown"),
    get("except where a rule is required", "acl/tokens", Text("ACL not found"), 403, token="unknown"),
    put("naming a future inline certificate requires a rule", "config", gateway("inline-certificate"),
        Text("mesh:write"), 403, token="anonymous"),
    put("naming the host's files does not", "config", gateway(""), True, token="anonymous"),
    put("a gateway may precede its certificate", "config", gateway("inline-certificate"), True),
    *[story(f"a deleted {kind} is 'ACL not found'", put("", f"acl/{kind}", body, {key: Keep("id")}),
            delete("", f"acl/{kind}/@id"), get("", f"acl/{kind}/@id", Text("ACL not found"), 404))
      for kind, body, key in (("policy", {"Name": "p"}, "ID"), ("token", {}, "AccessorID"))],
]

with Suite() as suite:
    server = Host(suite, "s", 1).be_first("allow")
    agent = Host(suite, "a", 2).join(server)
    suite.run(agent.holding("@root"), [*NODES, *SERVERS, *PROXIES, *EMPTY_FIELDS, *AGENT, *ERRORS])
