#!/usr/bin/env python3
"""Sidecars and direct ports in the agent API, the catalog and DNS, as Nomad and Traefik read them."""

import socket

from cases import Suite, dig, does, get, on, put, soon, story
from loopback_site import Host
from patterns import ABSENT, Has, Keep, Not, Text

REGISTER = "agent/service/register"
ALLOCATION = "0f8c1d2e-3a4b-4c5d-8e6f-708192a3b4c5"
NOMAD_ID = f"_nomad-task-{ALLOCATION}-group-api-api-9001"
UPSTREAM = {"DestinationName": "db", "LocalBindPort": 9191, "Datacenter": "dc1"}


def with_sidecar(name, **sidecar):
    return {"Name": name, "Port": 8080, "Tags": ["v1"], "Connect": {"SidecarService": sidecar}}


def nomad_service(host, **proxy):
    config = {"bind_address": "0.0.0.0", "bind_port": 25000, "envoy_stats_tags": ["nomad.alloc_id=1"]}
    checks = [{"Name": "Connect Sidecar Aliasing " + NOMAD_ID, "AliasService": NOMAD_ID},
              {"Name": "Connect Sidecar Listening", "TCP": f"{host.address}:25000", "Interval": "10s"}]
    proxy = {"Config": config, "Upstreams": [UPSTREAM], "MeshGateway": {}, "Expose": {}, **proxy}
    service = with_sidecar("api", Address=host.address, Port=25000, Checks=checks, Proxy=proxy)
    return {"ID": NOMAD_ID, **service}


def without_sidecars(host):
    taken = socket.create_server((host.address, 21801))
    return [
        get("a host without sidecars attracts no Connect job", "agent/self",
            {"DebugConfig": {"ConnectEnabled": False, "GRPCPort": -1}}),
        put("", REGISTER, {"Name": "app", "Port": 8080, "Tags": ["v1"], "DirectPort": 21800}),
        soon(get("but it lists a direct port", "health/connect/app?passing", [{"Service": {
            "Kind": "connect-proxy", "Port": 21800, "Tags": ["v1"],
            "Proxy": {"DestinationServiceName": "app"}}}])),
        get("which the instance's row names too", "health/service/app", [{"Service": {
            "TaggedAddresses": {"meshd_direct": {"Address": host.address, "Port": 21800}}}}]),
        dig("", "app.connect.mesh SRV", [Text("^1 1 21800 ")]),
        story("a port that is in use is critical",
              put("", REGISTER, {"Name": "late", "Port": 1, "DirectPort": 21801}),
              soon(get("", "health/checks/late-sidecar-proxy",
                       [{"Status": "critical", "Output": Text("in use")}])),
              does("", taken.close)),
        put("a direct port needs a port", REGISTER, {"Name": "none", "DirectPort": 21802},
            Text("requires port"), 400)]


def with_sidecars(host):
    listed = [{"ServiceID": "web-sidecar-proxy", "ServiceKind": "connect-proxy", "ServicePort": 21000}]
    return [
        get("", "agent/self", {"DebugConfig": {"ConnectEnabled": True, "GRPCPort": 8502}}),
        put("", REGISTER, with_sidecar("web")),
        soon(get("a sidecar is in the catalog", "catalog/connect/web", listed)),
        get("with Consul's checks", "agent/checks", {
            "service:web-sidecar-proxy:1": {"Name": "Connect Sidecar Listening", "Type": "tcp",
                                            "ServiceTags": ["v1"]},
            "service:web-sidecar-proxy:2": {"Name": "Connect Sidecar Aliasing web", "Type": "alias"}}),
        get("but is not a service in the summary", "mesh/summary",
            {"Services": Not(Has({"Name": "web-sidecar-proxy"}))}),
        story("its name needs a permission",
              put("", "acl/policy", {"Name": "no-db", "Rules": 'service "db" { policy = "deny" }'}),
              put("", "acl/token", {"ServiceIdentities": [{"ServiceName": "web"}],
                                    "Policies": [{"Name": "no-db"}]}, {"SecretID": Keep("web")}),
              put("", REGISTER, with_sidecar("web", Name="db"), status=403, token="@web"),
              put("", REGISTER, with_sidecar("web"), token="@web")),
        put("its checks cannot run scripts", REGISTER,
            with_sidecar("web", Check={"Args": ["/bin/true"], "Interval": "1s"}), Text("script"), 403),
        story("it survives a restart", does("", host.stop), does("", host.start, "agent"),
              soon(get("", "catalog/connect/web", listed)),
              soon(get("", "agent/checks", {"service:web-sidecar-proxy:2": {"Status": "passing"}}))),
        story("and goes with its service", put("", "agent/service/deregister/web"),
              soon(get("", "catalog/connect/web", [])),
              get("", "agent/checks", {"service:web-sidecar-proxy:1": ABSENT}))]


def nomad(host):
    proxy_id = NOMAD_ID + "-sidecar-proxy"
    return [
        put("", REGISTER, nomad_service(host)),
        get("a job reads back as Nomad wrote it", "agent/services", {
            NOMAD_ID: {"Address": "", "Port": 8080, "TaggedAddresses": ABSENT},
            proxy_id: {"Tags": ["v1"], "Proxy": {"Upstreams": [
                {**UPSTREAM, "DestinationType": "", "LocalBindAddress": ABSENT}]}}}),
        get("it is critical until its namespace is attached", "agent/checks",
            {f"service:{proxy_id}:1": {"Status": "critical", "Output": Text(".")}}),
        put("an Envoy override is rejected", REGISTER,
            nomad_service(host, Config={"envoy_listener_json": "{}"}), Text("not Envoy"), 400),
        put("so is a gateway", REGISTER, {"ID": NOMAD_ID + "0", "Name": "edge", "Kind": "ingress-gateway"},
            Text("needs Envoy"), 400),
        story("Nomad deregisters the sidecar first", put("", f"agent/service/deregister/{proxy_id}"),
              put("", f"agent/service/deregister/{NOMAD_ID}"),
              get("", "agent/services", {NOMAD_ID: ABSENT, proxy_id: ABSENT}),
              soon(get("", "catalog/connect/api", [])), soon(get("", "catalog/service/api", [])))]


with Suite() as suite:
    server = Host(suite, "s", 1).be_first("allow")
    agent = Host(suite, "a", 2, sidecars={"enabled": True}).join(server)
    plain = [on(server.holding("@root"), case) for case in without_sidecars(server)]
    suite.run(agent.holding("@root"), [*plain, *with_sidecars(agent), *nomad(agent)])
