"""Compares two builds: the CPU cost of the proxy, the API and TLS, the proxy's latency, and idle daemons.

Both meshes run for the whole time. They take turns under loads that saturate the machine.
Needs tests/e2e on PYTHONPATH.
"""
import re
import subprocess
import time
from typing import Any

from by_request import sites, through
from cases import Case, get
from comparison import (ADDED_P50, CPU, CPU_PER_GB, P99, WAKE_UPS, Paths, Row, arguments, figure, http1,
                        http2, measure, report, rows_of, with_quartiles)
from counts import KERNEL_EVENTS
from harness import wait_until
from hosts import Network
from large_catalog import cpu_seconds
from peers import Nginx
from simultaneous import Paced
from table import print_table

BASELINE = "Baseline"
DIRECT_PORT = 8090
HANDSHAKE_ROUNDS = 7
SETTLING_SECONDS, IDLE_SECONDS = 15, 60


def proxy_rows(build: str, new: Any, old: Any) -> list[Row]:
    # Requests to the application of one mesh would keep its caches warm, and favor that mesh.
    Nginx(new[1].host, DIRECT_PORT, {"small": 1024}, "nginx-direct")
    direct = Case("Direct", new[1].host.address, DIRECT_PORT, client=new[0].host)
    url = f"http://{direct.address}:{direct.port}/small"
    wait_until("nginx responds", lambda: new[0].curl(url, check=False)[0] == 0, 20)
    tcp, http, multiplexed = (Paths(through(new[0], new[1], service),
                                    [through(old[0], old[1], service, BASELINE)], direct)
                              for service in ("opaque", "site", "site2"))
    small, rows = get("/small"), []
    for name, paths in (("TCP", tcp), ("HTTP/1.1", http)):
        rows += rows_of(f"{name}, 64 connections", paths, http1(build, small, 64, 0.25), CPU, P99)
        rows += rows_of(f"{name}, 1 connection", paths, http1(build, small, 1, 0.25), ADDED_P50, P99)
        # With 100 requests or fewer, p99 would be the first request on the connection.
        light = Paced(build, small, connections=1, rate=200, seconds=2.5)
        rows += rows_of(f"{name}, 200 requests/s", paths, light, ADDED_P50, P99, CPU, WAKE_UPS)
    return [*rows, Row("HTTP/2, 64 streams", multiplexed, http2("/small", 6000), CPU),
            Row("TCP, new connections", tcp, http1(build, small, 8, 0.25, "--close"), CPU),
            Row("TCP download", tcp, http1(build, get("/big"), 1, 0.25), CPU_PER_GB)]


def api_rows(build: str, new: Any, old: Any) -> list[Row]:
    for server in (new, old):
        server.http.call("PUT", "/v1/kv/key", "value")
    api = Paths(Case("meshd", "127.0.0.1", 8500, [new.daemon], new.host),
                [Case(BASELINE, "127.0.0.1", 8500, [old.daemon], old.host)])
    health = get("/v1/health/service/site?stale", "127.0.0.1")
    return [Row("API, service health", api, http1(build, health, 64, 0.25), CPU),
            Row("API, KV read", api, http1(build, get("/v1/kv/key", "127.0.0.1"), 64, 0.25), CPU),
            Row("API, new connections", api, http1(build, health, 8, 0.25, "--close"), CPU)]


def count_kernel_events(hosts: list[Any]) -> dict[Any, dict[str, float]]:
    """Omits the events that this machine does not count."""
    names = {event: f"{name.lower()}/s" for name, event in KERNEL_EVENTS.items()}
    command = ["perf", "stat", "-x,", "-e", ",".join(names), "--timeout", str(1000 * IDLE_SECONDS), "-p"]
    counters = {host: subprocess.Popen([*command, str(host.daemon.pid)], stderr=subprocess.PIPE, text=True)
                for host in hosts}
    return {host: {names[event]: int(count) / IDLE_SECONDS
                   for count, event in re.findall(r"^(\d+),,([^,]+),", perf.communicate()[1], re.MULTILINE)}
            for host, perf in counters.items()}


def compare_idle(title: str, new: Any, old: Any) -> None:
    time.sleep(SETTLING_SECONDS)
    events = count_kernel_events([*new, *old])  # first, because counting adds CPU time
    before = {host: cpu_seconds(host.daemon) for host in (*new, *old)}
    time.sleep(IDLE_SECONDS)
    costs = {host: {"CPU (ms/s)": 1000 * (cpu_seconds(host.daemon) - cpu) / IDLE_SECONDS,
                    "RSS (MiB)": host.daemon.memory_mib(),
                    "anonymous memory (MiB)": host.daemon.memory_mib("RssAnon"), **events[host]}
             for host, cpu in before.items()}
    print_table(f"{title}, over {IDLE_SECONDS} s", ["Cost", "meshd", BASELINE, "Ratio"],
                [[f"{role}: {name}", f"{cost:.2f}", f"{costs[other][name]:.2f}",
                  f"{cost / costs[other][name]:.2f}"]
                 for role, one, other in zip(("Server", "Agent"), new, old)
                 for name, cost in costs[one].items()])


def handshake_costs(build: str) -> dict[str, float]:
    """Microseconds for both sides together, from the build's own tls_bench."""
    output = subprocess.run([f"{build}/bench/tls_bench"], capture_output=True, text=True, check=True).stdout
    rows = re.findall(r"handshake, (.+): client (\d+) us, server (\d+) us", output)
    costs = {name: float(client) + float(server) for name, client, server in rows}
    return {"Full": costs["P-256 by nettle"], "Resumed": costs["resumed"]}


def compare_handshakes(build: str, baseline_build: str) -> None:
    rounds = [(handshake_costs(build), handshake_costs(baseline_build)) for _ in range(HANDSHAKE_ROUNDS)]
    print_table(f"CPU microseconds per mutual TLS handshake, both sides, median of {len(rounds)} rounds",
                ["Handshake", "meshd", BASELINE, "Ratio (quartiles)"],
                [[name, *(figure([costs[name] for costs in side]) for side in zip(*rounds)),
                  with_quartiles([new[name] / old[name] for new, old in rounds])] for name in rounds[0][0]])


def compare_meshes(build: str, baseline_build: str, seconds: float) -> None:
    with Network("new", 2) as new_network, Network("old", 2) as old_network:
        new, old = sites(new_network, build), sites(old_network, baseline_build)
        compare_idle("Idle after startup", new, old)
        rows = proxy_rows(build, new, old) + api_rows(build, new[0], old[0])
        report(rows, measure(rows, seconds), BASELINE)
        compare_idle("Idle after the load", new, old)


if __name__ == "__main__":
    options = arguments(__doc__, 240, "baseline")
    compare_meshes(options.build, options.baseline, options.seconds)
    compare_handshakes(options.build, options.baseline)
