"""A caller and an application with an imperfect link between them, within a cluster or between peers."""

import asyncio
import collections
import concurrent.futures
import contextlib
import json
import os
import signal
import subprocess
from pathlib import Path

from deadlines import scaled
from harness import PYTHON, expect, wait_until
from hosts import Network
from link import HostLink, use_cubic
from mesh import MeshHost
from sites import Wan, peer

from .application import raise_descriptor_limit
from .calls import Call, Load, Target, make_call
from .wire import FAILURES

PLACES = ("cluster", "peers")
# Protocol and port by name. The calls to "tcp" are HTTP/1.1 too, but the proxies do not know it.
SERVICES = {"tcp": ("tcp", 9000), "http1": ("http", 9001), "http2": ("http2", 9002), "other": ("http", 9003)}
INGRESS_PORT = 8080  # on the application's host, for "http1"
PATIENCE = 60


def define(name, protocol, port):
    """Without `process`, the test's own calls could be identified as those of a service."""
    return {"name": name, "process": {"user": str(40000 + port)},
            "ports": [{"name": "main", "port": port, "mesh_port": 80, "protocol": protocol}]}


@contextlib.contextmanager
def paused(program):
    os.kill(program.pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(program.pid, signal.SIGCONT)


class Testbed:
    """The network's first host is the server, and the second runs the application.

    In a cluster, the caller is the server. Between peers, it is the only host of another site, and the server
    is the gateway. The link's first end is the caller's. After start(), `direct` and `mesh` map services to
    targets. `cleanup` is an ExitStack.
    """

    def __init__(self, network, programs, place, cleanup, seed=1, threads=2):
        raise_descriptor_limit()
        self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.server, self.destination = self.hosts
        self.caller, self.wan = self.server, None
        if place == "cluster":
            self.link = cleanup.enter_context(HostLink(network, self.destination.host, seed))
        else:
            west = cleanup.enter_context(Network(f"{network.name}w", 1))
            self.wan = cleanup.enter_context(Wan(network, west, seed=seed))
            self.link, self.caller = self.wan.link, MeshHost(west.hosts[0], programs)
            self.hosts.append(self.caller)
            self.link.set()
            for host in self.hosts:
                use_cubic(host.host)
        for host in self.hosts:
            host.add_service_file("threads", f"limits: {{proxy_threads: {threads}}}\n")
        self.services = dict(SERVICES)
        self.application, self.backlog = None, 4096
        self.direct, self.mesh = {}, {}

    def start(self, **more_services):
        """The test itself runs the applications of further services, given as NAME=(protocol, port)."""
        self.services.update(more_services)
        edge = {"name": "edge", "ingress": [{"bind": f"0.0.0.0:{INGRESS_PORT}", "service": "http1"}]}
        definitions = [edge, *(define(name, *rest) for name, rest in self.services.items())]
        self.destination.add_service_file("services", json.dumps({"services": definitions}))
        self.application = self.start_application("application", *SERVICES.values())
        self.server.be_first("allow")
        self.destination.enter(self.server)
        if self.wan:
            self.caller.be_first("allow")
            address = self.wan.forward(self.server.host)
            peer(self.server, self.caller, [address], "--mode", "sibling", "--network", "overlapping")
            self.server.ctl("intentions", "allow", "peer/west/node/*", "*")
        self.application.read_ready_line(30)
        for name, (protocol, port) in self.services.items():
            self.direct[name] = Target(*self.direct_address(port), protocol == "http2")
            self.mesh[name] = Target(self.resolve(name), 80, protocol == "http2")
        self.await_service()

    def start_application(self, log_name, *listeners):
        """Runs application.py on the second host. Each listener is (protocol, port)."""
        ports = [f"{protocol}:{port}:{self.backlog}" for protocol, port in listeners]
        return self.destination.host.start(
            [PYTHON, "-B", "-m", "networks.application", *ports], log_name, stdin=subprocess.PIPE,
            env={**os.environ, "PYTHONPATH": str(Path(__file__).parents[1])})

    def direct_address(self, port):
        if not self.wan:
            return self.destination.host.address, port
        ip, public_port = self.wan.forward(self.destination.host, port).split(":")
        return ip, int(public_port)

    def resolve(self, service):
        name = f"{service}.east.mesh" if self.wan else f"{service}.mesh"
        return wait_until(f"{name} resolves", lambda: [ip for ip in self.caller.dig(name) if ip[0].isdigit()],
                          PATIENCE)[0]

    def await_service(self):
        async def respond():
            for name in SERVICES:
                with contextlib.closing(await self.mesh[name].connect()) as connection:
                    await make_call(connection, Call())
            return True
        wait_until("every service responds", lambda: self.run(asyncio.wait_for(respond(), scaled(10))),
                   2 * PATIENCE, tolerate=FAILURES)

    def run(self, coroutine):
        """Runs it to its end on the caller's host."""
        with concurrent.futures.ThreadPoolExecutor(1, initializer=self.caller.host.enter) as thread:
            return thread.submit(asyncio.run, coroutine).result()

    def open_gate(self, name):
        self.application.process.stdin.write(f"{name}\n".encode())
        self.application.process.stdin.flush()

    def load(self, clients, targets, patience=PATIENCE):
        return Load(clients, targets, self.open_gate, scaled(patience))

    def play(self, clients, *troubles, patience=PATIENCE):
        """Plays the clients directly and through the mesh, while the coroutines `troubles` run.

        Raises Failed if a call succeeds only directly. Returns a summary.
        """
        direct, meshed = (self.load(clients, targets, patience) for targets in (self.direct, self.mesh))

        async def together():
            await asyncio.gather(direct.play(), meshed.play(), *troubles)
        self.run(together())
        excused = {(id(client), id(call)) for client, call, _, _ in direct.failures}
        expect(len(excused) <= direct.count // 10, f"the load fails directly:{describe(direct.failures)}")
        faults = [one for one in meshed.failures if (id(one[0]), id(one[1])) not in excused]
        expect(not faults, f"{len(faults)} of {meshed.count} calls fail only in the mesh:{describe(faults)}")
        return f"{meshed.count} calls, of which {len(excused)} failed directly"


def describe(failures):
    kinds = collections.defaultdict(list)
    for client, call, cause, seconds in failures:
        kinds[client.service, cause].append(f"first after {seconds:.1f} s: {call}")
    return "".join(f"\n      {len(found):5} x {service}: {cause}; {found[0]}"
                   for (service, cause), found in kinds.items())
