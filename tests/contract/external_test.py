#!/usr/bin/env python3
"""Checks of hosts without an agent, run by the agents that offer it: docs/reference/service-definitions.md#external-checks."""

import os

from cases import Case, Suite, dig, does, expect, get, put, soon, story
from loopback_site import Host
from patterns import Text
from targets import Http2, UdpEcho, Web, refusing, serve, serve_udp

OFFER = {"external-checks": "true"}
OFTEN = {"Interval": "500ms"}
HOSTS = 16  # so many that each of two agents has some
FAILURE_SECONDS = 60  # for gossip to give an agent up


class Switched(Web):
    """Answers with `status`, whatever is asked."""

    status = 200

    def do_GET(self):
        self.path = f"/{self.status}"
        super().do_GET()


def host(node, service, status="critical", **definition):
    check = {"CheckID": "probe", "Name": "probe", "ServiceID": service, "Status": status, "Definition": {**OFTEN, **definition}}
    return put(f"{node} is registered", "catalog/register", {"Node": node, "Address": "10.0.0.9", "Check": check, **({"Service": {"Service": service, "Port": 445}} if service else {})})


def comes_to(node, status, **more):
    return soon(get(f"{node} is {status}", f"health/node/{node}", [{"Status": status, "Owner": "catalog", **more}]))


def all_follow(answer, status, seconds=20):
    return story(f"all hosts become {status}", does(f"they answer {answer}", setattr, Switched, "status", answer),
                 soon(get("", "health/checks/farm", [{"Status": status}] * HOSTS), seconds))


KINDS = [
    *[story(f"{kind} is run", host(kind.lower(), "files", **{kind: target}, **more), comes_to(kind.lower(), "passing")) for kind, target, more in (
        ("HTTP", "http://@web/200", {}), ("TCP", "@web", {}), ("UDP", "@udp", {}), ("GRPC", "@h2", {}), ("H2PING", "@h2", {"H2PingUseTLS": False}))],
    story("with method, header and body", host("post", "files", HTTP="http://@web/429", Method="POST", Header={"X-Probe": ["p"]}, Body="b"),
          comes_to("post", "warning", Output=Text("POST @web p b"))),
    story("a check of a node is run", host("bare", "", TCP="@web"), comes_to("bare", "passing")),
    story("a host that refuses leaves DNS", host("nas", "nas", "passing", TCP="@closed", DeregisterCriticalServiceAfter="100ms"), comes_to("nas", "critical", Output=Text("refused")),
          dig("", "nas.service.mesh", [], "NXDOMAIN")),
]
CHANGES = [
    story("many hosts are registered", *[host(f"farm{number}", "farm", HTTP="http://@switched/") for number in range(HOSTS)]),
    all_follow(200, "passing"),
    all_follow(503, "critical"),
    get("what is critical for long stays registered", "health/service/nas", [{"Checks": [{"Status": "critical"}]}]),
    story("a new definition takes the place of the old", host("nas", "nas", TCP="@web"), comes_to("nas", "passing"), dig("", "nas.service.mesh", ["10.0.0.9"])),
]


def a_program_is_asked_for(agent):
    """Refused or passed over: either will do."""
    check = {"CheckID": "run", "Name": "run", "Definition": {**OFTEN, "ScriptArgs": ["touch", agent.kept["ran"]], "Args": ["touch", agent.kept["ran"]]}}
    return agent.require(lambda status: status in (200, 400), agent.http.call("PUT", "/v1/catalog/register", {"Node": "sly", "Address": "10.0.0.9", "Check": check})[0])


def takeover(server, first, second):
    return [
        story("a second agent offers it", does("it joins", second.join, server), all_follow(200, "passing")),
        story("it takes over from one that is killed", does("the first is killed", first.kill), all_follow(429, "warning", FAILURE_SECONDS)),
        Case("no program was run", lambda agent: expect(not os.path.exists(agent.kept["ran"]), "one was")),
    ]


with Suite() as suite:
    suite.kept.update(web=serve(Web), switched=serve(Switched), h2=serve(Http2), udp=serve_udp(UdpEcho), closed=refusing(suite), ran=suite.path("ran"))
    server = Host(suite, "s", 1).be_first("allow")
    first, second = Host(suite, "a", 2, meta=OFFER).join(server), Host(suite, "b", 3, meta=OFFER)
    suite.run(server.tcp, [a_program_is_asked_for, *KINDS, *CHANGES, *takeover(server, first, second)])
