"""The catalog: registration of nodes without an agent, and reads of nodes and services.

Nothing is registered on the agent's node, where Consul's anti-entropy would remove it at a random time.
"""

import functools
import urllib.parse

from domains.txn import CHECKS
from operations import EXTERNAL_NODES, MANAGEMENT, NODE, SERVICE_READER, SERVICES, Op, isolated

NODES = [*EXTERNAL_NODES[:2], *EXTERNAL_NODES[:2], "ext-d.example.com"]
ADDRESSES = ["10.0.0.1", "10.0.0.2", "2001:db8::1"]
TAGS = ["v1", "v2", "Primary", "a.b"]
STATUSES = ["passing", "passing", "warning", "critical"]


def any_case(g, name):
    return g.rarely(name, name.upper())


def node_name(g):
    return any_case(g, g.rarely(g.pick(NODE, *NODES), "nowhere"))


def service_name(g):
    return any_case(g, g.rarely(g.choice(SERVICES), "none", "consul", probability=0.1))


def instance_id(g, name=None):
    return (name or g.choice(SERVICES)) + g.pick("", "", "-2")


def service_fields(g):
    """The fields that catalog and agent registrations have in common."""
    return {**g.some(0.8, Port=g.pick(80, 81, 65535)),
            **g.some(0.6, Tags=g.sample(TAGS, g.pick(0, 1, 1, 2))),
            **g.some(0.25, Address=g.pick("10.0.1.1", "10.0.1.2", "2001:db8::2"),
                     Meta=g.pick({}, {"version": "1"}, {"version": "2"}), EnableTagOverride=g.chance(0.5),
                     Weights={"Passing": g.pick(1, 3), "Warning": g.pick(0, 1, 2)},
                     TaggedAddresses={"wan": {"Address": "192.0.2.2", "Port": 443}})}


def node_fields(g, node):
    return {"Node": node, "Address": g.rarely(ADDRESSES[NODES.index(node) % 2], *ADDRESSES, probability=0.3),
            **g.some(0.4, NodeMeta=g.pick({}, {"rack": "1"}, {"rack": "2", "rfc1035-note": "plain text"})),
            **g.some(0.15, TaggedAddresses={"wan": "192.0.2.1"}, SkipNodeUpdate=True, Datacenter="dc1")}


def check_fields(g, service):
    check = g.choice(CHECKS)
    return {"CheckID": check, "Name": check, **g.some(0.9, Status=g.choice(STATUSES)),
            **g.some(0.4, ServiceID=service), **g.some(0.2, Output=g.pick("ok", "slow"), Notes="notes")}


def register(g):
    name = g.choice(SERVICES)
    body, service = node_fields(g, g.choice(NODES)), instance_id(g, name)
    if g.chance(0.75):
        body["Service"] = {"Service": name, **service_fields(g)}
        if service != name or g.chance(0.5):
            body["Service"]["ID"] = service
    if g.chance(0.3):
        body["Check"] = check_fields(g, service)
    elif g.chance(0.2):
        body["Checks"] = [check_fields(g, service) for _ in range(g.pick(0, 1, 2))]
    return Op("PUT", "/v1/catalog/register", body, repair=(removal(body["Node"]),),
              state=functools.partial(registration_state, body))


def registration_state(body, consul, meshd):
    checks = [body["Check"]] if "Check" in body else body.get("Checks", [])
    if takes_over(checks, meshd.read(f"/v1/health/node/{body['Node']}")):
        return "takes over a check"
    node = (consul.read(f"/v1/catalog/node/{body['Node']}") or {}).get("Node")
    if node and node["Address"] == body["Address"] and node["TaggedAddresses"] == body.get("TaggedAddresses"):
        if (node["Meta"], body.get("NodeMeta")) in ((None, {}), ({}, None)):
            return "changes only the form of empty metadata"
    return ""


def takes_over(checks, stored):
    owners = {check["CheckID"]: check["ServiceID"] for check in stored}
    return any(owners[check["CheckID"]] != check.get("ServiceID", "")
               for check in checks if check["CheckID"] in owners)


def removal(node):
    return Op("PUT", "/v1/catalog/deregister", {"Node": node})


def unusual_service_fields(g):
    return g.pick(
        {"Port": g.pick(0, -1, 65536, "80")}, {"Tags": g.pick(None, "v1", [""], ["v1", "v1"], ["a b"])},
        {"Address": g.pick("0.0.0.0", "::", "[::]", "not an address")},
        {"Weights": g.pick(None, {}, {"Passing": 0, "Warning": 1}, {"Passing": 2}, {"Passing": 65536},
                           {"Passing": 1, "Warning": -1})},
        {"Meta": unusual_meta(g)}, {"Kind": g.pick("connect-proxy", "other")}, {"Connect": {"Native": True}})


def unusual_meta(g):
    return g.pick(None, {"": "v"}, {"a b": "v"}, {"consul-key": "v"}, {"k": 1}, {"k" * g.pick(128, 129): "v"},
                  {"k": "v" * g.pick(512, 513)}, {f"k{n}": "" for n in range(g.pick(64, 65))})


