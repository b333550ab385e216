#!/usr/bin/env python3
"""`meshctl protect`, from a host with a partial catalog, under default allow and with a team's token.

    protect_test.py BUILD-FOLDER

tests/clients/mediawiki follows the guide under default deny, with capture.
"""

import json
import os
import signal
import sys
from pathlib import Path

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from echo_clients import OpenConnection  # noqa: E402
from harness import PYTHON, expect, waiter  # noqa: E402
from mesh import ECHO, MeshHost, run_steps  # noqa: E402

PORT, WEB_USER, JOB_USER = 5432, 4001, 4002
CALL = """
import socket, sys
with socket.create_connection((sys.argv[1], int(sys.argv[2])), 15) as call:
    call.sendall(b"x")
    sys.exit(call.recv(1) != b"x")
"""
RULES = 'service "{}" {{ policy = "read" intentions = "write" }} service_prefix "" {{ policy = "read" }} ' \
        'node_prefix "" {{ policy = "read" }}'

wait_until = waiter(30.0)


class Protect:
    def __init__(self, network, programs):
        *members, self.monitor = network.hosts
        self.server, self.db, self.web = self.hosts = [MeshHost(host, programs) for host in members]

    def protect(self, *words, status=0, on=None):
        on = on or self.db
        command = [on.programs.meshctl, "protect", "db", "--yes", "--json", *words, "--address", on.socket]
        came, out, err = on.host.run(command, timeout=120, check=False)
        expect(came == status, f"protect {words} exited with {came}:\n{err}")
        return (json.loads(out)["Services"][0] if out else None), err

    def as_team(self, service, *words, **how):
        return self.protect("--secret-file", self.tokens[service], *words, **how)

    def connects(self, host, address, user=None):
        return host.run([PYTHON, "-c", CALL, address, str(PORT)], check=False, user=user)[0] == 0

    def state(self):
        return {row["Name"]: row["Protection"] for row in self.web.ctl_json("services", "list")}["db"]

    def rules(self):
        return {(row["SourceName"], row["Action"]) for row in self.server.http.json("/v1/connect/intentions")}

    def start(self):
        self.server.be_first("allow")
        self.server.use_subscriptions()
        self.db.add_service_file("db", f"services: [{{name: db, port: {PORT}}}]")
        self.web.add_service_file("web", f"services: [{{name: web, process: {{user: '{WEB_USER}'}}}}]")
        self.web.add_service_file("job", f"services: [{{name: job, process: {{user: '{JOB_USER}'}}}}]")
        self.db.host.start([sys.executable, "-c", ECHO, "0.0.0.0", str(PORT)], "db")
        self.db.enter(self.server)
        self.web.enter(self.server)
        self.tokens = {}
        for service in ("db", "web"):
            self.server.http.put("/v1/acl/policy", {"Name": service, "Rules": RULES.format(service)})
            token = {"Policies": [{"Name": service}]}
            secret = json.loads(self.server.http.call("PUT", "/v1/acl/token", token)[2])
            self.tokens[service] = self.db.host.path(f"{service}.token")
            Path(self.tokens[service]).write_text(secret["SecretID"])
        wait_until("web reaches db", lambda: self.connects(self.web.host, "db.mesh", WEB_USER))
        expect(self.state() == "open", self.state())

    def another_team_is_denied(self):
        self.as_team("web", status=4)
        expect(self.rules() == set(), self.rules())

    def the_first_run_only_observes(self):
        plan, _ = self.as_team("db", status=7)
        expect(plan["Stage"] == "observed" and self.state() == "observed", plan)

    def an_open_connection_is_seen_now(self):
        def rows_with_it():
            rows = self.server.ctl_json("flows", "--service", "db", "--since", "1s")
            return [row for row in rows if row["Count"] == count + 1]

        def since():
            return self.server.http.json("/v1/mesh/flows?service=db&since=1s")["Coverage"]["Since"]
        wait_until("the first call", lambda: self.server.ctl_json("flows", "--service", "db"))
        count = self.server.ctl_json("flows", "--service", "db")[0]["Count"]
        pooled = OpenConnection(self.web, "db", PORT, WEB_USER)
        opened = wait_until("it is counted", rows_with_it)[0]["LastSeen"]
        wait_until("the period begins after it was opened", lambda: since() > opened)
        wait_until("it is seen again", lambda: any(row["LastSeen"] > opened for row in rows_with_it()))
        pooled.process.stdin.close()

    def an_outside_client_blocks_it(self):
        expect(self.connects(self.monitor, self.db.host.address), "observing closed the port")

        def named():
            plan = self.server.http.json("/v1/mesh/protect?service=db")
            return {caller["Name"]: caller["Need"] for caller in plan["Callers"]}
        wait_until("the record has both",
                   lambda: named() == {"web": "rule", self.monitor.address: "exception"})
        _, said = self.as_team("db", "--dry-run", status=1)
        expect(f"'meshctl protect db --except {self.monitor.address}'" in said, said)

    def a_stopped_caller_blocks_it(self):
        self.web.daemon.stop(signal.SIGTERM, 40)

        def gaps():
            return self.server.http.json("/v1/mesh/protect?service=db")["Gaps"]
        wait_until("a gap", lambda: any(self.web.name in gap for gap in gaps()))
        self.as_team("db", "--except", self.monitor.address, "--dry-run", status=1)
        preview = self.server.host.run([self.server.programs.meshctl, "drain", "db", "--dry-run",
                                        "--address", self.server.socket])[2]
        expect(f"the agent on {self.web.name} is not running" in preview, preview)
        expect(f"directly: {self.monitor.address}" in preview and "first preview" in preview, preview)
        rules = Path(self.server.host.path("rules.yaml"))
        rules.write_text("{kind: service-intentions, name: db, sources: [{name: web, action: allow}]}")
        tested = self.server.ctl("intentions", "test", str(rules), "--service", "db")
        expect(f"incomplete: the agent on {self.web.name} has stopped" in tested, tested)
        self.web.start_daemon("agent")
        wait_until("no gap", lambda: not gaps())
        wait_until("web reaches db again", lambda: self.connects(self.web.host, "db.mesh", WEB_USER))

    def another_host_verifies_it(self):
        expect(self.connects(self.web.host, "db.mesh", JOB_USER), "the job cannot call")
        plan, _ = self.as_team("db", "--except", self.monitor.address, "--for", "0s")
        probes = [(one["From"], one["Result"]) for one in plan["Probes"]]
        expect(probes == [(self.server.name, "refused")], plan)
        expect(self.rules() == {("web", "allow"), ("job", "allow"), ("*", "deny"), ("node/*", "deny")},
               self.rules())
        expect(self.state() == "protected", self.state())
        expect(self.connects(self.web.host, "db.mesh", WEB_USER), "web is cut off")
        expect(self.connects(self.monitor, self.db.host.address), "the monitor is cut off")
        expect(not self.connects(self.web.host, "db.mesh"), "a shell is admitted")
        findings = self.db.ctl("doctor", "--json", *self.db.place, check=False)
        expect(f"(open to {self.monitor.address}) refuses other hosts" in findings, findings)

    def an_entry_that_omits_the_rule_opens_nothing(self):
        entry = {"Kind": "service-intentions", "Name": "db", "Sources": [{"Name": "web", "Action": "allow"}]}
        status, _, body = self.server.http.call("PUT", "/v1/config", entry)
        expect(status == 409 and b"protect --undo db" in body, (status, body))
        expect(not self.connects(self.web.host, self.db.host.address), "the port is open")

    def undo(self):
        self.as_team("db", "--undo")
        expect(self.rules() == set(), self.rules())  # the rejected entry above wrote nothing
        expect(self.connects(self.web.host, self.db.host.address), "the port is closed")
        expect(self.state() == "open", self.state())

    def observing_waits_for_a_new_service(self):
        self.db.host.start([sys.executable, "-c", ECHO, "0.0.0.0", str(PORT + 1)], "queue")
        self.db.add_service_file("queue", f"services: [{{name: queue, port: {PORT + 1}}}]")
        self.db.ctl("reload")
        wait_until("queue is registered", lambda: self.server.http.json("/v1/catalog/service/queue"))
        said = self.server.ctl("protect", "--observe", "queue", "--yes", timeout=120)
        expect("has not reported" not in said and "queue is being observed" in said, said)

    def steps(self):
        return [self.start, self.another_team_is_denied, self.the_first_run_only_observes,
                self.an_open_connection_is_seen_now,
                self.an_outside_client_blocks_it, self.a_stopped_caller_blocks_it,
                self.another_host_verifies_it, self.an_entry_that_omits_the_rule_opens_nothing, self.undo,
                self.observing_waits_for_a_new_service]


if __name__ == "__main__":
    run_steps("protect", 4, Protect)
