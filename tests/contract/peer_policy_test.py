#!/usr/bin/env python3
"""Consul's peer and sameness group fields are stored, returned, and never applied to a local service."""

from cases import Suite, delete, get, post, put, soon
from loopback_site import Host
from patterns import AnyOrder, Keep, Text

RULE = {"SourceName": "web", "DestinationName": "db", "Action": "allow"}
STORED = {**RULE, "SourceName": "peer/west/web", "SourcePeer": "west"}
EXACT = "connect/intentions/exact?destination=db&source="
GROUP = {"Kind": "sameness-group", "Name": "prod", "Members": [{"Peer": "west"}, {"Peer": "east"}]}
EXPORTS = {"Kind": "exported-services", "Name": "default",
           "Services": [{"Name": "db", "Consumers": [{"Peer": "west"}, {"SamenessGroup": "prod"}]}]}
RESOLVER = {"Kind": "service-resolver", "Name": "db", "Failover": {"*": {"SamenessGroup": "prod"}}}
SOURCES = [{"Name": "web", "Peer": "west", "Action": "deny"},
           {"Name": "web", "SamenessGroup": "prod", "Action": "allow"}]
QUERY = {"Service": {"Service": "db", "Failover": {"Targets": [{"Peer": "west"}, {"Datacenter": "east"}]}}}


def allowed(source, want):
    return get("", f"connect/intentions/check?source={source}&destination=db", {"Allowed": want})


ENTRIES = [
    put("a resolver needs its group", "config", RESOLVER, Text("no sameness-group prod"), 400),
    *[put("", "config", entry) for entry in (GROUP, EXPORTS, RESOLVER)],
    *[soon(get("", f"config/{entry['Kind']}", [entry])) for entry in (GROUP, EXPORTS, RESOLVER)],
    delete("a group in use stays", "config/sameness-group/prod", Text("still needed"), 409),
    get("", "discovery-chain/db", {"Chain": {"Targets": {"db.default.default.east": {"Service": "db"}}}}),
    post("", "query", QUERY, {"ID": Keep("query")}),
    get("", "query/@query", [QUERY]),
]

INTENTIONS = [
    post("", "connect/intentions", {**RULE, "SourcePeer": "west"}),
    *[soon(get("", EXACT + source, STORED)) for source in ("peer/west/web", "peer:west/web")],
    put("a rule can be written back as it was read", EXACT + "peer/west/web", STORED),
    put("the body's peer qualifies the source", EXACT + "web", {"Action": "allow", "source_peer": "west"}),
    put("two different peers", EXACT + "peer/east/web", STORED, Text("only once"), 400),
    put("", EXACT + "web", {"Action": "allow", "SourcePeer": ["west"]}, Text("SourcePeer"), 400),
    get("", "connect/intentions", [STORED]),
    allowed("web", False),
    allowed("peer/west/web", False),  # there is no such peering
    put("", "config", {"Kind": "service-intentions", "Name": "db", "Sources": SOURCES}),
    soon(get("", "config/service-intentions/db", {"Sources": AnyOrder(*SOURCES)})),
    get("", "connect/intentions/match?by=source&name=peer/west/web",
        {"peer/west/web": [{"SourcePeer": "west"}, {"SourceSamenessGroup": "prod"}]}),
    allowed("web", False),
    put("", "config", {**GROUP, "IncludeLocal": True}),
    soon(allowed("web", True)),
    delete("", EXACT + "sameness-group/prod/web"),
    soon(allowed("web", False)),
]

with Suite() as suite:
    host = Host(suite, "s", 1).be_first("deny")
    suite.run(host.socket, [*ENTRIES, *INTENTIONS])
