#!/usr/bin/env python3
"""Vanished agents are reaped, and a dead server is removed once it has a replacement.

usage: reap_test.py BUILD

Needs root.
"""

from harness import expect, wait_until
from mesh import MeshHost, Servers, run_steps

TIMEOUTS = "reap: {after: 30s, ephemeral_after: 30s}\nautopilot: {remove_dead_servers_after: 30s}\n"


class Reaping(Servers):
    def __init__(self, network, programs):
        self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.first, self.second, self.third, self.replacement = self.hosts[:4]
        self.ordinary, self.ephemeral, self.retired, self.newcomer = self.hosts[4:]
        for host in self.hosts:
            with open(host.config, "a") as config:
                config.write(TIMEOUTS)

    def steps(self):
        return [self.start_a_cluster, self.reaping_pauses_while_most_hosts_are_down,
                self.vanished_agents_are_reaped, self.an_ordinary_host_returns_with_its_key,
                self.revoked_hosts_cannot_return, self.the_dead_server_is_removed,
                self.an_external_node_remains]

    def join(self, host, *flags):
        host.join(self.first.ctl("token", "join", *flags).strip())
        host.start_daemon("server" if "--server" in flags else "agent")

    def instances(self, query=""):
        entries = self.first.http.json(f"/v1/health/service/app?stale{query}")
        return {entry["Node"]["Node"] for entry in entries}

    def paused(self):
        pages = [host.http.call("GET", "/v1/agent/metrics?format=prometheus")[2] for host in self.hosts[:2]]
        return any(b"\nmeshd_reaping_paused 1" in page for page in pages)

    def start_a_cluster(self):
        self.first.init()
        self.first.start_daemon("server")
        self.voters(1, self.first)
        for host in (self.second, self.third):
            self.join(host, "--server")
        self.voters(3, self.first)
        for host in (self.ordinary, self.retired, self.ephemeral):
            host.add_service_file("app", "services: [{name: app, port: 8080}]\n")
            self.join(host, *(["--ephemeral"] if host is self.ephemeral else []))
        external = {"Node": "appliance", "Address": "10.77.0.200", "Service": {"Service": "printer"}}
        self.first.http.put("/v1/catalog/register", external)
        wait_until("three instances", lambda: len(self.instances()) == 3, 30, 0.1)
        expect(not self.first.ctl("token", "join", "--server", "--ephemeral", check=False),
               "an ephemeral server token was issued")

    def reaping_pauses_while_most_hosts_are_down(self):
        for host in (self.third, self.ordinary, self.ephemeral, self.retired):
            host.kill()
        wait_until("reaping pauses", self.paused, 60, 0.2)

    def vanished_agents_are_reaped(self):
        self.join(self.newcomer)
        expect(len(self.instances()) == 3, "a host was reaped during the pause")
        self.join(self.replacement, "--server")  # now half of the hosts are up
        wait_until("the instances are gone", lambda: not self.instances(), 120, 0.5)

    def an_ordinary_host_returns_with_its_key(self):
        self.ordinary.start_daemon("agent")
        wait_until("it is back", lambda: self.instances("&passing") == {self.ordinary.name}, 30, 0.1)

    def revoked_hosts_cannot_return(self):
        self.first.ctl("cluster", "remove", self.retired.name)
        for host in (self.ephemeral, self.retired):
            status, _, log = host.host.run([host.programs.meshd, "agent", *host.place], check=False)
            expect(status == 4 and "removed from the mesh" in log, f"{host.name} exited with {status}: {log}")

    def the_dead_server_is_removed(self):
        wait_until("its removal", lambda: self.third.name not in self.roles(self.first), 60, 0.3)
        self.voters(3, self.first)

    def an_external_node_remains(self):
        """It has been without an agent for longer than the hosts that were reaped."""
        nodes = [row["Node"] for row in self.first.http.json("/v1/catalog/service/printer")]
        expect(nodes == ["appliance"], f"printer is on {nodes}")


if __name__ == "__main__":
    run_steps("reap", 8, Reaping)
