#!/usr/bin/env python3
"""Benchmarks of whole daemons on hosts of tests/e2e/hosts.py, each beside its peer in the same run. Called by scripts/bench.

    mesh_bench.py BUILD-FOLDER connect|workers|databases|rules|connections|burst|neighbour|writes|reads|idle|failover|servers|transfer|federation|proxyless
"""

import os
import signal
import statistics
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "tests", "e2e"))
from harness import Failed, expect, run, wait_until  # noqa: E402
from by_request import rules  # noqa: E402
from cases import ROUNDS, Case, cpu_per_100k, get, loader, rate, two_hosts, with_body  # noqa: E402
from dataplane import burst, connections, workers  # noqa: E402
from federation import federation  # noqa: E402
from hosts import Network  # noqa: E402
from large_catalog import cpu_seconds  # noqa: E402
from mesh import MeshHost, Programs  # noqa: E402
from neighbour import neighbour  # noqa: E402
from new_connections import connect  # noqa: E402
from grpc_latency import proxyless  # noqa: E402
from peer_proxies import Hop, haproxy_pair  # noqa: E402
from peers import Etcd, labeled  # noqa: E402
from servers import failover, servers, transfer  # noqa: E402
from stores import databases  # noqa: E402
from table import print_table  # noqa: E402

ETCD_KEY = "\x0a\x0ebench/{number}"  # field 1 of a PutRequest or RangeRequest


def stores(network, build):
    """etcd and meshd, three servers each, as pairs of a case and the host of its leader."""
    hosts = [MeshHost(host, Programs(build)) for host in network.hosts]
    hosts[0].init(default="allow")
    hosts[0].start_daemon("server")
    wait_until("a leader", lambda: hosts[0].ctl_json("cluster", "status")["Leader"])
    for host in hosts[1:]:
        host.join(hosts[0].ctl("token", "join", "--server").strip())
        host.start_daemon("server")
    wait_until("three voters", lambda: len(hosts[0].ctl_json("cluster", "status")["Voters"]) == 3, 30)
    etcd = Etcd(network.hosts)
    leader = wait_until("a leader", lambda: hosts[0].ctl_json("cluster", "status")["Leader"])
    first = next(host for host in hosts if leader.startswith(host.host.address + ":"))
    return [(Case(labeled("etcd", "etcd", "--version") + ", three servers", "127.0.0.1", 2379, etcd.daemons), etcd.leader()),
            (Case("meshd, three servers", "127.0.0.1", 8500, [host.daemon for host in hosts]), first.host)]


def put_requests():
    """Of 100 bytes under a numbered key, in the order of stores(): the request and the options of bench/load."""
    value = "v" * 100
    return [(f"{ETCD_KEY}\x12{chr(len(value))}{value}", "--grpc", "/etcdserverpb.KV/Put"), (with_body("PUT", "/v1/kv/bench/{number}", value),)]


def print_stores(title, what, cases, counts):
    joined = " / ".join(map(str, counts))
    columns = ["store", f"{what}s/s at {joined} clients", "p50 ms", "p99 ms", f"CPU us per {what} at {counts[-1]}, all servers", "failed"]
    print_table(title, columns, [[
        case.name,
        " / ".join(f"{case.median(n, rate):.0f}" for n in counts),
        " / ".join(f"{case.median(n, lambda r: r['p50']) / 1000:.2f}" for n in counts),
        " / ".join(f"{case.median(n, lambda r: r['p99']) / 1000:.2f}" for n in counts),
        f"{10 * case.median(counts[-1], cpu_per_100k):.0f}", str(case.failures())] for case in cases])


def writes(build):
    """Durable writes on three servers through the leader's own HTTP API, beside etcd's gRPC API, in turn."""
    counts = (1, 16, 256)
    with Network("bench", 3) as network:
        cases = stores(network, build)
        for _ in range(ROUNDS):
            for (case, host), request in zip(cases, put_requests()):
                load = loader(build, host)
                for clients in counts:
                    case.measure(load, clients, *request, "--connections", clients, "--seconds", 4)
        print_stores("Durable writes of 100 bytes (closed loop, at the leader)", "write", [case for case, _ in cases], counts)


