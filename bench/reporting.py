#!/usr/bin/env python3
"""The cost of traffic reports to an agent, and of the history to a server: reporting.py BUILD [PART]."""

import json
import re
import signal
import sys
import time
from typing import Any

from by_request import sites, through
from cases import get, loader
from harness import Daemon, expect, run, wait_until
from hosts import Network
from mesh import MeshHost, Programs
from peers import Nginx
from table import print_table

REPORTING_FRAME = re.compile(r"CallTally|classify_call|::count_call|::tally|::Traffic")
PROFILE_SECONDS = 30
SHARE_MAX = 0.03
SERVICES = 2000
CALLERS = 3
HISTORY_MINUTES = 12  # includes a ten-minute rollup
GROWTH_MIB_MAX = 64

RESOLVER = "import socket, sys; [socket.gethostbyname(f'service-{n}.mesh') for n in range(int(sys.argv[1]))]"
# Calls each service about every ten seconds, on a new path each time; one call in 100 gets a 404.
CALLER = """
import resource, socket, sys, time
resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
services, rounds = map(int, sys.argv[1:])
connections = [socket.create_connection((f"service-{n}.mesh", 80), 30) for n in range(services)]
for turn in range(rounds):
    for n, connection in enumerate(connections):
        for path in ("/missing" if n % 100 == 0 else f"/api/users/{turn}", "/api/orders", "/api/search"):
            connection.sendall(f"GET {path} HTTP/1.1\\r\\nHost: service-{n}.mesh\\r\\n\\r\\n".encode())
            assert connection.recv(4096).startswith(b"HTTP/1.1")
        time.sleep(8 / services)
"""


def reporting_share(samples_file: str) -> tuple[int, float]:
    """The number of samples, and the share whose stack contains reporting code."""
    script = run(["perf", "script", "--no-inline", "-F", "comm,ip,sym", "-i", samples_file], timeout=600)[1]
    stacks = [stack for stack in script.split("\n\n") if stack.strip()]
    return len(stacks), sum(bool(REPORTING_FRAME.search(stack)) for stack in stacks) / len(stacks)


def profile(build: str) -> None:
    with Network("profile", 2) as network:
        caller, destination = sites(network, build)
        mesh, load = through(caller, destination), loader(build, caller.host)
        hosts = {"Caller": caller, "Destination": destination}
        recorders = [Daemon(["perf", "record", "-e", "cpu-clock", "-F", "499", "--call-graph", "dwarf,4096",
                             "-p", str(host.daemon.pid), "-o", host.host.path("samples")],
                            host.host.path("perf.log")) for host in hosts.values()]
        result = load(mesh, get("/api/v1/users/{number}/orders/{number}"), "--connections", 64,
                      "--seconds", PROFILE_SECONDS)
        for recorder in recorders:
            recorder.stop(signal.SIGINT)
        expect(result["requests"] > 0 and result["failures"] == 0, f"requests failed: {result}")
        shares = {name: reporting_share(host.host.path("samples")) for name, host in hosts.items()}
    print_table("Counting and reporting traffic, with 64 HTTP/1.1 connections and IDs in the path",
                ["Agent", "Samples", "Share of CPU time"],
                [[name, f"{samples:,}", f"{share:.1%}"] for name, (samples, share) in shares.items()])
    expect(0 < shares["Caller"][1], "no sample is in reporting code; are the symbols missing?")
    expect(all(share <= SHARE_MAX for _, share in shares.values()), "reporting takes too much CPU time")


def read(server: Any, path: str) -> Any:
    return json.loads(server.curl("http://127.0.0.1:8500/v1/mesh/" + path, "-m", "25")[1])


def history(build: str) -> None:
    with Network("history", CALLERS + 2) as network:
        server, destination, *callers = (MeshHost(host, Programs(build)) for host in network.hosts)
        server.be_first(default="allow")
        services = [{"name": f"service-{n}", "port": 8080, "protocol": "http"} for n in range(SERVICES)]
        destination.add_service_file("services", json.dumps({"services": services}))
        Nginx(destination.host, 8080, {})
        for agent in (destination, *callers):
            agent.enter(server)
        wait_until("all certificates", lambda: destination.curl("http://127.0.0.1:8500/metrics")[1].count(
            "meshd_certificate_expires_seconds{service=") >= SERVICES, 300, pause=5)
        for caller in callers:  # their subscriptions are not part of the history
            caller.host.run(["python3", "-c", RESOLVER, str(SERVICES)], timeout=600)
        leader: Any = server.daemon
        before = peak = leader.memory_mib()
        cpu_before = leader.cpu_seconds()
        for caller in callers:
            caller.host.start(["python3", "-c", CALLER, str(SERVICES), str(HISTORY_MINUTES * 10)], "caller")
        for _ in range(HISTORY_MINUTES * 2):
            time.sleep(30)
            pairs = len(read(server, "traffic/history?since=5m")["Pairs"])
            read(server, "traffic/history?since=24h&service=service-1&by=path")
            problems = read(server, "problems")["Problems"]
            peak = max(peak, leader.memory_mib("VmHWM"))
        cpu = (leader.cpu_seconds() - cpu_before) / (HISTORY_MINUTES * 60)
    print_table(f"A server with the traffic of {SERVICES:,} services, over {HISTORY_MINUTES} minutes",
                ["Pairs", "RSS before (MiB)", "Peak growth (MiB)", "Share of a core", "Problems"],
                [[f"{pairs:,}", f"{before:.0f}", f"{peak - before:.0f}", f"{cpu:.1%}", str(len(problems))]])
    expect(pairs >= SERVICES * CALLERS, "some traffic was not recorded")
    expect(peak - before <= GROWTH_MIB_MAX, "the history takes too much memory")


if __name__ == "__main__":
    for part in (profile, history):
        if sys.argv[2:] in ([], [part.__name__]):
            part(sys.argv[1])
