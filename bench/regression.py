"""regression.py BUILD BASELINE: compares the CPU cost of the proxy, the API and TLS in two builds.

Both meshes run for the whole time and take turns under load. Needs tests/e2e on PYTHONPATH.
"""
import contextlib
import re
import statistics
import subprocess
import sys
from typing import Any, Callable, NamedTuple

from by_request import h2load, sites, through
from cases import Case, cpu_per_100k, get, loader
from harness import wait_until
from hosts import Network
from table import print_table

ROUNDS = 7
SECONDS = 1


def cpu_per_gb(result: dict[str, float]) -> float:
    return 1e9 * result["cpu"] / max(result["bytes"], 1)


class Workload(NamedTuple):
    case: Any
    load: Any
    arguments: tuple[object, ...]
    cost: Callable[[Any], float] = cpu_per_100k

    def run(self) -> float:
        self.case.measure(self.load, "cost", *self.arguments)
        return float(self.cost(self.case.results["cost"][-1]))


def workloads(network: Any, build: str, load_build: str) -> dict[str, Workload]:
    a, b = sites(network, build)
    b.http.call("PUT", "/v1/agent/service/register", {"Name": "raw", "Port": 8080})
    wait_until("raw responds", lambda: a.curl("http://raw.mesh:8080/small", check=False)[0] == 0, 20)
    a.http.call("PUT", "/v1/kv/key", "value")
    load = loader(load_build, a.host)
    tcp = Case("tcp", a.dig("raw.mesh")[0], 8080, (a.daemon, b.daemon))
    api = Case("api", "127.0.0.1", 8500, (a.daemon,))
    busy = ("--seconds", SECONDS, "--connections", 64)
    reconnecting = ("--seconds", SECONDS, "--connections", 8, "--close")
    bulk = ("--seconds", 2 * SECONDS, "--connections", 2)
    health = get("/v1/health/service/site?stale", "127.0.0.1")
    return {
        "Proxy, HTTP/1.1": Workload(through(a, b), load, (get("/small"), *busy)),
        "Proxy, HTTP/2": Workload(through(a, b, "site2"), h2load(a.host), ("/small", SECONDS)),
        "Proxy, TCP": Workload(tcp, load, (get("/small"), *busy)),
        "Proxy, new TCP connections": Workload(tcp, load, (get("/small"), *reconnecting)),
        "Proxy, TCP, per GB": Workload(tcp, load, (get("/big"), *bulk), cpu_per_gb),
        "API, service health": Workload(api, load, (health, *busy)),
        "API, KV read": Workload(api, load, (get("/v1/kv/key", "127.0.0.1"), *busy)),
        "API, new connections": Workload(api, load, (health, *reconnecting)),
    }


def summarize(costs: list[tuple[float, float]]) -> list[str]:
    ratios = [new / old for new, old in costs]
    return [*(f"{statistics.median(column):.2f}" for column in zip(*costs)),
            f"{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"]


def compare(current: Workload, baseline: Workload) -> list[str]:
    costs = [(current.run(), baseline.run()) for _ in range(ROUNDS)]
    return [*summarize(costs), str(current.case.failures() + baseline.case.failures())]


def handshake_costs(build: str) -> dict[str, float]:
    """Microseconds for both sides together, from the build's own tls_bench."""
    output = subprocess.run([f"{build}/bench/tls_bench"], capture_output=True, text=True, check=True).stdout
    rows = re.findall(r"handshake, (.+): client (\d+) us, server (\d+) us", output)
    costs = {name: float(client) + float(server) for name, client, server in rows}
    return {"Full": costs["P-256 by nettle"], "Resumed": costs["resumed"]}


def compare_handshakes(build: str, baseline_build: str) -> None:
    rounds = [(handshake_costs(build), handshake_costs(baseline_build)) for _ in range(ROUNDS)]
    print_table(f"CPU microseconds per mutual TLS handshake, both sides, median of {ROUNDS} rounds",
                ["Handshake", "This build", "Baseline", "Ratio"],
                [[name, *summarize([(new[name], old[name]) for new, old in rounds])]
                 for name in rounds[0][0]])


def main(build: str, baseline_build: str) -> None:
    compare_handshakes(build, baseline_build)
    with contextlib.ExitStack() as networks:
        current = workloads(networks.enter_context(Network("new", 2)), build, build)
        baseline = workloads(networks.enter_context(Network("old", 2)), baseline_build, build)
        print_table(f"CPU seconds per 100,000 requests or per GB, median of {ROUNDS} rounds",
                    ["Workload", "This build", "Baseline", "Ratio", "Failed"],
                    [[name, *compare(current[name], baseline[name])] for name in current])


if __name__ == "__main__":
    main(*sys.argv[1:])
