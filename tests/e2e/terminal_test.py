#!/usr/bin/env python3
"""meshctl on a pseudo-terminal and in a pipe, against `meshd dev`. Arguments: meshd and meshctl."""

import contextlib
import fcntl
import json
import os
import pty
import re
import select
import signal
import struct
import sys
import tempfile
import termios
import time
from pathlib import Path

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from deadlines import scaled  # noqa: E402
from harness import DevDaemon, Steps, expect, run, wait_until  # noqa: E402
from processes import Process  # noqa: E402

meshd, meshctl = (os.path.abspath(path) for path in sys.argv[1:3])

OUTPUT = "dial tcp: connection refused\nafter three attempts \x1b[2J to reach the database"
ENTRIES = """
kind: service-defaults
name: web
protocol: http
meta: {OwnerTeam: "NULL"}
---
kind: service-resolver
name: web
connect_timeout: 5s
subsets: {v1: {filter: 'Service.Meta.version == "1"'}, v2: {only_passing: true}}
---
kind: service-splitter
name: web
splits: [{weight: 90, service_subset: v1}, {weight: 10, service_subset: v2}]
---
kind: service-router
name: web
routes:
  - match: {http: {path_prefix: /admin/}}
    destination: {request_timeout: 1d, request_headers: {set: {X-Team: ops}}}
---
kind: service-intentions
name: db
sources: [{name: web, action: allow}, {name: api, action: deny}]
"""


