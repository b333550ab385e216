#!/usr/bin/env python3
"""`meshctl watch`, printing and with a command, and `--watch` of lists."""

import os

from background import Background
from cases import Suite, b64, ctl, delete, does, get, put, story, write
from loopback_site import Host
from patterns import ABSENT, All, Has, Keep, Not, Text

# Tells what it was given, and waits while the file $1 is there.
HANDLER = """#!/bin/sh
printf '{"Index": %s, "Input": %s}\\n' "$CONSUL_INDEX" "$(cat)"
while [ -e "$1" ]; do sleep 0.05; done
echo '"done"'
"""


def value(text):
    return {"Value": b64(text)}


def service(name, **fields):
    return put("", "agent/service/register", {"Name": name, "Port": 80, **fields})


def follows(suite, what, before, change, after):
    watch = Background(suite, f"watch {what}")
    return story(f"watch {what}", watch.starts(), watch.tells(before), change, watch.tells(before, after), watch.is_stopped())


def printing(suite):
    key = Background(suite, "watch key=sale")
    return [
        story("a key that is not there is null", key.starts(), key.tells(None)),
        story("each value is a line", put("", "kv/sale", "on"), key.tells(None, value("on"))),
        story("other keys print nothing", put("", "kv/sales", "x"), put("", "kv/sale", "off"), key.tells(None, value("on"), value("off"))),
        story("a key that goes is null again", delete("", "kv/sale"), key.tells(None, value("on"), value("off"), None), key.is_stopped()),
        follows(suite, "keyprefix=shop/", None, put("", "kv/shop/a b", "1"), [{"Key": "shop/a b"}]),
        follows(suite, "'key=shop/a b'", value("1"), put("", "kv/shop/a b", "2"), value("2")),
        follows(suite, "services", {"db": ABSENT}, service("db"), {"db": []}),
        follows(suite, "service=web", [], service("web", Check={"TTL": "1h"}), [{"Service": {"ID": "web"}}]),
        follows(suite, "passing=web", [], put("", "agent/check/pass/service:web"), [{"Service": {"ID": "web"}}]),
        follows(suite, "checks=web", [{"Status": "passing"}], put("", "agent/check/warn/service:web"), [{"Status": "warning"}]),
        follows(suite, "checks", Has({"Status": "warning"}), put("", "agent/check/fail/service:web"), Has({"Status": "critical"})),
        follows(suite, "nodes", [{"Node": "s"}], put("", "catalog/register", {"Node": "far", "Address": "10.0.0.9"}), Has({"Node": "far"})),
        follows(suite, "events", [], put("", "event/fire/other", "x"), [{"Name": "other"}]),
        follows(suite, "events=deploy", [], put("", "event/fire/deploy", "v2"), [{"Name": "deploy", "Payload": b64("v2")}]),
        follows(suite, "events=deploy", [{"Payload": b64("v2")}], put("", "event/fire/deploy", "v3"), [{"Payload": b64("v3")}]),
        follows(suite, "/v1/kv/shop/?keys", ["shop/a b"], put("", "kv/shop/c", "1"), ["shop/a b", "shop/c"]),
        follows(suite, "/v1/agent/services", {"db": dict}, put("", "agent/service/deregister/db"), {"db": ABSENT}),
        ctl("what cannot be watched is refused", "watch weather", Text("weather"), 2),
        ctl("so is a path that is none", "watch /v1/weather", Text("weather"), 3),
        ctl("and one without the right", "watch /v1/acl/tokens", Text("Permission denied"), 4),
    ]


def commands(suite):
    gate = write(suite.path("gate"), "")
    slow = Background(suite, f"watch key=job -- {write(suite.path('handler'), HANDLER, 0o755)} {gate}")
    failing = Background(suite, "watch key=job -- sh -c 'cat; exit 3'")
    first = {"Index": "@index", "Input": {"Value": b64("1"), "ModifyIndex": "@index"}}
    return [
        story("a command gets the answer, the index and its arguments", put("", "kv/job", "1"), get("", "kv/job", [{"ModifyIndex": Keep("index")}]), slow.starts(), slow.tells(first)),
        story("changes while it runs are one, afterwards", *[put("", "kv/job", text) for text in "234"], does("it may end", os.remove, gate),
              slow.tells(first, "done", {"Index": Not("@index"), "Input": value("4")}, "done"), slow.is_stopped()),
        story("one that fails is run again", failing.starts(), failing.complains(Text("sh exited with status 3")), put("", "kv/job", "5"), failing.tells(value("4"), value("5")), failing.is_stopped()),
        ctl("one that is not there ends the watch", "watch key=job -- @folder/none", Text("none"), 3),
    ]


def shows(suite, words, before, change, after):
    watch = Background(suite, f"{words} --watch")
    return story(f"{words} --watch", watch.starts(), watch.prints(All(Text(before), Not(Text(after)))), change, watch.prints(Text(after)), watch.is_stopped())


def lists(suite):
    return [
        shows(suite, "services list", "web", service("mail"), "mail"),
        shows(suite, "services show late", "late", service("late", Port=4711), "4711"),
        shows(suite, "nodes", "far", put("", "catalog/register", {"Node": "further", "Address": "10.0.0.8"}), "further"),
        shows(suite, "health", "critical", put("", "agent/check/warn/service:web"), "warning"),
        shows(suite, "kv list shop/", "shop/c", put("", "kv/shop/d", "1"), "shop/d"),
        shows(suite, "kv list shop/ --json", '"shop/d"', put("", "kv/shop/e", "1"), '"shop/e"'),
        shows(suite, "intentions list", ".", ctl("", "intentions deny mail web"), "mail"),
    ]


def outage(suite, host):
    watch = Background(suite, "watch key=job")
    return story("a watch outlasts a restart of its agent, and repeats nothing", watch.starts(), watch.tells(value("5")), does("it stops", host.stop),
                 watch.complains(Text("still watching")), does("it starts", host.start, "server"), put("", "kv/job", "6"), watch.tells(value("5"), value("6")), watch.is_stopped())


with Suite() as suite:
    host = Host(suite, "s", 1).be_first("allow")
    suite.run(host.tcp, [*printing(suite), *commands(suite), *lists(suite), outage(suite, host)])
