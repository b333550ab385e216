#!/usr/bin/env python3
"""Every kind of check against a real target; thresholds; flap damping; the TTL of a session. Scripts stand in for docker and systemctl."""

import os
import socketserver
import time

import targets
from cases import Case, Suite, get, put, soon, story, wait_until, write
from patterns import ABSENT, Keep, Not, Text, nothing

OFTEN = {"Interval": "1s"}
DOCKER = """#!/bin/sh
[ "$1 $2 $3" = "exec -- box" ] || { echo "Error response from daemon: No such container: $3"; exit 1; }
shift 3; exec "$@"
"""
SYSTEMCTL = """#!/bin/sh
[ "$*" = "is-active -- up.service" ] && echo active || { echo inactive; exit 3; }
"""


class Slow(targets.Web):
    """Takes 2 s, and reports how many requests for the path arrived meanwhile."""

    def do_GET(self):
        before = self.asked[self.path] = self.asked.get(self.path, 0) + 1
        time.sleep(2)
        self.send_response(200)
        self.end_headers()
        self.wfile.write(f"overlaps: {self.asked[self.path] - before}".encode())


def shell(script):
    return {"Args": ["/bin/sh", "-c", script]}


# What, its definition, the status that it comes to, words of its output.
KINDS = [
    ("http 200", {"HTTP": "http://@web/200"}, "passing", "200 OK"),
    ("http 429", {"HTTP": "http://@web/429"}, "warning", "429"),
    ("http 500", {"HTTP": "http://@web/500"}, "critical", "500"),
    ("http follows a redirect", {"HTTP": "http://@web/302"}, "critical", "503"),
    ("http does not follow", {"HTTP": "http://@web/302", "DisableRedirects": True}, "critical", "302 Found"),
    ("http with method, header and body", {"HTTP": "http://@web/200", "Method": "POST", "Body": "ping",
                                           "Header": {"X-Probe": ["yes"], "Host": ["web.example"]}}, "passing", "POST web.example yes ping"),
    ("http with a user", {"HTTP": "http://ann:secret@@web/200"}, "passing", "(?s)^(?!.*secret).*200 OK"),
    ("http that is silent", {"HTTP": "http://@web/silent", "Timeout": "100ms"}, "critical", "(?i)time|no answer"),
    ("http that outlasts its interval", {"HTTP": "http://@slow/written", "Timeout": "5s"}, "passing", "overlaps: 0"),
    ("the same with the default timeout", {"HTTP": "http://@slow/default"}, "passing", "overlaps: 0"),
    ("http that is refused", {"HTTP": "http://@closed/"}, "critical", "(?i)refused"),
    ("https", {"HTTP": "https://@secure/200", "TLSSkipVerify": True}, "passing", "200 OK"),
    ("https of an unknown root", {"HTTP": "https://@secure/200", "TLSServerName": "localhost"}, "critical", "(?i)certificate"),
    ("tcp", {"TCP": "@web"}, "passing", "."),
    ("tcp that is refused", {"TCP": "@closed"}, "critical", "(?i)refused"),
    ("tcp by TLS", {"TCP": "@secure", "TCPUseTLS": True, "TLSSkipVerify": True}, "passing", "."),
    ("tcp by TLS of an unknown root", {"TCP": "@secure", "TCPUseTLS": True}, "critical", "(?i)certificate"),
    ("tcp by TLS to a plain port", {"TCP": "@h2c", "TCPUseTLS": True, "TLSSkipVerify": True}, "critical", "."),
    ("udp that answers", {"UDP": "@echo"}, "passing", "."),
    ("udp that is silent", {"UDP": "@sink", "Timeout": "100ms"}, "passing", "."),
    ("udp that is refused", {"UDP": "127.0.0.1:1"}, "critical", "(?i)refused"),
    ("h2ping is by TLS", {"H2PING": "@h2", "TLSSkipVerify": True}, "passing", "."),
    ("h2ping of an unknown root", {"H2PING": "@h2"}, "critical", "(?i)certificate"),
    ("h2ping in plain", {"H2PING": "@h2c", "H2PingUseTLS": False}, "passing", "."),
    ("h2ping in snake_case", {"h2ping": "@h2c", "h2ping_use_tls": False}, "passing", "."),
    ("h2ping to the older HTTP", {"H2PING": "@web", "H2PingUseTLS": False}, "critical", "."),
    ("grpc", {"GRPC": "@h2c"}, "passing", "."),
    ("grpc that does not serve", {"GRPC": "@h2c/down"}, "critical", "NOT_SERVING"),
    ("grpc by TLS", {"GRPC": "@h2/up", "GRPCUseTLS": True, "TLSSkipVerify": True}, "passing", "."),
    ("a script that ends with 0", shell("echo out; echo err >&2"), "passing", "out\nerr"),
    ("a script that ends with 1", shell("echo low; exit 1"), "warning", "low"),
    ("a script that ends with 2", shell("echo bad; exit 2"), "critical", "bad"),
    ("a script by the Go client's name", {"ScriptArgs": ["echo", "$HOME;"]}, "passing", r"^\$HOME;"),
    ("a script that is killed", shell("kill -9 $$"), "critical", "signal"),
    ("a script that is not there", {"Args": ["/no/such/program"]}, "critical", "no/such/program"),
    ("a script that says much", shell("yes | head -c 1000000"), "passing", r"^[y\n]{2000,4096}$"),
    ("a script that says no text", shell(r"printf 'a\377\001b'"), "passing", "(?s)^a.*b$"),
    ("a script that outlasts its interval", shell("sleep 2; echo done"), "passing", "done"),
    ("a script that hangs", {**shell("sleep 600 & echo child $!; wait"), "Timeout": "500ms"}, "critical", "(?i)time|within"),
    ("docker", {"DockerContainerID": "box", "Shell": "/bin/sh", **shell("echo inside")}, "passing", "inside"),
    ("docker that warns", {"DockerContainerID": "box", **shell("echo low; exit 1")}, "warning", "low"),
    ("docker without the container", {"docker_container_id": "none", **shell("true")}, "critical", "No such container"),
    ("a unit that is active", {"OSService": "up.service"}, "passing", "active"),
    ("a unit that is not", {"os_service": "down.service"}, "critical", "inactive"),
]


