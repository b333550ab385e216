#!/usr/bin/env python3
"""Upgrades three servers and three agents, one host at a time, under load. Run it with scripts/upgrade.

    rolling_upgrade.py NEW-BUILD-FOLDER RELEASED-BUILD-FOLDER
"""

import signal
import sys
from pathlib import Path

E2E = Path(__file__).resolve().parent.parent / "e2e"
sys.path.insert(0, str(E2E))
import dataset  # noqa: E402
from echo_clients import OpenConnection, connects, eventually, rejected  # noqa: E402
from federation_features import FederationFeatures  # noqa: E402
from fleet_features import FleetFeatures  # noqa: E402
from harness import PYTHON, expect, run  # noqa: E402
from hosts import Load, failures_text  # noqa: E402
from manager import Manager  # noqa: E402
from mesh import ECHO, MeshHost, Programs, Servers, run_steps  # noqa: E402
from mesh_api_features import MeshApiFeatures  # noqa: E402
from replication_features import ReplicationFeatures  # noqa: E402
from security_features import ECHO_PORT, SecurityFeatures  # noqa: E402

SERVICES = f"""services:
  - {{name: web, port: 8080, protocol: http}}
  - {{name: opaque, port: 8080}}
  - {{name: grpc, port: 7001, protocol: grpc}}
  - {{name: echo, port: {ECHO_PORT}}}
  - {{name: vault, port: {ECHO_PORT}}}
"""
NEW_SERVER_SETTINGS = "reap: {ephemeral_after: 30s}\nautopilot: {remove_dead_servers_after: 5m}\n"
WEB = """
import http.server
class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_GET(self):
        self.wfile.write(b"HTTP/1.1 200 OK\\r\\nContent-Length: 4\\r\\n\\r\\nweb\\n")
http.server.ThreadingHTTPServer.request_queue_size = 1024
http.server.ThreadingHTTPServer(("127.0.0.1", 8080), Handler).serve_forever()
"""


