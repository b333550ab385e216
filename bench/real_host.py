"""The load of a real host: several callers of many services at modest rates, with default settings.

Four callers on one host use 64 services, each of which has an instance on three other hosts. The Nth service
gets a share of the requests proportional to 1/N. CPU time is the sum of all four proxies.
Loads at a fixed rate run on meshd and on its rival at the same time.
"""

import argparse
import contextlib
import copy
import json
import time
from pathlib import Path
from typing import Any, NamedTuple

from cases import Case, get, run_load, with_body
from comparison import (ADDED_P50, CPU, MEMORY, P99, WAKE_UPS, Load, Paths, Row, argument_parser, http1,
                        measure, report, rows_of)
from harness import expect, wait_until
from hosts import Network
from mesh import MeshHost, Programs
from peers import Nginx
from real_host_peers import APPLICATION_PORTS, GRPC, HTTP, PEERS, start_peer
from simultaneous import Paced
from table import print_table

HOSTS = 5
SERVICES = 64
CALLER_UIDS = range(4001, 4005)
AS_CALLERS = [word for uid in CALLER_UIDS for word in ("--user", uid)]
WARM_UPS = 4
SILENCES = (2, 70)  # seconds
BASELINE = "Baseline"
MESH_PORTS = {HTTP: 80, GRPC: APPLICATION_PORTS[GRPC]}
DIRECT_PORTS = {HTTP: 8090, GRPC: 8091}
RESPONSE_BYTES = 1500
ORDER = json.dumps({"note": "n" * 188})  # 200 bytes


class Workload(NamedTuple):
    name: str
    protocol: str
    request: str
    options: tuple[str, ...] = ()  # for bench/load


GET_SMALL = Workload("GET", HTTP, get("/small"))
WORKLOADS = {"get": Workload("GET", HTTP, get("/medium")),
             "post": Workload("POST", HTTP, with_body("POST", "/orders", ORDER)),
             "grpc": Workload("gRPC", GRPC, ORDER, ("--grpc", "/bench.Orders/Place"))}
PARTS = (*WORKLOADS, "rates", "saturated", "silences")


def start_application(host: Any, ports: dict[str, int]) -> None:
    Nginx(host, ports[HTTP], {"small": 1024, "medium": RESPONSE_BYTES}, f"application-{ports[HTTP]}")
    name = f"application-{ports[GRPC]}"
    Nginx(host, f"{ports[GRPC]} http2", {}, name)
    Path(host.path(name, "page", "message")).write_bytes(
        b"\0" + RESPONSE_BYTES.to_bytes(4, "big") + bytes(RESPONSE_BYTES))


