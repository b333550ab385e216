#!/usr/bin/env python3
"""Agents keep the node names that Consul sites use: with dots, underscores and capitals, or very long."""

import json

from cases import MESHCTL, Case, Suite, ctl, dig, expect, get, logged, on, put, run, soon, story, write
from loopback_site import Host
from patterns import All, Has, Keep, Text

NAME = "Web_1.site.test"
LONG = ".".join(["n" * 100, "x" * 63, "y" * 88])
INVALID = ("web1.", "a..b", "-a", "a b", "a:1", "a/b", LONG + "z")


def moved_host(suite, server):
    host = Host(suite, "web", 2)
    files = write(suite.path("consul.d", "agent.hcl"), f'node_name = "{NAME}"')
    write(suite.path("web", "conf.d", "consul.yaml"), run([MESHCTL, "config", "import", files])[1])
    host.node = NAME
    return host.join(server)


def register(host, service, instance):
    return story(f"{instance} is registered",
                 on(host.socket, put("", "agent/service/register",
                                     {"Name": service, "ID": instance, "Port": 80})),
                 soon(get("", f"catalog/service/{service}", Has({"ServiceID": instance}))))


def names_in_dns(web):
    forms = ("node.mesh", "node.consul", "node.dc1.consul", "node.dc1.dc.consul")
    return [*[soon(dig("", f"{NAME.lower()}.{form}", [web.address])) for form in forms],
            dig("", "web_1.node.consul", [], "NXDOMAIN"),
            soon(dig("", "web.service.consul SRV", [Text(rf" 80 {NAME}\.node\.dc1\.consul\.$")])),
            dig("", f"-x {web.address}", Has(f"{NAME}.node.dc1.mesh.")),
            dig("", f"one.{NAME}.web.virtual.mesh", [Keep("instance")]),
            dig("", f"{NAME}.web.virtual.mesh", ["@instance"]),
            dig("", "-x @instance", [f"one.{NAME.lower()}.web.virtual.mesh."])]


def rules(server, web):
    def holder(name, node):
        rule = f'session "{node}" {{ policy = "write" }}'
        return story(f"a token for {node}", put("", "acl/policy", {"Name": name, "Rules": rule}),
                     put("", "acl/token", {"Policies": [{"Name": name}]}, {"SecretID": Keep(name)}))
    return [holder("whole", NAME), holder("short", "Web_1"),
            on(web.tcp, soon(put("the session rule matches", "session/create", token="@whole"))),
            on(web.tcp, put("its first label does not", "session/create", None, Text("Permission denied"),
                            403, token="@short")),
            ctl("", f"intentions allow node/{NAME} web"),
            *[soon(get("", f"connect/intentions/check?source=node/{node}&destination=web",
                       {"Allowed": node == NAME})) for node in (NAME, "Web_1", server.name)]]


def long_name(host):
    def dns_status_falls_back_to_the_address(_):
        out = run([MESHCTL, "dns", "status", "--json", "--address", host.socket.http.address], check=False)[1]
        return dig("", json.loads(out)["Name"], [host.address])(host.socket)

    return [register(host, "far", "far"),
            get("", f"catalog/node/{LONG}", {"Node": {"Node": LONG}}),
            dig("SRV falls back to the address", "far.service.mesh SRV", [Text(r"\.addr\.dc1\.mesh\.$")]),
            dns_status_falls_back_to_the_address,
            on(host.holding("@root"), put("it can write policy", "config",
                                          {"Kind": "service-defaults", "Name": "far"})),
            ctl("it can be a source", f"intentions allow node/{LONG} web")]


def rejected(name, place):
    def join(agent):
        status, _, err = run([MESHCTL, "join", "--no-start", "--token-file", "/dev/null", f"--node={name}",
                              *place], check=False)
        expect(status == 2, f"exit status {status}: {err}")
        return agent.require(Text("node"), err)
    return Case(f"{name[:20]!r} is rejected", join)


def keeps_its_name(suite, host):
    def restart(_):
        host.stop()
        write(suite.path(host.name, "conf.d", "consul.yaml"), "node: other.site.test")
        host.start("agent")
        return story("", get("", "agent/self", {"Config": {"NodeName": NAME}}),
                     logged("", Text("keeps the name that it joined with")))(host.socket)
    return Case("a joined host keeps its name", restart)


with Suite() as suite:
    server = Host(suite, "s", 1, node="s.site.test", dns={"alt_domains": ["consul"]}).be_first("deny")
    web = moved_host(suite, server)
    far = Host(suite, "far", 3, node=LONG).join(server)
    suite.run(server.socket, [
        soon(get("", "agent/members", All(*[Has({"Name": name}) for name in ("s.site.test", NAME, LONG)]))),
        register(web, "web", "one"), *names_in_dns(web), *rules(server, web), *long_name(far),
        *[rejected(name, web.place) for name in INVALID], keeps_its_name(suite, web)])
