#!/usr/bin/env python3
"""Finding and registering services, and what holds for every request: headers, blocking, filters, errors."""

from cases import Suite, ask, blocks, delete, get, post, put, soon, story
from patterns import ABSENT, UUID, All, AnyOrder, Has, Keep, Names, Not, Text, nothing

QUERY_META = {"x-consul-index": Text(r"^[1-9]\d*$"), "x-consul-knownleader": "true", "x-consul-lastcontact": Text(r"^\d+$")}
REGISTER = "agent/service/register"
AUTOPILOT = "operator/autopilot/configuration"
ENTERPRISE = {"RedundancyZoneTag": "zone", "DisableUpgradeMigration": True, "UpgradeVersionTag": "build"}
WEB = {"ID": "web-1", "Name": "web", "Tags": ["v1", "blue"], "Address": "10.0.0.1", "Port": 80, "Meta": {"team": "shop"},
       "Weights": {"Passing": 10, "Warning": 2}, "TaggedAddresses": {"wan": {"Address": "198.51.100.1", "Port": 8080}},
       "Check": {"TTL": "10m", "Status": "passing", "Notes": "by hand"}}
FAR = {"Node": "far", "Address": "10.0.0.2", "NodeMeta": {"rack": "r2", "os": "bsd"}, "TaggedAddresses": {"wan": "198.51.100.2"},
       "Service": {"ID": "web-2", "Service": "web", "Tags": ["v2", "blue"], "Port": 81},
       "Check": {"CheckID": "far-web", "Name": "far web", "Status": "warning", "ServiceID": "web-2"}}


def instances(*ids):
    return AnyOrder(*[{"Service": {"ID": one}} for one in ids])


def filtered(expression, *ids):
    return get(f"filter {expression}", f"health/service/web?filter={expression.replace('=', '%3D')}", instances(*ids))


def status_of(check, status, **more):
    return get("", "agent/checks", {check: {"Status": status, **more}})


