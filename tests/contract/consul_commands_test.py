#!/usr/bin/env python3
"""meshctl kv export and import, maint, logs, services import and a repeated step of keyring rotate."""

import http.server
import json
import time

from background import Background
from cases import Case, Suite, b64, ctl, get, put, soon, story, write
from patterns import ABSENT, Text
from targets import serve

ENTRIES = [{"key": "app/", "flags": 0, "value": ""},
           {"key": 'app/a b?"é', "flags": 2**64 - 1, "value": "AP8K"},
           *[{"key": f"app/big{i}", "flags": 0, "value": b64("x" * 512 * 1024)} for i in range(2)],
           *[{"key": f"app/n{i:03}", "flags": i, "value": b64(str(i))} for i in range(300)]]
INVALID = {"value": {"key": "b", "value": "!"}, "key is missing": {"value": ""},
           "namespace": {"key": "b", "namespace": "team"}, "flags": {"key": "b", "flags": -1}}


def file(name, content):
    return write(suite.path(name), json.dumps(content))


def keys():
    return [
        ctl("an empty export", "kv export", "[]\n"),
        *[ctl(f"import rejects: {text}", f"kv import {file(f'bad{i}', [*ENTRIES[4:], entry])}",
              Text("entry 301", text), 2) for i, (text, entry) in enumerate(INVALID.items())],
        *[ctl(f"import names the cause: {cause}", "kv import " + write(suite.path(f"odd{i}"), text),
              Text(cause), 2)
          for i, (text, cause) in enumerate([('[{"key": "a"},]', "Remove the comma"),
                                             ("[{'key': 'a'}]", "double quotes"),
                                             ('[{"key": "a"', "truncated"),
                                             ("app/color:blue", "only the JSON list")])],
        get("a rejected file writes nothing", "kv/?keys", []),
        ctl("import", f"kv import {file('all', ENTRIES)}", "imported 304 keys\n"),
        ctl("export returns the same entries", "kv export app/ --json", ENTRIES),
        story("import under a prefix", ctl("", f"kv import {file('one', ENTRIES[5:6])} --prefix copy"),
              get("", "kv/copy/app/n001?raw", "1")),
        story("a byte order mark, CRLF and quoted flags",
              ctl("", "kv import " + write(suite.path("edited"),
                                           f'\ufeff[{{"key": "q", "flags": "{2**64 - 1}"}}] \r\n')),
              get("", "kv/q", [{"Flags": 2**64 - 1}])),
    ]


def maintenance(flag, kind, name):
    return story(f"{kind} maintenance", put("", "agent/service/register", {"Name": "web", "ID": "web/1"}),
                 ctl("", f"maint --enable {flag} --reason 'a&b c'"),
                 ctl("", "maint --json", [{"Kind": kind, "ID": name, "Reason": "a&b c"}]),
                 get("", "health/service/web?passing", []), ctl("", f"maint --disable {flag}"),
                 get("", "health/service/web?passing", [dict]), ctl("", "maint --json", []))


def logs():
    stream = Background(suite, "logs --json")
    printed = Case("", lambda agent: agent.require(Text(r"(?m)^\{.*policy changed"), stream.out.read_text()))
    return story("logs streams new messages", stream.starts(),
                 soon(story("", ctl("", "intentions allow a b"), printed)), stream.is_stopped())


def registrations():
    file("consul/node-id", "")
    for name, seconds in (("fresh", 3600), ("expired", -1)):
        file(f"consul/services/{name}", {"Service": {"ID": name, "Service": "spring", "Port": 80}})
        file(f"consul/checks/{name}",
             {"Check": {"CheckID": name, "ServiceID": name}, "ChkType": {"TTL": 3600 * 10**9}})
        file(f"consul/checks/state/{name}",
             {"CheckID": name, "Status": "passing", "Expires": int(time.time()) + seconds})
    return [story("registrations keep their TTL status", ctl("", "services import @folder/consul"),
                  get("", "agent/checks",
                      {"fresh": {"Status": "passing"}, "expired": {"Status": "critical"}})),
            ctl("another directory is rejected", "services import @folder", Text("Consul data directory"), 3)]


def agent_without_old_key(removes):
    """Responds to a removal with 404, as an agent does that has repeated it after losing the response."""
    installed = {"old": 1}

    class Keyring(http.server.BaseHTTPRequestHandler):
        def respond(self):
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            if self.command == "POST":
                installed[json.loads(body)["Key"]] = 1
            if self.command == "DELETE" and removes:
                del installed["old"]
            self.send_response(404 if self.command == "DELETE" else 200)
            self.end_headers()
            self.wfile.write(json.dumps([{"Keys": installed}]).encode())

        do_GET = do_POST = do_PUT = do_DELETE = respond

        def log_message(self, *_):
            pass
    return serve(Keyring)


def rotations():
    return [ctl("a rotation accepts that the old key is gone",
                f"keyring rotate --json --address {agent_without_old_key(True)}", {"Keys": {"old": ABSENT}}),
            ctl("but fails if it is still installed",
                f"keyring rotate --address {agent_without_old_key(False)}", Text("removing an old key"), 3)]


with Suite() as suite:
    suite.run(suite.dev(), [
        *keys(), maintenance("", "node", "n1"), maintenance("--service web/1", "service", "web/1"),
        ctl("", "maint --enable --disable", status=2), ctl("", "maint --enable --service ''", status=2),
        ctl("", "maint --enable --service unknown", status=3), logs(), *registrations(), *rotations()])
