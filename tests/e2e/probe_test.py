#!/usr/bin/env python3
"""`explain --probe`: its hops, authorization and limits. faults_test.py covers the failing hops.

    probe_test.py BUILD-FOLDER [BUILD-FOLDER-OF-0.1]
"""

import json
import signal
import sys
from concurrent.futures import ThreadPoolExecutor

from faults.lab import PATIENCE, Lab
from harness import expect, wait_until
from mesh import Programs, run_steps

# Logs the number of bytes that each connection delivers.
SINK = """
import socket, sys
listener = socket.create_server(("127.0.0.1", 7000))
while True:
    print(len(listener.accept()[0].makefile("rb").read()), file=sys.stderr, flush=True)
"""
HOPS = ["network", "tls", "payload", "application", "protocol"]


class Probes(Lab):
    def steps(self):
        older = [self.older_agent] if len(sys.argv) > 2 else []
        return [self.start_mesh, self.every_hop, self.payload_stays_between_agents, self.request_rules_hold,
                self.destination_enforces_policy, self.caller_is_authorized, self.probes_are_limited, *older]

    def hops(self, host, source, service):
        findings = json.loads(self.meshctl(host, "explain", "--probe", source, service, "--json")[1])
        return [f["Check"] for f in findings["Findings"] if f["Check"] in HOPS and f["Level"] == "ok"]

    def every_hop(self):
        expect(self.hops(self.a, self.client, "web") == HOPS, "a hop to another host is missing")
        self.a.ctl("intentions", "allow", "cache", "web")
        wait_until("local hops", lambda: self.hops(self.b, "cache", "web") == HOPS[3:], PATIENCE, 0.2)
        return "\n" + self.a.ctl("explain", "--probe", self.client, "web")

    def expect_empty_connections(self, count):
        wait_until("the sink's log", lambda: len(self.sink.log_text().split()) >= count, PATIENCE)
        expect(self.sink.log_text().split() == ["0"] * count, f"the sink received {self.sink.log_text()}")

    def payload_stays_between_agents(self):
        self.sink = self.start_app(["python3", "-c", SINK], 7000)
        self.define(self.b, "name: sink, port: 7000")
        self.allow("sink")
        wait_until("a probe", lambda: self.hops(self.a, self.client, "sink") == HOPS[:4], PATIENCE, 0.2)
        self.expect_empty_connections(1)
        return "the application saw one connection and no data"

    def request_rules_hold(self):
        self.apply(f"{{kind: service-intentions, name: web, sources: [{{name: {self.client}, "
                   "permissions: [{action: allow, http: {path_prefix: /large}}]}, "
                   "{name: cache, action: allow}]}")
        self.expect_response("http://web.mesh/", "status=403")
        before = self.web.log_text()
        expect(self.hops(self.a, self.client, "web") == HOPS[:4], "the path was not tested")
        expect(self.web.log_text() == before, "a request bypassed the permissions")
        return "no request is sent where policy decides per request"

    def destination_enforces_policy(self):
        self.a.ctl("intentions", "deny", self.client, "sink")
        self.doctor(self.b, "policy", "DENIED", "explain", self.client, "sink")
        self.firewall(self.b, "tcp sport 8300 drop")
        self.allow("sink")  # only the source learns of this
        self.probe("sink", "policy", f"the policy on {self.b.name} denies")
        self.firewall(self.b, "accept")
        self.expect_empty_connections(1)
        return self.diagnosis

    def post(self, **options):
        path = f"/v1/mesh/probe?source={self.client}&destination=cache"
        return self.a.http.call("POST", path, **options)[0]

    def caller_is_authorized(self):
        token = self.a.ctl_json("acl", "token", "create")
        for access, status in (("read", 403), ("write", 200)):
            self.a.ctl("acl", "grant", token["AccessorID"], f"agent:{access}", self.a.name)
            expect(self.post(headers={"X-Consul-Token": token["SecretID"]}) == status, f"agent:{access}")
        for source in ("cache", f"node/{self.b.name}"):
            words = "explain", "--probe", source, "web"
            self.doctor(self.a, "probe", "no certificate for the source", *words, "--node", self.a.name)
            _, out, err = self.meshctl(self.a, *words)
            expect(f"probed from {self.b.name}" in err and "no certificate" not in out, out + err)
        _, _, err = self.meshctl(self.a, "explain", "cahce", "web")
        expect("did you mean 'cache'?" in err, err)
        return "it needs agent:write, and runs on a host of the source"

    def probes_are_limited(self):
        self.firewall(self.b, "tcp dport 8303 drop")
        with ThreadPoolExecutor(6) as pool:
            statuses = sorted(pool.map(lambda _: self.post(), range(6)))
        self.firewall(self.b, "accept")
        expect(statuses == [200] * 4 + [429] * 2 and self.post() == 200, str(statuses))
        return "four at a time"

    def older_agent(self):
        old = self.spare[0]
        old.programs = Programs(sys.argv[2])
        sink = old.host.start(["python3", "-c", SINK], "sink")
        self.define(old, "name: legacy, port: 7000", reload=False)
        old.enter(self.a)
        self.allow("legacy")
        self.doctor(old, "probe", "does not support probes", "explain", "--probe", "legacy", "web")
        self.probe("legacy", "probe", f"the agent on {old.name} does not support probes")
        expect(self.hops(self.a, self.client, "legacy") == HOPS[:2], "TCP and TLS were not tested")
        self.expect_healthy()
        sink.stop(signal.SIGTERM)
        expect(sink.log_text() == "", "the application was contacted")
        return self.diagnosis


if __name__ == "__main__":
    run_steps("prb", 3, Probes)
