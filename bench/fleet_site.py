"""Builds the site of fleet.py, and measures its processes."""

import argparse
import collections
import concurrent.futures
import contextlib
import http.client
import math
import os
import re
import sys
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import fleet_workload as workload
from fleet_hosts import RealHosts, SimulatedHosts, metrics_page, sum_metrics
from harness import Failed, run, wait_until
from hosts import Network
from servers import MeshServers

SERVERS = 3
SAMPLE_SECONDS = 3
BUSY = "meshd_raft_loop_busy_seconds_total"
LONGEST_TURN = "meshd_raft_loop_longest_turn_seconds"
TERM = "meshd_raft_term"
HANDSHAKES = "meshd_rpc_tls_handshakes_full_total", "meshd_rpc_tls_handshakes_resumed_total"
MEMORY = "memory"


def progress(text: str) -> None:
    print(f"{time.strftime('%T')} {text}", file=sys.stderr, flush=True)


@contextlib.contextmanager
def pinned(cpus: set[int]) -> Iterator[None]:
    """Processes that this thread starts meanwhile run on these CPUs."""
    before = os.sched_getaffinity(0)
    os.sched_setaffinity(0, cpus)
    try:
        yield
    finally:
        os.sched_setaffinity(0, before)


def add_neighbors(hosts: list[Any]) -> None:
    """The kernel learns only 1,024 neighbors over all namespaces, which 33 real hosts would exceed."""
    macs = [f"02:00:00:00:00:{number:02x}" for number in range(len(hosts))]
    for host, own in zip(hosts, macs):
        lines = [f"neigh replace {other.address} lladdr {mac} dev eth0 nud permanent\n"
                 for other, mac in zip(hosts, macs) if other is not host]
        batch = Path(host.path("neighbors"))
        batch.write_text(f"link set eth0 address {own}\n" + "".join(lines))
        run(["ip", "-n", host.namespace, "-batch", str(batch)])


class Meter:
    """Samples regularly, so that its totals include processes that have ended."""

    def __init__(self, site: "Site") -> None:
        self.site = site
        self.lock = threading.Lock()
        # CPU seconds by group, thread name and thread ID; counters by metric, server and process ID.
        self.totals: dict[tuple[str, str, str], float] = {}
        self.peaks: dict[str, float] = {}  # of any server

    def read_threads(self, group: str, pid: int) -> None:
        for task in Path(f"/proc/{pid}/task").glob("*"):
            with contextlib.suppress(OSError):
                start, rest = (task / "stat").read_text().rsplit(")", 1)
                name = re.sub(r"[-:]?\d+$", "", start.split("(", 1)[1])  # a pool counts as one thread
                ticks = sum(map(int, rest.split()[11:13]))
                self.totals[group, name, task.name] = ticks / os.sysconf("SC_CLK_TCK")

    def cpu_seconds(self) -> dict[str, float]:
        """The CPU time so far of the servers and of the generator. It does not wait for either."""
        with self.lock:
            for pid in self.site.hosts.pids():
                self.read_threads("generator", pid)
            for server in self.site.running_servers():
                self.read_threads("servers", server.daemon.pid)
            return {group: sum(value for key, value in self.totals.items() if key[0] == group)
                    for group in ("servers", "generator")}

    def read_server(self, server: Any) -> None:
        daemon = server.daemon
        metrics = sum_metrics([metrics_page(server)])
        metrics[MEMORY] = daemon.memory_mib()
        with self.lock:
            for name in {BUSY, *HANDSHAKES} & set(metrics):
                self.totals[name, server.name, str(daemon.pid)] = metrics[name]
            for name in {MEMORY, TERM, LONGEST_TURN} & set(metrics):
                self.peaks[name] = max(self.peaks.get(name, 0), metrics[name])

    def sample(self) -> bool:
        for server in self.site.running_servers():
            # A server may be starting or stopping.
            with contextlib.suppress(OSError, AttributeError, ValueError, http.client.HTTPException):
                self.read_server(server)
        self.cpu_seconds()
        return True

    def take(self) -> tuple[collections.defaultdict[tuple[str, str], float], dict[str, float]]:
        """Returns the totals so far by group and name, and the peaks since the last call."""
        self.sample()
        totals: collections.defaultdict[tuple[str, str], float] = collections.defaultdict(float)
        with self.lock:
            for (group, name, _), value in self.totals.items():
                totals[group, name] += value
            peaks, self.peaks = self.peaks, {}
        return totals, peaks