def check(name, **definition):
    return put(f"{name} is registered", "agent/check/register", {"Name": name, **definition})


def comes_to(name, status, **more):
    return soon(get(f"{name} is {status}", "agent/checks", {name: {"Status": status, **more}}))


def register_all(agent):
    """All at once, so that their intervals pass together; each begins with a status that it has to leave."""
    service("kinds")(agent)
    for name, definition, status, _ in KINDS:
        check(name, ServiceID="kinds-1", **OFTEN, **definition, Status="passing" if status == "critical" else "critical")(agent)
    return len(KINDS)


def the_children_of_a_script_that_hangs_are_killed(agent):
    checks = comes_to("a script that hangs", "critical", Output=Text(r"child \d+"))(agent)
    child = checks["a script that hangs"]["Output"].split("child ")[1].strip()

    def ended():
        try:
            with open(f"/proc/{child}/stat") as stat:
                return ") Z " in stat.read()
        except OSError:
            return True
    return wait_until(f"the end of {child}", ended)


RUN = [
    register_all,
    *[comes_to(name, status, Output=Text(words)) for name, _, status, words in KINDS],
    the_children_of_a_script_that_hangs_are_killed,
    get("each tells its type", "agent/checks", {name: {"Type": kind, "Interval": "1s"} for name, kind in (
        ("https", "http"), ("tcp", "tcp"), ("udp that answers", "udp"), ("h2ping in plain", "h2ping"), ("grpc", "grpc"),
        ("a script that ends with 0", "script"), ("docker", "docker"), ("a unit that is active", "os_service"))}),
    story("all go with their service", put("", "agent/service/deregister/kinds-1"), get("", "agent/checks", {name: ABSENT for name, *_ in KINDS})),
    *[put(f"a check with {what} is refused", "agent/check/register", {"Name": "bad", **definition}, status=400) for what, definition in (
        ("no kind", OFTEN), ("two kinds", {"TTL": "1s", "TCP": "@web", **OFTEN}), ("a container and no program", {"DockerContainerID": "box", **OFTEN}),
        ("an unknown status", {"TTL": "1s", "Status": "fine"}))],
]


def service(name, *checks, number=1):
    return put("", "agent/service/register", {"Name": name, "ID": f"{name}-{number}", "Checks": list(checks)})


def by_turns(name, statuses, **more):
    return {"CheckID": name, "HTTP": f"http://@web/turns/{name}/{statuses}", "Interval": "1s", **more}


def changes(name, **turns):
    """At which turn it came to each status, by the history."""
    entries = [{"After": {"Status": status, "Output": Text(f"turn {turn}:")}} for status, turn in turns.items()]
    return soon(get(f"{name} changes at {turns}", f"mesh/history?kind=check&service={name}", {"Entries": [{"Before": None}, *entries]}))


FLAPS = "200,500,200,500,200"
BEGIN = story(
    "services with thresholds, and some that flap, are registered",
    service("rise", by_turns("rise", "200,200,500,200,200,200", SuccessBeforePassing=3)),
    service("fall", by_turns("fall", "500,200,500,500,500,500", Status="passing", FailuresBeforeWarning=2, FailuresBeforeCritical=4)),
    *[service(name, number=2) for name in ("held", "freed", "off")],
    *[service(name, by_turns(name, FLAPS, Flap={"Falls": 2, "Within": "1m", **flap}))
      for name, flap in (("held", {"Hold": "1h"}), ("alone", {"Hold": "1h"}), ("freed", {"Hold": "3s"}), ("off", {"Off": True, "Hold": "1h"}))])


