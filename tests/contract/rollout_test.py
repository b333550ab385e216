#!/usr/bin/env python3
"""Is it in force? `meshctl rollout` and `apply --wait` with an agent that is well, frozen, dead and back (docs/observability.md)."""

import itertools
import json
import signal

from background import Background
from cases import Case, Failed, Suite, ctl, does, get, on, put, soon, story, write
from loopback_site import Host
from patterns import Has, Text, nothing

EVERYWHERE = {"Nodes": 2, "Applied": 2, "Behind": nothing, "Entries": nothing}
FAILURE_SECONDS = 60  # for gossip to give an agent up
TIMED_OUT = 6
ATTEMPTS = itertools.count()


def applying(suite, source, flags="--wait --timeout 90s"):
    """The words that deny this source to call web."""
    entry = {"services": [{"name": "web", "deny": [source]}]}
    return f"apply -f {write(suite.path(source + '.json'), json.dumps(entry))} {flags}"


def holds(host, source):
    return on(host.tcp, get(f"{host.name} knows of {source}", f"connect/intentions/check?source={source}&destination=web&stale", {"Allowed": False}))


def is_rated(status, seconds=FAILURE_SECONDS):
    return soon(get(f"a is {status}", "health/node/a", Has({"CheckID": "serfHealth", "Status": status})), seconds)


def well(suite, host):
    return [
        soon(get("all have the policy at first", "mesh/rollout", EVERYWHERE), 30),
        ctl("", "rollout", "applied on 2 of 2 nodes\n"),
        on(host.socket, ctl("an agent tells it, too", "rollout --wait --json", EVERYWHERE)),
        story("after apply --wait it is in force", ctl("", applying(suite, "one"), Text("one", "applied on 2 of 2 nodes")), holds(host, "one")),
        story("with --json it prints one document", ctl("", applying(suite, "two", "--wait --json"), list), holds(host, "two")),
    ]


def preview(suite):
    subsets = {version: {"Filter": f"{version} in Service.Tags"} for version in ("v1", "v2")}
    entries = [{"Kind": "service-resolver", "Name": "api", "Subsets": subsets},
               {"Kind": "service-splitter", "Name": "api", "Splits": [{"Weight": 50, "ServiceSubset": version} for version in subsets]}]
    return story("--diff tells where requests would go", put("", "agent/service/register", {"Name": "api", "Port": 80, "Tags": ["v1"]}),
                 ctl("", f"apply --diff -f {write(suite.path('api.json'), json.dumps(entries))}",
                     Text("> routes to v1.api: 1 of 1 instances are healthy\n", r"> routes to v2.api: 0 of 0 instances are healthy \(NONE\)")),
                 get("", "config/service-splitter", []))


def while_frozen(suite, host):
    source = f"frozen{next(ATTEMPTS)}"
    apply = Background(suite, applying(suite, source))
    lacks = {"Nodes": 2, "Applied": 1, "Behind": [{"Name": "a", "Alive": True, "Index": int}], "Entries": [{"Name": f"{source} -> web", "Applied": 1}]}
    return story("", does("it freezes", host.daemon.process.send_signal, signal.SIGSTOP), put("", "kv/no-policy", source), get("", "mesh/rollout", EVERYWHERE),
                 apply.starts(), soon(get("", "mesh/rollout", lacks)), ctl("", "rollout", Text("applied on 1 of 2", r"\na +alive +\S+ ago", rf"{source} -> web +\d+ +1 of 2")),
                 ctl("", "rollout --wait --timeout 1s", Text("some live nodes have not applied", "applied on 1 of 2"), TIMED_OUT), apply.runs(),
                 does("it thaws", host.daemon.process.send_signal, signal.SIGCONT), apply.ends(0), apply.prints(Text("applied on 2 of 2")), holds(host, source))


def frozen(suite, host):
    """On a slow machine gossip may give the agent up before all is seen: that attempt does not count."""
    def attempts(agent):
        for last in (False, False, True):
            health = get("", "health/node/a")(agent)
            try:
                return while_frozen(suite, host)(agent)
            except Failed:
                if last or get("", "health/node/a")(agent) == health:  # its index shows a failure even after the recovery
                    raise
            finally:
                host.daemon.process.send_signal(signal.SIGCONT)
            story("", is_rated("passing"), ctl("", "rollout --wait"))(agent)
    return Case("an agent that is frozen is listed, and waited for", attempts)


def dead(suite, host):
    apply = Background(suite, applying(suite, "three"))
    lacked = [{"Name": name, "Applied": 1} for name in ("service-defaults/db", "four -> web", "three -> web")]
    return [
        story("waiting ends when an agent is found dead", does("it is killed", host.kill), apply.starts(), apply.ends(0, FAILURE_SECONDS),
              apply.prints(Text("applied on 1 of 2", r"\na +down")), is_rated("critical")),
        ctl("one that is dead is not waited for", applying(suite, "four"), Text("applied on 1 of 2", r"\na +down", r"four -> web +\d+ +1 of 2")),
        story("it is listed with what it lacks", put("", "config", {"Kind": "service-defaults", "Name": "db"}),
              ctl("", "rollout --wait --json", {"Applied": 1, "Behind": [{"Name": "a", "Alive": False}], "Entries": lacked})),
        story("it catches up when it is back", does("it starts", host.start, "agent"), ctl("", "rollout --wait --json", EVERYWHERE), holds(host, "four")),
    ]


with Suite() as suite:
    server = Host(suite, "s", 1).be_first("allow")
    host = Host(suite, "a", 2).join(server)
    suite.run(server.socket, [*well(suite, host), preview(suite), frozen(suite, host), *dead(suite, host),
                              story("a leader that starts anew is told again", does("it stops", server.stop), does("it starts", server.start, "server"), soon(get("", "mesh/rollout", EVERYWHERE), 30))])