class Site:
    """Three servers and their hosts, under the steady workload until `cleanup` is closed.

    Simulated hosts come with `probes`: two more hosts, which are real and call each other.
    """

    hosts: Any
    probes: RealHosts

    def __init__(self, options: argparse.Namespace, count: int, real: bool,
                 cleanup: contextlib.ExitStack) -> None:
        self.options = options
        network = cleanup.enter_context(Network("fleet", SERVERS + (count if real else 3)))
        add_neighbors(network.hosts)
        with pinned(options.server_cpus):
            self.cluster = MeshServers(options.build, network.hosts[:SERVERS])
        self.servers: list[Any] = self.cluster.members
        # Otherwise a small fleet would replicate the complete catalog, and not be comparable.
        self.servers[0].ctl("cluster", "replication", "subscriptions")
        login = workload.prepare_login(self.servers[0].http, Path(network.folder, "issuer.key"))
        self.daemons = list(self.servers)
        cleanup.callback(self.kill_daemons)
        if real:
            self.add_real_hosts(network.hosts[SERVERS:])
        else:
            self.add_probes(network.hosts[SERVERS + 1:], count)
            self.add_simulated_hosts(SimulatedHosts(network.hosts[SERVERS], count, options, cleanup))
        self.meter = Meter(self)
        self.logins = workload.Repeater(lambda: self.request("POST", "/v1/acl/login", login),
                                        workload.LOGINS_PER_SECOND)
        health = workload.HealthChanges(count, self.hosts.set_health)
        for repeater in (self.logins, workload.Repeater(health, workload.HEALTH_CHANGES_PER_SECOND),
                         workload.Repeater(self.meter.sample, 1 / SAMPLE_SECONDS)):
            cleanup.callback(repeater.stop)
        time.sleep(options.settle)

    def add_real_hosts(self, hosts: list[Any]) -> None:
        progress(f"starting {len(hosts)} real agents")
        for number, host in enumerate(hosts):
            host.name = workload.host_name(number)
        services = [workload.services_of(number, len(hosts)) for number in range(len(hosts))]
        # The calibration measures no CPU time, and the applications' calls need more than the servers do.
        with pinned(os.sched_getaffinity(0) | self.options.server_cpus):
            self.hosts = RealHosts(hosts, services, self.servers[0])
        self.daemons += self.hosts.agents

    def add_probes(self, hosts: list[Any], count: int) -> None:
        watched = [{"name": upstream["name"]}
                   for service in workload.services_of(0, count) for upstream in service["upstreams"]]
        services = [[workload.service(own, 8080, [{"name": other, "bind": "127.0.0.1:20000"}, *watched])]
                    for own, other in (("ping", "pong"), ("pong", "ping"))]
        self.probes = RealHosts(hosts, services, self.servers[0])
        self.daemons += self.probes.agents
        wait_until("calls between the real agents", lambda: self.probes.calls()["succeeded"] > 10, 120)

    def add_simulated_hosts(self, hosts: SimulatedHosts) -> None:
        self.hosts = hosts
        progress(f"joining {hosts.count:,} hosts")
        hosts.join(self.servers[0], self.daemons)
        progress("registering their services")
        hosts.command("register")
        progress("starting their agents")
        hosts.command("start")
        progress("all hosts are ready")

    def kill_daemons(self) -> None:
        for host in self.daemons:
            host.kill()

    def running_servers(self) -> list[Any]:
        return [server for server in self.servers if server.daemon.process.poll() is None]

    def request(self, method: str, path: str, body: Any) -> bool:
        """Returns whether a request through the first running server succeeded."""
        try:
            return bool(self.running_servers()[0].http.call(method, path, body)[0] == 200)
        except (IndexError, OSError, http.client.HTTPException):
            return False

    def failed_hosts(self) -> float:
        try:
            checks = self.running_servers()[0].http.json("/v1/health/state/critical?stale")
        except (Failed, IndexError, OSError):
            return math.nan
        return [check["CheckID"] for check in checks].count("serfHealth")

    def leader(self) -> Any:
        return wait_until("a leader", self.cluster.leader, 120, 0.2, tolerate=(Failed, OSError))

    def start_servers(self, servers: list[Any], meanwhile: Callable[[], None] = lambda: None) -> None:
        """Starts them together, and returns once they serve."""
        def start(server: Any) -> None:
            with pinned(self.options.server_cpus):
                server.start_daemon("server")

        with concurrent.futures.ThreadPoolExecutor(len(servers)) as pool:
            starts = [pool.submit(start, server) for server in servers]
            meanwhile()
            for started in starts:
                started.result()
