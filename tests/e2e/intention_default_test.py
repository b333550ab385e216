#!/usr/bin/env python3
"""Closing a mesh that was created with --default allow: the default action and node/*.

    intention_default_test.py BUILD-FOLDER
"""

from pathlib import Path

from echo_clients import OpenConnection, connects, eventually, rejected
from harness import expect
from mesh import ECHO, MeshHost, run_steps

WEB_USER = 4001
PORT = 5432
DENY_EVERY_HOST = """kind: service-intentions
name: "*"
sources:
  - {name: "*", action: deny}
  - {name: "node/*", action: deny}
"""


class IntentionDefault:
    def __init__(self, network, programs):
        self.a, self.b = self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.node = f"node/{self.a.name}"

    def steps(self):
        return [self.open_mesh, self.deny_all_reports_remaining_callers, self.preview,
                self.deny_every_host, self.set_default, self.allow_every_host, self.rules_that_match_nothing,
                self.pruning_keeps_a_grant, self.a_restore_keeps_the_default_and_the_ca,
                self.needs_permission]

    def expect_access(self, allowed, user=None):
        self.a.ctl("rollout", "--wait")
        eventually(f"access is {allowed}", lambda: connects(self.a, "db", PORT, user) == allowed)

    def policy_file(self, text):
        path = Path(self.a.host.path("policy.yaml"))
        path.write_text(text)
        return str(path)

    def open_mesh(self):
        self.a.add_service_file("web", f"services: [{{name: web, process: {{user: '{WEB_USER}'}}}}]")
        self.b.add_service_file("db", f"services: [{{name: db, port: {PORT}}}]")
        self.a.be_first("allow")
        self.b.enter(self.a)
        self.b.host.start(["python3", "-c", ECHO, "127.0.0.1", str(PORT)], "db")
        self.expect_access(True)
        self.expect_access(True, WEB_USER)
        expect(self.a.ctl("intentions", "default") == "allow\n", "the default is not allow")
        self.snapshot = self.a.host.path("open.snapshot")
        self.a.ctl("snapshot", "save", self.snapshot)
        return "web and a process that is not a service both reach db"

    def deny_all_reports_remaining_callers(self):
        self.a.ctl("intentions", "allow", "web", "db")
        report = self.a.ctl("intentions", "deny", "*", "*")
        expect("web -> db (allow)" in report and "intentions default deny" in report, report)
        self.expect_access(True)
        return report

    def preview(self):
        dry_run = ("intentions", "default", "deny", "--dry-run")
        flows = eventually("recorded flows", lambda: self.a.ctl_json(*dry_run)["Flows"])
        expect([(row["Result"], row["Flow"]["Source"]) for row in flows] == [("denied", self.node)], flows)
        prompt = rejected(self.a, "intentions", "default", "deny")
        expect(self.node in prompt and "--yes" in prompt, prompt)
        expect(self.a.ctl("intentions", "default") == "allow\n", "the preview changed the default")
        return self.a.ctl(*dry_run)

    def deny_every_host(self):
        self.a.ctl("apply", "-f", self.policy_file(DENY_EVERY_HOST))
        self.expect_access(False)
        self.expect_access(True, WEB_USER)
        expect(not connects(self.b, "db", PORT), "a process on db's own host connects")
        expect("node/*" not in self.a.ctl("intentions", "deny", "*", "*"), "node/* is reported as open")
        self.a.ctl("intentions", "delete", "node/*", "*")
        self.expect_access(True)
        return "node/* denies processes on both hosts and leaves services alone"

    def set_default(self):
        process, web = OpenConnection(self.a, "db", PORT), OpenConnection(self.a, "db", PORT, WEB_USER)
        for changed in (True, False):
            result = self.a.ctl_json("intentions", "default", "deny", "--yes")
            expect(result["Changed"] == changed and result["DefaultAction"] == "deny", result)
        self.expect_access(False)
        eventually("the denied connection closes", lambda: not process.works())
        expect(web.works(), "an allowed connection was closed")
        expect(self.a.http.json("/v1/mesh/acl")["Mode"] == "allow", "the ACL mode changed")
        return "only the denied connection closes; the ACL mode is unchanged"

    def allow_every_host(self):
        self.a.ctl("intentions", "allow", "node/*", "db")
        self.expect_access(True)
        self.a.ctl("intentions", "deny", self.node, "db")
        self.expect_access(False)
        self.a.ctl("intentions", "allow", "node/*", "db", "--for", "5m", "--why", "test")
        self.expect_access(True)
        return "an exact rule overrides node/*, and a grant for node/* overrides both"

    def rules_that_match_nothing(self):
        before = self.a.ctl_json("intentions", "list")
        for words in (["web*", "db"], ["web", "db-*"], ["node/", "db"], ["node/a/b", "db"],
                      ["node/web-*", "db"], ["api", "db", "--method", "GET,POST"]):
            error = rejected(self.a, "intentions", "deny", *words)
            expect("can match nothing" in error, error)
        rejected(self.a, "intentions", "allow", "web*", "db", "--for", "1m", "--why", "test")
        rejected(self.a, "apply", "-f", self.policy_file("services: [{name: db, allow: [api, 'web*']}]"))
        entry = {"Kind": "service-intentions", "Name": "db",
                 "Sources": [{"Name": "api", "Action": "allow"}, {"Name": "web*", "Action": "deny"}]}
        expect(self.a.http.call("PUT", "/v1/config", entry)[0] == 400, "the entry was accepted")
        expect(self.a.ctl_json("intentions", "list") == before, "a rejected write changed the rules")
        return error.strip()

    def sources(self):
        return {rule["SourceName"] for rule in self.a.http.json("/v1/connect/intentions", consistent="")}

    def pruning_keeps_a_grant(self):
        only_web = "{kind: service-intentions, name: db, sources: [{name: web, action: allow}]}"
        self.a.ctl("apply", "-f", self.policy_file(only_web), "--prune", "db", "--yes")
        expect(self.sources() == {"web", "*"}, self.sources())
        self.expect_access(True)
        self.a.ctl("intentions", "revoke", "node/*", "db")
        self.expect_access(False)
        return "the host's rules are deleted, and only the grant admits it"

    def a_restore_keeps_the_default_and_the_ca(self):
        def roots():
            return [(root["ID"], root["State"]) for root in self.a.ctl_json("ca", "status")["Roots"]]
        self.a.ctl("ca", "rotate")
        rotated = roots()
        self.a.ctl("snapshot", "restore", self.snapshot)
        self.a.ctl("rollout", "--wait")
        expect(not self.sources(), f"the intentions were not rolled back: {self.sources()}")
        expect(self.a.ctl("intentions", "default") == "deny\n", "the restore opened the mesh")
        self.expect_access(False, WEB_USER)
        expect(len(rotated) == 2 and roots() == rotated, f"the roots changed from {rotated} to {roots()}")
        return "the snapshot was taken under default allow, and before the rotation"

    def needs_permission(self):
        for body in ({}, {"DefaultAction": "audit"}, {"Default": "allow"}):
            expect(self.a.http.call("PUT", "/v1/mesh/intentions/default", body)[0] == 400, body)
        self.a.http.put("/v1/mesh/acl", {"Mode": "deny"})
        error = rejected(self.b, "intentions", "default", "allow", "--yes")
        expect("Permission denied" in error, error)
        expect(self.a.ctl("intentions", "default") == "deny\n", "the default changed")
        return "invalid and unauthorized requests change nothing"


run_steps("default", 2, IntentionDefault)
