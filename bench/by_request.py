"""What HTTP costs where each request is looked at: two hosts, mutual TLS between them, a thread for each proxy; beside HAProxy,
nginx and nghttpx. Cases of mesh_bench.py."""

import re

from cases import ROUNDS, Case, cpu_per_100k, get, loader, rate, two_hosts
from counts import print_counts
from harness import expect, wait_until
from hosts import Network
from mesh import Programs
from peers import HaproxyPair, Nginx, NghttpxPair, NginxPair
from table import print_table

HTTP2_PORT = 8081
SERVICE = f"""services:
  - {{name: site, port: 8080, protocol: http}}
  - {{name: site2, ports: [{{name: main, port: {HTTP2_PORT}, mesh_port: 80, protocol: http2}}]}}
"""
SHARES = (50, 80)  # % of what HAProxy carries at most
MANY = 1000        # services, each with a route and ten intentions


def http(build):
    with Network("bench", 2) as network:
        a, b = two_hosts(network, Programs(build), SERVICE, threads=1)
        Nginx(b.host, 8080, {"small": 1024})
        Nginx(b.host, f"{HTTP2_PORT} http2", {"small": 1024}, "nginx-http2")
        daemons = (a.daemon, b.daemon)
        for name in ("site", "site2"):
            wait_until(f"{name} answers", lambda name=name: a.curl(f"http://{name}.mesh/small", check=False)[0] == 0, 20)
        peers = {"HAProxy 2.6": HaproxyPair(a.host, b.host, 8080, "http"), "nginx 1.22": NginxPair(a.host, b.host, 8080),
                 "nghttpx 1.52": NghttpxPair(a.host, b.host, 8080)}
        direct = Case("direct", b.host.address, 8080)
        cases = [Case(name, "127.0.0.1", peer.port, peer.daemons) for name, peer in peers.items()] + [Case("meshd", a.dig("site.mesh")[0], 80, daemons)]
        http1(loader(build, a.host), [direct, *cases])
        print_counts(loader(build, a.host), a.host, cases)
        twice = NghttpxPair(a.host, b.host, HTTP2_PORT, http2=True)
        http2(a.host, [Case("direct", b.host.address, HTTP2_PORT), Case("nghttpx 1.52", "127.0.0.1", twice.port, twice.daemons),
                       Case("meshd", a.dig("site2.mesh")[0], 80, daemons)])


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
        f"{case.median('one', lambda r: r['p50']):.0f} / {case.median('one', lambda r: r['p99']):.0f}",
        f"{case.median('new', rate):.0f}" + (f" ({case.median('new', cpu_per_100k):.1f})" if case.daemons else ""),
        *(f"{case.median(share, lambda r: r['p50']):.0f} / {case.median(share, lambda r: r['p99']):.0f}" for share in SHARES),
        str(case.failures())] for case in cases])


def h2load(host):
    """As loader(), with 16 requests at a time on each of 4 connections; request: a path."""

    def load(case, path, seconds):
        out = host.run(["h2load", "--clients=4", "--max-concurrent-streams=16", f"--duration={seconds}", f"http://{case.address}:{case.port}{path}"], timeout=60)[1]
        good, failed = (int(re.search(rf"(\d+) {word}", out)[1]) for word in ("succeeded", "failed"))
        return {"requests": good, "failures": failed, "seconds": seconds}
    return load


def http2(host, cases):
    for _ in range(ROUNDS):
        for case in cases:
            case.measure(h2load(host), "many", "/small", 4)
    print_table("HTTP/2 from end to end, 64 requests at a time on 4 connections", ["way", "CPU s per 100k", "rate (to direct)", "failed"], [[
        case.name, f"{case.median('many', cpu_per_100k):.2f}" if case.daemons else "-",
        f"{case.median('many', rate):.0f} ({case.median('many', rate) / cases[0].median('many', rate):.2f})", str(case.failures())] for case in cases])


def rules(build):
    """The same requests before and after the mesh has many services, routes and intentions."""
    with Network("bench", 2) as network:
        a, b = two_hosts(network, Programs(build), SERVICE, threads=1)
        Nginx(b.host, 8080, {"small": 1024})
        wait_until("site answers", lambda: a.curl("http://site.mesh/small", check=False)[0] == 0, 20)
        case = Case("meshd", a.dig("site.mesh")[0], 80, (a.daemon, b.daemon))
        load = loader(build, a.host)

        def measure(kind):
            for _ in range(2 * ROUNDS):
                case.measure(load, kind, get("/small"), "--connections", 64, "--seconds", 4)
        measure("few")
        fill(a)
        measure("many")
        before, after = (case.median(kind, cpu_per_100k) for kind in ("few", "many"))
        memory = [f"{host.daemon.memory_mib():.0f}" for host in (a, b)]
        print_table(f"{MANY} more services, as many routes, {10 * MANY} intentions", ["CPU s per 100k before", "after", "change", "MiB of server and agent", "failed"],
                    [[f"{before:.2f}", f"{after:.2f}", f"{100 * (after / before - 1):+.1f} %", " / ".join(memory), str(case.failures())]])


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
