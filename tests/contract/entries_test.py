#!/usr/bin/env python3
"""Configuration entries read back as written, in any order of creation, as Terraform requires."""

import json

from cases import Suite, blocks, ctl, delete, does, get, put, soon, story, write
from loopback_site import Host
from patterns import ABSENT, Has, Keep, Not, Text

NO_HEADERS = {"RequestHeaders": {}, "ResponseHeaders": {}}
OPAQUE = {"protocol": "http", "envoy_stats_tags": ["a=b"], "max_inbound_connections": 9, "own": {"on": False}}
PASSIVE = {"Interval": 19_000_000_000, "MaxFailures": 8, "BaseEjectionTime": 0}


def entry(kind, name, **fields):
    return {"Kind": kind, "Name": name, **fields}


def path_of(written):
    return f"config/{written['Kind']}/{written['Name']}"


def ingress(name, *services, protocol="http"):
    return entry("ingress-gateway", name,
                 Listeners=[{"Port": 8080, "Protocol": protocol, "Services": list(services)}])


def route(kind, name, gateway, **fields):
    return entry(kind, name, Parents=[{"Kind": "api-gateway", "Name": gateway}], **fields)


AS_WRITTEN = [
    entry("service-defaults", "web", Protocol="http", Mode="transparent", MutualTLSMode="strict",
          TransparentProxy={"OutboundListenerPort": 15001}, MeshGateway={"Mode": "local"},
          Expose={"Checks": True, "Paths": [{"Path": "/metrics", "ListenerPort": 21500}]},
          UpstreamConfig={"Defaults": {"Protocol": "http", "Limits": {}, "PassiveHealthCheck": PASSIVE}}),
    entry("proxy-defaults", "global", Config=OPAQUE, MeshGateway={"Mode": "remote"}, TransparentProxy={},
          AccessLogs={"Enabled": True, "Type": "stderr"}),
    entry("service-resolver", "web", Subsets={"v1": {}}, DefaultSubset="v1", Redirect={"Datacenter": "dc1"},
          LoadBalancer={"Policy": "ring_hash", "RingHashConfig": {"MinimumRingSize": 3}, "HashPolicies": [
              {"Field": "cookie", "FieldValue": "id", "CookieConfig": {"TTL": 60_000_000_000}}]}),
    entry("service-splitter", "web", Splits=[{"Weight": 90, **NO_HEADERS}, {"Weight": 10, "Service": "api"}]),
    entry("service-router", "web", Routes=[
        {"Match": {"HTTP": {"PathPrefix": "/a"}}, "Destination": {}},
        {"Destination": {"Service": "api", "Namespace": "default", "Partition": "default"}}]),
    ingress("edge", {"Name": "web", "Hosts": ["web.test", "web.test:8080"]}, {"Name": "api"}),
    entry("terminating-gateway", "exit", Services=[{"Name": "old", "Namespace": "default"}]),
    entry("api-gateway", "secure", Listeners=[
        {"Name": "a", "Port": 443, "TLS": {"Certificates": [{"Name": "a"}], "MinVersion": "TLSv1_2"}}]),
    route("http-route", "empty", "secure", Hostnames=[]),
    entry("mesh", "mesh", Peering={"PeerThroughMeshGateways": True}, TLS={"Incoming": {}}),
    entry("sameness-group", "all", Members=[{"Peer": "west"}]),
    entry("exported-services", "default", Services=[
        {"Name": "web", "Namespace": "default", "Consumers": [{"Peer": "west"}]}]),
    entry("jwt-provider", "sso", JSONWebKeySet={"Remote": {
        "URI": "https://127.0.0.1:1/keys", "CacheDuration": 600_000_000_000, "RetryPolicy": {}}}),
]


def reads_back(written):
    """Also checks that each way of writing it again changes nothing."""
    path, file = path_of(written), suite.path("entry.yaml")
    shown = f"config show {written['Kind']} {written['Name']}"
    return story(
        f"{written['Kind']} reads back as written", put("", "config", written, True),
        get("", path, {**written, "ModifyIndex": Keep("index")}), put("", "config", written, True),
        lambda agent: put("", "config?cas=@index", get("", path)(agent), True)(agent),
        *[story("", lambda agent, flag=flag: write(file, ctl("", shown + flag)(agent)),
                ctl("", f"apply --diff -f {file} --json", [{"Change": "same"}])) for flag in ("", " --yaml")],
        get("", path, {"ModifyIndex": "@index"}))


