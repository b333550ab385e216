"""A service whose neighbour on the same hosts takes what it can get. A case of mesh_bench.py."""

import os
import signal
import sys
import time

from cases import ROUNDS, Case, get, loader, rate, two_hosts
from harness import expect, run, wait_until
from hosts import Network
from mesh import Programs
from peers import Nginx
from table import print_table

BUDGET = 50  # connections
PORTS = {"web": 8080, "greedy": 8081, "bounded": 8082}
SERVICES = "services:\n" + "".join(
    f"  - {{name: {name}, port: {port}, limits: {{max_connections: {BUDGET if name == 'bounded' else 0}}}}}\n" for name, port in PORTS.items())
# What is measured is the mesh, not the kernel's scheduler: each host has a core, the modest service's programs never wait for it, and
# a greedy one's get what nobody else wants.
CORE_A, CORE_B = min(os.sched_getaffinity(0)), max(os.sched_getaffinity(0))
FIRST, LEFT_OVER = ["chrt", "--fifo", "1"], ["chrt", "--idle", "0"]
MODEST = {"2,000 requests a second": ["--connections", 64, "--rate", 2000], "requests, 4 in turn": ["--connections", 4],
          "new connections, 2 in turn": ["--connections", 2, "--close"]}

# Begins handshakes, 64 at a time, each of which costs the server a key exchange and a signature, and never ends one.
HELLOS = """
import selectors, socket, ssl, sys
context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
context.maximum_version = ssl.TLSVersion.TLSv1_2
context.set_alpn_protocols(["mesh-tcp/1"])
out = ssl.MemoryBIO()
try:
    context.wrap_bio(ssl.MemoryBIO(), out, server_hostname=sys.argv[2]).do_handshake()
except ssl.SSLWantReadError:
    hello = out.read()
waiting = selectors.DefaultSelector()
while True:
    while len(waiting.get_map()) < 64:
        one = socket.create_connection((sys.argv[1], 8303))
        one.sendall(hello)
        waiting.register(one, selectors.EVENT_READ)
    for key, _ in waiting.select():
        waiting.unregister(key.fileobj)
        key.fileobj.close()
"""


def on(core, policy):
    return ["taskset", "--cpu-list", str(core), *policy]


class Neighbours:
    """Two hosts of a mesh and a stranger; each method but the first starts programs and returns them."""

    def __init__(self, network, build):
        self.build, self.outsider = build, network.hosts[2]
        self.a, self.b = two_hosts(network, Programs(build), SERVICES, threads=1)
        for host, core in ((self.a, CORE_A), (self.b, CORE_B)):
            run(["taskset", "--all-tasks", "--cpu-list", "--pid", str(core), str(host.daemon.pid)])
        for name, port in PORTS.items():
            Nginx(self.b.host, port, {"small": 1024, "big": 64 << 20}, name, on(CORE_B, FIRST if name == "web" else LEFT_OVER))
            wait_until(f"{name} answers", lambda at=f"http://{name}.mesh:{port}/small": self.a.curl(at, check=False)[0] == 0, 15)

    def load(self, service, path, *words):
        request = self.a.host.path("greedy-request")
        with open(request, "w", newline="") as out:
            out.write(get(path, f"{service}.mesh"))
        words = [self.a.dig(f"{service}.mesh")[0], PORTS[service], request, *words, "--seconds", 60]
        return [self.a.host.start([*on(CORE_A, LEFT_OVER), os.path.join(self.build, "bench", "load"), *map(str, words)], "greedy-load")]

    def awake(self):
        """Else a service would be slower alone than beside others: waking a core takes time."""
        return [self.outsider.start([*on(core, LEFT_OVER), "sh", "-c", "while :; do :; done"], "awake") for core in (CORE_A, CORE_B)]

    def hellos(self):
        name = f"greedy.dc1.{self.a.http.json('/v1/connect/ca/roots')['TrustDomain']}"
        return [self.outsider.start([*on(CORE_A, LEFT_OVER), sys.executable, "-c", HELLOS, self.b.host.address, name], "hellos"), *self.awake()]


GREEDY = {
    "none": Neighbours.awake,
    f"{BUDGET} connections, its budget": lambda n: n.load("bounded", "/small", "--connections", BUDGET),
    "ten times that, each refused one made anew at once": lambda n: n.load("bounded", "/small", "--connections", 10 * BUDGET),
    "64 downloads": lambda n: n.load("greedy", "/big", "--connections", 64),
    "512 connections with requests": lambda n: n.load("greedy", "/small", "--connections", 512),
    "new connections, 128 at a time": lambda n: n.load("greedy", "/small", "--connections", 128, "--close"),
    "a stranger's handshakes, 64 at a time": Neighbours.hellos,
}


def neighbour(build):
    """What a service notices of another one on the same hosts that asks for many times its part."""
    with Network("bench", 3) as network:
        neighbours = Neighbours(network, build)
        a, b = neighbours.a, neighbours.b
        load = loader(build, a.host, on(CORE_A, FIRST))
        case = Case("meshd", a.dig("web.mesh")[0], PORTS["web"], (a.daemon, b.daemon))
        for _ in range(ROUNDS):
            for what, start in GREEDY.items():
                others = start(neighbours)
                time.sleep(1)
                for kind, options in MODEST.items():
                    case.measure(load, (what, kind), get("/small"), *options, "--seconds", 3)
                for other in others:
                    expect(other.process.poll() is None, f"{what}: ended early: {other.log_tail()}")
                    other.stop(signal.SIGKILL)
        print_table("A service beside a greedy one: its rate (to alone), p50 / p99 us", ["greedy one", *MODEST, "cores of both agents", "failed"], [[
            what, *(neighbour_cell(case, what, kind) for kind in MODEST),
            f"{case.median((what, next(iter(MODEST))), lambda r: r['cpu'] / r['seconds']):.2f}",
            str(sum(result["failures"] for kind in MODEST for result in case.results[(what, kind)]))] for what in GREEDY])


def neighbour_cell(case, what, kind):
    here, alone = (what, kind), ("none", kind)
    return f"{case.median(here, rate):.0f} ({case.median(here, rate) / case.median(alone, rate):.2f}), {case.times(here)}"
