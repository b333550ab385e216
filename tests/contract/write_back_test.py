#!/usr/bin/env python3
"""Clients such as Ansible read an object, change one field and write it back.

The cases are generated from the responses, so a new field is tested without being listed here.
"""

import copy
import re
from dataclasses import dataclass, field
from typing import Callable

from cases import Case, Suite, does, delete, expect, get, post, put, soon, story
from loopback_site import Host
from patterns import ABSENT, Has, Keep, Text

REGISTER = "agent/service/register"
# The server computes these.
OUTPUT = {"CreateIndex", "ModifyIndex", "Hash", "ContentHash", "CreateTime", "CreatedAt", "UpdatedAt",
          "UpdatedBy", "Owner", "Precedence", "Conditions"}
# These select the object, or refer to another.
KEYS = {"ID", "AccessorID", "SecretID", "Kind", "Datacenter", "Node", "CheckID", "ServiceID", "Namespace",
        "Partition"}
OTHER_VALUE = {"tcp": "grpc", "http": "grpc", "allow": "deny", "passing": "warning", "service": "role",
               "/a": "/b", "192.0.2.1": "192.0.2.2",
               'key "a" { policy = "read" }': 'key "b" { policy = "read" }', "round_robin": "random",
               'Service.Meta.v == "1"': 'Service.Meta.v == "2"'}


@dataclass
class Kind:
    name: str
    create: Case
    read: str
    write: Callable  # makes the request from the object
    pick: Callable = lambda answer: answer
    fixed: set = field(default_factory=set)  # paths of fields that cannot change, without list indexes
    follows: set = field(default_factory=set)  # paths that repeat another field


def leaves(value, path=()):
    if isinstance(value, (dict, list)):
        for key, item in value.items() if isinstance(value, dict) else enumerate(value):
            if key not in OUTPUT:
                yield from leaves(item, (*path, key))
    elif value is not None:
        yield path, value


def label(path):
    return ".".join(part for part in path if isinstance(part, str))


def other(value):
    if isinstance(value, bool):
        return not value
    if not isinstance(value, str):
        return value + 1
    if duration := re.fullmatch(r"(\d+)(ms|s|m0s)", value):
        return f"{int(duration[1]) + 1}{duration[2]}"
    return OTHER_VALUE.get(value, value + "x")


def changed(original, path, value):
    target = result = copy.deepcopy(original)
    for key in path[:-1]:
        target = target[key]
    target[path[-1]] = value
    return result


def writes_back(kind):
    def check(agent):
        def read():
            return kind.pick(get("", kind.read)(agent))

        def write(written, what):
            def reads_back(_):
                want, got = dict(leaves(written)), dict(leaves(read()))
                lost = {path: (want.get(path), got.get(path)) for path in {*want, *got}
                        if (want.get(path) or None) != (got.get(path) or None)
                        and (path == what or label(path) not in kind.follows)}
                expect(not lost, f"wrote and read {lost}")
            story("", Case(f"changing {label(what) or 'nothing'}", kind.write(written)),
                  soon(Case(label(what), reads_back), 2))(agent)
        story("", kind.create, soon(Case("", lambda _: read())))(agent)
        original = read()
        fields = [(path, value) for path, value in leaves(original)
                  if path[-1] not in KEYS and label(path) not in kind.fixed]
        expect(fields, f"nothing can be changed in {original}")
        write(original, ())
        for path, value in fields:
            write(changed(read(), path, other(value)), path)
            write(original, ())
        return f"{len(fields)} fields"
    return Case(kind.name, check)


def service(name, **fields):
    return {"Service": name, "Tags": ["a"], "Meta": {"k": "v"}, "Address": "192.0.2.1", **fields}


def services():
    shapes = {"one": {"Port": 80},
              "two": {"Ports": [{"Name": "a", "Port": 90, "MeshPort": 70}, {"Name": "b", "Port": 95}]}}
    ports = {"follows": {"Port", "Ports.Port", "Ports.MeshPort"}, "fixed": {"Service"}}
    for name, shape in shapes.items():
        yield Kind(f"agent service with {name} ports", put("", REGISTER, service(name, **shape)),
                   f"agent/service/{name}", lambda body: put("", REGISTER, body), **ports)
        create = put("", "catalog/register", {**FAR, "Service": service(name, **shape)})
        stored = {"read": "catalog/node/far", "pick": lambda node, name=name: node["Services"][name], **ports}
        yield Kind(f"catalog service with {name} ports", create, **stored,
                   write=lambda body: put("", "catalog/register", {**FAR, "Service": body}))
        yield Kind(f"transaction on a service with {name} ports", create, **stored, write=lambda body: put(
            "", "txn", [{"Service": {"Verb": "set", "Node": "far", "Service": body}}]))


