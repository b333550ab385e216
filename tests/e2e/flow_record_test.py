#!/usr/bin/env python3
"""The record of callers: direct callers, gaps in previews, and the flows of a removed host.

    flow_record_test.py BUILD-FOLDER
"""

import json
import os
import pty
import subprocess
import time
from pathlib import Path

from echo_clients import CLIENT, connects, eventually
from harness import expect, wait_until
from mesh import ECHO, MeshHost, run_steps

WEB_USER = 4001
JOBS_USER = 4002
PORT = 5432
CALLERS = f"""services:
  - {{name: web, process: {{user: '{WEB_USER}'}}}}
  - {{name: jobs, process: {{user: '{JOBS_USER}'}}}}
"""
ONLY_WEB = """kind: service-intentions
name: db
sources: [{name: web, action: allow}, {name: '*', action: deny}]
"""
DENIED_LATER = "jobs -> db would be denied once it connects through the mesh"


class FlowRecord:
    def __init__(self, network, programs):
        self.server, self.db = self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.rules = Path(self.server.host.path("rules.yaml"))
        self.rules.write_text(ONLY_WEB)

    def steps(self):
        return [self.uncounted_service, self.direct_caller, self.pairs, self.stopped_agent, self.removed_host]

    def run(self, *words):
        """The exit status, output and error output of a script that runs meshctl."""
        command = ["sh", "-c", 'exec "$@" </dev/null', "sh", self.server.programs.meshctl, *words]
        return self.server.host.run([*command, "--address", self.server.socket], check=False)

    def declined_on_terminal(self, *words):
        ours, its = pty.openpty()
        os.write(ours, b"n\n")
        command = [self.server.programs.meshctl, *words, "--address", self.server.socket]
        result = subprocess.run(command, stdin=its, stdout=its, stderr=its, timeout=60, check=False)
        shown = os.read(ours, 65536).decode()
        os.close(ours)
        os.close(its)
        expect(result.returncode != 0, f"no prompt: {shown}")
        return shown

    def record(self):
        return self.server.http.json("/v1/mesh/flows?service=db")

    def uncounted_service(self):
        self.server.add_service_file("callers", CALLERS)
        self.db.add_service_file("db", f"services: [{{name: db, port: {PORT}}}]")
        self.server.be_first("allow")
        self.db.enter(self.server)
        self.db.host.start(["python3", "-c", ECHO, "0.0.0.0", str(PORT)], "db")
        eventually("web reaches db", lambda: connects(self.server, "db", PORT, WEB_USER))
        eventually("a complete record",
                   lambda: (seen := self.record())["Flows"] and not seen["Coverage"]["Gaps"])
        status, out, _ = self.run("intentions", "test", str(self.rules))
        expect(status == 0 and "The record covers" in out and "incomplete" not in out, out)
        expect("Direct connections to db are not being counted" in out, out)
        until = self.record()["Coverage"]["Until"]
        expect(until < time.strftime("%FT%TZ", time.gmtime()), until)
        return out

    def direct_caller(self):
        client = ["python3", "-c", CLIENT, self.db.host.address, str(PORT), "stay"]
        self.server.host.start(client, "jobs", user=JOBS_USER, stdin=subprocess.PIPE)
        self.db.add_service_file("db", f"services: [{{name: db, port: {PORT}, exposure: count}}]")
        self.db.reload()

        def callers():
            rows = self.server.ctl_json("flows", "--direct")
            return [(row.get("Source"), row.get("Node"), row.get("Open")) for row in rows]
        # The caller's host learns of the address with its next report, within a minute.
        expected = [("jobs", self.server.name, 1)]
        wait_until("jobs is the only direct caller", lambda: callers() == expected, 90, pause=1)
        status, out, _ = self.run("intentions", "test", str(self.rules))
        expect(status == 4 and DENIED_LATER in out and "not being counted" not in out, out)
        expect("denied (direct)  jobs" in out and "1 denied" in out, out)
        expect(DENIED_LATER in self.server.ctl("apply", "-f", str(self.rules), "--diff"), "apply omits it")
        preview = json.loads(self.server.http.call("POST", "/v1/mesh/preview", {"Text": ONLY_WEB})[2])
        expect(DENIED_LATER in str(preview["Changes"]) and preview["Coverage"]["Gaps"] == [], preview)
        expect([row["Source"] for row in preview["DirectDenied"]] == ["jobs"], preview)
        return out + self.server.ctl("flows")

    def pairs(self):
        expect("--pairs" in self.server.ctl("intentions", "suggest"), "the default does not mention --pairs")
        suggested = self.server.http.json("/v1/mesh/suggest?pairs")["Intentions"]
        expect([rule["SourceName"] for rule in suggested] == ["jobs", "web"], suggested)
        self.rules.write_text(self.server.ctl("intentions", "suggest", "--pairs"))
        self.server.ctl("apply", "-f", str(self.rules))
        preview = self.server.ctl_json("intentions", "default", "deny", "--dry-run")
        expect(preview["PreviewComplete"] and not preview["Flows"], preview)
        return self.rules.read_text()

    def stopped_agent(self):
        self.db.kill()
        self.hosts.remove(self.db)
        eventually("the gap", lambda: "stopped or failed" in str(self.record()["Coverage"]["Gaps"]))
        status, out, warnings = self.run("intentions", "test", str(self.rules))
        expect(status == 0 and "but the record is incomplete" in out and self.db.name in warnings, out)
        shown = self.declined_on_terminal("intentions", "default", "deny")
        expect("but the record is incomplete" in shown and "[y/N]" in shown, shown)
        status, out, warnings = self.run("intentions", "default", "deny")
        expect(status == 0 and "is now deny" in out and self.db.name in warnings, out + warnings)
        return shown

    def removed_host(self):
        before = self.record()["Flows"]
        self.server.ctl("cluster", "remove", self.db.name, "--yes")
        self.server.daemon.process.terminate()
        self.server.daemon.process.wait()
        self.server.start_daemon("server")
        eventually("the flows are back", lambda: "web" in self.run("flows", "--service", "db")[1])
        after = self.record()
        expect(after["Flows"] == before and not after["Coverage"]["Gaps"], after)
        return "a restarted server has the flows that only the removed host had seen"


run_steps("record", 2, FlowRecord)
