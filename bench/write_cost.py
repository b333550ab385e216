"""Measures the CPU time of each kind of write at one and ten times a large site's size. Needs root.

Each size is a separate cluster with a server, an agent and a peer. Writes alternate between the clusters, so
both see the same machine load. Fails if a write costs more than twice as much in the larger cluster.
"""

import argparse
import functools
import json
import statistics
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "tests" / "e2e"))
from harness import wait_until  # noqa: E402
from hosts import Network  # noqa: E402
from large_catalog import cpu_seconds  # noqa: E402
from mesh import MeshHost, Programs  # noqa: E402
from sites import peer  # noqa: E402
from table import print_table  # noqa: E402
from write_kinds import KINDS, SiteData  # noqa: E402

GROWTH = 10
RATIO_MAX = 2
NOISE_MS = 0.1  # a smaller cost counts as this much, because an agent does nothing for some writes
USED_SERVICES = 20
FIRST_WRITE = 100_000  # above the numbers that filled the site
REST_SECONDS = 5  # the interval between two writes of the catalog cache
TRAILING_SECONDS = 0.3  # for work that the last write has deferred
TIMEOUT_SECONDS = 300

Usage = tuple[list[float], float]  # each daemon's CPU seconds, and the elapsed seconds
Costs = list[float]  # CPU milliseconds per write: the small site's server and agent, then the large site's


class Site:
    def __init__(self, hosts: list[Any], factor: float) -> None:
        self.server, self.agent, partner = hosts
        self.server.be_first("allow")
        partner.be_first("allow")
        self.data = SiteData(self.server.http, factor)
        self.data.fill()
        peer(self.server, partner, [])
        partner.http.put("/v1/agent/service/register", {"Name": "imported", "Port": 8080})
        partner.ctl("peer", "export", "east", "imported")
        used = [self.data.service(n) for n in range(USED_SERVICES)]
        client = {"name": "client", "port": 8080, "upstreams": sorted(set(used))}
        self.agent.add_service_file("client", json.dumps({"services": [client]}))
        self.agent.join(self.server.ctl("token", "join").strip())
        self.agent.start_steer()

    def start_agent(self, mode: str) -> None:
        if self.agent.daemon:
            self.agent.kill()
        self.server.ctl("cluster", "replication", mode)
        self.agent.start_daemon("agent")
        self.await_agent(f"started-{mode}")

    def await_agent(self, marker: str) -> None:
        """The agent's catalog is current once it has a new intention."""
        path = f"/v1/connect/intentions/exact?source={marker}&destination=marker"
        self.data.send(("PUT", path, {"Action": "allow"}))
        wait_until("the agent is current", lambda: self.agent.http.call("GET", f"{path}&stale")[0] == 200,
                   TIMEOUT_SECONDS, 0.1)


class Meter:
    def __init__(self, sites: list[Site], writes: int, interval: float) -> None:
        self.sites, self.writes, self.interval = sites, writes, interval
        self.daemons = [host.daemon for site in sites for host in (site.server, site.agent)]
        self.idle = [1.0] * len(self.daemons)  # the lowest share of a CPU that each has used without writes

    def usage(self, work: Callable[[], None]) -> Usage:
        before = [cpu_seconds(daemon) for daemon in self.daemons]
        start = time.monotonic()
        work()
        seconds = time.monotonic() - start
        return [cpu_seconds(daemon) - old for daemon, old in zip(self.daemons, before)], seconds

    def rest(self) -> None:
        used, seconds = self.usage(lambda: time.sleep(REST_SECONDS))
        self.idle = [min(share, cpu / seconds) for share, cpu in zip(self.idle, used)]

    def write(self, kind: str, first: int) -> None:
        for n in range(first, first + self.writes):
            for site in self.sites:
                site.data.send(KINDS[kind](site.data, n))
                time.sleep(self.interval / len(self.sites))
        time.sleep(TRAILING_SECONDS)

    def costs(self, rounds: list[Usage]) -> Costs:
        """The median over the rounds."""
        return [statistics.median(max(used[i] - share * seconds, 0) for used, seconds in rounds)
                * 1000 / self.writes for i, share in enumerate(self.idle)]


def measure(sites: list[Site], mode: str, options: argparse.Namespace, first: int) -> dict[str, Costs]:
    for site in sites:
        site.start_agent(mode)
    meter = Meter(sites, options.writes, options.interval)
    meter.rest()
    samples: dict[str, list[Usage]] = {kind: [] for kind in KINDS if kind in options.kinds}
    for number in range(options.rounds):
        meter.rest()
        for kind, rounds in samples.items():
            rounds.append(meter.usage(functools.partial(meter.write, kind, first + number * options.writes)))
    for site in sites:
        site.await_agent(f"finished-{mode}")
    meter.rest()
    meter.rest()
    return {kind: meter.costs(rounds) for kind, rounds in samples.items()}


def report(full: dict[str, Costs], partial: dict[str, Costs]) -> list[str]:
    """Prints the table, and returns the kinds that grow too much."""
    rows, failures = [], []
    for kind in full:
        pairs = [full[kind][0::2], full[kind][1::2], partial[kind][0::2], partial[kind][1::2]]
        ratios = [max(large, NOISE_MS) / max(small, NOISE_MS) for small, large in pairs]
        rows.append([kind, *(f"{small:.2f} / {large:.2f} ({ratio:.1f})"
                             for (small, large), ratio in zip(pairs, ratios))])
        if max(ratios) > RATIO_MAX:
            failures.append(kind)
    print_table(f"CPU milliseconds per write above idle, at one / {GROWTH} times the size (ratio)",
                ["Write", "Server, full", "Agent, full", "Server, subscriptions", "Agent, subscriptions"],
                rows)
    return failures


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build")
    parser.add_argument("--size", type=float, default=1, help="of the smaller site, at most 1")
    parser.add_argument("--kinds", nargs="+", choices=KINDS, default=list(KINDS), metavar="KIND",
                        help="a deletion also needs the kind that creates its rows")
    parser.add_argument("--writes", type=int, default=30, help="per kind and round")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--interval", type=float, default=0.1, help="seconds between a site's writes")
    options = parser.parse_args()
    if not 0.1 <= options.size <= 1 or not 1 <= options.writes <= 100 or options.rounds < 1:
        parser.error("specify a size from 0.1 to 1, 1 to 100 writes and at least one round")
    with Network("writes", 6) as network:
        hosts = [MeshHost(host, Programs(options.build)) for host in network.hosts]
        sites = [Site(hosts[:3], options.size), Site(hosts[3:], options.size * GROWTH)]
        print("The smaller site has", ", ".join(f"{n:,} {name}" for name, n in sites[0].data.sizes.items()))
        full = measure(sites, "full", options, FIRST_WRITE)
        partial = measure(sites, "subscriptions", options, FIRST_WRITE + options.rounds * options.writes)
        for host in hosts:
            host.kill()
    if failures := report(full, partial):
        sys.exit(f"more than {RATIO_MAX} times the cost: {', '.join(failures)}")


if __name__ == "__main__":
    main()
