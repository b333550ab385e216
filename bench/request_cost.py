"""The CPU cost of the access log, and system calls and heap allocations per proxied request."""

import os
from typing import Any

from by_request import grpc_options, sites, through
from cases import Case, get
from comparison import CPU, Load, Paths, Row, arguments, http1, http2, measure, report
from counts import KERNEL_EVENTS, MALLOC, count_per_request, malloc_probe
from harness import expect
from hosts import Network
from peer_proxies import Hop, http1_peers, tcp_peers
from table import print_table

# For both agents. Background work adds a fraction; an allocation in the request path adds 1.
ALLOCATIONS_MAX = 0.9


def count(event: str, case: Case, load: Load) -> str:
    expect(load(case)["failures"] == 0, f"{case.name}: requests failed")  # opens the pooled connections
    return str(count_per_request(case.client, case, event, lambda: load(case)))


def report_log_cost(build: str, plain: Case, logged: Case, seconds: float) -> None:
    rows = [Row("HTTP/1.1, every request logged", Paths(logged, [plain]),
                http1(build, get("/small"), 64, 0.25), CPU)]
    report(rows, measure(rows, seconds), plain.name)


def report_kernel_events(build: str, a: Any, b: Any) -> None:
    hop, load = Hop(a.host, b.host, 8080), http1(build, get("/small"), 64, 0.5)
    paths = {"TCP": [*tcp_peers(hop), through(a, b, "opaque")],
             "HTTP/1.1": [*http1_peers(hop), through(a, b)]}
    print_table("Per request, for both proxies, with 64 connections", ["Protocol", "Proxy", *KERNEL_EVENTS],
                [[name, case.name, *(count(event, case, load) for event in KERNEL_EVENTS.values())]
                 for name, cases in paths.items() for case in cases])


def check_allocations(build: str, a: Any, b: Any, logged: Case) -> None:
    small, multiplexed = http1(build, get("/small"), 64, 2), through(a, b, "site2")
    workloads = {"HTTP/1.1": (through(a, b), small), "HTTP/2": (multiplexed, http2("/small", 50_000)),
                 "gRPC": (multiplexed, http2("/bench.Echo/Call", 50_000, *grpc_options(a.host))),
                 "HTTP/1.1, every request logged": (logged, small)}
    with malloc_probe():
        counts = {name: count(MALLOC, *workload) for name, workload in workloads.items()}
    print_table("Per request, for both agents", ["Workload", "malloc calls"], counts.items())
    for name, calls in counts.items():
        expect(calls != "-", "perf cannot count allocations; the kernel needs uprobes")
        expect(float(calls) <= ALLOCATIONS_MAX, f"{name}: {calls} allocations per request")


def main() -> None:
    options = arguments(__doc__, 15)
    with Network("plain", 2) as plain, Network("logged", 2) as logging:
        a, b = sites(plain, options.build)
        logged = through(*sites(logging, options.build, "log: {requests: 1, requests_to: REQUESTS}\n"))
        report_log_cost(options.build, through(a, b, name="Without a log"), logged, options.seconds)
        expect(all(os.path.getsize(host.path("requests.log")) for host in logging.hosts),
               "requests were not logged")
        report_kernel_events(options.build, a, b)
        check_allocations(options.build, a, b, logged)


if __name__ == "__main__":
    main()