def reads(build):
    """Linearizable reads of single keys from the leader's own HTTP API, beside etcd's gRPC API, in turn."""
    counts = (1, 64)
    keys = 5000
    requests = [(ETCD_KEY, "--grpc", "/etcdserverpb.KV/Range"), (get("/v1/kv/bench/{number}?consistent", "127.0.0.1"),)]
    with Network("bench", 3) as network:
        cases = stores(network, build)
        for (case, host), request in zip(cases, put_requests()):
            filled = loader(build, host)(case, *request, "--connections", 64, "--seconds", 5, "--numbers", keys)
            expect(filled["requests"] >= keys, f"{case.name}: only {filled['requests']} keys were written")
        for _ in range(ROUNDS):
            for (case, host), request in zip(cases, requests):
                load = loader(build, host)
                for clients in counts:
                    case.measure(load, clients, *request, "--connections", clients, "--seconds", 4, "--numbers", keys)
        print_stores(f"Linearizable reads of {keys} keys of 100 bytes (closed loop, at the leader)", "read", [case for case, _ in cases], counts)


def first_dns_answer(programs):
    """Seconds from the start of `meshd dev` to the first DNS answer."""
    import socket
    from harness import Daemon
    question = bytes.fromhex("000101000001000000000000") + b"\x03web\x07service\x04mesh\x00" + bytes.fromhex("00010001")
    probe = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    probe.settimeout(0.002)
    probe.connect(("127.0.0.1", 8600))
    dev = Daemon([programs.meshd, "dev"], "/dev/null")
    while time.monotonic() < dev.started + 10:
        try:
            probe.send(question)
            probe.recv(512)
            break
        except OSError:
            continue
    took = time.monotonic() - dev.started
    expect(dev.stop() == 0, "meshd dev ended with an error")
    return took


def idle(build):
    """Memory and CPU of daemons that have nothing to do; time of `meshd dev` to the first DNS answer."""
    programs = Programs(build)
    took = sorted(first_dns_answer(programs) for _ in range(7))
    print(f"meshd dev to the first DNS answer: {1000 * statistics.median(took):.0f} ms (of 7: {1000 * took[0]:.0f} to {1000 * took[-1]:.0f})")
    with Network("bench", 2) as network:
        a, b = two_hosts(network, programs, "services:\n" + "".join(f"  - {{name: web-{n}, port: {8080 + n}}}\n" for n in range(20)))
        haproxy = haproxy_pair(Hop(a.host, b.host, 8080), "tcp")
        wait_until("web in DNS", lambda: a.dig("web-0.mesh"))
        time.sleep(5)  # certificates are made
        daemons = [("meshd agent, 20 services", b.daemon), ("meshd server (agent and server)", a.daemon), ("meshd-steer", b.steer),
                   (f"{haproxy.name}, one service", haproxy.daemons[0])]
        before = [cpu_seconds(daemon) for _, daemon in daemons]
        time.sleep(30)
        print_table("Idle for 30 s", ["daemon", "resident MiB", "of it its own (anonymous) MiB", "CPU ms per s"], [[
            name, f"{daemon.memory_mib():.1f}", f"{anonymous_mib(daemon.pid):.1f}",
            f"{1000 * (cpu_seconds(daemon) - cpu) / 30:.1f}"] for (name, daemon), cpu in zip(daemons, before)])


def anonymous_mib(pid):
    with open(f"/proc/{pid}/status") as status:
        return next(int(line.split()[1]) for line in status if line.startswith("RssAnon:")) / 1024


CASES = (connect, workers, databases, rules, connections, burst, neighbour, writes, reads, idle, failover, servers, transfer, federation, proxyless)


def main():
    build, what = sys.argv[1:3]
    try:
        print(f"{os.uname().release}, {os.cpu_count()} CPUs, {run(['git', 'describe', '--always', '--dirty'])[1].strip()}")
        {case.__name__: case for case in CASES}[what](build)
    except Failed as failure:
        print(f"bench: {failure}")
        return 1
    return 0


sys.exit(main())
