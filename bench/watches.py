"""Measures three servers that send each change to 10,000 watch streams over mutual TLS. Needs root.

The load generator shares the machine with the servers, so the times include its work.
Exits with 1 if killing a follower causes an election.
"""

import argparse
import contextlib
import queue
import random
import resource
import statistics
import sys
import threading
import time
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "tests" / "e2e"))
from harness import Failed  # noqa: E402
from hosts import Network  # noqa: E402
from large_catalog import LargeCatalog, cpu_seconds  # noqa: E402
from mesh import MeshHost  # noqa: E402
from servers import MeshServers  # noqa: E402
from table import print_table  # noqa: E402

SERVICES_PER_STREAM = 20
IDLE_SECONDS = 5
TIMEOUT_SECONDS = 300


class Generator:
    """Runs watch_load on a host that has joined the cluster."""

    def __init__(self, build: str, host: Any, streams: int, servers: list[Any]) -> None:
        command = [str(Path(build, "bench", "watch_load").resolve()), host.path("data"), str(streams),
                   str(SERVICES_PER_STREAM), *(f"{server.host.address}:8300" for server in servers)]
        self.daemon = host.start(command, "watch-load")
        self.broken = 0
        self.lines: queue.Queue[str] = queue.Queue()
        threading.Thread(target=self.read, daemon=True).start()

    def read(self) -> None:
        for line in self.daemon.process.stdout:
            self.lines.put(line.decode())
        self.lines.put("")

    def seconds_until(self, wanted: str, start: float) -> float:
        with contextlib.suppress(queue.Empty):
            while line := self.lines.get(timeout=TIMEOUT_SECONDS):
                event, at, broken = line.split()
                self.broken = int(broken)
                if event == wanted and float(at) >= start:
                    return float(at) - start
        raise Failed(f"the load generator did not report '{wanted}': {self.daemon.log_tail()}")


def metric_sum(servers: list[Any], name: str) -> int:
    pages = [server.http.call("GET", "/v1/agent/metrics?format=prometheus")[2].decode() for server in servers]
    return sum(next(int(float(line.split()[1])) for line in page.splitlines() if line.startswith(f"{name} "))
               for page in pages)


def total_cpu(servers: list[Any]) -> float:
    return sum(cpu_seconds(server.daemon) for server in servers)


def deliver(catalog: LargeCatalog, generator: Generator) -> float:
    start = time.monotonic()
    catalog.toggle_health(0)
    return generator.seconds_until("delivered", start)


def measure_deliveries(servers: list[Any], catalog: LargeCatalog, generator: Generator,
                       options: argparse.Namespace) -> list[list[str]]:
    before = total_cpu(servers)
    time.sleep(IDLE_SECONDS)
    idle = (total_cpu(servers) - before) / IDLE_SECONDS
    times, costs = [], []
    for _ in range(options.rounds):
        time.sleep(random.uniform(0.2, 1.2))  # sample every phase of the heartbeat interval
        before = total_cpu(servers)
        times.append(deliver(catalog, generator))
        costs.append((total_cpu(servers) - before) / options.streams)
    return [["Time to all streams, median", f"{statistics.median(times) * 1000:.0f} ms"],
            ["Time to all streams, maximum", f"{max(times) * 1000:.0f} ms"],
            ["Server CPU per delivery, median", f"{statistics.median(costs) * 1e6:.0f} us"],
            ["Idle CPU per server", f"{idle / len(servers):.1%}"],
            ["Memory of the largest server", f"{max(each.daemon.memory_mib() for each in servers):.0f} MiB"],
            ["Streams that broke", f"{generator.broken:,}"]]


def kill_follower(cluster: Any, catalog: LargeCatalog, generator: Generator) -> int:
    """Returns the number of elections. The first server stays, because it receives the writes."""
    leader = cluster.leader()
    victim = next(server for server in cluster.members[1:] if server is not leader)
    survivors = [server for server in cluster.members if server is not victim]
    before, broken = metric_sum(survivors, "meshd_raft_elections_total"), generator.broken
    held = metric_sum([victim], "meshd_watch_streams") - 1  # without its own agent
    start = time.monotonic()
    victim.kill()
    recovery = generator.seconds_until("connected", start) if held else 0
    delivery = deliver(catalog, generator)
    time.sleep(IDLE_SECONDS)
    elections = metric_sum(survivors, "meshd_raft_elections_total") - before
    print_table(f"After killing a follower with {held:,} streams", ["Measurement", "Result"], [
        ["Streams that broke", f"{generator.broken - broken:,}"],
        ["Time until all have reconnected", f"{recovery:.1f} s"],
        ["Next change to all streams", f"{delivery * 1000:.0f} ms"],
        ["Elections", str(elections)]])
    return elections


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build")
    parser.add_argument("--streams", type=int, default=10_000)
    parser.add_argument("--instances", type=int, default=5000)
    parser.add_argument("--rounds", type=int, default=15)
    options = parser.parse_args()
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    if files < options.streams + 100:
        parser.error(f"the limit of {files} open files is too low; raise it or reduce --streams")
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    with Network("watches", 4) as network:
        cluster = MeshServers(options.build, network.hosts[:3])
        first = cluster.members[0]
        first.ctl("cluster", "replication", "subscriptions")
        catalog = LargeCatalog(first.http, options.instances, SERVICES_PER_STREAM)
        catalog.fill()
        MeshHost(network.hosts[3], cluster.programs).join(first.ctl("token", "join").strip())
        generator = Generator(options.build, network.hosts[3], options.streams, cluster.members)
        ramp = generator.seconds_until("connected", generator.daemon.started)
        print_table(f"{options.streams:,} watch streams on three servers, opened in {ramp:.0f} s",
                    ["Measurement", "Result"],
                    measure_deliveries(cluster.members, catalog, generator, options))
        elections = kill_follower(cluster, catalog, generator)
        for server in cluster.members:
            server.kill()
    return 1 if elections else 0


if __name__ == "__main__":
    sys.exit(main())