class RollingUpgrade(Servers):
    """The first server and `agent` call services on two backends, so each version calls the other."""

    def __init__(self, network, programs):
        self.network, self.new, self.old = network, programs, Programs(sys.argv[2])
        self.hosts = [MeshHost(host, self.old) for host in network.hosts]
        self.servers, self.backends = self.hosts[:3], self.hosts[3:5]
        self.server, self.agent, self.spares = self.hosts[0], self.hosts[5], self.hosts[6:]
        self.managers = {host: Manager(host) for host in self.hosts[:6]}
        self.loads, self.results = {}, {}

    def steps(self):
        features = SecurityFeatures(self)
        return [self.released_mesh, self.start_load, self.first_server,
                ReplicationFeatures(self).subscriptions_need_upgraded_servers,
                MeshApiFeatures(self).mesh_api_with_released_servers, self.other_servers,
                self.first_agent, self.tls_versions, self.compare_data, *FleetFeatures(self).steps(),
                MeshApiFeatures(self).remote_diagnostics_need_opt_in,
                MeshApiFeatures(self).relay_with_released_agents,
                ReplicationFeatures(self).subscriptions_with_released_agents,
                *FederationFeatures(self).steps(),
                *features.with_released_agents(), self.other_agents, self.compare_data, self.stop_load,
                *features.after_the_upgrade(), self.restore_and_probe_with_released_agents]

    def switch(self, host, programs):
        """Restarts the helper and the daemon from other programs, as a package upgrade does."""
        host.programs = programs
        if host in self.servers:
            host.add_service_file("new-settings", NEW_SERVER_SETTINGS if programs is self.new else "{}")
        host.steer.stop(signal.SIGTERM)
        host.start_steer()
        self.managers[host].replace()
        self.voters(3, host)
        eventually(f"{host.name} resolves names", lambda: host.dig("web.mesh"))
        eventually("the servers catch up", lambda: all(row["Lag"] < 10 for row in self.cluster()["Servers"]))

    def write_through(self, host):
        """Moves the KV writer to this host. An agent closes its own API connections when it restarts."""
        for name in [name for name in self.loads if name.startswith("writes/")]:
            self.results[name] = self.loads.pop(name).stop()
        prefix, socket = f"writes/{host.name}", host.host.path("run", "agent.sock")
        self.loads[prefix] = Load(host.host, "writes", ("writes", socket, prefix, self.token))

    def outdated(self):
        return self.server.ctl_json("rollout").get("Outdated", [])

    def released_mesh(self):
        self.token = self.server.be_first()["ManagementToken"]
        for host in self.servers[1:]:
            host.join(self.server.ctl("token", "join", "--server").strip())
            host.start_steer()
            host.start_daemon("server")
        for host in self.backends:
            host.add_service_file("services", SERVICES)
            host.host.start(["python3", "-c", WEB], "web")
            host.host.start(["python3", "-c", ECHO, "127.0.0.1", str(ECHO_PORT)], "echo")
            host.host.start([PYTHON, str(E2E / "grpc_calls.py"), "serve", "7001"], "grpc")
            host.enter(self.server)
        self.agent.enter(self.server)
        self.voters(3)
        for host in (self.server, self.agent):
            for service in ("web", "opaque", "grpc", "echo", "mover"):
                self.server.ctl("intentions", "allow", f"node/{host.name}", service)
        self.secrets = dataset.fill(self.server, self.agent)
        self.data = dataset.read(self.server)
        return "three servers and three agents hold every kind of data"

    def start_load(self):
        for host in self.backends:
            eventually("the gRPC server listens", lambda: ":7001" in host.host.run(["ss", "-ltn"])[1])
        for host in (self.server, self.agent):
            eventually(f"{host.name} connects", lambda: connects(host, "echo", ECHO_PORT))
            for name, words in (("http", ("http", "http://web.mesh:8080/", "--threads", "2")),
                                ("tcp", ("http", "http://opaque.mesh:8080/", "--per-connection", "2")),
                                ("grpc", ("grpc", "grpc.mesh:7001"))):
                self.loads[f"{name} from {host.name}"] = Load(host.host, name, (*words, "--rate", "10"),
                                                              PYTHON)
        self.connections = [OpenConnection(host, "echo", ECHO_PORT) for host in (self.server, self.agent)]
        self.write_through(self.agent)
        return "HTTP, TCP, gRPC, two long-lived connections and KV writes"

    def first_server(self):
        """Each version leads the other, and the upgrade can still be rolled back."""
        for programs in (self.new, self.old, self.new):
            self.switch(self.server, programs)
        for leader in (self.servers[1], self.server):
            self.server.ctl("cluster", "transfer", leader.name)
            eventually(f"{leader.name} leads", lambda: self.leader() is leader)
            for words in (("default", "allow", "--yes"), ("deny", "node/*", "web")):
                error = rejected(self.server, "intentions", *words)
                expect("command level 3" in error, error)
            update = {"Node": "external", "Coord": {"Vec": [0] * 8}}
            response = self.server.http.call("PUT", "/v1/coordinate/update", update)
            expect(response[0] == 501, response)
        return "upgraded, rolled back and upgraded again; new commands are rejected under either leader"

    def other_servers(self):
        for host in self.servers[1:]:
            self.switch(host, self.new)
        eventually("the command level rises", lambda: self.cluster()["CommandLevel"] > 2)
        return f"command level {self.cluster()['CommandLevel']}"

    def first_agent(self):
        self.switch(self.backends[0], self.new)
        names = [self.backends[1].name, self.agent.name]
        eventually("two outdated hosts", lambda: self.outdated() == names)
        begin_migration = bytes([0x2a, 2, 8, 1])  # a batch with only a report; meshctl would stop at the keys
        error = self.server.http.call("PUT", "/v1/mesh/migration/rows", begin_migration)[2].decode()
        expect("migration from Consul: " + ", ".join(names) in error, error)
        return f"still on the release: {', '.join(names)}"

    def tls_versions(self):
        name = f"web.dc1.{self.server.http.json('/v1/agent/connect/ca/roots')['TrustDomain']}"
        for host, version in zip(self.backends, ("TLSv1.3", "TLSv1.2")):
            command = f"openssl s_client -alpn h2 -servername {name} -connect {host.host.address}:8303"
            output = self.agent.host.run(["sh", "-c", f"{command} </dev/null"], check=False)[1]
            expect(f"New, {version}" in output, f"{host.name}: {output}")
        return "the upgraded backend prefers TLS 1.3, and the released one has TLS 1.2"

    def other_agents(self):
        self.switch(self.backends[1], self.new)
        self.write_through(self.backends[0])
        self.switch(self.agent, self.new)
        eventually("no outdated host", lambda: not self.outdated())
        return "all hosts run the new version"

    def accept_history_of(self, destinations):
        """Later comparisons expect a step's changes to these services' intentions, and no others."""
        path = "/v1/mesh/history?kind=intention"
        history = self.server.http.json(path)
        others = [row for row in history["Entries"] if row["Name"].split()[-1] not in destinations]
        changes = list(dataset.differences(self.data[path]["Entries"], others))
        expect(not changes, changes)
        self.data[path] = history

    def compare_data(self):
        results = [dataset.expect_unchanged(host, self.data, self.secrets) for host in self.servers]
        expect(not connects(self.backends[0], "vault", ECHO_PORT), "the upgrade opened vault")
        return f"{results[0]} on each server"

    def stop_load(self):
        results = self.results | {name: load.stop() for name, load in self.loads.items()}
        failures = {name: failures_text(result) for name, result in results.items() if result["failed"]}
        expect(not failures, failures)
        expect(all(connection.works() for connection in self.connections), "an open connection was closed")
        written = {f"{name}/{n:06}" for name in results for n in results[name].get("acknowledged", [])}
        for host in self.servers:
            lost = written - set(host.http.json("/v1/kv/writes/?keys&consistent"))
            expect(written and not lost, f"{host.name} lost {sorted(lost)[:5]}")
        eventually("equal state hashes", lambda: len(
            {host.http.json("/v1/mesh/cluster?stale")["StateHash"] for host in self.servers}) == 1)
        total = sum(result["requests"] for result in results.values())
        return f"{total} requests, 0 failed; every server has all {len(written)} writes"

    def restore_and_probe_with_released_agents(self):
        """These tests destroy servers and block ports, so each builds a separate mixed cluster."""
        results = []
        for name in ("backup", "probe"):
            report = run([sys.executable, str(E2E / f"{name}_test.py"), *sys.argv[1:3]], timeout=900)[1]
            results.append(f"{name}: {report.splitlines()[-1]}")
        return "; ".join(results)


run_steps("upgrade", 11, RollingUpgrade)
