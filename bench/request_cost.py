"""CPU time and heap allocations per proxied request. A case of mesh_bench.py."""

import os
import statistics
from typing import Any, Callable, NamedTuple

from by_request import HTTP2_PORT, grpc_options, h2load, sites, through
from cases import Case, cpu_per_100k, get, loader
from counts import MALLOC, count_per_request, malloc_probe
from harness import expect
from hosts import Network
from peers import NghttpxPair
from table import print_table

ROUNDS = 15  # short rounds keep both sides of a ratio under the same machine load
SECONDS = 1
# For both agents. Background work adds a fraction; an allocation in the request path adds 1.
ALLOCATIONS_MAX = 0.9


class Workload(NamedTuple):
    name: str
    mesh: Case
    baseline: Case
    load: Callable[[Case, int], dict[str, Any]]  # takes the duration in seconds


def workloads(build: str, plain: Network, logged: Network) -> list[Workload]:
    a, b = sites(plain, build)
    c, d = sites(logged, build, "log: {requests: 1, requests_to: REQUESTS}\n")
    peers = NghttpxPair(a.host, b.host, 8080), NghttpxPair(a.host, b.host, HTTP2_PORT, http2=True)
    peer1, peer2 = (Case("nghttpx", "127.0.0.1", peer.port, peer.daemons) for peer in peers)
    mesh1, mesh2, logging = through(a, b, name="meshd without a log"), through(a, b, "site2"), through(c, d)
    grpc = grpc_options(a.host)

    def http1(case: Case, seconds: int) -> dict[str, Any]:
        load = loader(build, c.host if case is logging else a.host)
        return dict(load(case, get("/small"), "--connections", 64, "--seconds", seconds))

    return [
        Workload("HTTP/1.1", mesh1, peer1, http1),
        Workload("HTTP/2", mesh2, peer2, lambda case, seconds: dict(h2load(a.host)(case, "/small", seconds))),
        Workload("gRPC", mesh2, peer2,
                 lambda case, seconds: dict(h2load(a.host)(case, "/bench.Echo/Call", seconds, *grpc))),
        Workload("HTTP/1.1, every request logged", logging, mesh1, http1),
    ]


def cpu_columns(work: Workload) -> list[str]:
    ours, theirs = ([10 * cpu_per_100k(result) for result in case.results[work.name]]
                    for case in (work.mesh, work.baseline))
    ratios = [one / other for one, other in zip(ours, theirs)]
    return [f"{statistics.median(ours):.1f}", f"{statistics.median(theirs):.1f} ({work.baseline.name})",
            f"{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"]


def requests(build: str) -> None:
    with Network("plain", 2) as plain, Network("logged", 2) as logged:
        works = workloads(build, plain, logged)
        for work in works:
            work.load(work.mesh, 1)  # opens the pooled connections
            work.load(work.baseline, 1)
        for number in range(ROUNDS):
            for work in works:
                for case in (work.mesh, work.baseline)[::-1 if number % 2 else 1]:
                    case.measure(work.load, work.name, SECONDS)
        with malloc_probe():
            allocations = [count_per_request(plain.hosts[0], work.mesh, MALLOC,
                                             lambda: work.load(work.mesh, 2)) for work in works]
        print_table(f"Per request, for both proxies; medians of {ROUNDS} alternating rounds",
                    ["workload", "meshd CPU us", "baseline CPU us", "ratio (range)", "meshd malloc calls"],
                    [[work.name, *cpu_columns(work), count] for work, count in zip(works, allocations)])
        expect(all(os.path.getsize(host.path("requests.log")) for host in logged.hosts),
               "requests were not logged")
        for work, count in zip(works, allocations):
            expect(work.mesh.failures() + work.baseline.failures() == 0, f"{work.name}: requests failed")
            expect(count != "-", "perf cannot count allocations; the kernel needs uprobes")
            expect(float(count) <= ALLOCATIONS_MAX, f"{work.name}: {count} allocations per request")