class RealHost:
    def __init__(self, network: Any, build: str, label: str = "meshd") -> None:
        self.build = build
        server, self.caller, *self.destinations = (MeshHost(host, Programs(build)) for host in network.hosts)
        self.server = server
        server.be_first(default="allow")
        names = [f"service-{number}" for number in range(SERVICES)]
        self.caller.add_service_file("callers", json.dumps({"services": [
            {"name": f"caller-{uid}", "process": {"user": str(uid)}} for uid in CALLER_UIDS]}))
        ports = [{"name": kind, "protocol": kind, "port": APPLICATION_PORTS[protocol],
                  "mesh_port": MESH_PORTS[protocol]} for kind, protocol in (("http", HTTP), ("grpc", GRPC))]
        for agent in self.destinations:
            start_application(agent.host, APPLICATION_PORTS)
            agent.add_service_file("services", json.dumps({"services": [
                {"name": name, "ports": ports} for name in names]}))
        agents = [self.caller, *self.destinations]
        for agent in agents:
            agent.enter(server)
            wait_until("all certificates", lambda: agent.curl("http://127.0.0.1:8500/metrics")[1].count(
                "meshd_certificate_expires_seconds{service=") >= (
                    len(CALLER_UIDS) if agent is self.caller else SERVICES), 120)
        addresses = [wait_until(name, lambda: self.caller.dig(name + ".mesh"), 30)[0] for name in names]
        daemons = [agent.daemon for agent in agents]
        self.cases = {protocol: Case(label, ",".join(addresses), port, daemons, self.caller.host)
                      for protocol, port in MESH_PORTS.items()}
        self.mesh = self.cases[HTTP]

    def skewed(self, workload: Workload, rate: int, seconds: float) -> Paced:
        # The warm-up reaches nearly every instance from each connection. The lead-in lets the proxies close
        # the surplus connections of that burst.
        return Paced(self.build, workload.request, SERVICES * len(CALLER_UIDS), rate, seconds,
                     (*AS_CALLERS, *workload.options), warm_up=4 * len(self.destinations), lead_in=3)

    def saturated(self, services: int = SERVICES) -> Load:
        load = http1(self.build, get("/small"), SERVICES, 0.4)
        return lambda case: load(subset(case, slice(services)))

    def paths(self, protocol: str, rivals: list[Case], direct_ports: dict[str, int]) -> Paths:
        hosts = [agent.host for agent in self.destinations]
        direct = Case("Direct", ",".join(hosts[n % len(hosts)].address for n in range(SERVICES)),
                      direct_ports[protocol], client=self.caller.host)
        return Paths(self.cases[protocol], rivals, direct)

    def against_peers(self, names: list[str], protocols: set[str]) -> dict[str, Paths]:
        hosts = [agent.host for agent in self.destinations]
        return {protocol: self.paths(protocol, [start_peer(name, protocol, self.caller.host, hosts, SERVICES)
                                                for name in names], APPLICATION_PORTS)
                for protocol in sorted(protocols)}

    def against_build(self, network: Any, build: str) -> dict[str, Paths]:
        # Direct requests to this mesh's applications would keep their caches warm, and favor this mesh.
        for agent in self.destinations:
            start_application(agent.host, DIRECT_PORTS)
        return {protocol: self.paths(protocol, [case], DIRECT_PORTS)
                for protocol, case in RealHost(network, build, BASELINE).cases.items()}

    def rows(self, by_protocol: dict[str, Paths], parts: list[str], rate: int) -> list[Row]:
        paths, rows = by_protocol[HTTP], []
        # Connects each caller to each instance on each worker, as on a host that has run for a while. Each
        # round repeats this, because an agent parks fewer connections without its unit's descriptor limit.
        crowd = http1(self.build, get("/small"), 8 * SERVICES * len(CALLER_UIDS), 1, *AS_CALLERS)
        for case in (paths.mesh, *paths.peers) * WARM_UPS:
            crowd(case)
        for workload in (WORKLOADS[part] for part in WORKLOADS if part in parts):
            rows += rows_of(f"{workload.name}, {rate:,} requests/s", by_protocol[workload.protocol],
                            self.skewed(workload, rate, 2), CPU, ADDED_P50, P99, WAKE_UPS, MEMORY)
        if "rates" in parts:
            rows += rows_of("1,000 requests/s", paths, self.skewed(GET_SMALL, 1000, 1), CPU, ADDED_P50, P99)
            rows += rows_of("200 requests/s", paths, self.skewed(GET_SMALL, 200, 1.5), CPU, ADDED_P50)
        if "saturated" in parts:
            rows += [Row("2,048 clients of 64 services", paths, crowd, CPU),
                     Row("64 clients of 64 services", paths, self.saturated(), CPU),
                     Row("64 clients of one service", paths, self.saturated(1), CPU)]
        return rows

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


def parse_arguments() -> argparse.Namespace:
    parser = argument_parser(__doc__, 240)
    parser.add_argument("--against", metavar="RIVAL",
                        help=f"{', '.join(PEERS)}, self or another build folder (default: all peers)")
    parser.add_argument("--only", nargs="+", choices=PARTS, default=PARTS, metavar="PART",
                        help=f"any of {', '.join(PARTS)} (default: all)")
    parser.add_argument("--rate", type=int, default=400,
                        help="requests per second on each path of get, post and grpc (default: %(default)s)")
    options = parser.parse_args()
    if options.rate < 1:
        parser.error(f"--rate must be at least 1, not {options.rate}")
    options.baseline = {"self": options.build, **dict.fromkeys(PEERS)}.get(options.against, options.against)
    if options.baseline and not Path(options.baseline, "daemon", "meshd").exists():
        parser.error(f"--against must be {', '.join(PEERS)}, self or a folder with daemon/meshd, "
                     f"not {options.baseline}")
    return options


def main() -> None:
    options = parse_arguments()
    with contextlib.ExitStack() as networks:
        site = RealHost(networks.enter_context(Network("real", HOSTS)), options.build)
        if options.baseline:
            paths = site.against_build(networks.enter_context(Network("base", HOSTS)), options.baseline)
        else:
            paths = site.against_peers([options.against] if options.against else list(PEERS),
                                       {HTTP, GRPC} if "grpc" in options.only else {HTTP})
        if rows := site.rows(paths, options.only, options.rate):
            report(rows, measure(rows, options.seconds), BASELINE if options.baseline else "Best peer")
        if "silences" in options.only:
            site.report_silences()


if __name__ == "__main__":
    main()