def asked_to_its_end(name):
    return Case("", lambda _: wait_until("the last turn", lambda: targets.Web.asked.get(f"/turns/{name}/{FLAPS}", 0) > 5, 20))


DAMPING = [
    changes("rise", passing=6),
    changes("fall", warning=4, critical=6),
    comes_to("held", "critical", Output=Text("flapping", "200 OK")),
    soon(get("who is held is not offered", "health/service/held?passing", [{"Service": {"ID": "held-2"}}])),
    *[story(name, asked_to_its_end(check_id), comes_to(check_id, "passing", Output=Not(Text("flapping")))) for name, check_id in (
        ("the last instance is never held", "alone"), ("damping can be off", "off"))],
    soon(get("a hold ends", "mesh/history?kind=check&service=freed&limit=1", {"Entries": [{"After": {"Status": "passing", "Output": Text(r"turn ([6-9]|\d\d):")}}]})),
]

OTHERS = [
    story("a TTL runs out", check("ttl", TTL="100ms", Status="passing"), comes_to("ttl", "critical", Output=Text("TTL")), put("", "agent/check/deregister/ttl")),
    story("a short time to deregistration is raised", service("spared", {"TTL": "1h", "DeregisterCriticalServiceAfter": "1ms"}),
          put("", "agent/check/fail/service:spared-1"), check("later", TTL="100ms", Status="passing"), comes_to("later", "critical"),
          put("", "agent/check/pass/service:spared-1"), put("", "agent/check/deregister/later"), put("", "agent/service/deregister/spared-1")),
    story("an alias follows an instance", service("db", {"TTL": "1h"}), service("front", {"CheckID": "alias", "AliasService": "db-1"}),
          *[story(verb, put("", f"agent/check/{verb}/service:db-1"), comes_to("alias", status, Type="alias"))
            for verb, status in (("pass", "passing"), ("warn", "warning"), ("fail", "critical"), ("pass", "passing"))],
          put("", "agent/service/deregister/db-1"), comes_to("alias", "critical")),
    story("an alias follows another node", service("front", {"CheckID": "afar", "AliasNode": "far"}, number=2),
          *[story(status, put("", "catalog/register", {"Node": "far", "Address": "10.0.0.2", "Check": {"Name": "up", "Status": status}}),
                  comes_to("afar", status)) for status in ("passing", "warning", "passing")],
          put("", "catalog/deregister", {"Node": "far"}), comes_to("afar", "critical")),
]

LOCAL_SCRIPTS = [
    comes_to("of the file", "passing"),
    *[put(f"by the API {what} is refused", path, body, Text("(?i)script"), 403) for what, path, body in (
        ("a script", "agent/check/register", {"Name": "x", **shell("true"), **OFTEN}),
        ("docker", "agent/check/register", {"Name": "x", "DockerContainerID": "box", **shell("true"), **OFTEN}),
        ("a service's script", "agent/service/register", {"Name": "x", "Checks": [{**shell("true"), **OFTEN}]}))],
    get("and nothing of it stays", "agent/services", {}),
]

# A session lives for twice its TTL, 20 s at least: that passes while the checks run.
SESSION_BEGINS = story("a session with a TTL holds a lock", put("", "session/create", {"TTL": "10s"}, {"ID": Keep("brief")}),
                       put("", "kv/lock?acquire=@brief", "", True), put("", "session/create", {"TTL": "1h"}))
SESSION_ENDS = story("unless it is renewed it ends, and releases", soon(get("", "session/list", [{"TTL": "1h"}]), 40),
                     get("", "kv/lock", [{"Session": nothing}]))

with Suite() as suite:
    pair = targets.certificate(suite, "target", targets.certificate(suite, "root"))
    suite.kept.update(web=targets.serve(targets.Web), secure=targets.serve(targets.Web, pair), h2c=targets.serve(targets.Http2),
                      h2=targets.serve(targets.Http2, pair), echo=targets.serve_udp(targets.UdpEcho),
                      sink=targets.serve_udp(socketserver.BaseRequestHandler), closed=targets.refusing(suite),
                      slow=targets.serve(Slow))
    for program, script in (("docker", DOCKER), ("systemctl", SYSTEMCTL)):
        write(suite.path("bin", program), script, 0o755)
    environment = {**os.environ, "PATH": f"{suite.path('bin')}:{os.environ['PATH']}"}
    dev = suite.dev(consul={"enable_script_checks": True}, env=environment)
    suite.run(dev, [SESSION_BEGINS, BEGIN, *RUN, *DAMPING, *OTHERS])
    suite.run(suite.dev(consul={"enable_local_script_checks": True, "check": {"name": "of the file", "args": ["true"], "interval": "200ms"}}), LOCAL_SCRIPTS)
    suite.run(dev, [SESSION_ENDS])
