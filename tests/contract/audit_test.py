#!/usr/bin/env python3
"""The audit log of an agent (docs/reference/acl.md), and scripts that another process runs for it (script_socket)."""

import hashlib
import json
import os
import socket
import threading

from cases import MESHD, PATIENCE_SECONDS, Case, Suite, delete, does, get, on, put, soon, story, wait_until
from loopback_site import Host
from patterns import Has, Not, Text
from processes import Process

UNKNOWN = "11111111-2222-3333-4444-555555555555"


def audited(name, want, seconds=PATIENCE_SECONDS):
    def lines(agent):
        with open(agent.kept["audit"]) as log:
            return len(agent.require(want, [json.loads(line) for line in log if line.endswith("\n")], "the audit log"))
    return soon(Case(name, lines), seconds)


def audit(host):
    return [
        put("", "kv/a?flags=1&token=@root", "the value"),
        audited("a write has a line", Has({"method": "PUT", "path": "/v1/kv/a", "query": "flags=1", "status": 200, "by": Text("^token [0-9a-f-]{36}$"),
                                           "body_sha256": hashlib.sha256(b"the value").hexdigest(), "ts": Text("Z$")})),
        get("", "kv/a", token="@root"),
        story("so has a refusal", put("", "kv/b", "x", status=403), audited("", Has({"path": "/v1/kv/b", "status": 403, "by": "anonymous", "why": Text("key:write")}))),
        story("also of a read", get("", "acl/tokens", status=403), audited("", Has({"method": "GET", "path": "/v1/acl/tokens", "status": 403}))),
        story("and of a hidden listing", get("", "kv/b/?keys", status=404), audited("", Has({"path": "/v1/kv/b/", "status": 404, "why": Text("key:read")}))),
        story("a hash identifies a long path", put("", "kv/" + "k" * 2000, "x", token="@root"),
              audited("", Has({"path": Text("^/v1/kv/k+...sha256:" + hashlib.sha256(b"/v1/kv/" + b"k" * 2000).hexdigest() + "$")}))),
        story("and of a secret that is nobody's", get("", "catalog/nodes", status=403, token=UNKNOWN), audited("", Has({"by": "unknown token"}))),
        story("root is known by the kernel", on(host.socket, put("", "agent/check/pass/none", status=404)),
              audited("", Has({"by": "operator", "from": f"uid {os.getuid()}", "status": 404}))),
        audited("a read that is answered has none", Not(Has({"method": "GET", "status": 200}))),
        story("unless it tells secrets", get("", "snapshot", token="@root"), audited("", Has({"path": "/v1/snapshot", "status": 200}))),
        story("a page of another site is refused in it", put("", "kv/c", status=403, send={"Origin": "http://other"}), audited("", Has({"why": Text("^Origin")}))),
        story("nothing pushes a parameter out", delete("", f"kv/s/?{'p' * 4000}&recurse&Token=@root", token="@root"), audited("", Has({"query": "recurse"}))),
        put("", "kv/a?flags=1;token=@root", status=400),
        put("", "agent/token/default", '"the value"', status=400, token="@root"),
        story("strangers who fail do not fill it", *[put("", f"kv/flood{n}", status=403) for n in range(400)],
              soon(story("", put("", "kv/flood", status=403), audited("", Has({"left_out": lambda count: count > 0}), 0.1)))),
        Case("no secret and no value is in it", lambda agent: len(agent.require(Not(Text(f"@root|{UNKNOWN}|the value")), open(agent.kept["audit"]).read()))),
    ]


def serve_checks(suite, path):
    """As meshd-check.socket does."""
    listener = suite.enter_context(socket.socket(socket.AF_UNIX))
    listener.bind(path)
    listener.listen()

    def accept():
        while True:
            with listener.accept()[0] as connection:
                process = Process([MESHD, "check"], suite.log_path(), stdin=connection, env={**os.environ, "RUN_BY": "the unit"})
            threading.Thread(target=process.wait, daemon=True).start()
    threading.Thread(target=accept, daemon=True).start()


def script(name, text, **more):
    return put("", "agent/check/register", {"Name": name, "Args": ["/bin/sh", "-c", text], "Interval": "5s", "Status": "passing", **more})


def comes_to(name, status, output):
    return story("", soon(get("", "agent/checks", {name: {"Status": status, "Output": output}}), 30), put("", f"agent/check/deregister/{name}"))


def pid_in(path):
    return os.path.exists(path) and open(path).read().strip()


def scripts(suite, path):
    mark = suite.path("pid")

    def has_ended(_):
        return wait_until("its end", lambda: not os.path.exists(f"/proc/{pid_in(mark)}/cwd"), 20)
    return [
        story("without the unit a script is critical, and says what to do", script("a", "true", Interval="1s"), comes_to("a", "critical", Text("meshd-check.socket"))),
        does("the unit listens", serve_checks, suite, path),
        *[script(name, text, Interval="3s", Timeout="3s") for name, text in (("b", 'echo "by $RUN_BY"; exit 1'), ("c", "echo so far; sleep 600"), ("d", "yes | head -c 100000; exit 2"))],
        story("it runs the script", comes_to("b", "warning", "by the unit\n")),
        story("and ends one that hangs", comes_to("c", "critical", Text("timed out", "so far"))),
        story("output is cut", comes_to("d", "critical", Text(r"^[y\n]{2000,4096}$"))),
        story("a check that goes ends its script", script("e", f"echo $$ >{mark}; exec sleep 600", Interval="1m", Timeout="1m"),
              does("", wait_until, "its start", lambda: pid_in(mark), 90), put("", "agent/check/deregister/e"), Case("", has_ended)),
    ]


with Suite() as suite:
    suite.kept["audit"] = suite.path("audit.log")
    server = Host(suite, "s", 1, log={"audit_to": suite.kept["audit"]}, script_checks="all", script_socket=suite.path("check.sock")).be_first("deny")
    suite.run(server.tcp, audit(server))
    suite.run(server.socket, scripts(suite, suite.path("check.sock")))