REGISTRATION = [
    put("a service is registered, and the body is empty", REGISTER, WEB, ""),
    put("a node of elsewhere is registered", "catalog/register", FAR, True),
    get("", "agent/services", {"web-1": {"ID": "web-1", "Service": "web", "Tags": ["v1", "blue"], "Port": 80, "Meta": {"team": "shop"},
                                        "Weights": WEB["Weights"], "EnableTagOverride": False, "Datacenter": "dc1"}}),
    get("", "agent/service/web-1", {"Service": "web", "ContentHash": str, "TaggedAddresses": WEB["TaggedAddresses"]}),
    get("", "agent/service/none", status=404),
    get("", "agent/checks", {"service:web-1": {"Node": "n1", "CheckID": "service:web-1", "Name": "Service 'web' check", "Type": "ttl",
                                              "ServiceID": "web-1", "ServiceName": "web", "ServiceTags": ["v1", "blue"]}}),
    story("names of fields may be in snake_case",
          put("", REGISTER, {"name": "snake", "port": 1, "enable_tag_override": True, "tagged_addresses": {"lan": {"address": "10.0.0.3"}},
                             "checks": [{"ttl": "10s", "deregister_critical_service_after": "1h30m"}, {"ttl": "1500ms"}]}),
          get("", "agent/service/snake", {"EnableTagOverride": True, "TaggedAddresses": {"lan": {"Address": "10.0.0.3"}}}),
          status_of("service:snake:2", "critical")),
    story("checks stay when a service is registered anew, unless they are to be replaced",
          put("", REGISTER, {"Name": "snake"}), status_of("service:snake:1", "critical"),
          put("", REGISTER + "?replace-existing-checks=true", {"Name": "snake"}), get("", "agent/checks", Names("service:web-1"))),
    put("what the Go client sends for nothing is nothing", REGISTER,
        {"Kind": "", "Name": "snake", "Tags": None, "Meta": None, "Check": None, "Checks": None, "Weights": None, "Proxy": None, "Connect": None}),
    put("an empty check is none", REGISTER, {"Name": "snake", "Check": {}}),
    story("a service is deregistered", put("", "agent/service/deregister/snake"), soon(get("", "catalog/service/snake", []))),
    story("an ID may have slashes", put("", REGISTER, {"ID": "shop/api", "Name": "api", "Check": {"TTL": "1h"}}),
          put("", "agent/check/pass/service:shop/api"), get("", "agent/service/shop/api", {"ID": "shop/api"}),
          put("", "agent/service/maintenance/shop/api?enable=true"), put("", "agent/service/deregister/shop/api")),
    story("also as %2F", put("", REGISTER, {"ID": "shop/api", "Name": "api"}), put("", "agent/service/deregister/shop%2Fapi")),
    put("an unknown service cannot be deregistered", "agent/service/deregister/none", status=404),
    put("a service needs a name", REGISTER, {"Port": 1}, status=400),
    put("a body has to be JSON", REGISTER, "{", status=400),
    put("a duration has to be one", REGISTER, {"Name": "x", "Check": {"TTL": "soon"}}, status=400),
    put("a check of the node is registered", "agent/check/register", {"ID": "disk", "Name": "Disk", "TTL": "10m"}),
    *[story(f"check/{verb}", put("", f"agent/check/{verb}/disk?note=it {verb}s"), status_of("disk", status, Output=f"it {verb}s"))
      for verb, status in (("warn", "warning"), ("fail", "critical"), ("pass", "passing"))],
    story("check/update", put("", "agent/check/update/disk", {"Status": "warning", "Output": "91%"}), status_of("disk", "warning", Output="91%")),
    put("check/update refuses another status", "agent/check/update/disk", {"Status": "fine"}, status=400),
    put("an unknown check cannot pass", "agent/check/pass/none", status=404),
    story("a check is deregistered", put("", "agent/check/deregister/disk"), get("", "agent/checks", Names("service:web-1"))),
    *[story(f"the health of a service that is {status} is {code}", put("", f"agent/check/{verb}/service:web-1"),
            get("", "agent/health/service/id/web-1", {"AggregatedStatus": status, "Service": {"ID": "web-1"}, "Checks": [dict]}, code),
            get("", "agent/health/service/name/web", [{"AggregatedStatus": status}], code),
            get("", "agent/health/service/name/web?format=text", status, code))
      for verb, status, code in (("warn", "warning", 429), ("fail", "critical", 503), ("pass", "passing", 200))],
    get("", "agent/health/service/id/web-1", headers={"x-consul-reason": "passing"}),
    get("", "agent/health/service/id/none", {"AggregatedStatus": "critical", "Service": None}, 404,
        headers={"x-consul-reason": "ServiceId none not found"}),
    get("", "agent/health/service/name/none", [], 404),
    get("", "agent/health/service/name/none?format=text", "ServiceName none Not Found", 404),
    get("a line break does not reach the headers", "agent/health/service/id/a%0D%0AX-Added:1", status=404,
        headers={"x-added": ABSENT}),
    story("a failing check stays critical when its service is registered again", put("", "agent/check/fail/service:web-1"),
          put("", REGISTER, WEB), status_of("service:web-1", "critical"), put("", "agent/check/pass/service:web-1")),
    story("maintenance has Consul's default reason", put("", "agent/maintenance?enable=true"),
          status_of("_node_maintenance", "critical", Notes=Text("^Maintenance mode is enabled for this node, but")),
          put("", "agent/maintenance?enable=false")),
    *[story(f"{path} is a critical check", put("", f"{path}?enable=true&reason=disk"), status_of(check, "critical", Notes="disk"),
            soon(get("", "health/service/web?passing", [])), put("", f"{path}?enable=false"), get("", "agent/checks", {check: ABSENT}),
            soon(get("", "health/service/web?passing", instances("web-1"))))
      for path, check in (("agent/service/maintenance/web-1", "_service_maintenance:web-1"), ("agent/maintenance", "_node_maintenance"))],
    put("maintenance needs enable", "agent/maintenance", status=400),
]

