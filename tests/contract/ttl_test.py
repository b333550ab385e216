#!/usr/bin/env python3
"""A TTL check keeps its status and its clock over a restart of its agent. Other TTL checks are the only clock of this test."""

from cases import Suite, does, get, on, put, soon, story
from loopback_site import Host
from patterns import Has

REPORTS = {"pass": "passing", "warn": "warning", "fail": "critical"}


def check(name, ttl, **fields):
    return put(f"{name} is registered", "agent/check/register", {"ID": name, "Name": name, "TTL": ttl, **fields})


def passes(ttl, **others):
    """So much time. others: the status that checks have at that moment."""
    def then(agent):
        checks = soon(get("", "agent/checks", {"clock": {"Status": "critical"}}), 30)(agent)
        return agent.require({"clock": dict, **{name: {"Status": status} for name, status in others.items()}}, checks)
    return story(f"{ttl} pass", check("clock", ttl), put("", "agent/check/pass/clock"), then)


def rows(server, restart):
    return [
        story("checks are told their status", *[row for verb in REPORTS for row in (check(verb, "1h", Status="passing"), put("", f"agent/check/{verb}/{verb}?note=said {verb}"))]),
        story("they have it after a restart", restart, get("", "agent/checks", {verb: {"Status": status, "Output": f"said {verb}"} for verb, status in REPORTS.items()})),
        on(server, soon(get("so has the catalog", "health/node/a", Has(*[{"CheckID": verb, "Status": status} for verb, status in REPORTS.items()])))),
        story("the time before a restart counts", check("old", "5s"), put("", "agent/check/pass/old"), passes("2s"), restart, passes("3100ms", old="critical")),
        story("a report is taken afterwards", put("", "agent/check/pass/fail"), restart, get("", "agent/checks", {"fail": {"Status": "passing"}})),
        story("one that has run out is not revived by the status of its definition", check("brief", "2s", Status="passing"),
              soon(get("", "agent/checks", {"brief": {"Status": "critical"}})), restart, get("", "agent/checks", {"brief": {"Status": "critical"}})),
    ]


with Suite() as suite:
    first = Host(suite, "s", 1).be_first("allow")
    host = Host(suite, "a", 2).join(first)
    suite.run(host.tcp, rows(first.tcp, story("it restarts", does("it stops", host.stop), does("it starts", host.start, "agent"))))