def applies(name, document, want, flags=""):
    file = suite.path("applied.json")
    return story(name, does("", write, file, json.dumps(document)), ctl("", f"apply -f {file} {flags}", want))


def edits():
    defaults = entry("proxy-defaults", "global", Config={"own": 1})
    return [
        story("the Terraform provider finds TransparentProxy",
              put("", "config", entry("service-defaults", "db")),
              get("", "config/service-defaults/db",
                  {"TransparentProxy": {}, "MeshGateway": {}, "Expose": {}})),
        get("but no empty headers that were not written", "config/service-splitter/web",
            {"Splits": [NO_HEADERS, {"RequestHeaders": ABSENT}]}),
        applies("a diff shows fields without effect", defaults,
                Text(r"\+ Config.own: 1", "- MeshGateway.Mode: remote"), "--diff"),
        story("so does the history, and undo restores them", applies("", defaults, Text("changed")),
              get("", "mesh/history?kind=proxy-defaults&limit=1",
                  {"Entries": [{"Index": Keep("change"), "Lines": Has("+ Config.own: 1")}]}),
              ctl("", "history undo @change --why test"),
              get("", path_of(defaults), {"Config": OPAQUE, "MeshGateway": {"Mode": "remote"}})),
        story("the short form keeps them",
              applies("", {"services": [{"name": "web", "protocol": "http2"}]}, Text("changed")),
              get("", "config/service-defaults/web", {**AS_WRITTEN[0], "Protocol": "http2"})),
        story("so does a snapshot", ctl("", "snapshot save @folder/state"), delete("", path_of(defaults)),
              ctl("", "snapshot restore @folder/state"),
              soon(get("", path_of(defaults), {"Config": OPAQUE}))),
        delete("", path_of(defaults)),
    ]


def sources(*names):
    written = [{"Name": name, "Action": "allow", "Description": f"for {name}"} for name in names]
    listed = {"Sources": sorted(written, key=lambda source: source["Name"] == "*"), "Meta": {"team": "a"}}
    return story(f"sources keep the order {' '.join(names)}",
                 put("", "config", entry("service-intentions", "db", Sources=written, Meta={"team": "a"})),
                 get("", "config/service-intentions/db", listed),
                 get("", "config/service-intentions", [listed]))


SOURCES = [
    sources(*"abcdef"), sources(*"fedcba"), sources("f", "*", "x", "e", "b", "y"),
    story("editing one keeps its place",
          put("", "connect/intentions/exact?source=x&destination=db", {"Action": "deny"}),
          get("", "config/service-intentions/db", {"Sources": [{"Name": name} for name in "fxeby*"]})),
]


def rejected(field, remedy, written):
    return put(f"{field} names its replacement", "config", written,
               Text(f"{field}: not supported", remedy), 400)


def with_interval(interval):
    return entry("service-defaults", "timed",
                 UpstreamConfig={"Defaults": {"PassiveHealthCheck": {"Interval": interval}}})


GO_CLIENT = {"User-Agent": "Go-http-client/1.1"}
NORMALIZED = [
    story("a Go client gets nanoseconds for a duration that was written as text",
          put("", "config", with_interval("10s")),
          get("", "config/service-defaults/timed", with_interval(10**10), send=GO_CLIENT),
          get("", "config/service-defaults?stale", Has(with_interval(10**10)), send=GO_CLIENT),
          get("", "config/service-defaults?stale", Has(with_interval("10s"))),
          get("", "config/service-defaults/timed?nanoseconds", with_interval(10**10)),
          delete("", "config/service-defaults/timed")),
    story("a router's methods become uppercase",
          put("", "config",
              entry("service-router", "verbs", Routes=[{"Match": {"HTTP": {"Methods": ["put"]}}}])),
          get("", "config/service-router/verbs", {"Routes": [{"Match": {"HTTP": {"Methods": ["PUT"]}}}]}),
          delete("", "config/service-router/verbs")),
    story("proxy-defaults need no name", put("", "config", {"Kind": "proxy-defaults"}),
          get("", "config/proxy-defaults/global", {"Name": "global"}),
          delete("", "config/proxy-defaults/global")),
]