def register_unusual(g):
    node = "ext-unusual"
    service = {"Service": "web", **unusual_service_fields(g)}
    fields = g.pick(
        {"Service": service}, {"Service": service}, {"Service": service},
        {"Service": g.pick({}, {"ID": "web"}, {"Service": "web.v1"}, None)},
        {"Node": g.pick("", 1)}, {"Address": ""}, {"Address": "", "SkipNodeUpdate": True},
        {"ID": g.pick("x", "11111111-2222-3333-4444-555555555555")}, {"Datacenter": "nowhere"},
        {"NodeMeta": unusual_meta(g)}, {"Unknown": 1},
        {"Check": g.pick({}, {"Name": "disk"}, {"Name": "disk", "Status": g.pick("", "unknown", "bad")},
                         {"Name": "disk", "Node": "ext-a"}, {"Name": "disk", "ServiceID": "none"},
                         {"Name": "disk", "Definition": {"TCP": "localhost:1", "Interval": "10s"}})})
    body = g.rarely({"Node": node, "Address": "10.0.0.9", **fields}, "", "{", "[]", "null")
    return [Op("PUT", "/v1/catalog/register", body, repair=(removal(node),)),
            Op("GET", f"/v1/catalog/node/{node}", watch=False),
            Op("GET", f"/v1/health/node/{node}", watch=False), removal(node)]


def register_in_another_case(_):
    def registration(service, token=MANAGEMENT):
        body = {"Node": "ext-unusual", "Address": "10.0.0.9", "Service": service}
        return Op("PUT", "/v1/catalog/register", body, token)

    cleanup = Op("PUT", "/v1/catalog/deregister", {"Node": "ext-unusual"}, MANAGEMENT)
    return isolated(registration({"Service": "Web"}, None), cleanup,
                    registration({"Service": "Web"}), Op("GET", "/v1/catalog/node/ext-unusual"), cleanup,
                    registration({"Service": "twin"}), registration({"ID": "twin-2", "Service": "Twin"}),
                    Op("GET", "/v1/catalog/services", token=MANAGEMENT, normalize=only_twins), cleanup)


def only_twins(body, _):
    return sorted(name for name in body if name.lower() == "twin")


def deregister(g):
    node = g.rarely(any_case(g, g.choice(NODES)), "", "nowhere")
    fields = g.pick({}, {"ServiceID": instance_id(g)}, {"ServiceID": instance_id(g)},
                    {"CheckID": g.choice(CHECKS)}, {"ServiceID": instance_id(g), "CheckID": g.choice(CHECKS)})
    return Op("PUT", "/v1/catalog/deregister", {"Node": node, **fields},
              repair=(removal(node),) if node else ())


def parameters(g, *filters, tags=False, node_meta=True, more=()):
    """A query string. Each filter is valid for the endpoint."""
    pairs = list(more)
    if tags:
        pairs += [("tag", any_case(g, g.rarely(tag, ""))) for tag in g.sample(TAGS, g.pick(0, 0, 0, 1, 1, 2))]
    if node_meta and g.chance(0.15):
        pair = g.rarely(g.pick("rack:1", "rack:2"), "rack", "rack:", ":", probability=0.2)
        pairs.append(("node-meta", pair))
    if filters and g.chance(0.25):
        pairs.append(("filter", g.rarely(g.choice(filters), "", "Unknown == 1", "(", probability=0.1)))
    if g.chance(0.1):
        pairs.append(g.pick(("stale", ""), ("consistent", ""), ("dc", "dc1"), ("near", "nowhere")))
    return "?" + urllib.parse.urlencode(pairs) if pairs else ""


def read_nodes(g):
    query = parameters(g, 'Meta.rack == "1"', "rack in Meta", 'Node matches "^ext-[ab]$"', "Meta is empty",
                       'Address != "10.0.0.1" and not Node == one')
    return Op("GET", f"/v1/catalog/nodes{query}")


def sorted_tags(body, _):
    """Consul collects the tags of a service in a hash table."""
    return {name: sorted(tags) for name, tags in body.items()}


def read_services(g):
    return Op("GET", f"/v1/catalog/services{parameters(g)}", normalize=sorted_tags)


def read_service(g):
    query = parameters(g, "v1 in ServiceTags", "ServicePort == 80", 'ServiceMeta.version != "1"',
                       "ServiceTags is not empty", "ServiceWeights.Passing == 3 or NodeMeta.rack == 1",
                       tags=True)
    return Op("GET", f"/v1/catalog/{g.rarely('service', 'connect')}/{service_name(g)}{query}")


def read_node(g):
    query = parameters(g, "v1 not in Tags", "Port != 80", "Service == web", 'ID contains "-2"',
                       node_meta=False)
    return Op("GET", f"/v1/catalog/{g.pick('node', 'node-services')}/{node_name(g)}{query}")


def read_unusual(g):
    path = g.pick("datacenters", "node/", "node-services/", "service/", "nodes?dc=nowhere", "nodes?index=x",
                  "nodes?wait=x", "nodes?stale&consistent", "register", "service/web?near=_agent&tag=none")
    return Op("GET", f"/v1/catalog/{path}", watch=False)


def examples():
    node = {"Node": "ext-unusual", "Address": "10.0.0.9", "NodeMeta": {"rack": "9"}}
    for fields in {"Service": {"Service": "web"}}, {"Check": {"Name": "disk", "Node": "ext-a"}}:
        yield Op("PUT", "/v1/catalog/register", {**node, **fields}, MANAGEMENT)
    yield Op("GET", "/v1/catalog/services?node-meta=rack:9", token=SERVICE_READER)
    yield Op("PUT", "/v1/catalog/deregister", {"Node": node["Node"]}, MANAGEMENT)


OPERATIONS = {register: 36, register_unusual: 5, deregister: 8, read_nodes: 8, read_services: 8,
              read_service: 16, read_node: 12, read_unusual: 2, register_in_another_case: 1}