def acl(kind, body, key="ID", **how):
    return Kind(f"ACL {kind}", put("", f"acl/{kind}", body, {key: Keep("id")}), f"acl/{kind}/@id",
                lambda body: put("", f"acl/{kind}/@id", body), **how)


def entry(kind, name, fixed=(), **fields):
    return Kind(kind, put("", "config", {"Kind": kind, "Name": name, **fields}), f"config/{kind}/{name}",
                lambda body: put("", "config", body, True), fixed={"Name", *fixed})


FAR = {"Node": "far", "Address": "192.0.2.1"}
GRANTS = {"Policies": [{"Name": "global-management"}], "ServiceIdentities": [{"ServiceName": "web"}],
          "NodeIdentities": [{"NodeName": "far", "Datacenter": "dc1"}]}
JWT = {"JWKSURL": "https://127.0.0.1:1/keys", "BoundIssuer": "issuer", "BoundAudiences": ["a"],
       "ClaimMappings": {"sub": "user"}}
KINDS = [
    *services(),
    Kind("node", put("", "catalog/register", {**FAR, "NodeMeta": {"k": "v"}}), "catalog/node/far",
         lambda body: put("", "catalog/register", body), lambda node: node["Node"]),
    Kind("check", put("", "catalog/register", {**FAR, "Check": {
        "CheckID": "up", "Name": "up", "Status": "passing", "Notes": "n", "Output": "o"}}), "health/node/far",
        lambda body: put("", "catalog/register", {**FAR, "Check": body}), lambda checks: checks[0],
        fixed={"ServiceName", "Type", "Interval", "Timeout"}),
    Kind("key", put("", "kv/key", "1"), "kv/key",
         lambda body: put("", "txn", [{"KV": {**body, "Verb": "set"}}]),
         lambda keys: keys[0], fixed={"Key", "LockIndex", "Value"}),
    acl("policy", {"Name": "p", "Rules": 'key "a" { policy = "read" }', "Datacenters": ["dc1"]}),
    acl("role", {"Name": "r", **GRANTS}, fixed={"Policies.Name"}),
    acl("token", GRANTS, "AccessorID", fixed={"Policies.Name", "Local"}),
    acl("auth-method", {"Name": "m", "Type": "jwt", "MaxTokenTTL": "5m", "Config": JWT}, "Name",
        fixed={"Name", "Type"}),
    acl("binding-rule", {"AuthMethod": "m", "BindType": "service", "BindName": "web"},
        fixed={"AuthMethod", "Selector"}),
    Kind("prepared query", post("", "query", {"Name": "q", "DNS": {"TTL": "10s"}, "Service": {
        "Service": "web", "Tags": ["a"], "Failover": {"NearestN": 1}}}, {"ID": Keep("id")}), "query/@id",
        lambda body: put("", "query/@id", body), lambda queries: queries[0],
        fixed={"Session", "Token", "Template.Type", "Template.Regexp", "Template.RemoveEmptyTags"}),
    Kind("intention", post("", "connect/intentions", {
        "SourceName": "a", "DestinationName": "b", "Action": "allow", "Description": "d", "Meta": {"k": "v"}},
        {"ID": Keep("id")}), "connect/intentions/@id", lambda body: put("", "connect/intentions/@id", body),
        fixed={"SourceNS", "DestinationNS", "SourceType"}),
    entry("proxy-defaults", "global", Config={"protocol": "http", "own": 1}, fixed={"Config.protocol"}),
    entry("service-defaults", "web", Protocol="http", Meta={"k": "v"}, MaxInboundConnections=5),
    entry("service-resolver", "web", ConnectTimeout="10s", LoadBalancer={"Policy": "round_robin"},
          Subsets={"v1": {"Filter": 'Service.Meta.v == "1"', "OnlyPassing": True}}),
    entry("service-splitter", "web", Splits=[{"Weight": 100, "Service": "api"}], fixed={"Splits.Weight"}),
    entry("service-router", "web", Routes=[{"Match": {"HTTP": {"PathPrefix": "/a"}},
                                            "Destination": {"Service": "api", "NumRetries": 2}}]),
    entry("service-intentions", "web", Sources=[{"Name": "a", "Action": "allow", "Description": "d"}],
          fixed={"Sources.Type"}),
    entry("ingress-gateway", "in",
          Listeners=[{"Port": 8080, "Protocol": "http", "Services": [{"Name": "api", "Hosts": ["a.test"]}]}],
          fixed={"Listeners.Protocol"}),
    entry("terminating-gateway", "out", Services=[{"Name": "far", "CAFile": "/a", "SNI": "a.test"}]),
    entry("api-gateway", "edge", Listeners=[{"Name": "a", "Port": 80, "Protocol": "http"}],
          fixed={"Listeners.Protocol"}),
    entry("http-route", "route", Parents=[{"Name": "edge"}], Hostnames=["a.test"],
          Rules=[{"Services": [{"Name": "api", "Weight": 2}]}]),
    entry("mesh", "mesh", TransparentProxy={"MeshDestinationsOnly": True}),
    Kind("autopilot", get("", "status/leader"), "operator/autopilot/configuration",
         lambda body: put("", "operator/autopilot/configuration", body)),
]