DISCOVERY = [
    get("", "agent/self", {"Config": {"Datacenter": "dc1", "NodeName": "n1", "NodeID": UUID, "Server": True, "Version": Text(r"^\d+\.\d+\.\d+")},
                           "Member": {"Name": "n1", "Addr": "127.0.0.1"}, "DebugConfig": dict, "Meta": dict, "Stats": dict}),
    get("", "agent/members", [{"Name": "n1", "Addr": "127.0.0.1", "Port": int, "Status": 1, "Tags": {"dc": "dc1", "role": "consul"}}]),
    get("", "catalog/datacenters", ["dc1"]),
    get("", "catalog/nodes", [{"Node": "far", "Address": "10.0.0.2", "Datacenter": "dc1", "Meta": FAR["NodeMeta"]}, {"Node": "n1", "ID": UUID}]),
    get("", "catalog/services", {"web": AnyOrder("v1", "v2", "blue")}),
    get("", "catalog/service/web?tag=v1", [{"Node": "n1", "Address": "127.0.0.1", "ServiceID": "web-1", "ServiceName": "web", "ServicePort": 80,
                                          "ServiceAddress": "10.0.0.1", "ServiceMeta": {"team": "shop"}, "ServiceWeights": WEB["Weights"],
                                          "ServiceTaggedAddresses": WEB["TaggedAddresses"], "NodeMeta": dict, "ModifyIndex": int}]),
    get("", "catalog/service/none", []),
    get("", "catalog/node/far", {"Node": {"TaggedAddresses": FAR["TaggedAddresses"]}, "Services": {"web-2": {"Service": "web", "Port": 81}}}),
    get("", "catalog/node/none", None),
    get("", "catalog/node-services/far", {"Node": {"Node": "far"}, "Services": [{"ID": "web-2"}]}),
    get("", "health/service/web?tag=v1", [{"Node": {"Node": "n1"}, "Checks": AnyOrder({"CheckID": "serfHealth"}, {"Notes": "by hand"})}]),
    get("", "health/service/WEB", instances("web-1", "web-2")),
    get("", "health/checks/web", AnyOrder({"CheckID": "far-web", "ServiceName": "web", "ServiceTags": ["v2", "blue"]}, {"Node": "n1"})),
    get("", "health/node/far", [{"CheckID": "far-web"}]),
    get("", "health/node/none", []),
    get("", "health/state/warning", [{"CheckID": "far-web"}]),
    get("", "health/state/unknown", []),
    get("a node-meta without a value selects an empty one", "catalog/nodes?node-meta=consul-network-segment", [{"Node": "n1"}]),
    get("", "health/state/any", lambda checks: len(checks) == 3),
    get("", "status/leader", Text(r"^127\.0\.0\.1:\d+$")),
    get("", "status/peers", [Text(r"^127\.0\.0\.1:\d+$")]),
]

