"""The mesh, load and checks that the upgrades from all releases share."""

import json
import signal
import sys
from pathlib import Path

import dataset
import http_features
from echo_clients import OpenConnection, connects, eventually
from harness import PYTHON, expect, run, wait_until
from hosts import Load, failures_text
from manager import Adopted, become_subreaper
from mesh import ECHO, MeshHost, Servers
from security_features import ECHO_PORT

E2E = Path(__file__).resolve().parent.parent / "e2e"
SERVICES = f"""services:
  - {{name: web, port: 8080, protocol: http}}
  - {{name: opaque, port: 8080}}
  - {{name: grpc, port: 7001, protocol: grpc}}
  - {{name: echo, port: {ECHO_PORT}}}
  - {{name: vault, port: {ECHO_PORT}}}
"""
WEB = """
import http.server
class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_GET(self):
        self.wfile.write(b"HTTP/1.1 200 OK\\r\\nContent-Length: 4\\r\\n\\r\\nweb\\n")
http.server.ThreadingHTTPServer.request_queue_size = 1024
http.server.ThreadingHTTPServer(("127.0.0.1", 8080), Handler).serve_forever()
"""


class MixedMesh(Servers):
    """The first server and `agent` call services on two backends, so each version calls the other.

    Subclasses supply the data set's `paths`, fill(), switch() and steps().
    """

    def __init__(self, network, new, old):
        print(f"== from release {dataset.release_of(old)}", flush=True)
        become_subreaper()
        self.network, self.new, self.old = network, new, old
        self.hosts = [MeshHost(host, old) for host in network.hosts]
        self.servers, self.backends = self.hosts[:3], self.hosts[3:5]
        self.server, self.agent, self.spares = self.hosts[0], self.hosts[5], self.hosts[6:]
        self.loads, self.results = {}, {}

    @staticmethod
    def restart_steer(host):
        host.steer.stop(signal.SIGTERM)
        host.start_steer()

    @staticmethod
    def replace_gracefully(host):
        """Runs `meshctl restart`. Returns the previous process, which may still be draining."""
        previous = host.daemon.process
        pid = json.loads(host.ctl("restart", "--json", timeout=200))["Main"]["PID"]
        expect(pid != previous.pid, "the main process is unchanged")
        host.daemon.process = Adopted(pid, previous.stdout)
        return previous

    def await_serving(self, host):
        self.voters(3, host)
        eventually(f"{host.name} resolves names", lambda: host.dig("web.mesh"))
        eventually("the servers catch up", lambda: all(row["Lag"] < 10 for row in self.cluster()["Servers"]))

    def stop_writes(self):
        for name in [name for name in self.loads if name.startswith("writes/")]:
            self.results[name] = self.loads.pop(name).stop()

    def write_through(self, host):
        """Moves the KV writer to this host. An agent closes its own API connections when it restarts."""
        self.stop_writes()
        prefix, socket = f"writes/{len(self.results)}", host.host.path("run", "agent.sock")
        self.loads[prefix] = Load(host.host, "writes", ("writes", socket, prefix, self.token))

    def expect_equal_hashes(self):
        """Requires that nothing writes."""
        eventually("equal state hashes", lambda: len(
            {host.http.json("/v1/mesh/cluster?stale")["StateHash"] for host in self.servers}) == 1)

    def make_leader(self, leader):
        """A server whose disk was slow in the last minute hands leadership on, unless all are slow."""
        def stays_leader():
            slow = {row["Name"] for row in self.cluster()["Servers"] if row.get("Trouble") == "slow disk"}
            return leader.name not in slow or len(slow) == len(self.servers)
        wait_until(f"{leader.name}'s disk is fast enough to lead", stays_leader, 300)
        if self.leader() is not leader:
            self.server.ctl("cluster", "transfer", leader.name)
        eventually(f"{leader.name} leads", lambda: self.leader() is leader)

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
            http_features.add_application(host)
            host.enter(self.server)
        self.agent.enter(self.server)
        self.voters(3)
        # A key rotation waits only for the hosts in the catalog, and fails if another appears meanwhile.
        eventually("six nodes", lambda: len(self.server.http.json("/v1/catalog/nodes")) == 6)
        self.secrets = self.fill()
        services = ("web", "opaque", "grpc", "echo", "mover", *map(http_features.name, self.backends))
        for host in (self.server, self.agent):
            for service in services:
                self.server.ctl("intentions", "allow", f"node/{host.name}", service)
        self.data = dataset.read(self.server, self.paths)
        return "three servers and three agents hold every kind of data"

    def start_load(self):
        for host in self.backends:
            eventually("the gRPC server listens", lambda: ":7001" in host.host.run(["ss", "-ltn"])[1])
        for host in (self.server, self.agent):
            eventually(f"{host.name} connects", lambda: connects(host, "echo", ECHO_PORT))
            for name, words in (("http", ("http", "http://web.mesh:8080/", "--threads", "2")),
                                ("tcp", ("http", "http://opaque.mesh:8080/", "--per-connection", "2")),
                                ("grpc", ("grpc", "grpc.mesh:7001"))):
                self.loads[f"{name} from {host.name}"] = Load(host.host, name, (*words, "--rate", "10"))
        self.connections = [OpenConnection(host, "echo", ECHO_PORT) for host in (self.server, self.agent)]
        self.write_through(self.agent)
        return "HTTP, TCP, gRPC, two long-lived connections and KV writes"

    def accept_history_of(self, destinations):
        """Later comparisons expect a step's changes to these services' intentions, and no others."""
        path = "/v1/mesh/history?kind=intention"
        history = self.server.http.json(path)
        others = [row for row in history["Entries"] if row["Name"].split()[-1] not in destinations]
        changes = list(dataset.differences(self.data[path]["Entries"], others))
        expect(not changes, changes)
        self.data[path] = history

    def compare_data(self):
        results = [dataset.expect_unchanged(host, self.data, self.secrets, self.paths)
                   for host in self.servers]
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
        self.expect_equal_hashes()
        total = sum(result["requests"] for result in results.values())
        return f"{total} requests, 0 failed; every server has all {len(written)} writes"

    def run_e2e_test(self, name):
        """For a test that builds its own mixed cluster."""
        builds = [str(Path(programs.meshd).parent.parent) for programs in (self.new, self.old)]
        report = run([sys.executable, str(E2E / f"{name}_test.py"), *builds], timeout=900)[1]
        return f"{name}: {report.splitlines()[-1]}"
