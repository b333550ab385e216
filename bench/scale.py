"""Measures what a large catalog costs a server, and an agent that uses 20 services. Needs root.

Each size is a separate cluster. Changes alternate between the clusters, so all see the same machine load.
"""

import argparse
import itertools
import json
import shutil
import statistics
import sys
import time
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "tests" / "e2e"))
from harness import expect, wait_until  # noqa: E402
from hosts import Network  # noqa: E402
from large_catalog import LargeCatalog, cpu_seconds  # noqa: E402
from mesh import MeshHost, Programs  # noqa: E402
from table import print_table  # noqa: E402

USED_SERVICES = 20
CHANGES_PER_SECOND = 10
ROUND_SECONDS = 5  # the interval between two writes of the catalog cache
TIMEOUT_SECONDS = 120


class Site:
    def __init__(self, server: Any, agent: Any, instances: int) -> None:
        self.server, self.agent = server, agent
        server.be_first("allow")
        self.catalog = LargeCatalog(server.http, instances, 2 * USED_SERVICES)
        self.catalog.fill()
        self.used = [self.catalog.service(n) for n in range(USED_SERVICES)]
        self.unrelated = itertools.cycle(
            n for n in range(instances) if self.catalog.service(n) not in self.used)
        client = {"name": "client", "port": 8080, "upstreams": self.used}
        agent.add_service_file("client", json.dumps({"services": [client]}))
        agent.join(server.ctl("token", "join").strip())
        agent.start_steer()

    def start_agent(self, mode: str) -> None:
        """Starts without a cache, as a new host would."""
        if self.agent.daemon:
            self.agent.kill()
        cache = Path(self.agent.host.path("data", "cache"))
        shutil.rmtree(cache, ignore_errors=True)
        self.server.ctl("cluster", "replication", mode)
        self.agent.start_daemon("agent")
        wait_until("the catalog cache", (cache / "catalog").exists, TIMEOUT_SECONDS, 0.1)
        for service in self.used:
            wait_until(f"{service} in DNS", lambda: self.agent.dig(f"{service}.service.mesh"), 30)

    def check_agent_is_current(self) -> None:
        self.catalog.toggle_health(0)
        path = f"/v1/health/checks/{self.used[0]}?stale"
        wait_until("the agent sees a change", lambda: (0 in self.catalog.failing) == any(
            check["Status"] == "critical" for check in self.agent.http.json(path)), 30)

    def agent_usage(self) -> tuple[float, int]:
        """CPU seconds, and bytes written to block devices."""
        lines = Path(f"/proc/{self.agent.daemon.pid}/io").read_text().splitlines()
        return cpu_seconds(self.agent.daemon), int(dict(line.split(": ") for line in lines)["write_bytes"])

    def restart_server(self) -> float:
        """Returns the seconds from the start of the process to a consistent read."""
        expect(self.server.daemon.stop(seconds=TIMEOUT_SECONDS) == 0, "the server did not stop cleanly")
        start = time.monotonic()
        self.server.start_daemon("server")
        path = f"/v1/health/service/{self.used[0]}?consistent"
        wait_until("a read", lambda: self.server.http.call("GET", path)[0] == 200, TIMEOUT_SECONDS, 0.1)
        return time.monotonic() - start


def run_round(sites: list[Site]) -> list[tuple[float, float]]:
    """Returns each agent's CPU milliseconds and kilobytes written, per change."""
    changes = ROUND_SECONDS * CHANGES_PER_SECOND
    before = [site.agent_usage() for site in sites]
    start = time.monotonic()
    for done, site in enumerate(sites * changes, 1):
        site.catalog.toggle_health(next(site.unrelated))
        time.sleep(max(0, start + done / len(sites) / CHANGES_PER_SECOND - time.monotonic()))
    after = [site.agent_usage() for site in sites]
    return [((new[0] - old[0]) * 1000 / changes, (new[1] - old[1]) / 1000 / changes)
            for old, new in zip(before, after)]


def measure_agents(sites: list[Site], mode: str, rounds: int) -> list[list[str]]:
    for site in sites:
        site.start_agent(mode)
    for _ in range(2):  # until the startup's own changes are on disk
        run_round(sites)
    rows = []
    for site, samples in zip(sites, zip(*(run_round(sites) for _ in range(rounds)))):
        cpu, disk = zip(*samples)
        rows.append([f"{site.catalog.instances:,}", mode, f"{site.agent.daemon.memory_mib():.0f} MiB",
                     f"{statistics.median(cpu):.2f} ms",
                     f"{statistics.mean(disk) * CHANGES_PER_SECOND:.1f} kB/s"])
        site.check_agent_is_current()
    return rows


def measure_servers(sites: list[Site]) -> list[list[str]]:
    memory = [(site.server.daemon.memory_mib(), site.server.daemon.memory_mib("VmHWM")) for site in sites]
    restarts = [site.restart_server() for site in sites]
    run_round(sites)
    return [[f"{site.catalog.instances:,}", f"{resident:.0f} MiB", f"{peak:.0f} MiB",
             f"{site.server.daemon.memory_mib():.0f} MiB", f"{seconds:.1f} s"]
            for site, (resident, peak), seconds in zip(sites, memory, restarts)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build")
    parser.add_argument("--instances", type=int, nargs="+", default=[5000, 50_000, 172_000])
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    if min(options.instances) < 2 * USED_SERVICES or options.rounds < 1:
        parser.error(f"specify at least {2 * USED_SERVICES} instances and one round")
    with Network("scale", 2 * len(options.instances)) as network:
        hosts = [MeshHost(host, Programs(options.build)) for host in network.hosts]
        sites = [Site(*arguments) for arguments in zip(hosts[::2], hosts[1::2], options.instances)]
        print_table(f"An agent that uses {USED_SERVICES} services, at {CHANGES_PER_SECOND} unrelated health "
                    "changes per second. CPU includes idle work. Compaction at most doubles the disk writes.",
                    ["Instances", "Replication", "Memory", "CPU per change", "Disk writes"],
                    [row for mode in ("subscriptions", "full")
                     for row in measure_agents(sites, mode, options.rounds)])
        print_table("A server", ["Instances", "Memory", "Peak", "After a restart", "Startup"],
                    measure_servers(sites))
        for host in hosts:
            host.kill()


if __name__ == "__main__":
    main()