ADMIN, WEB = {"Name": "admin", "Port": 91}, {"Name": "http", "Port": 90, "Default": True}
TYPED_CLIENTS = [
    story("a changed port is also the mesh port", put("", REGISTER, {"Name": "moves", "Port": 80}),
          get("", "agent/service/moves", {"Ports": Keep("ports")}),
          put("", REGISTER, {"Name": "moves", "Port": 81, "Ports": "@ports"}),
          get("", "agent/service/moves", {"Port": 81, "Ports": [{"Port": 81, "MeshPort": 81}]})),
    *[story(f"the default port is the main one, with {port}",
            put("", REGISTER, {"Name": "multi", "Ports": [ADMIN, WEB], **port}),
            soon(get("", "health/service/multi", [{"Service": {"Port": 90, "Ports": [
                {"Name": "http", "Default": ABSENT}, {"Name": "admin"}]}}])))
      for port in ({}, {"Port": 90}, {"Port": 91})],
    put("two default ports", REGISTER, {"Name": "multi", "Ports": [{**ADMIN, "Default": True}, WEB]},
        Text("2 default ports"), 400),
    story("a node without tagged addresses has null",
          get("", "health/service/one?filter=Node.Node==far", [{"Node": {"TaggedAddresses": None}}]),
          get("", "catalog/service/one?filter=Node==far", [{"TaggedAddresses": None}]),
          get("", "catalog/nodes?filter=TaggedAddresses is empty", [{"TaggedAddresses": None}])),
    story("event times grow, and fit 32 bits", *[put("", "event/fire/deploy")] * 3,
          soon(get("", "event/list", lambda events: len(events) == 3 and
                   0 < events[0]["LTime"] < events[1]["LTime"] < events[2]["LTime"] < 2 ** 31))),
    get("every token has a creation time", "acl/tokens",
        lambda tokens: all(re.match(r"2\d{3}-", token.get("CreateTime", "")) for token in tokens)),
    story("Ansible's name for a policy's datacenters",
          put("", "acl/policy", {"Name": "ansible", "ValidDatacenters": ["dc2"]}, {"Datacenters": ["dc2"]}),
          get("", "acl/policies", Has({"Name": "ansible", "Datacenters": ["dc2"]}))),
]


def indexes_survive_restart(server):
    def index(name, status=200):
        def ask(pattern):
            return get("", f"kv/{name}/?recurse", status=status, headers={"x-consul-index": pattern})
        return ask(Keep(name)), ask(lambda seen: seen == server.suite.kept[name])
    before, after = zip(index("idle"), index("config"), index("missing", 404))
    return story("a restart changes no index of a prefix",
                 *[put("", f"kv/{key}", "1") for key in ("idle/a", "config/a", "config/b")],
                 delete("", "kv/config/b"), put("", "kv/other", "1"), delete("", "kv/other"), *before,
                 does("", server.stop), does("", server.start, "server"), *after)


with Suite() as suite:
    host = Host(suite, "s", 1).be_first("allow")
    cases = [*map(writes_back, KINDS), *TYPED_CLIENTS, indexes_survive_restart(host)]
    suite.run(host.holding("@root"), cases)
