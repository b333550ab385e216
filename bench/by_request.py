"""What HTTP costs where each request is looked at: two hosts, mutual TLS between them, a thread for each proxy; beside HAProxy,
nginx and nghttpx. Cases of mesh_bench.py."""

import contextlib
import os
import re
import signal
import sys

from cases import ROUNDS, Case, cpu_per_100k, get, loader, rate, two_hosts
from counts import print_counts
from harness import expect, wait_until
from hosts import Network
from mesh import Programs
from otlp import COLLECTOR
from peers import HaproxyPair, Nginx, NghttpxPair, NginxPair
from table import print_table

HTTP2_PORT = 8081
SERVICE = f"""services:
  - {{name: site, port: 8080, protocol: http}}
  - {{name: site2, ports: [{{name: main, port: {HTTP2_PORT}, mesh_port: 80, protocol: http2}}]}}
"""
SHARES = (50, 80)  # % of what HAProxy carries at most
MANY = 1000        # services, each with a route and ten intentions
IDLE_CLIENTS = 3000

IDLE = """
import resource, socket, sys, time
resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
held = []
for _ in range(int(sys.argv[3])):
    held.append(socket.create_connection((sys.argv[1], int(sys.argv[2])), 10))
    held[-1].sendall(sys.argv[4].encode())
    assert held[-1].recv(4096).startswith(b"HTTP/1.1 200")
    time.sleep(0.002)
print("open", flush=True)
time.sleep(60)
"""


def sites(network, build, more=""):
    """A mesh whose second host runs the services. more: configuration of both hosts."""
    a, b = two_hosts(network, Programs(build), SERVICE, threads=1)
    Nginx(b.host, 8080, {"small": 1024, "big": 64 << 20})
    Nginx(b.host, f"{HTTP2_PORT} http2", {"small": 1024}, "nginx-http2")
    for host, role in ((a, "server"), (b, "agent")) if more else ():
        host.add_service_file("more", more.replace("REQUESTS", host.host.path("requests.log")))  # the log itself takes 500 lines a second
        host.daemon.stop()
        host.start_daemon(role)
    for name in ("site", "site2"):
        wait_until(f"{name} answers", lambda name=name: a.curl(f"http://{name}.mesh/small", check=False)[0] == 0, 20)
    return a, b


def through(a, b, service="site", name="meshd"):
    return Case(name, a.dig(f"{service}.mesh")[0], 80, (a.daemon, b.daemon))


def http(build):
    with Network("bench", 2) as network:
        a, b = sites(network, build)
        load = loader(build, a.host)
        peers = {"HAProxy 2.6": HaproxyPair(a.host, b.host, 8080, "http"), "nginx 1.22": NginxPair(a.host, b.host, 8080),
                 "nghttpx 1.52": NghttpxPair(a.host, b.host, 8080)}
        cases = [Case(name, "127.0.0.1", peer.port, peer.daemons) for name, peer in peers.items()] + [through(a, b)]
        idle_clients(a.host, cases)  # first, before other load has left memory behind
        http1(load, [Case("direct", b.host.address, 8080), *cases])
        beside_slow_streams(load, a.host, cases[2:])
        print_counts(load, a.host, cases)
        twice = NghttpxPair(a.host, b.host, HTTP2_PORT, http2=True)
        http2(a.host, [Case("direct", b.host.address, HTTP2_PORT), Case("nghttpx 1.52", "127.0.0.1", twice.port, twice.daemons), through(a, b, "site2")])


def idle_clients(host, cases):
    rows = []
    for case in cases:
        before = sum(daemon.memory_mib() for daemon in case.daemons)
        holder = host.start([sys.executable, "-c", IDLE, case.address, str(case.port), str(IDLE_CLIENTS), get("/small")], "idle")
        expect(holder.process.stdout.readline() == b"open\n", f"{case.name}: {holder.log_tail()}")
        rows.append([case.name, f"{1024 * (sum(daemon.memory_mib() for daemon in case.daemons) - before) / IDLE_CLIENTS:.1f}"])
        holder.stop(signal.SIGKILL)
    print_table(f"{IDLE_CLIENTS} clients that come one by one, have one answer and stay", ["way", "KiB for each"], rows)


def beside_slow_streams(load, host, cases):
    """Of proxies that put many requests on one connection between the hosts."""
    speeds = {"alone": None, "beside a download that is read at 1 MB/s": "1M", "at 100 MB/s": "100M"}
    for _ in range(ROUNDS):
        for case in cases:
            for what, speed in speeds.items():
                urls = [f"http://{case.address}:{case.port}/big"] * 20
                slow = speed and host.start(["sh", "-c", 'exec curl -sS "$@" >/dev/null', "sh", "--limit-rate", speed, *urls], "slow")
                case.measure(load, what, get("/small"), "--connections", 16, "--rate", 2000, "--seconds", 2)
                if slow:
                    slow.stop(signal.SIGKILL)
    print_table("2,000 small requests a second, p50 / p99 us", ["way", *speeds], [[case.name, *(case.times(what) for what in speeds)] for case in cases])


