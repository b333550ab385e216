#!/usr/bin/env python3
"""Cluster peering and discovery across two real clusters.

The paths, fields and permissions come from Consul's API documentation (api-docs/peering and
api-docs/exported-services). StreamStatus and Remote are the fields that its Go client decodes.
"""

from cases import Suite, blocks, delete, dig, get, on, post, put, soon, story
from patterns import ABSENT, UUID, All, AnyOrder, Has, Keep, Not, Text
from two_clusters import TwoClusters

TIMESTAMP = Text(r"^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z$")
READ_HEADERS = {"x-consul-index": str, "x-consul-knownleader": "true", "x-consul-lastcontact": str}
META = {"env": "test"}


def register(name, number, status="passing", **fields):
    return put(f"{name} on n{number} is {status}", "catalog/register", {
        "Node": f"n{number}", "Address": f"192.0.2.{number}",
        "Service": {"Service": name, "Port": 80, "Connect": {"Native": True}, **fields},
        "Check": {"CheckID": name, "Name": name, "Status": status, "ServiceID": name}})


def token(name, rules, **fields):
    return story(f"a token with {rules}", put("", "acl/policy", {"Name": name, "Rules": rules, **fields}),
                 put("", "acl/token", {"Policies": [{"Name": name}]}, {"SecretID": Keep(name)}))


GENERATING = [
    get("", "peerings", [], headers=READ_HEADERS),
    get("", "peering/east", Text("Peering not found"), 404),
    post("PeerName is required", "peering/token", {}, Text("PeerName is required"), 400),
    *[post(f"{name} is not a valid name", "peering/token", {"PeerName": name}, status=400)
      for name in ("a.b", "a_b", "x" * 64, "token", "dc1")],
    post("another partition", "peering/token", {"PeerName": "east", "Partition": "p"}, status=400),
    post("ServerExternalAddresses", "peering/token",
         {"PeerName": "spare", "ServerExternalAddresses": ["127.0.0.1:21304"]}),
    get("", "peering/spare", {"ServerExternalAddresses": ["127.0.0.1:21304"]}),
    post("", "peering/token", {"PeerName": "east", "Partition": "default", "Meta": META},
         {"PeeringToken": All(str, Keep("peering")), "ExpiresAt": TIMESTAMP}),
    get("", "peering/east?consistent", {"ID": UUID, "Name": "east", "State": "PENDING", "Meta": META,
                                        "PeerID": ABSENT, "DeletedAt": ABSENT}, headers=READ_HEADERS),
    get("", "peerings", [{"Name": "east"}, {"Name": "spare"}]),
    delete("", "peering/spare", ""),
    soon(get("", "peerings?cached", [{"Name": "east"}], headers={"x-cache": "HIT"})),
    register("web", 1), register("secret", 2),
]


def establishing(pair):
    return [
        post("", "peering/establish", {"PeerName": "west"}, Text("PeeringToken is required"), 400),
        post("a malformed token", "peering/establish", {"PeerName": "west", "PeeringToken": "x"}, status=400),
        blocks("the list blocks until there is a peering", "peerings", [
            post("", "peering/establish", {"PeerName": "west", "PeeringToken": "@peering", "Meta": META}, {}),
        ], [{"Name": "west"}]),
        pair.active(),
        get("", "peering/west", {
            "ID": All(UUID, Keep("first")), "Meta": META, "PeerID": UUID, "PeerServerName": str,
            "PeerServerAddresses": Has(Text(r":\d+$")), "PeerCAPems": [Text("BEGIN CERTIFICATE")],
            "Remote": {"Partition": "default", "Datacenter": "dc1"}, "CreateIndex": int, "ModifyIndex": int,
            "TunnelKey": ABSENT, "TokenHash": ABSENT}),
        get("nothing is exported by default", "catalog/services?peer=west&consistent", {}),
        blocks("an export wakes a watcher", "health/service/web?peer=west", [pair.export("web")], [dict]),
        on(pair.west, get("", "exported-services", [{"Service": "web", "Consumers": {"Peers": ["east"]}}])),
        soon(get("", "peerings",
                 [{"StreamStatus": {"ImportedServices": ["web"], "LastHeartbeat": TIMESTAMP}}])),
        on(pair.west, get("", "peering/east", {"StreamStatus": {"ExportedServices": ["web"]}})),
        post("", "query",
             {"Name": "any", "Service": {"Service": "web", "Failover": {"Targets": [{"Peer": "west"}]}}}),
    ]


PERMISSIONS = [
    token("reader", 'peering = "read"'), token("writer", 'peering = "write"'),
    token("named", 'service "web" { policy = "read" } node_prefix "" { policy = "read" }'),
    token("workload", 'service "api" { policy = "write" }'),
    *[story(f"{path} requires peering:read", get("", path, Text("peering:read"), 403, token="@named"),
            get("", path, token="@reader")) for path in ("peerings", "peering/west")],
    *[post("", f"peering/{action}", {"PeerName": "x"}, Text(missing), 403, token=holder)
      for action in ("token", "establish")
      for holder, missing in (("@reader", "peering:write"), ("@writer", "acl:write"))],
    delete("", "peering/west", Text("peering:write"), 403, token="@reader"),
    get("", "exported-services", Text("mesh:read"), 403, token="@reader"),
]