PARAMETERS = [
    *[get(f"{path} has the three headers", path, headers=QUERY_META) for path in (
        "catalog/nodes", "catalog/services", "catalog/service/none", "catalog/node/none", "health/service/none", "health/checks/none",
        "health/node/none", "health/state/critical", "session/list", "coordinate/nodes", "query", "connect/intentions",
        "config/service-defaults", "connect/ca/roots", "health/connect/none", "discovery-chain/web")],
    *[get("", f"health/service/web?{words}", instances(*ids)) for words, *ids in (
        ("stale", "web-1", "web-2"), ("consistent", "web-1", "web-2"), ("dc=dc1", "web-1", "web-2"), ("dc=", "web-1", "web-2"),
        ("tag=blue", "web-1", "web-2"), ("tag=blue&tag=v2", "web-2"), ("tag=v1&tag=v2",), ("passing", "web-1"), ("passing=1", "web-1"),
        ("passing=true", "web-1"), ("passing=false", "web-1", "web-2"), ("node-meta=rack:r2", "web-2"),
        ("node-meta=rack:r2&node-meta=os:linux",), ("unknown=1", "web-1", "web-2"))],
    get("", "health/service/web?passing=maybe", status=400),
    get("", "health/service/web?stale&consistent", status=400),
    get("", "health/service/web?cached", instances("web-1", "web-2"), headers={"x-cache": Text("^(HIT|MISS)$")}),
    get("", "health/service/web?near=_agent", [{"Node": {"Node": "n1"}}, {"Node": {"Node": "far"}}]),
    get("", "catalog/nodes?node-meta=os:bsd", [{"Node": "far"}]),
    get("", "catalog/services?node-meta=os:bsd", {"web": AnyOrder("v2", "blue")}),
    get("", "catalog/nodes?dc=mars", Text("No path to datacenter"), 500),
    filtered('Service.Port == 80', "web-1"),
    filtered('Service.ID != "web-1"', "web-2"),
    filtered('"v2" in Service.Tags', "web-2"),
    filtered('v2 not in Service.Tags', "web-1"),
    filtered('Service.Tags contains "v1"', "web-1"),
    filtered('Service.Tags not contains "v1"', "web-2"),
    filtered('Node.Node matches "^f.r$"', "web-2"),
    filtered('Node.Node not matches `^f`', "web-1"),
    filtered('Service.Meta is empty', "web-2"),
    filtered('Service.Meta is not empty', "web-1"),
    filtered('team in Service.Meta', "web-1"),
    filtered('Service.Meta["team"] == shop', "web-1"),
    filtered('Checks.Status == warning', "web-2"),
    filtered('Service.Port == 80 or Service.Port == 81 and Node.Node == none', "web-1"),
    filtered('not (Service.Port == 80 or Node.Meta.rack == r2)'),
    *[filtered(f"Service.{empty}", "web-1", "web-2") for empty in ('Kind == ""', "Connect.Native == false", "Proxy.LocalServicePort == 0", 'Namespace != a')],
    filtered('Service.Kind != ""'),
    filtered('Service.Meta.none == ""'),
    get("", "health/service/web?filter=Nope is empty", Text('Selector "Nope" is not valid'), 400),
    get("", "health/service/web?filter=Service.Tag is empty", Text("did you mean Tags"), 400),
    get("", "agent/services?filter=v2 in Tags", {}),
    get("", "agent/checks?filter=Status != passing", {}),
    get("", "catalog/nodes?filter=rack in Meta", [{"Node": "far"}]),
    get("", "catalog/services?filter=v1 in ServiceTags", {"web": AnyOrder("v1", "blue")}),
    get("", "catalog/service/web?filter=v2 in ServiceTags", [{"Node": "far"}]),
    post("a wrong method is told the right ones", "catalog/nodes", status=405, headers={"allow": Text("GET")}),
    get("a write is not done by GET", "agent/check/pass/service:web-1", status=405, headers={"allow": Text("PUT")}),
    ask("", "OPTIONS", "kv/a", headers={"allow": Text("GET", "PUT", "DELETE")}),
    get("", "no/such/path", status=404),
    *[get(f"{path} is not offered, and says so", path, Text(r"\w+ \w+"), 501) for path in ("namespaces", "partitions")],
    get("", "catalog/nodes?ns=other", status=400),
    get("nor by a header", "catalog/nodes", status=400, send={"X-Consul-Namespace": "other"}),
    get("", "discovery-chain/web?compile-dc=mars", Text("No path to datacenter"), 500),
    delete("", "connect/intentions/exact?source=a&destination=b&dc=mars", Text("No path to datacenter"), 500),
    story("an empty choice is none", put("", "catalog/register", {"Node": "go", "Address": "10.0.0.9", "Check": {"Name": "c", "Status": ""}}),
          get("", "health/node/go", [{"Status": "critical"}]), put("", "catalog/deregister", {"Node": "go"})),
]


def pretty_is_indented(agent):
    plain, pretty = (agent.http.call("GET", f"/v1/catalog/nodes{query}")[2].decode() for query in ("", "?pretty"))
    return agent.require([Not(Text(r"\n +")), Text(r"\n +")], [plain, pretty])


BLOCKING = [
    *[blocks(f"{path} wakes for its own object alone", path,
             [put("", REGISTER, {"Name": "other", "Port": port}), soon(get("", "catalog/service/other", [{"ServicePort": port}])),
              put("", "kv/other", str(port)), put("", REGISTER, {**WEB, "Port": port})], want, by=by)
      for path, port, want, by in (("health/service/web?tag=v1", 82, [{"Service": {"Port": 82}}], "index"),
                                   ("catalog/service/web?tag=v1&stale", 83, [{"ServicePort": 83}], "index"),
                                   ("health/service/web?tag=v1&cached", 84, [{"Service": {"Port": 84}}], "index"),
                                   ("agent/service/web-1", 85, {"Port": 85}, "hash"))],
    blocks("a service that is not there yet can be waited for", "health/service/late", [put("", REGISTER, {"Name": "late"})], instances("late")),
    blocks("the last instance that goes wakes", "health/service/late", [put("", "agent/service/deregister/late")], []),
    blocks("a check that fails wakes", "health/state/critical", [put("", "agent/check/fail/service:web-1")], [{"ServiceID": "web-1"}]),
    blocks("a new name wakes the list", "catalog/services", [put("", REGISTER, {"Name": "new"})], {"new": []}),
    story("when the wait is over the index is the same", get("", "health/service/web", headers={"x-consul-index": Keep("index")}),
          get("", "health/service/web?index=@index&wait=50ms", headers={"x-consul-index": "@index"})),
    *[get(f"wait={wait} is understood", f"health/service/web?index=1&wait={wait}") for wait in ("10s", "1500ms", "1m0s", "2h")],
    get("index 0 does not wait", "health/service/web?index=0&wait=10m"),
    get("an index of the future gets the true one", "health/service/web?index=99999999&wait=50ms", headers={"x-consul-index": "@index"}),
    get("", "health/service/web?index=1&wait=soon", status=400),
    get("", "health/service/web?index=x", status=400),
]