REJECTED = [
    rejected("ExternalSNI", "terminating-gateway", entry("service-defaults", "x", ExternalSNI="x.test")),
    rejected("Destination", "terminating-gateway",
             entry("service-defaults", "x", Destination={"Addresses": ["192.0.2.1"], "Port": 1})),
    rejected("MutualTLSMode", "exposure", entry("service-defaults", "x", MutualTLSMode="permissive")),
    rejected("envoy_public_listener_json", "service-router",
             entry("proxy-defaults", "global", Config={"envoy_public_listener_json": "{}"})),
    rejected("bind_address", "bind", entry("proxy-defaults", "global", Config={"bind_address": "192.0.2.1"})),
    rejected("SDS", "certificates", entry("ingress-gateway", "x", TLS={"SDS": {"ClusterName": "a"}})),
    rejected("JWT", "service-intentions",
             route("http-route", "x", "door",
                   Rules=[{"Filters": {"JWT": {"Providers": [{"Name": "sso"}]}}}])),
    rejected("Namespace", "default",
             entry("service-intentions", "x", Sources=[{"Name": "a", "Namespace": "b", "Action": "deny"}])),
    put("a typo is still unknown", "config", entry("service-defaults", "x", Protocoll="http"),
        Text("unknown name"), 400),
    put("opaque values have a depth limit", "config",
        entry("proxy-defaults", "global", Config={"deep": json.loads("[" * 40 + "]" * 40)}),
        Text("nested"), 400),
]

WILDCARD = [
    *[put("", "agent/service/register", {"Name": name, "Port": port})
      for name, port in (("shop", 1001), ("raw", 1002))],
    put("", "config", entry("service-defaults", "shop", Protocol="http")),
    put("an ingress-gateway can list *", "config", ingress("any", {"Name": "*"}, {"Name": "api"}), True),
    soon(get("it stands for the services of the listener's protocol", "catalog/gateway-services/any", [
        {"Service": {"Name": "shop"}, "FromWildcard": True, "Hosts": ABSENT},
        {"Service": {"Name": "api"}, "FromWildcard": ABSENT, "Hosts": ABSENT}])),
    put("not on a tcp listener", "config", ingress("x", {"Name": "*"}, protocol="tcp"),
        Text("Protocol"), 400),
    put("nor with hosts", "config", ingress("x", {"Name": "*", "Hosts": ["a.test"]}), Text("Hosts"), 400),
]


def door(protocol):
    return entry("api-gateway", "door", Listeners=[{"Name": "a", "Port": 80, "Protocol": protocol}])


def bound(reason):
    condition = {"Type": "Bound", "Status": str(reason == "Bound"), "Reason": reason,
                 "Resource": {"Name": "door"}}
    return {"Status": {"Conditions": [{"Type": "Accepted", "Status": "True"}, condition]}}


def waiting_routes():
    site = route("http-route", "site", "door", Rules=[{"Services": [{"Name": "shop"}]}])
    first, second = (route("tcp-route", name, "door", Services=[{"Name": "raw"}]) for name in "ab")
    return [
        put("a route can precede its gateway", "config", site, True),
        get("it waits", path_of(site), bound("GatewayNotFound")),
        blocks("until the gateway appears", path_of(site), [put("", "config", door("http"))], bound("Bound")),
        story("a tcp-route waits for a tcp listener", put("", "config", first), put("", "config", second),
              get("", path_of(first), bound("FailedToBind"))),
        put("two cannot get the same one", "config", door("tcp"), Text("has the tcp-route a, too"), 400),
        story("a gateway can be deleted before its routes", delete("", "config/api-gateway/door"),
              get("", path_of(site), bound("GatewayNotFound"))),
        get("other kinds have no status", "config/ingress-gateway/any", Not({"Status": dict})),
    ]


with Suite() as suite:
    server = Host(suite, "s", 1).be_first("allow")
    suite.run(server.socket, [*map(reads_back, AS_WRITTEN), *edits(), *SOURCES, *NORMALIZED, *REJECTED,
                              *WILDCARD, *waiting_routes()])
