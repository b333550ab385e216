"""The load of a real host: several callers of many services at modest rates, with default settings.

Four callers on one host use 64 services, each of which has an instance on three other hosts. The Nth service
gets a share of the requests proportional to 1/N. CPU time is the sum of all four proxies.
"""

import copy
import json
import time
from typing import Any

from cases import Case, get, run_load, with_body
from comparison import ADDED_P50, CPU, P99, Load, Paths, Row, arguments, http1, measure, report, rows_of
from harness import expect, wait_until
from hosts import Network
from mesh import MeshHost, Programs
from peers import Nginx
from real_host_peers import APPLICATION_PORT, start_peers
from table import print_table

HOSTS = 5
SERVICES = 64
CALLER_UIDS = range(4001, 4005)
AS_CALLERS = [word for uid in CALLER_UIDS for word in ("--user", uid)]
WARM_UPS = 4
SILENCES = (2, 70)  # seconds


class RealHost:
    def __init__(self, network: Any, build: str) -> None:
        self.build = build
        server, self.caller, *self.destinations = (MeshHost(host, Programs(build)) for host in network.hosts)
        self.server = server
        server.be_first(default="allow")
        names = [f"service-{number}" for number in range(SERVICES)]
        self.caller.add_service_file("callers", json.dumps({"services": [
            {"name": f"caller-{uid}", "process": {"user": str(uid)}} for uid in CALLER_UIDS]}))
        for agent in self.destinations:
            Nginx(agent.host, APPLICATION_PORT, {"small": 1024})
            agent.add_service_file("services", json.dumps({"services": [
                {"name": name, "port": APPLICATION_PORT, "protocol": "http"} for name in names]}))
        agents = [self.caller, *self.destinations]
        for agent in agents:
            agent.enter(server)
            wait_until("all certificates", lambda: agent.curl("http://127.0.0.1:8500/metrics")[1].count(
                "meshd_certificate_expires_seconds{service=") >= (
                    len(CALLER_UIDS) if agent is self.caller else SERVICES), 120)
        addresses = [wait_until(name, lambda: self.caller.dig(name + ".mesh"), 30)[0] for name in names]
        daemons = [agent.daemon for agent in agents]
        self.mesh = Case("meshd", ",".join(addresses), 80, daemons, self.caller.host)

    def skewed(self, rate: int, seconds: float) -> Load:
        connections = SERVICES * len(CALLER_UIDS)
        return http1(self.build, get("/small"), connections, seconds, "--rate", rate, *AS_CALLERS)

    def saturated(self, services: int = SERVICES) -> Load:
        load = http1(self.build, get("/small"), SERVICES, 0.4)
        return lambda case: load(subset(case, slice(services)))

    def rows(self) -> list[Row]:
        hosts = [agent.host for agent in self.destinations]
        direct = Case("Direct", ",".join(hosts[n % len(hosts)].address for n in range(SERVICES)),
                      APPLICATION_PORT, client=self.caller.host)
        paths = Paths(self.mesh, start_peers(self.caller.host, hosts, SERVICES), direct)
        # Connects each caller to each instance on each worker, as on a host that has run for a while. Each
        # round repeats this, because an agent parks fewer connections without its unit's descriptor limit.
        crowd = http1(self.build, get("/small"), 8 * SERVICES * len(CALLER_UIDS), 1, *AS_CALLERS)
        for case in (paths.mesh, *paths.peers) * WARM_UPS:
            crowd(case)
        return [*rows_of("1,000 requests/s", paths, self.skewed(1000, 1), CPU, ADDED_P50, P99),
                *rows_of("200 requests/s", paths, self.skewed(200, 1.5), CPU, ADDED_P50),
                Row("2,048 clients of 64 services", paths, crowd, CPU),
                Row("64 clients of 64 services", paths, self.saturated(), CPU),
                Row("64 clients of one service", paths, self.saturated(1), CPU)]

    def call_once(self, services: slice, request: str) -> float:
        """The median latency of one call to each service, from a new client."""
        case = subset(self.mesh, services)
        result = run_load(self.build, case.client, case.address, case.port, request, "--once", "--rate", 50,
                          "--connections", case.address.count(",") + 1)
        expect(not result["failures"], f"calls failed: {result}")
        return float(result["p50"])

    def report_silences(self) -> None:
        calls = {"GET": (slice(0, None, 2), get("/small")),
                 "POST": (slice(1, None, 2), with_body("POST", "/api/orders", "{}"))}
        latencies: dict[str, list[float]] = {method: [] for method in calls}
        for silence in SILENCES:
            http1(self.build, get("/small"), 8 * SERVICES, 2)(self.mesh)  # fills every worker's pools
            time.sleep(silence)
            for method, call in calls.items():
                latencies[method].append(self.call_once(*call))
        print_table("Median latency of a call after silence (µs)",
                    ["Method", *(f"{silence} s" for silence in SILENCES), "Ratio"],
                    [[method, f"{short:,.0f}", f"{long:,.0f}", f"{long / short:.2f}"]
                     for method, (short, long) in latencies.items()])


def subset(case: Case, services: slice) -> Case:
    part = copy.copy(case)
    part.address = ",".join(case.address.split(",")[services])
    return part


def main() -> None:
    options = arguments(__doc__, 180)
    with Network("real", HOSTS) as network:
        site = RealHost(network, options.build)
        rows = site.rows()
        report(rows, measure(rows, options.seconds))
        site.report_silences()


if __name__ == "__main__":
    main()
