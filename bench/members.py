"""Measures one agent and three servers in a gossip pool of 10,000 members. Needs root.

member_load plays the other members, which are also catalog nodes with one instance each. They open no
watch streams; fleet.py measures those. Exits with 1 if the steady agent exceeds its memory or CPU
target, or if there is an election or a false failure.
"""

import argparse
import contextlib
import json
import select
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "tests" / "e2e"))
from harness import expect, wait_until  # noqa: E402
from hosts import Network  # noqa: E402
from large_catalog import cpu_seconds  # noqa: E402
from mesh import MeshHost  # noqa: E402
from servers import MeshServers  # noqa: E402
from table import print_table  # noqa: E402

AGENT_MIB_MAX = 40
AGENT_CPU_MAX = 0.02
USED_SERVICES = 20
SETTLE_SECONDS = 12  # the agent returns the memory of a burst within 10 s
STEADY_SECONDS = 30
TIMEOUT_SECONDS = 180
POLL_SECONDS = 0.25
MEMBER_NETWORK = "10.78.0.0/16"
RACK_NETWORK = "10.79.0.0/16"


def metric(host: Any, name: str) -> int:
    page = host.http.call("GET", "/v1/agent/metrics?format=prometheus")[2].decode()
    return sum(int(float(line.split()[1])) for line in page.splitlines() if line.startswith(f"{name} "))


class Meter:
    """One daemon's use of resources from now on. Traffic includes Raft, RPC and packet headers."""

    def __init__(self, host: Any) -> None:
        self.host, self.pid = host, host.daemon.pid
        Path(f"/proc/{self.pid}/clear_refs").write_text("5")  # resets the peak RSS
        self.start, self.cpu, self.traffic = time.monotonic(), cpu_seconds(host.daemon), self.read_traffic()

    def read_traffic(self) -> tuple[int, int]:
        lines = Path(f"/proc/{self.host.daemon.pid}/net/dev").read_text().splitlines()
        fields = next(line for line in lines if "eth0:" in line).split(":")[1].split()
        return int(fields[0]), int(fields[8])

    def read(self) -> dict[str, float]:
        daemon, seconds = self.host.daemon, time.monotonic() - self.start
        cpu = cpu_seconds(daemon) - (self.cpu if daemon.pid == self.pid else 0)
        received, sent = (new - old for new, old in zip(self.read_traffic(), self.traffic))
        return {"seconds": seconds, "rss": daemon.memory_mib(), "peak": daemon.memory_mib("VmHWM"),
                "cpu": cpu / seconds, "received": received / seconds, "sent": sent / seconds}


class Site:
    def __init__(self, network: Any, options: argparse.Namespace) -> None:
        self.options, self.load_host = options, network.hosts[4]
        for prefix in (MEMBER_NETWORK, RACK_NETWORK):
            self.route("add", prefix)
            for host in network.hosts[:4]:
                host.run(["ip", "route", "add", prefix, "via", self.load_host.address])
        cluster = MeshServers(options.build, network.hosts[:3])
        self.servers, self.leader = cluster.members, cluster.leader()
        # Real nodes have more instances, so `auto` would have switched at a few hundred members.
        self.leader.ctl("cluster", "replication", "subscriptions")
        self.agent = MeshHost(network.hosts[3], cluster.programs)
        client = {"name": "client", "port": 8080, "upstreams": [f"service-{n}" for n in range(USED_SERVICES)]}
        self.agent.add_service_file("client", json.dumps({"services": [client]}))
        self.agent.enter(self.leader)
        self.hosts = [*self.servers, self.agent]
        self.simulated = options.members - len(self.hosts)
        self.load = self.start_load()
        self.first_elections = self.server_total("meshd_raft_elections_total")
        self.usage: dict[str, dict[str, dict[str, float]]] = {}
        self.times: list[list[str]] = []

    def start_load(self) -> Any:
        token = Path(self.load_host.path("token"))
        token.write_text(self.leader.ctl("token", "join", "--uses", str(self.simulated)))
        command = [str(Path(self.options.build, "bench", "member_load").resolve()),
                   str(self.simulated), str(self.options.rack), str(token)]
        for each in self.hosts:
            command += [each.host.path("data"), each.host.address]
        return self.load_host.start(command, "member-load", stdin=subprocess.PIPE)

    def route(self, verb: str, prefix: str) -> None:
        """Without a local route, the generator's host silently drops packets for these addresses."""
        self.load_host.run(["ip", "route", verb, "local", prefix, "dev", "lo"])

    def command(self, name: str) -> dict[str, int]:
        self.load.process.stdin.write(f"{name}\n".encode())
        self.load.process.stdin.flush()
        ready = select.select([self.load.process.stdout], [], [], TIMEOUT_SECONDS)[0]
        line = self.load.process.stdout.readline() if ready else b""
        expect(line, f"the load generator failed or timed out at '{name}': {self.load.log_tail()}")
        return dict(json.loads(line))

    def server_total(self, name: str) -> int:
        return sum(metric(server, name) for server in self.servers)

    def elections(self) -> int:
        return self.server_total("meshd_raft_elections_total") - self.first_elections

    def verdicts(self, status: str) -> int:
        return self.server_total(f'meshd_health_verdicts_total{{status="{status}"}}')

    def critical_nodes(self) -> int:
        checks = self.leader.http.json("/v1/health/state/critical")
        return sum(check["CheckID"] == "serfHealth" for check in checks)

    def agent_sees(self, members: int) -> bool:
        return metric(self.agent, "meshd_gossip_members") == members - 1

    def time(self, start: float, conditions: dict[str, Any]) -> None:
        """Records when each condition first holds."""
        def all_hold() -> bool:
            for what in [what for what, holds in conditions.items() if holds()]:
                self.times.append([what, f"{time.monotonic() - start:.1f} s"])
                del conditions[what]
            return not conditions
        wait_until(" and ".join(conditions), all_hold, TIMEOUT_SECONDS, POLL_SECONDS)

    def wait_for_quiet(self) -> None:
        wait_until("the last rumor", lambda: not self.command("count")["backlog"], TIMEOUT_SECONDS, 0.5)

    @contextlib.contextmanager
    def phase(self, name: str) -> Iterator[float]:
        follower = next(server for server in self.servers if server is not self.leader)
        meters = {"agent": Meter(self.agent), "leader": Meter(self.leader), "follower": Meter(follower)}
        yield time.monotonic()
        self.usage[name] = {role: meter.read() for role, meter in meters.items()}
        totals = self.command("count") | {"elections": self.elections()}
        print(f"After '{name}': {totals}", file=sys.stderr, flush=True)