CATALOG = [
    story("a node without an agent may have slashes in its name",
          put("", "catalog/register", {"Node": "redis/one", "Address": "127.0.1.1", "Check": {"Name": "up", "Status": "passing"}}),
          get("", "catalog/node/redis/one", {"Node": {"Node": "redis/one"}}), get("", "health/node/redis/one", [{"Name": "up"}]),
          get("", "catalog/node-services/redis%2Fone", {"Node": {"Node": "redis/one"}}), put("", "catalog/deregister", {"Node": "redis/one"})),
    *[put(f"but not be named {name}", "catalog/register", {"Node": name, "Address": "127.0.1.1"}, Text("^Node: "), 400)
      for name in ("Peer/west/db", "a/../b", "/a", "a/")],
    story("SkipNodeUpdate leaves the node", put("", "catalog/register", {"Node": "far", "Address": "10.9.9.9", "SkipNodeUpdate": True, "Checks": [
        {"CheckID": "ping", "Name": "ping", "Status": "passing", "Definition": {"HTTP": "http://10.0.0.2/", "Interval": "10s", "Timeout": "5s"}}]}),
        get("", "catalog/node/far", {"Node": {"Address": "10.0.0.2"}})),
    get("the definition of a check is kept for who runs it", "health/node/far",
        Has({"CheckID": "ping", "Definition": {"HTTP": "http://10.0.0.2/", "Interval": "10s", "Timeout": "5s"}})),
    story("a check goes", put("", "catalog/deregister", {"Node": "far", "CheckID": "ping"}, True), get("", "health/node/far", [dict])),
    story("an instance goes with its checks", put("", "catalog/deregister", {"Node": "far", "ServiceID": "web-2"}), get("", "health/node/far", [])),
    story("a node goes", put("", "catalog/deregister", {"Node": "far"}), get("", "catalog/nodes", [{"Node": "n1"}])),
]

