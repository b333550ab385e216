"""CPU time and latency of small requests, compared with HAProxy, nginx, nghttpx and the floor.

Requests pass a single-threaded proxy on each of two hosts, with mutual TLS in between. nginx returns 1 KiB.
CPU time is the sum of both proxies. The floor is a pair of bench/relay, which neither encrypts nor parses.
"""

from typing import Any

from by_request import HTTP2_PORT, grpc_options, sites, through
from cases import Case, get
from comparison import ADDED_P50, CPU, P99, Paths, Row, arguments, http1, http2, measure, report, rows_of
from hosts import Network
from peer_proxies import Hop, http1_peers, http2_peers, relay_pair, tcp_peers
from simultaneous import Paced


def http1_rows(build: str, a: Any, b: Any) -> list[Row]:
    hop = Hop(a.host, b.host, 8080)
    direct = Case("Direct", b.host.address, hop.port, client=a.host)
    busy, single = http1(build, get("/small"), 64, 0.25), http1(build, get("/small"), 1, 0.15)
    light = Paced(build, get("/small"), connections=1, rate=200, seconds=0.25)
    moderate = Paced(build, get("/small"), connections=4, rate=1000, seconds=0.25)
    rows = []
    for name, mesh, peers in (("TCP", through(a, b, "opaque"), tcp_peers(hop)),
                              ("HTTP/1.1", through(a, b), http1_peers(hop))):
        paths = Paths(mesh, peers, direct, relay_pair(hop, build))
        rows += rows_of(f"{name}, 64 connections", paths, busy, CPU, P99)
        rows += rows_of(f"{name}, 1 connection", paths, single, ADDED_P50, P99)
        rows += rows_of(f"{name}, 1,000 requests/s", paths, moderate, CPU)
        rows += rows_of(f"{name}, 200 requests/s", paths, light, ADDED_P50, CPU)
    return rows


def http2_rows(build: str, a: Any, b: Any) -> list[Row]:
    hop = Hop(a.host, b.host, HTTP2_PORT)
    paths = Paths(through(a, b, "site2"), http2_peers(hop), floor=relay_pair(hop, build))
    return [Row("HTTP/2, 64 streams", paths, http2("/small", 6000), CPU),
            Row("gRPC, 64 streams", paths, http2("/bench.Echo/Call", 6000, *grpc_options(a.host)), CPU)]


def main() -> None:
    options = arguments(__doc__, 195)
    with Network("proxy", 2) as network:
        a, b = sites(network, options.build)
        rows = http1_rows(options.build, a, b) + http2_rows(options.build, a, b)
        report(rows, measure(rows, options.seconds))


if __name__ == "__main__":
    main()
