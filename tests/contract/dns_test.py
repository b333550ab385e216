#!/usr/bin/env python3
"""Consul's forms of names, and each setting of `dns`."""

import socketserver

import targets
from cases import Suite, dig, put, soon, story
from loopback_site import Host
from patterns import AnyOrder, Has, Not, Text

ALL_WEB = AnyOrder("10.0.0.1", "10.0.0.2")


def instance(node, address, service, status="passing", meta=None, **more):
    return put(f"{service} runs on {node}", "catalog/register", {
        "Node": node, "Address": address, "NodeMeta": meta or {}, "Service": {"Service": service, "Port": 80, **more},
        "Check": {"Name": service, "ServiceID": service, "Status": status}})


WEB = [
    instance("w1", "10.0.0.1", "web", meta={"zone": "east", "rfc1035-note": "as it is"}, Tags=["v1.2", "blue"], Weights={"Passing": 9, "Warning": 3}),
    instance("w2", "10.0.0.2", "web", "warning", {"zone": "west"}, Weights={"Passing": 9, "Warning": 3}),
    instance("w3", "10.0.0.3", "web", "critical"),
]
MANY = put("many has 60 instances", "txn", [operation for n in range(60) for operation in (
    {"Node": {"Verb": "set", "Node": {"Node": f"m{n}", "Address": f"10.0.1.{n}"}}},
    {"Service": {"Verb": "set", "Node": f"m{n}", "Service": {"Service": "many"}}})])

FORMS = [
    *WEB,
    *[dig("", name, ALL_WEB, ttls=[0, 0], flags=Has("aa")) for name in ("web.service.mesh", "WEB.Service.dc1.mesh", "web.service.dc1.dc.mesh", "web.service.mesh +tcp")],
    *[dig("", name, ["10.0.0.1"]) for name in ("blue.web.service.mesh", "v1.2.web.service.dc1.mesh", "w1.node.mesh", "w1.node.dc1.mesh", "0a000001.addr.dc1.mesh")],
    *[dig("", f"{name} SRV", AnyOrder("1 9 80 w1.node.dc1.mesh.", "1 3 80 w2.node.dc1.mesh."), additional=Has(Text(r"^w1\.node.* A 10\.0\.0\.1$")))
      for name in ("web.service.mesh", "_web._tcp.service.mesh", "_web._tcp.mesh")],
    dig("", "_web._blue.service.mesh SRV", [Text(" w1.node")]),
    dig("", "w1.node.mesh TXT", AnyOrder('"zone=east"', '"as it is"')),
    dig("", "-x 10.0.0.1", ["w1.node.dc1.mesh."]),
    dig("", "mesh SOA", [Text(r"^\S+\.mesh\. hostmaster\.mesh\. \d+ 3600 600 86400 0$")]),
    dig("", "mesh NS", ["n1.node.dc1.mesh."]),
    dig("", "web.service.mesh AAAA", [], authority=[Text(" SOA ")]),
    *[dig("", name, [], "NXDOMAIN", authority=[Text(" SOA ")]) for name in ("none.service.mesh", "red.web.service.mesh", "none.node.mesh", "web.connect.mesh")],
    dig("", "web.service.mars.mesh", [], "NXDOMAIN"),
    dig("without recursors other names are refused", "example.org", [], "REFUSED"),
    instance("v6", "10.0.0.4", "six", Address="2001:db8::1"),
    dig("", "six.service.mesh AAAA", ["2001:db8::1"]),
    dig("", "six.service.mesh SRV", ["1 1 80 20010db8000000000000000000000001.addr.dc1.mesh."]),
    instance("outside", "db.example.org", "legacy"),
    dig("", "legacy.service.mesh", ["db.example.org."], types=["CNAME"]),
    instance("p1", "10.0.0.5", "web-proxy", Kind="connect-proxy", Proxy={"DestinationServiceName": "web"}),
    dig("", "web.connect.mesh", ["10.0.0.5"]),
    instance("g1", "10.0.0.6", "edge", Kind="ingress-gateway"),
    put("a gateway leads to web", "config", {"Kind": "ingress-gateway", "Name": "edge", "Listeners": [{"Port": 8080, "Services": [{"Name": "web"}]}]}),
    dig("", "web.ingress.mesh", ["10.0.0.6"]),
    dig("", "six.ingress.mesh", [], "NXDOMAIN"),
    dig("", "web.virtual.mesh", [Text(r"^127\.")]),
    put("a service has two ports", "agent/service/register", {"Name": "api", "Ports": [{"Name": "main", "Port": 81, "Default": True}, {"Name": "admin", "Port": 82}]}),
    soon(dig("", "api.service.mesh SRV", [Text(" 81 ")])),
    dig("", "api.service.admin.port.mesh SRV", [Text(" 82 ")]),
    dig("", "api.service.none.port.mesh SRV", [], "NXDOMAIN"),
    MANY,
    soon(dig("what does not fit says so", "many.service.mesh +noedns +ignore", flags=Has("tc"))),
    dig("by TCP all of it comes", "many.service.mesh +tcp", [str] * 60, flags=Not(Has("tc"))),
]