class Terminal:
    def __init__(self, dev, folder):
        self.dev = dev
        self.folder = Path(folder)
        self.env = {"PATH": os.environ["PATH"], "HOME": folder, "TMPDIR": folder, "TERM": "xterm",
                    "MESHD_HTTP_ADDR": dev.http_address}

    def piped(self, *words, check=True, **env):
        status, out, err = run([meshctl, *words], check=check, env={**self.env, **env})
        return out if check else (status, err)

    def shown(self, *words, columns=100, interrupt_if=None, **env):
        """Returns what the command prints on a terminal. Sends SIGINT when interrupt_if(output) is true."""
        ours, its = pty.openpty()
        fcntl.ioctl(its, termios.TIOCSWINSZ, struct.pack("HHHH", 24, columns, 0, 0))
        process = Process([meshctl, *words], stdin=its, stdout=its, stderr=its,
                          env={**self.env, **env},
                          preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL))
        os.close(its)
        output, deadline = b"", time.monotonic() + scaled(20)
        with contextlib.suppress(OSError):  # EIO: the command has exited
            while select.select([ours], [], [], max(0, deadline - time.monotonic()))[0]:
                output += os.read(ours, 65536)
                if interrupt_if and interrupt_if(output):
                    process.send_signal(signal.SIGINT)
                    interrupt_if = None
                if time.monotonic() > deadline:
                    break
        process.kill()
        process.wait()
        os.close(ours)
        expect(time.monotonic() < deadline, f"{words} did not exit: {output[-500:]!r}")
        return output.decode().replace("\r\n", "\n")

    def set_up(self):
        for name in ("api", "db", "web"):
            self.dev.http.put("/v1/agent/service/register", {"Name": name, "Port": 8080, "Tags": ["v1"]})
        self.dev.http.put("/v1/agent/check/register", {"Name": "ready", "ServiceID": "web", "TTL": "1h"})
        self.dev.http.put("/v1/agent/check/update/ready", {"Status": "critical", "Output": OUTPUT})
        wait_until("the check's output", lambda: "refused" in self.piped("health"), 20)
        (self.folder / "entries.yaml").write_text(ENTRIES)
        self.piped("apply", "-f", str(self.folder / "entries.yaml"))

    def pipes_keep_their_format(self):
        listed = [line.split() for line in self.piped("services", "list").splitlines()]
        expect(listed[0] == ["NAME", "TAGS"] and listed[-1] == ["web", "v1"], listed)
        health = self.piped("health")
        expect("connection refused?after three attempts ?[2J to reach the database\n" in health, health)
        entry = json.loads(self.piped("config", "show", "service-defaults", "web"))
        expect(entry["Protocol"] == "http", entry)
        top = self.piped("top", "--for", "100ms").splitlines()[0]
        expect(top == "SOURCE  DESTINATION  DIRECTION  CONN/S  REFUSED  REQ/S  FAILED  "
                      "MEDIAN  P99  SENT/S  RECEIVED/S  MEAN  TURNS/S  ERROR-REPLIES  WAITING", top)

    def tables_are_colored_fitted_and_sorted(self):
        health = self.shown("health")
        expect(health.splitlines()[1].startswith("\x1b[31mcritical\x1b[0m"), repr(health))
        expect("\x1b[2J" not in health, "a check's output reached the terminal unescaped")
        for env in ({"NO_COLOR": "1"}, {"TERM": "dumb"}):
            plain = self.shown("health", columns=70, **env)
            expect("\x1b" not in plain and max(map(len, plain.splitlines())) <= 70, plain)
            expect({"refused", "after", "database"} <= set(plain.split()), plain)
        wait_until("web is critical and first", lambda: self.shown("services", "list", NO_COLOR="1")
                   .splitlines()[1].split()[:3] == ["web", "critical", "0/1"], 20)
        intentions = self.shown("intentions", "list", NO_COLOR="1")
        expect([line.split()[0] for line in intentions.splitlines()] == ["SOURCE", "api", "web"], intentions)

    def top_refreshes_and_restores_the_terminal(self):
        live = self.shown("top", "--for", "100ms", interrupt_if=lambda output: output.count(b"ERRORS") >= 2)
        expect(live.startswith("\x1b[?1049h") and live.endswith("\x1b[?25h\x1b[?1049l"), repr(live))
        once = self.shown("top", "--for", "100ms", "--once")
        expect(once.count("ERRORS") == 1 and "\x1b[?" not in once, repr(once))

    def entries_round_trip(self):
        for kind, name in re.findall(r"kind: (\S+)\nname: (\S+)", ENTRIES):
            text = self.piped("config", "show", kind, name, "--yaml")
            expect(text.startswith(f"kind: {kind}\n"), text)
            expect(text == self.shown("config", "show", kind, name), "a terminal does not get the YAML")
            expect(text == self.dev.http.json(f"/v1/mesh/config/{kind}/{name}")["Text"], "the UI differs")
            path = self.folder / "shown.yaml"
            path.write_text(text)
            changes = json.loads(self.piped("apply", "-f", str(path), "--diff", "--json"))
            expect({change["Change"] for change in changes} == {"same"}, changes)

    def edit_saves_or_keeps_the_draft(self):
        edit = ("config", "edit", "service-resolver", "web", "--yes")
        expect("unchanged" in self.piped(*edit, EDITOR="true"), "an untouched draft was saved")
        saved = self.piped(*edit, VISUAL="sed -i s/5s/7s/", EDITOR="false")
        expect("+ ConnectTimeout: 7s" in saved and saved.endswith("saved service-resolver/web\n"), saved)
        self.piped("config", "edit", "service-intentions", "db", "--yes", EDITOR="sed -i s/api/shop/")
        expect("api" not in self.piped("intentions", "list"), "the removed source still has an intention")
        expect(not list(self.folder.glob("meshctl-edit-*")), "a draft was left behind")
        rival = f"{meshctl} apply -f {self.folder}/entries.yaml; sed -i s/7s/9s/"
        for editor, reason, kept in (("sed -i s/7s/soon/", "duration", "soon"),
                                     ("sed -i s/web/other/", "must define only", "other"),
                                     (rival, "was modified", "9s")):
            status, err = self.piped(*edit, check=False, EDITOR=editor)
            expect(status != 0 and reason in err and kept in Path(err.split()[-1]).read_text(), err)
        expect("5s" in self.piped("config", "show", "service-resolver", "web"), "the other write was lost")

    def http_rules_are_named(self):
        self.piped("intentions", "allow", "api", "web", "--path", "/items/")
        expect("HTTP rules" in self.shown("intentions", "list"), "a terminal does not get the UI's term")
        expect("by request" in self.piped("intentions", "list"), "the piped text changed")

    def only_true_causes_are_shown(self):
        steps = self.shown("explain", "wbe", "db", NO_COLOR="1")
        expect(re.search(r"^warning +caller +wbe: no service named", steps, re.MULTILINE), steps)
        expect(steps.count("no service named") == 1, steps)
        wait_until("the host's first report",
                   lambda: not self.dev.http.json("/v1/mesh/problems")["UnreportedNodes"], 30)
        traffic = self.shown("top", "--all", "--once")
        expect("No traffic" in traffic and "remote_diagnostics" not in traffic, traffic)

    def bash_completes_names(self):
        def complete(line):
            script = 'source <("$1" completion); COMP_LINE=$2 COMP_POINT=${#2}; '
            script += '_meshctl "$1"; echo "${COMPREPLY[@]}"'
            _, out, err = run(["bash", "-c", script, "bash", meshctl, line], env=self.env)
            expect(not err, err)
            return out.split()

        wait_until("a service name", lambda: complete("meshctl services show w") == ["web"], 20)
        wait_until("an entry name", lambda: complete("meshctl config edit service-splitter ") == ["web"], 20)
        expect(complete("meshctl health --state=c") == ["critical"], "a flag's value")
        absent = f"--address unix:{self.folder}/none"
        expect(complete(f"meshctl services show {absent} ") == [], "names without an agent")

        for key in ("app/db/host", "app/db/port", "app/name", "apple"):
            self.piped("kv", "put", key, "1")
        wait_until("keys", lambda: complete("meshctl kv get ap") == ["app/", "apple"], 20)
        expect(complete("meshctl kv get app/") == ["app/db/", "app/name"], "a folder's contents")
        expect(complete("meshctl kv delete app/d") == ["app/db/", "app/db/host", "app/db/port"],
               "a single folder must come with its contents, or the shell appends a space")
        node = "node/" + self.dev.http.json("/v1/agent/self")["Config"]["NodeName"]
        expect({"node/", "web"} <= set(complete("meshctl intentions allow ")), "callers")
        expect(complete("meshctl intentions allow no") == ["node/", node], "the prefix node/")
        expect(complete("meshctl tap --from=node/") == [node], "a node as a flag's value")
        expect(complete("meshctl intentions allow web no") == [], "a node is no destination")


def main():
    steps = Steps()
    with tempfile.TemporaryDirectory() as folder:
        dev = DevDaemon(meshd, os.path.join(folder, "meshd.log"))
        steps.daemons.append(dev)
        try:
            terminal = Terminal(dev, folder)
            for test in (terminal.set_up, terminal.pipes_keep_their_format,
                         terminal.tables_are_colored_fitted_and_sorted,
                         terminal.top_refreshes_and_restores_the_terminal, terminal.entries_round_trip,
                         terminal.edit_saves_or_keeps_the_draft, terminal.http_rules_are_named,
                         terminal.only_true_causes_are_shown, terminal.bash_completes_names):
                steps.step(test.__name__.replace("_", " "), test)
        finally:
            dev.stop(signal.SIGTERM)
    steps.finish()


main()
