#!/usr/bin/env python3
"""Instructions per HTTP request and per idle second, in two builds: instructions.py BUILD BASELINE_BUILD.

Callgrind counts them in both agents, so the machine's load does not matter.
"""

import glob
import os
import re
import sys
import time
from typing import Any

from harness import expect, wait_until
from hosts import Network
from mesh import MeshHost, Programs
from peers import Nginx
from table import print_table

REQUESTS = 2000
SETTLING_SECONDS, IDLE_SECONDS = 15, 60
SERVICES = """services:
  - {name: plain, port: 8080, protocol: http}
  - {name: ruled, port: 8080, protocol: http}
  - {name: multiplexed, ports: [{name: main, port: 8081, mesh_port: 80, protocol: http2}]}
"""
RULES = [
    {"Kind": "service-router", "Name": "ruled",
     "Routes": [{"Match": {"HTTP": {"PathPrefix": "/slow/"}}, "Destination": {"RequestTimeout": "1m"}}]},
    {"Kind": "service-intentions", "Name": "ruled",
     "Sources": [{"Name": "node/*", "Permissions": [{"Action": "deny", "HTTP": {"PathExact": "/"}}]}]},
]
WORKLOADS = {"HTTP/1.1": ("plain", "--h1"), "HTTP/1.1 with a route and a permission": ("ruled", "--h1"),
             "HTTP/2": ("multiplexed",)}


def start_counted(host: Any, server: Any) -> None:
    host.add_service_file("threads", "limits: {proxy_threads: 1, io_uring: false}\n")
    host.enter(server)
    host.daemon.stop()
    host.start_daemon("agent", through=["valgrind", "--tool=callgrind", "--separate-threads=yes", "--quiet",
                                        "--callgrind-out-file=" + host.host.path("counts")])


def thread_counts(host: Any) -> list[int]:
    """The instructions of each thread since the previous call."""
    host.host.run(["callgrind_control", "--dump", str(host.daemon.pid)], timeout=120)
    counts = []
    for path in glob.glob(host.host.path("counts.*")):
        with open(path) as dump:
            counts += re.findall(r"^(?:summary|totals): (\d+)", dump.read(), re.MULTILINE)[:1]
        os.remove(path)
    return list(map(int, counts))


def count_idle(agents: tuple[Any, Any]) -> float:
    time.sleep(SETTLING_SECONDS)
    for agent in agents:
        thread_counts(agent)
    start = time.monotonic()
    time.sleep(IDLE_SECONDS)
    return sum(sum(thread_counts(agent)) for agent in agents) / (time.monotonic() - start)


def count(build: str) -> dict[str, float]:
    with Network("count", 3) as network:
        server, source, destination = (MeshHost(host, Programs(build)) for host in network.hosts)
        server.be_first(default="allow")
        destination.add_service_file("services", SERVICES)
        Nginx(destination.host, 8080, {"small": 1024})
        Nginx(destination.host, "8081 http2", {"small": 1024}, "nginx-http2")
        agents = (source, destination)
        for agent in agents:
            start_counted(agent, server)
        for entry in RULES:
            wait_until("a stored rule", lambda: server.http.call("PUT", "/v1/config", entry)[0] == 200, 60)
        wait_until("a denial", lambda: "DENIED" in source.curl("http://ruled.mesh/", check=False)[1], 60)

        def send(requests: int, service: str, *options: str) -> None:
            url = f"http://{source.dig(service + '.mesh')[0]}/small"
            out = source.host.run(["h2load", f"--requests={requests}", *options, url], timeout=600)[1]
            expect(f"{requests} 2xx" in out, out)

        result = {"One idle second, all threads": count_idle(agents)}
        for name, workload in WORKLOADS.items():
            send(200, *workload)  # opens the pooled connections
            for agent in agents:
                thread_counts(agent)
            send(REQUESTS, *workload)
            result[name] = sum(max(thread_counts(agent)) for agent in agents) / REQUESTS
        return result


def main(build: str, baseline_build: str) -> None:
    current, baseline = count(build), count(baseline_build)
    print_table(f"Instructions in both agents: idle, and in the proxy threads per request of {REQUESTS}",
                ["Workload", "This build", "Baseline", "Ratio"],
                [[name, f"{ours:,.0f}", f"{baseline[name]:,.0f}", f"{ours / baseline[name]:.3f}"]
                 for name, ours in current.items()])


if __name__ == "__main__":
    main(*sys.argv[1:])
