"""regression.py BUILD BASELINE: compares the CPU cost of the proxy and the API in two builds.

Both meshes run for the whole time and take turns under load. Needs tests/e2e on PYTHONPATH.
"""
import contextlib
import statistics
import sys
from typing import Any, NamedTuple

from by_request import h2load, sites, through
from cases import Case, cpu_per_100k, get, loader
from harness import wait_until
from hosts import Network
from table import print_table

ROUNDS = 7
SECONDS = 1


class Workload(NamedTuple):
    case: Any
    load: Any
    arguments: tuple[object, ...]

    def run(self) -> float:
        self.case.measure(self.load, "cost", *self.arguments)
        return float(cpu_per_100k(self.case.results["cost"][-1]))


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
    health = get("/v1/health/service/site?stale", "127.0.0.1")
    return {
        "Proxy, HTTP/1.1": Workload(through(a, b), load, (get("/small"), *busy)),
        "Proxy, HTTP/2": Workload(through(a, b, "site2"), h2load(a.host), ("/small", SECONDS)),
        "Proxy, TCP": Workload(tcp, load, (get("/small"), *busy)),
        "Proxy, new TCP connections": Workload(tcp, load, (get("/small"), *reconnecting)),
        "API, service health": Workload(api, load, (health, *busy)),
        "API, KV read": Workload(api, load, (get("/v1/kv/key", "127.0.0.1"), *busy)),
        "API, new connections": Workload(api, load, (health, *reconnecting)),
    }


def compare(current: Workload, baseline: Workload) -> list[str]:
    costs = [(current.run(), baseline.run()) for _ in range(ROUNDS)]
    ratios = [new / old for new, old in costs]
    return [*(f"{statistics.median(column):.2f}" for column in zip(*costs)),
            f"{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})",
            str(current.case.failures() + baseline.case.failures())]


def main(build: str, baseline_build: str) -> None:
    with contextlib.ExitStack() as networks:
        current = workloads(networks.enter_context(Network("new", 2)), build, build)
        baseline = workloads(networks.enter_context(Network("old", 2)), baseline_build, build)
        print_table(f"CPU seconds per 100,000 requests, median of {ROUNDS} rounds",
                    ["Workload", "This build", "Baseline", "Ratio", "Failed"],
                    [[name, *compare(current[name], baseline[name])] for name in current])


if __name__ == "__main__":
    main(*sys.argv[1:])
