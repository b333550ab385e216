#!/usr/bin/env python3
"""A service's last instance stays in DNS and in `?passing` through a short silence of its host.

    silent_names_test.py BUILD-FOLDER
"""

import re
import time

from harness import expect, wait_until
from mesh import MeshHost, run_steps


class SilentNames:
    def __init__(self, network, programs):
        self.network = network
        self.server, self.agent = self.hosts = [MeshHost(host, programs) for host in network.hosts]

    def health(self):
        checks = self.server.http.json(f"/v1/health/node/{self.agent.name}")
        return next(check for check in checks if check["CheckID"] == "serfHealth")

    def found(self, service):
        """The number of instances in DNS and in the API."""
        passing = self.server.http.json(f"/v1/health/service/{service}", passing="")
        return len(self.server.dig(f"{service}.service.mesh")), len(passing)

    def reports(self):
        """The critical verdicts that the leader has counted, and the failures in the history."""
        page = self.server.http.call("GET", "/metrics")[2].decode()
        counted = re.search(r'^meshd_health_verdicts_total{status="critical"} (\d+)', page, re.MULTILINE)
        changes = self.server.http.json("/v1/mesh/history", kind="check")["Entries"]
        recorded = [change for change in changes if (change["After"] or {}).get("CheckID") == "serfHealth"
                    and change["After"]["Status"] == "critical"]
        return int(counted[1]) if counted else 0, len(recorded)

    def create_mesh(self):
        self.server.add_service_file("all", "services: [{name: web, port: 80}]\n")
        self.agent.add_service_file("all", "services: [{name: web, port: 80}, {name: db, port: 5432}]\n")
        self.server.be_first()
        self.agent.enter(self.server)
        wait_until("the instances", lambda: self.found("web") == (2, 2) and self.found("db") == (1, 1))
        wait_until("gossip", lambda: "serfHealth" in str(self.server.http.json("/v1/health/service/db")))

    def silence(self):
        before = self.reports()
        self.network.partition(self.agent.host, True)
        wait_until("the node's failure", lambda: self.health()["Status"] == "critical", 30, 0.1)
        began = time.monotonic()
        db, web = self.found("db"), self.found("web")
        expect(web == (1, 1), f"web has a healthy instance, but lists {web}")
        expect(db == (1, 1) or time.monotonic() - began > 4, f"db lists {db}")
        wait_until("the end of the grace", lambda: self.found("db") == (0, 0), 10, 0.1)
        took = time.monotonic() - began
        after = self.reports()
        expect(after == (before[0] + 1, before[1] + 1), f"one silence: {before} became {after}")
        self.network.partition(self.agent.host, False)
        wait_until("recovery", lambda: self.found("db") == (1, 1), 30, 0.1)
        return f"the grace lasted {took:.1f} s"

    def stop(self):
        self.agent.daemon.stop()
        wait_until("the node's failure", lambda: self.health()["Status"] == "critical", 30, 0.1)
        expect(self.found("db") == (0, 0), "a stopped agent got a grace")

    def steps(self):
        return [self.create_mesh, self.silence, self.stop]


run_steps("silent", 2, SilentNames)