def run_scenarios(site: Site) -> None:
    members, rack = site.options.members, site.options.rack
    with site.phase("Fill"):
        site.command("fill")
    with site.phase(f"{rack} join"):
        site.command("join")
        site.wait_for_quiet()
        wait_until("all members on the agent", lambda: site.agent_sees(members))
        time.sleep(SETTLE_SECONDS)
    with site.phase("Steady"):
        site.command("exchange")  # a real member has one every 150 s
        time.sleep(STEADY_SECONDS)
    with site.phase("Rack fails") as start:
        site.route("del", RACK_NETWORK)
        site.command("fail")
        site.time(start, {"Rack failed in the catalog": lambda: site.critical_nodes() >= rack,
                          "Rack failed on the agent": lambda: site.agent_sees(members - rack)})
    with site.phase("Rack returns") as start:
        site.route("add", RACK_NETWORK)
        site.command("return")  # the hosts boot within 5 s
        site.time(start, {"Rack healthy in the catalog": lambda: site.critical_nodes() == 0,
                          "Rack healthy on the agent": lambda: site.agent_sees(members)})


def restart_agent(site: Site) -> None:
    daemon = site.agent.daemon
    expect(daemon is not None and daemon.stop() == 0, "the agent did not stop cleanly")
    wait_until("a critical agent", site.critical_nodes, TIMEOUT_SECONDS, POLL_SECONDS)
    start = time.monotonic()
    site.agent.start_daemon("agent")
    with site.phase("Agent restarts"):
        site.time(start, {"Restarted agent sees all members": lambda: site.agent_sees(site.options.members),
                          "Restarted agent healthy in the catalog": lambda: site.critical_nodes() == 0})
        time.sleep(2)
    listed = len(site.agent.members())
    expect(listed == site.options.members, f"the agent lists {listed} members")


def report(site: Site, counts: dict[str, int]) -> None:
    print_table(f"{site.options.members:,} members",
                ["Phase", "Host", "RSS (MiB)", "Peak (MiB)", "CPU", "Received (kB/s)", "Sent (kB/s)"],
                [[f"{phase}, {use['seconds']:.0f} s", role, f"{use['rss']:.1f}", f"{use['peak']:.1f}",
                  f"{use['cpu']:.2%}", f"{use['received'] / 1000:.1f}", f"{use['sent'] / 1000:.1f}"]
                 for phase, roles in site.usage.items() for role, use in roles.items()])
    print_table("Convergence and errors", ["Measurement", "Result"],
                site.times + [[name, str(count)] for name, count in counts.items()])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build")
    parser.add_argument("--members", type=int, default=10_000)
    parser.add_argument("--rack", type=int, default=500)
    options = parser.parse_args()
    with Network("members", 5) as network:
        site = Site(network, options)
        run_scenarios(site)
        wrong_verdicts = site.verdicts("critical") - options.rack
        pool = site.command("count")  # the stopped agent will rightly be suspected
        restart_agent(site)
        errors = {"Elections": site.elections(),
                  "False failures in gossip": pool["false_failures"],
                  "False failures in the catalog": wrong_verdicts}
        report(site, errors | {"Refuted suspicions": pool["false_suspicions"],
                               "Failed state exchanges": pool["exchanges_failed"]})
        for host in site.hosts:
            host.kill()
    steady = site.usage["Steady"]["agent"]
    missed = [name.lower() for name, count in errors.items() if count]
    missed += [f"agent above {AGENT_MIB_MAX} MiB"] * (steady["peak"] >= AGENT_MIB_MAX)
    missed += [f"agent above {AGENT_CPU_MAX:.0%} of a core"] * (steady["cpu"] >= AGENT_CPU_MAX)
    if missed:
        print(f"\nFAIL: {', '.join(missed)}")
    return 1 if missed else 0


if __name__ == "__main__":
    sys.exit(main())
