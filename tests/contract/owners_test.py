#!/usr/bin/env python3
"""Whose is what in the catalog: what an agent leaves alone, and what it gives up. A server and an agent, as docs/services.md has them."""

import itertools

from cases import Case, Suite, ctl, does, get, on, put, soon, story
from loopback_site import Host
from patterns import ABSENT, Has, Text

MARKS = itertools.count()


def in_catalog(name, want):
    return get(f"{name} in the catalog", f"catalog/service/{name}?consistent", want)


def registered(name, port=80):
    return story(f"{name} is registered with the agent", put("", "agent/service/register", {"Name": name, "Port": port, "Check": {"TTL": "1h"}}),
                 soon(in_catalog(name, [{"Node": "a", "ServicePort": port}])))


def the_agent_syncs(agent):
    """It adds one row and takes it away: whatever else it meant to write or sweep has been, by then."""
    name = f"mark{next(MARKS)}"
    story("", registered(name), put("", f"agent/service/deregister/{name}"), soon(in_catalog(name, [])))(agent)


def gone(name):
    return story(f"{name} is gone for good", soon(get("", "agent/services", {name: ABSENT})), get("", "agent/checks", {f"service:{name}": ABSENT}),
                 the_agent_syncs, in_catalog(name, []), get("", f"health/checks/{name}", []))


def stays(name, port):
    return story(f"{name} stays", the_agent_syncs, get("", f"agent/service/{name}", {"Port": port}), in_catalog(name, [{"ServicePort": port}]))


def deregister(**what):
    return put("", "catalog/deregister", {"Node": "a", **what}, True)


def txn_delete(name):
    return put("", "txn", [{"Service": {"Verb": "delete", "Node": "a", "Service": {"ID": name}}}])


def catalog_register(name, **rows):
    return put("", "catalog/register", {"Node": "a", "Address": "@address", "SkipNodeUpdate": True, "Service": {"ID": name, "Service": name, "Address": "10.0.0.9", "Port": 81}, **rows})


THEY_STAY = story("they stay", the_agent_syncs, get("", "health/service/old", [{"Service": {"Port": 81, "Owner": "catalog"}}]), in_catalog("txn", [{"ServicePort": 82}]),
                  get("", "health/node/a", Has(*[{"CheckID": check, "Status": "passing", "Owner": "catalog"} for check in ("of-old", "of-node", "of-web")])))


def of_the_catalog(server, restart):
    checks = [{"CheckID": f"of-{service or 'node'}", "Name": "by hand", "ServiceID": service, "Status": "passing"} for service in ("old", "", "web")]
    return [
        registered("web"),
        story("instances and checks are written to an agent's node", on(server, catalog_register("old", Checks=checks)),
              on(server, put("", "txn", [{"Service": {"Verb": "set", "Node": "a", "Service": {"ID": "txn", "Service": "txn", "Port": 82}}}]))),
        THEY_STAY,
        get("the agent does not take them for its own", "agent/services", {"web": dict, "old": ABSENT, "txn": ABSENT}),
        *[ctl(f"{name} is shown as of the {owner}", f"services show {name}", Text("OWNER", rf"(?m)^{name} .* {owner}\b")) for name, owner in (("web", "agent"), ("old", "catalog"))],
        story("they stay over a restart", restart, THEY_STAY),
        story("the catalog takes them away", deregister(ServiceID="old"), in_catalog("old", []), get("", "health/checks/old", [])),
        story("an agent writes its own over one", registered("txn", 83), get("", "health/service/txn", [{"Service": {"Owner": "agent"}}]),
              put("", "agent/service/deregister/txn"), soon(in_catalog("txn", []))),
    ]


def final(server, host, restart):
    told = Case("the log says so", lambda agent: len(agent.require(Text("deregistered through the catalog.*web"), host.daemon.log_text(), "the log")))
    return [
        story("deregistering through the catalog is final", on(server, deregister(ServiceID="web")), gone("web"), told),
        story("so is a transaction's delete", registered("api"), on(server, txn_delete("api")), gone("api")),
        story("what is registered afterwards stays", registered("web", 90), stays("web", 90)),
        *[story(f"also at once after {how}", registered("quick"), removal, registered("quick", 91), stays("quick", 91))
          for how, removal in (("deregistering", deregister(ServiceID="quick")), ("a delete", txn_delete("quick")))],
        story("a transaction that fails takes nothing away", put("", "txn", [{"Service": {"Verb": "delete", "Node": "a", "Service": {"ID": "web"}}}, {"KV": {"Verb": "get", "Key": "none"}}], status=409),
              stays("web", 90)),
        story("a restart changes none of that", restart, gone("api"), stays("web", 90), stays("quick", 91)),
    ]


def while_away(server, host):
    def away(name, leave):
        return story(f"it is final for an agent that was {name}", *map(registered, ("one", "two", "three")), does(f"it is {name}", leave),
                     on(server, story("", deregister(ServiceID="one"), txn_delete("two"))), does("it starts", host.start, "agent"), gone("one"), gone("two"), stays("three", 80))
    return [away("stopped", host.stop), away("killed", host.kill), story("and it can register them again", registered("one", 92), stays("one", 92))]


def coming_back(restart):
    return [
        story("a single check comes back", deregister(CheckID="service:web"), soon(get("", "health/checks/web?consistent", [{"CheckID": "service:web"}]))),
        story("a service of a file goes", in_catalog("filed", [dict]), deregister(ServiceID="filed"), gone("filed")),
        story("and is back when that is read again", put("", "agent/reload"), soon(in_catalog("filed", [dict])), stays("filed", 70)),
        story("also by a restart", deregister(ServiceID="filed"), gone("filed"), restart, stays("filed", 70)),
        story("a node whose agent runs comes back with its services", deregister(), soon(in_catalog("web", [dict]), 30), stays("web", 90)),
    ]


with Suite() as suite:
    first = Host(suite, "s", 1).be_first("allow")
    host = Host(suite, "a", 2, services=[{"name": "filed", "port": 70}]).join(first)
    suite.kept["address"] = host.address
    restart = story("it restarts", does("it stops", host.stop), does("it starts", host.start, "agent"))
    suite.run(host.tcp, [*of_the_catalog(first.tcp, restart), *final(first.tcp, host, restart), *while_away(first.tcp, host), *coming_back(restart)])
