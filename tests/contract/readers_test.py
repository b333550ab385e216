#!/usr/bin/env python3
"""What readers get: masked credentials, the history of their services, and streams that end with a token."""

import contextlib
import sys

from cases import Case, Suite, ask, delete, get, post, put, soon, story
from loopback_site import Host
from patterns import Has, Keep, Text

SECRET = "s3cr3t"
TEAM = 'node_prefix "" { policy = "read" } service_prefix "ant-" { policy = "write" intentions = "write" }'
AGENT = 'agent_prefix "" { policy = "write" }'


def masked(body):
    return SECRET not in str(body) and "hidden" in str(body)  # YAML escapes the brackets


def token(name, rules):
    return story(f"the token {name} exists",
                 put("", "acl/policy", {"Name": name, "Rules": rules}, {"ID": Keep(f"{name}policy")}),
                 put("", "acl/token", {"Policies": [{"Name": name}]},
                     {"SecretID": Keep(name), "AccessorID": Keep(f"{name}id")}))


def router(value):
    return {"Kind": "service-router", "Name": "ant-web", "Routes": [{
        "Match": {"HTTP": {"Header": [{"Name": "x-api-key", "Regex": value}]}},
        "Destination": {"RequestHeaders": {"Set": {"authorization": value, "x-plain": "visible"}}}}]}


def intentions(value):
    permission = {"Action": "allow", "HTTP": {"Header": [{"Name": "x-token", "Exact": value}]}}
    return {"Kind": "service-intentions", "Name": "ant-web",
            "Sources": [{"Name": "x", "Permissions": [permission]}]}


def external(address, value):
    definition = {"HTTP": f"http://user:{value}@{address}:9/", "Header": {"Cookie": [value]}, "Body": value}
    return {"Node": "far", "Address": address, "Service": {"Service": "ant-db"},
            "Check": {"Name": "up", "ServiceID": "ant-db", "Definition": definition}}


def only_for_writers(path, method="GET", body=None):
    return story(f"{path} shows credentials only to a writer",
                 soon(ask("", method, path, body, lambda got: SECRET in str(got), token="@ant")),
                 ask("", method, path, body, masked, token=""))


def credentials(address):
    url = f"http://{address}:9/?token={SECRET}"
    return [
        token("ant", TEAM),
        *[put("", "config", {"Kind": "service-defaults", "Name": name, "Protocol": "http"})
          for name in ("ant-web", "pay")],
        put("", "config", router(SECRET)),
        put("", "config", intentions(SECRET)),
        put("", "catalog/register", external(address, SECRET)),
        put("", "agent/service/register",
            {"Name": "ant-web", "Check": {"HTTP": url, "Interval": "200ms", "Status": "passing"}}),
        post("", "query", {"Name": "q", "Service": {"Service": "ant-db", "IgnoreCheckIDs": ["up"]},
                           "Token": "@ant"}),
        *[put("a mask cannot be written", path, body, Text("mask of a credential"), 400) for path, body in (
            ("config", router("<hidden>")), ("config", intentions("<hidden>")),
            ("catalog/register", external(address, "<hidden>")))],
        *map(only_for_writers, (
            "config/service-router", "config/service-router/ant-web", "mesh/config/service-router/ant-web",
            "config/service-intentions", "config/service-intentions/ant-web", "connect/intentions",
            "mesh/config/service-intentions/ant-web", "discovery-chain/ant-web", "health/service/ant-web",
            "health/service/ant-db?cached", "health/state/any", "agent/checks", "query/q/execute",
            "mesh/summary", "mesh/history", "mesh/history/state")),
        only_for_writers("txn", "PUT",
                         [{"Check": {"Verb": "get", "Check": {"Node": "far", "CheckID": "up"}}}]),
        only_for_writers("mesh/preview", "POST", {"Text": "{kind: service-router, name: ant-web}"}),
        only_for_writers("mesh/preview", "POST", {"Prune": "ant-web"}),
        get("", "agent/health/service/name/ant-web", masked, 503, token=""),
        get("other headers stay", "config/service-router", lambda got: "visible" in str(got), token=""),
        *[get("a filter sees what its caller sees", f'health/state/any?filter=Output contains "{SECRET}"',
              rows, token=caller) for caller, rows in (("@ant", [dict]), ("", []))],
        delete("", "config/service-router/ant-web"),
        only_for_writers("mesh/history?kind=service-router"),
    ]


def route(team, name):
    return put("", "config", {"Kind": "http-route", "Name": name, "Parents": [{"Name": "edge"}],
                              "Hostnames": [f"{team}.test"], "Rules": [{"Services": [{"Name": "ant-web"}]}]})


READ_ALL = 'service_prefix "" { policy = "read" } '
HISTORY = [
    token("wide", READ_ALL + TEAM),
    token("reader", READ_ALL),
    get("an owner sees only its services", "mesh/history?kind=service-defaults",
        {"Entries": [{"Name": "ant-web"}]}, token="@wide"),
    get("", "mesh/history?kind=node", {"Entries": []}, token="@wide"),
    *[get("", f"mesh/{path}", status=403, token="@reader") for path in ("history", "flows", "tap")],
    get("", "mesh/history?kind=service-router&limit=1", {"Entries": Has({"Index": Keep("change")})}),
    post("an owner undoes a change", "mesh/history/rollback?change=@change&undo&reason=x", token="@ant"),
    only_for_writers("config/service-router/ant-web"),
    put("", "config", {"Kind": "api-gateway", "Name": "edge", "Listeners": [{
        "Name": "web", "Port": 8080, "Protocol": "http",
        "Delegations": [{"Hostname": "ant.test", "ServicePrefix": "ant-"}]}]}),
    route("ant", "ant-site"), route("pay", "moved"), route("ant", "moved"),
    get("a delegate sees only its own versions of routes", "mesh/history?kind=http-route",
        {"Entries": [{"Name": "ant-site"}]}, token="@ant"),
]


def ends(name, paths, caller, change):
    def check(agent):
        with contextlib.ExitStack() as stack:
            streams = [stack.enter_context(contextlib.closing(agent.send("GET", path, token=caller)))
                       .getresponse() for path in paths]
            agent.require([200] * len(paths), [stream.status for stream in streams])
            change(agent)
            return sum(len(stream.read()) for stream in streams)
    return Case(f"streams end when {name}", check)


TAPS = ["mesh/tap", "mesh/tap?hosts=ant-web"]
ALL = ["agent/monitor", *TAPS]
STREAMS = [
    *[token(name, AGENT + READ_ALL) for name in ("gone", "reduced", "kept")],
    ends("the token is deleted", ALL, "@gone", delete("", "acl/token/@goneid")),
    ends("the policy is deleted", ALL, "@reduced", delete("", "acl/policy/@reducedpolicy")),
    ends("the service is lost", TAPS, "@wide", delete("", "acl/policy/@widepolicy")),
    post("", "mesh/ui/codes", None, {"Code": Keep("code")}, token="@kept"),
    post("", "mesh/ui/session", {"Code": "@code"}, {"Token": Keep("session")}),
    ends("the UI session ends", ALL, "@session", delete("", "mesh/ui/session", token="@session")),
    put("", "agent/token/default", {"Token": "@kept"}),
    ends("the default token changes", ALL, "", put("", "agent/token/default", {"Token": ""})),
]
PROBLEMS = [soon(get("", "mesh/problems", masked, token=""), 60)] if "--slow" in sys.argv else []

with Suite() as suite:
    server = Host(suite, "s", 1).be_first("deny")
    suite.run(server.holding("@root"), [*credentials(server.address), *HISTORY, *STREAMS, *PROBLEMS])