EXTRAS = [
    put("", "event/fire/deploy", "v2", {"ID": Keep("event"), "Name": "deploy", "Payload": "djI=", "Version": 1}),
    soon(get("", "event/list?name=deploy", [{"ID": "@event", "Payload": "djI=", "LTime": int}])),
    blocks("an event wakes", "event/list", [put("", "event/fire/again")], [{"Name": "deploy"}, {"Name": "again", "Payload": None}]),
    story("the ID of a check may have slashes", put("", "agent/check/register", {"Name": "GET /health", "TTL": "1h", "Status": "passing"}),
          put("", "agent/check/pass/GET /health"), put("", "agent/check/deregister/GET /health")),
    get("", "agent/metrics", {"Timestamp": str, "Gauges": list, "Counters": list, "Samples": list}),
    get("", "agent/metrics?format=prometheus", Text("# TYPE ")),
    get("", "coordinate/datacenters", [{"Datacenter": "dc1", "Coordinates": list}]),
    get("", "coordinate/node/none", status=404),
    get("", "operator/raft/configuration", {"Servers": [{"Node": "n1", "Leader": True, "Voter": True}], "Index": int}),
    get("", AUTOPILOT, {"CleanupDeadServers": True, "LastContactThreshold": "2s", "ModifyIndex": 0}),
    story("the autopilot is set; what is left out is the default, an empty name of the paid edition is ignored",
          put("", AUTOPILOT + "?cas=0", {"CleanupDeadServers": False, "MinQuorum": 3, "RedundancyZoneTag": "", "ModifyIndex": 7000}, True),
          get("", AUTOPILOT, {"CleanupDeadServers": False, "MinQuorum": 3, "MaxTrailingLogs": 250, "CreateIndex": Keep("made"), "ModifyIndex": Keep("set")})),
    story("it is set by its index", put("", AUTOPILOT + "?cas=0", {}, False), put("", AUTOPILOT + "?cas=@set", {"ServerStabilizationTime": "10s"}, True),
          put("", AUTOPILOT + "?cas=@set", {}, False),
          get("", AUTOPILOT + "?stale", {"ServerStabilizationTime": "10s", "MinQuorum": 0, "CreateIndex": "@made", "ModifyIndex": All(Not("@set"), Keep("again"))})),
    story("the same again changes nothing", put("", AUTOPILOT, {"ServerStabilizationTime": "10s"}, True), get("", AUTOPILOT, {"ModifyIndex": "@again"})),
    story("Enterprise settings read back with a warning, until a write omits them",
          put("", AUTOPILOT, ENTERPRISE, True, headers={"x-mesh-warning": Text("no effect", "RedundancyZoneTag")}), get("", AUTOPILOT, ENTERPRISE),
          put("", AUTOPILOT, {}, True), get("", AUTOPILOT, {"RedundancyZoneTag": nothing})),
    *[put(f"{name} is not {value}", AUTOPILOT, {name: value}, Text(name), 400)
      for name, value in (("LastContactThreshold", 200), ("ServerStabilizationTime", "-1s"), ("ServerStabilizationTime", "25h"), ("MinQuorum", -1), ("MinQourum", 3),
                          ("UpgradeVersionTag", "x" * 129))],
    get("", "operator/autopilot/health", {"Healthy": True, "FailureTolerance": 0, "Servers": [{"Name": "n1", "LastContact": str}]}),
    get("", "snapshot", str, headers={"x-consul-index": Text(r"^[1-9]")}),
    post("a login needs an auth method", "acl/login", {"AuthMethod": "none", "BearerToken": "x"}, Text("auth method"), 403),
]

PROXY = {"Kind": "connect-proxy", "Name": "db-proxy", "Port": 21000,
         "Proxy": {"DestinationServiceName": "db", "Upstreams": [{"DestinationName": "web", "LocalBindPort": 9191}]}}