def discovery(pair):
    """Holds for complete and partial catalogs."""
    labeled = {"PeerName": "west"}
    node = {"Node": "n1", "Datacenter": "west", **labeled}
    return [
        *[get("", f"health/service/web?{name}=west",
              [{"Node": node, "Service": labeled, "Checks": [labeled]}]) for name in ("peer", "dc")],
        *[get("", f"catalog/{path}?peer=west", [node]) for path in ("nodes", "service/web", "connect/web")],
        *[get("", f"health/{path}?peer=west", [labeled]) for path in ("node/n1", "checks/web", "state/any")],
        get("", "catalog/node/n1?peer=west", {"Node": node, "Services": {"web": labeled}}),
        get("", "imported-services", [{"Service": "web", "SourcePeer": "west"}]),
        *[get("", f"health/service/{name}", []) for name in ("web", "secret?peer=west", "peer%2Fwest%2Fweb")],
        get("a rule for the local name", "health/service/web?peer=west", [], token="@named"),
        get("any service's token", "health/service/web?peer=west", [dict], token="@workload"),
        get("", "catalog/datacenters", ["dc1"]),
        put("", "kv/a?dc=west", "x", Text("partner"), 403),
        get("", "acl/tokens?dc=west", Text("never forwarded"), 400),
        get("", "query/any/execute", {"Failovers": 1, "Nodes": [{"Node": node}], **labeled}),
        *[dig("", f"{name}.mesh", ["192.0.2.1"]) for name in (
            "web.service.west", "web.service.west.dc", "web.service.west.peer", "web.connect.west",
            "n1.node.west", "any.query")],
        dig("", "web.service.west.mesh SRV", ["1 1 80 n1.node.west.mesh."]),
        dig("", "web.west.mesh", [All(Text(r"^127\."), Keep("address"))]),
        dig("", "web.virtual.west.mesh", ["@address"]),
        dig("", "-x @address", ["web.west.mesh."]),
        *[dig("", f"{name}.mesh", [], "NXDOMAIN")
          for name in ("web.service", "secret.service.west", "n2.node.west")],
        blocks("a remote failure wakes a watcher", "health/service/web?peer=west&passing",
               [on(pair.west, register("web", 1, "critical"))], []),
        on(pair.west, register("web", 1)),
        get("a consistent read sees the write", "health/service/web?peer=west&passing&consistent", [dict]),
    ]


def siblings(pair):
    return [
        put("", "peering/west", {"Mode": "sibling"}),
        on(pair.west, put("", "peering/east", {"Mode": "sibling"})),
        get("omitted settings are retained", "peering/west", {"Mode": "sibling", "Meta": META}),
        put("", "peering/west", {"Meta": {}}),
        get("an empty setting is cleared", "peering/west", {"Mode": "sibling", "Meta": ABSENT}),
        get("", "catalog/datacenters", ["dc1", "west"]),
        soon(get("", "catalog/nodes?dc=west", AnyOrder({"Node": "n1"}, {"Node": "n2"}, {"Node": "w1"}))),
        soon(dig("a node of a service that is not loaded", "n2.node.west.mesh", ["192.0.2.2"])),
        get("rules apply by name", "catalog/services?dc=west", {"web": [], "secret": ABSENT}, token="@named"),
        token("scoped", 'service_prefix "" { policy = "read" }', Datacenters=["dc1"]),
        get("a policy for this datacenter only", "catalog/services?dc=west", {}, token="@scoped"),
    ]


def deleting(pair):
    return [
        blocks("deletion ends a watch", "health/service/web?peer=west",
               [delete("", "peering/west", "", token="@writer")], Text("No path to datacenter"), 500),
        dig("", "web.service.west.mesh", [], "NXDOMAIN"),
        soon(get("", "peering/west", status=404)),
        delete("deletion is idempotent", "peering/west", ""),
        on(pair.west, delete("", "peering/east", "")),
        on(pair.west, soon(get("", "peerings", []))),
        pair.peer(),
        get("the name is reused", "peering/west", {"ID": Not("@first"), "Mode": "partner"}),
        soon(get("", "catalog/services?peer=west", {"web": [], "secret": ABSENT})),
    ]


with Suite() as suite:
    clusters = TwoClusters(suite)
    partial = clusters.add_partial_agent().holding("@east")
    suite.run(clusters.west, GENERATING)
    suite.run(clusters.east, [*establishing(clusters), *PERMISSIONS, *discovery(clusters)])
    suite.run(partial, [*discovery(clusters), *siblings(clusters)])
    suite.run(clusters.east, deleting(clusters))
