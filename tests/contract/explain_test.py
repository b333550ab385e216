#!/usr/bin/env python3
"""`meshctl explain` names the reason why a registered service is not in the mesh."""

import json
import os

from cases import MESHCTL, Case, Suite, ctl, on, put, run, soon, story, write
from loopback_site import Host
from patterns import Text

MISLEADING = r"(?s)\A(?!.*(has no instances|register the service|register and start))"


def register(name, **fields):
    return put("", "agent/service/register", {"Name": name, **fields})


def catalog(name, **node):
    body = {"Node": f"{name}-host", "Address": "127.0.0.9", "Service": {"Service": name, "Port": 80}, **node}
    return put("", "catalog/register", body)


def explains(words, *texts, status=1):
    return soon(ctl("", f"explain {words}", Text(*texts, MISLEADING), status))


def apply_warns(path, entry, want):
    def apply(agent):
        write(path, json.dumps(entry))
        code, _, err = run([MESHCTL, "apply", "-f", path], 30, False,
                           {**os.environ, "MESHD_HTTP_ADDR": agent.http.address})
        return agent.require([0, want], [code, err])
    return Case("apply warns", apply)


with Suite() as suite:
    server = Host(suite, "s", 1).be_first("allow")
    agent = Host(suite, "a", 2, services=[{"name": "vault", "port": 80}])
    token = write(suite.path("token"), ctl("", "token join --services web")(server.socket), 0o600)
    run([MESHCTL, "join", "--no-start", "--token-file", token, *agent.place], 30)
    agent.start("agent")
    gateway = {"Kind": "terminating-gateway", "Name": "egress", "Services": [{"Name": "billing"}]}
    redirect = {"Kind": "service-resolver", "Name": "old", "Redirect": {"Service": "my_app"}}
    mistyped = {"Kind": "service-resolver", "Name": "shop", "Redirect": {"Service": "catalgo"}}
    suggestion = Text("did you mean 'catalog'")
    suite.run(server.socket, [
        *[story(name, register(name, Port=80), explains(f"node/s {name}", why, "rename"),
                on(agent.socket, explains(f"node/a {name}", why, "rename")))
          for name, why in (("my_app", "not a DNS label"), ("my.app", "not a DNS label"),
                            ("x" * 64, "not a DNS label"), ("query", "DNS reserves"))],
        story("as a source", register("web", Port=80), explains("my_app web", "not a DNS label"),
              on(agent.socket, explains("my_app web", "not a DNS label", status=0))),
        story("as a route's target", register("old", Port=80), put("", "config", redirect),
              explains("node/s old", "my_app.*not a DNS label")),
        story("a mistyped target", register("shop", Port=80), register("catalog", Port=80),
              soon(ctl("", "explain node/s catalog")),
              apply_warns(suite.path("shop.json"), mistyped, suggestion),
              soon(ctl("", "explain node/s shop", Text("correct the route: .*did you mean 'catalog'"), 1))),
        story("with --probe", explains("node/s my_app --probe", "not a DNS label")),
        story("no port", register("batch"),
              on(agent.socket, explains("node/a batch", "batch on s has no port"))),
        story("no agent", catalog("billing"), explains("node/s billing", "no agent accepts")),
        story("no gateway instance", put("", "config", gateway),
              explains("node/s billing", "gateway egress has no instance")),
        story("still in Consul", catalog("legacy", NodeMeta={"meshd-migration": "agent"}),
              explains("node/s legacy", "still runs in Consul")),
        on(agent.socket, explains("node/a vault", "join token does not allow")),
        on(agent.socket, explains("vault web", "join token does not allow", status=0)),
        story("an address that does not resolve", register("vendor", Port=80, Address="a..b"),
              explains("node/s vendor", "does not resolve", status=0)),
        ctl("an unknown name", "explain node/s unknown", Text("register the service"), 1),
        ctl("an address in place of a name", "explain node/s web.mesh:80", Text("without a domain"), 1),
    ])