SETTINGS = {"service_ttl": "3s", "service_ttls": {"web": "5s", "ma*": "30s", "m*": "9s"}, "node_ttl": "20s", "negative_ttl": "7s",
            "alt_domains": ["consul"], "only_passing": True, "a_record_limit": 2, "prefer_zone": True, "recursor_strategy": "parallel",
            "recursor_timeout": "1m"}
SET = [
    *WEB, MANY, instance("w4", "10.0.0.4", "db"), instance("w5", "10.0.0.5", "db"),
    dig("only_passing, and the TTL of the name", "web.service.mesh", ["10.0.0.1"], ttls=[5]),
    dig("a_record_limit, and the TTL of the longest prefix", "many.service.mesh", ttls=[30, 30], flags=Not(Has("tc"))),
    dig("service_ttl; no instance is in the zone", "db.service.mesh", ttls=[3, 3]),
    story("prefer_zone", instance("w4", "10.0.0.4", "db", meta={"zone": "east"}), dig("", "db.service.mesh", ["10.0.0.4"]),
          instance("w4", "10.0.0.4", "db", "critical", {"zone": "east"}), dig("", "db.service.mesh", ["10.0.0.5"])),
    dig("node_ttl", "w1.node.mesh", ttls=[20]),
    dig("negative_ttl", "none.service.mesh", [], "NXDOMAIN", authority=[Text(r"^mesh\. 7 IN SOA .* 7$")]),
    dig("alt_domains are answered in their own names", "web.service.consul SRV", ["1 9 80 w1.node.dc1.consul."]),
    dig("parallel: a silent recursor holds nothing up", "one.example.org +nocookie", ["192.0.2.1"], flags=Has("ra")),
    dig("a reply is kept", "one.example.org +nocookie", ["192.0.2.1"]),
    instance("outside", "db.example.org", "legacy"),
    dig("the name of a machine outside is resolved, too", "legacy.service.mesh", ["db.example.org.", "192.0.2.1"]),
]

NEAR = [
    put("web runs here", "agent/service/register", {"Name": "web", "Address": "10.0.0.9"}),
    *WEB,
    story("near: this host's instance is first, each time", *[dig("", "web.service.mesh", ["10.0.0.9", str, str])] * 8),
    dig("sequential: after a silent recursor the next is asked", "two.example.org", ["192.0.2.1"]),
]

with Suite() as suite:
    recursors = [targets.serve_udp(socketserver.BaseRequestHandler), targets.serve_udp(targets.Resolver)]
    suite.run(suite.dev(), FORMS)
    server = Host(suite, "s", 1, zone="east", dns={**SETTINGS, "recursors": recursors}).be_first("allow")
    suite.run(server.tcp, SET)
    suite.run(Host(suite, "a", 2, dns={"near": True, "recursors": recursors, "recursor_timeout": "300ms"}).join(server).tcp, NEAR)
