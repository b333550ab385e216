"""The steps of tests/e2e/proxyless.py with the current grpcio, Debian's old one, and grpc-js.

PROXYLESS_CLIENTS and PROXYLESS_STEPS select some of them, as comma-separated names.
"""

import os

import mesh
from family import SECONDS_MAX, Family, fetched
from harness import DEBIAN_PYTHON, run
from hosts import NETNS_ETC, Network
from proxyless import PEER, Proxyless

STEPS = ["health", "split", "routes", "failover", "hidden_services", "diagnostics", "destination_policy",
         "short_timeout", "graceful_stop", "caller_agent_restart", "upgrade_and_deny", "revocation",
         "quick_route_changes"]


def selected(variable, names):
    return os.environ[variable].split(",") if variable in os.environ else names


def named(name, function):
    def step():
        return function()
    step.__name__ = name
    return step


class ProxylessGrpc(Family):
    def begin(self):
        self.network, self.test = None, None
        # Network derives its names from the pid, which repeats in every PID namespace.
        for folder in ("/run/netns", NETNS_ETC):
            os.makedirs(folder, exist_ok=True)
            run(["mount", "-t", "tmpfs", "tmpfs", folder], SECONDS_MAX)
        self.network = Network("xds", 2).__enter__()
        self.test = Proxyless(self.network, mesh.Programs(self.build))
        try:
            return self.test.mesh()
        finally:
            self.running += [host.daemon for host in self.test.hosts if host.daemon]

    def end(self):
        try:
            return mesh.end(self.test.hosts if self.test else [])
        finally:
            if self.network:
                self.network.__exit__()

    def connect(self, client):
        if client == "grpc-js":
            script = os.path.join(os.path.dirname(__file__), "grpc", "client.js")
            return self.test.connect(["node", script], NODE_PATH=fetched("grpc-node", "node_modules"))
        if client == "grpcio":
            return self.test.connect()
        # While all its calls fail immediately, grpcio 1.51 polls too rarely to finish a TLS handshake.
        return self.test.connect([DEBIAN_PYTHON, "-B", PEER, "call"],
                                 GRPC_CLIENT_CHANNEL_BACKUP_POLL_INTERVAL_MS="100")

    def run_step(self, name):
        try:
            return self.test.health(seconds_max=1) if name == "health" else getattr(self.test, name)()
        finally:
            self.running[:] = [host.daemon for host in self.test.hosts]

    def steps(self):
        steps = []
        for client in selected("PROXYLESS_CLIENTS", ["grpcio-debian", "grpcio", "grpc-js"]):
            steps.append(named(f"{client} connect", lambda client=client: self.connect(client)))
            for name in selected("PROXYLESS_STEPS", STEPS):
                steps.append(named(f"{client} {name}", lambda name=name: self.run_step(name)))
        return steps