def http1(load, cases):
    for _ in range(ROUNDS):
        for case in cases:
            case.measure(load, "one", get("/small"), "--connections", 1, "--seconds", 3)
            case.measure(load, "many", get("/small"), "--connections", 64, "--seconds", 4)
            case.measure(load, "new", get("/small"), "--connections", 8, "--seconds", 3, "--close")
    peak = cases[1].median("many", rate)
    for _ in range(ROUNDS):
        for case in cases:
            for share in SHARES:
                case.measure(load, share, get("/small"), "--connections", 64, "--rate", int(peak * share / 100), "--seconds", 4)
    columns = ["way", "CPU s per 100k, 64 connections", "rate (to direct)", "p50 / p99 us, 1 connection", "new connections/s (CPU s per 100k)",
               *(f"p50 / p99 us at {share} % of HAProxy's rate" for share in SHARES), "failed"]
    print_table("HTTP/1.1, answers of 1 KiB, mutual TLS between two hosts", columns, [[
        case.name,
        f"{case.median('many', cpu_per_100k):.2f}" if case.daemons else "-",
        f"{case.median('many', rate):.0f} ({case.median('many', rate) / cases[0].median('many', rate):.2f})",
        case.times("one"),
        f"{case.median('new', rate):.0f}" + (f" ({case.median('new', cpu_per_100k):.1f})" if case.daemons else ""),
        *(case.times(share) for share in SHARES),
        str(case.failures())] for case in cases])


def h2load(host):
    """As loader(), with 16 requests at a time on each of 4 connections; request: a path."""

    def load(case, path, seconds, *words):
        out = host.run(["h2load", "--clients=4", "--max-concurrent-streams=16", f"--duration={seconds}", *words, f"http://{case.address}:{case.port}{path}"], timeout=60)[1]
        good, failed = (int(re.search(rf"(\d+) {word}", out)[1]) for word in ("succeeded", "failed"))
        return {"requests": good, "failures": failed, "seconds": seconds}
    return load


def grpc_options(host):
    with open(host.path("message"), "wb") as out:
        out.write(b"\0\0\0\0\x40" + bytes(64))
    return ["--data", host.path("message"), "--header", "content-type: application/grpc", "--header", "te: trailers"]


def http2(host, cases):
    call = grpc_options(host)
    for _ in range(ROUNDS):
        for case in cases:
            case.measure(h2load(host), "many", "/small", 4)
            case.measure(h2load(host), "grpc", "/bench.Echo/Call", 3, *call)
    print_table("HTTP/2 from end to end, 64 requests at a time on 4 connections", ["way", "CPU s per 100k", "the same with a body and trailers, as of gRPC", "rate (to direct)", "failed"], [[
        case.name, *(f"{case.median(kind, cpu_per_100k):.2f}" if case.daemons else "-" for kind in ("many", "grpc")),
        f"{case.median('many', rate):.0f} ({case.median('many', rate) / cases[0].median('many', rate):.2f})", str(case.failures())] for case in cases])


def rules(build):
    """The same requests in a plain mesh, in one with many services, routes and intentions, and in one that logs and traces them."""
    ways = {"plain": "", f"{MANY} more services, as many routes, {10 * MANY} intentions": "",
            "every request logged, 1 % traced": 'log: {requests: 1, requests_to: REQUESTS}\ntraces: {to: "http://127.0.0.1:4318", ratio: 0.01}\n'}
    with contextlib.ExitStack() as networks:
        meshes = [sites(networks.enter_context(Network(f"r{number}", 2)), build, more) for number, more in enumerate(ways.values())]
        fill(meshes[1][0])
        for host in meshes[2]:
            os.mkdir(host.host.path("spans"))
            host.host.start([sys.executable, "-c", COLLECTOR, host.host.path("spans")], "collector")
        cases = [through(a, b, name=name) for name, (a, b) in zip(ways, meshes)]
        for _ in range(2 * ROUNDS):
            for case, (a, _) in zip(cases, meshes):
                case.measure(loader(build, a.host), "many", get("/small"), "--connections", 64, "--seconds", 3)
        costs = [case.median("many", cpu_per_100k) for case in cases]
        expect(all(os.path.exists(host.host.path("requests.log")) for host in meshes[2]), "requests were not logged")
        print_table("HTTP/1.1, 64 connections", ["mesh", "CPU s per 100k (to plain)", "MiB of server and agent", "failed"], [[
            case.name, f"{cost:.2f} ({cost / costs[0]:.2f})", " / ".join(f"{daemon.memory_mib():.0f}" for daemon in case.daemons), str(case.failures())]
            for case, cost in zip(cases, costs)])


def fill(host):
    def put(path, body):
        status, _, answer = host.http.call("PUT", path, body)
        expect(status == 200, f"PUT {path}: {status} {answer[:200]!r}")
    for number in range(MANY):
        name = f"other-{number}"
        put("/v1/catalog/register", {"Node": "elsewhere", "Address": "10.77.0.99", "Service": {"Service": name, "Port": 8080}})
        put("/v1/config", {"Kind": "service-defaults", "Name": name, "Protocol": "http"})
        put("/v1/config", {"Kind": "service-router", "Name": name, "Routes": [
            {"Match": {"HTTP": {"PathPrefix": f"/{number}/"}}, "Destination": {"PrefixRewrite": "/"}}]})
        for step in range(1, 11):
            put(f"/v1/connect/intentions/exact?source=other-{(number + step) % MANY}&destination={name}", {"Action": "allow"})
    expect(len(host.http.json("/v1/connect/intentions")) >= 10 * MANY, "not all intentions are there")