CONNECT = [
    put("a proxy is registered", REGISTER, PROXY),
    put("a native service is registered", REGISTER, {"Name": "db", "Port": 5432, "Connect": {"Native": True}}),
    get("", "agent/service/db-proxy", {"Kind": "connect-proxy", "Proxy": PROXY["Proxy"]}),
    soon(get("", "health/connect/db", AnyOrder({"Service": {"Kind": "connect-proxy"}}, {"Service": {"Connect": {"Native": True}}}))),
    get("", "catalog/connect/db", Has({"ServiceKind": "connect-proxy", "ServiceProxy": {"DestinationServiceName": "db"}})),
    get("", "health/connect/web", []),
    get("", "agent/services?filter=Kind == `connect-proxy`", Names("db-proxy")),
    put("a proxy needs a destination", REGISTER, {"Kind": "connect-proxy", "Name": "lost", "Port": 1}, status=400),
    put("a service may ask for a sidecar", REGISTER, {"Name": "api", "Port": 1, "Connect": {"SidecarService": {}}}),
    *[get("", path, {"ActiveRootID": str, "TrustDomain": Keep("trust"), "Roots": [{"Active": True, "RootCert": Text("BEGIN CERTIFICATE")}]})
      for path in ("connect/ca/roots", "agent/connect/ca/roots")],
    post("", "connect/intentions", {"SourceName": "web", "DestinationName": "db", "SourceType": "consul", "Action": "deny"}, {"ID": Keep("rule")}),
    post("a second one does not take its place", "connect/intentions", {"SourceName": "web", "DestinationName": "db", "Action": "allow"}, Text("duplicate"), 409),
    put("one that says nothing is no denial", "connect/intentions/exact?source=a&destination=b", {"Description": "x"}, Text("Action: required"), 400),
    story("one with permissions has no action", put("", "connect/intentions/exact?source=a&destination=b", {"Action": "", "Permissions": [{"Action": "allow", "HTTP": {"PathExact": "/"}}]}),
          get("", "connect/intentions/exact?source=a&destination=b", {"Action": ABSENT, "Permissions": [dict]}), delete("", "connect/intentions/exact?source=a&destination=b")),
    get("", "connect/intentions/@rule", {"SourceName": "web", "SourceNS": "default", "Action": "deny", "Precedence": 9, "Description": ""}),
    get("", "connect/intentions/exact?source=web&destination=db", {"Action": "deny"}),
    get("", "connect/intentions/match?by=destination&name=db", {"db": [{"SourceName": "web"}]}),
    get("", "connect/intentions/check?source=web&destination=db", {"Allowed": False}),
    *[post(f"{caller} is authorized: {allowed}", "agent/connect/authorize",
           {"Target": "db", "ClientCertURI": f"spiffe://@trust/ns/default/dc/dc1/svc/{caller}", "ClientCertSerial": "04:00"},
           {"Authorized": allowed, "Reason": str}) for caller, allowed in (("web", False), ("api", True))],
    story("intentions are sorted by precedence, source and destination",
          *[put("", f"connect/intentions/exact?source={source}&destination=db", {"Action": "allow"})
            for source in ("*", "zed", "abc")],
          get("", "connect/intentions", [{"SourceName": source} for source in ("abc", "web", "zed", "*")]),
          get("", "connect/intentions/match?by=destination&name=db",
              {"db": [{"SourceName": source} for source in ("abc", "web", "zed", "*")]}),
          *[delete("", f"connect/intentions/exact?source={source}&destination=db")
            for source in ("*", "zed", "abc")]),
    story("an intention goes", delete("", "connect/intentions/@rule"), get("", "connect/intentions", [])),
    put("", "config", {"Kind": "service-defaults", "Name": "web", "Protocol": "http"}, True),
    get("", "config/service-defaults/web", {"Kind": "service-defaults", "Protocol": "http", "ModifyIndex": int}),
    put("an entry with another index is not written", "config?cas=1", {"Kind": "service-defaults", "Name": "web"}, False),
    get("", "discovery-chain/web", {"Chain": {"ServiceName": "web", "Protocol": "http", "StartNode": str, "Nodes": dict, "Targets": dict}}),
    story("proxy-defaults are for all services", put("", "config", {"Kind": "proxy-defaults", "Name": "global", "Config": {"protocol": "grpc"}, "MeshGateway": {}}),
          get("", "config/proxy-defaults/global", {"Config": {"protocol": "grpc"}}), get("", "discovery-chain/any", {"Chain": {"Protocol": "grpc"}}),
          get("", "discovery-chain/web", {"Chain": {"Protocol": "http"}}), delete("", "config/proxy-defaults/global")),
    put("what is for Envoy is refused by name", "config", {"Kind": "proxy-defaults", "Name": "global", "Config": {"envoy_listener_json": "{}"}}, Text("envoy_listener_json"), 400),
    story("of a kind that is not here there is no entry", get("", "config/file-system-certificate", []), get("", "config/file-system-certificate/a", status=404), put("", "config", {"Kind": "file-system-certificate"}, Text("gateway host"), 400)),
    put("an ingress-gateway is registered", REGISTER, {"Kind": "ingress-gateway", "Name": "edge", "Port": 8443}),
    put("its entry is written", "config", {"Kind": "ingress-gateway", "Name": "edge",
                                           "Listeners": [{"Port": 8080, "Protocol": "http", "Services": [{"Name": "web"}]}]}),
    get("", "health/ingress/web", [{"Service": {"Service": "edge", "Kind": "ingress-gateway"}}]),
    get("", "health/ingress/db", nothing),
    get("", "catalog/gateway-services/edge", [{"Gateway": {"Name": "edge"}, "Service": {"Name": "web"}, "GatewayKind": "ingress-gateway", "Port": 8080}]),
    story("an entry goes", delete("", "config/ingress-gateway/edge"), get("", "config/ingress-gateway/edge", status=404)),
]

with Suite() as suite:
    suite.run(suite.dev(), [*REGISTRATION, *DISCOVERY, *PARAMETERS, pretty_is_indented, *BLOCKING, *CATALOG, *EXTRAS, *CONNECT])
