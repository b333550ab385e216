"""Shared setup for the parts of scripts/nspawn. A part is a file named nspawn_NAME_test.py:

    def setup(fleet):
        fleet.create_mesh()
        return "what the step observed"

    run_part("name", [None, "legacy"], [setup])     # two hosts, the second with the layer "legacy"
"""

import argparse
import contextlib
import glob

from harness import Steps, run, wait_until
from hosts import Network
from nspawn_host import SystemdHost

SERVER, AGENT, STEER = "meshd-server.service", "meshd.service", "meshd-steer.service"
ARCH = run(["dpkg", "--print-architecture"])[1].strip()


def parse_options():
    parser = argparse.ArgumentParser(description="A part of scripts/nspawn, which documents these options.")
    parser.add_argument("--tree", required=True)
    parser.add_argument("--packages", required=True)
    parser.add_argument("--previous", help="the packages of the last release")
    parser.add_argument("--restarts", type=int, required=True)
    parser.add_argument("--rounds", type=int, required=True)
    return parser.parse_args()


class Fleet:
    """Hosts under systemd. The first is the server."""

    def __init__(self, options, network, hosts):
        self.options = options
        self.network = network
        self.hosts = hosts
        self.server, *self.agents = hosts

    def packages(self, host, revision=1):
        names = ["meshctl", "meshd"] + (["meshd-server"] if host is self.server else [])
        return [glob.glob(f"{self.options.packages}/{revision}/{name}_*_{ARCH}.deb")[0] for name in names]

    def boot(self, host):
        # Nothing listens there, so names outside the mesh fail immediately.
        host.write("/etc/resolv.conf", "nameserver 127.0.0.1\n")
        host.boot(*host.bpf_options())

    def prepare(self, host):
        self.boot(host)
        host.install(self.packages(host))

    def create_server(self, default="allow"):
        self.prepare(self.server)
        self.server.run(["meshctl", "cluster", "init", "--default", default], timeout=90)
        self.wait_until_serving(self.server)

    def create_mesh(self, default="allow"):
        """Boots every host, installs revision 1 of the packages and joins the agents."""
        self.create_server(default)
        for host in self.agents:
            self.prepare(host)
            host.run(["meshctl", "join", "--token-file", "-"], stdin=self.join_token(), timeout=90)
            self.wait_until_serving(host)

    def join_token(self, *flags):
        return self.server.run(["meshctl", "token", "join", *flags])[1].strip()

    def unit_of(self, host):
        return SERVER if host is self.server else AGENT

    def wait_until_serving(self, host):
        unit = self.unit_of(host)
        wait_until(f"{host.name} serves", lambda: host.unit(unit)["StatusText"] == "serving", 60, 0.2)


def run_part(name, layers, functions):
    """Calls each function with a Fleet that has one host per item of layers. Stops at the first failure."""
    options = parse_options()
    steps = Steps()
    with Network(name, len(layers)) as network, contextlib.ExitStack() as cleanup:
        hosts = []
        for host, layer in zip(network.hosts, layers):
            tree = f"{options.tree}.{layer}:{options.tree}" if layer else options.tree
            hosts.append(SystemdHost(host, tree))
            cleanup.callback(hosts[-1].stop)
        fleet = Fleet(options, network, hosts)
        if not all(steps.step(f.__name__.replace("_", " "), lambda: f(fleet)) for f in functions):
            for host in hosts:
                if host.process and host.leader():
                    journal = host.run(["journalctl", "-u", "mesh*", "-n", "30"], check=False)[1]
                    print(f"      journal of {host.name}:\n{journal}", flush=True)
    steps.finish()
