"""What HTTP costs where each request is looked at: two hosts, mutual TLS between them, a thread for each proxy.
Cases of mesh_bench.py."""

import contextlib
import os
import signal
import sys

from cases import ROUNDS, Case, cpu_per_100k, get, loader, two_hosts
from harness import expect, wait_until
from hosts import Network
from mesh import Programs
from otlp import COLLECTOR
from peer_proxies import Hop, http1_peers
from peers import Nginx
from table import print_table

HTTP2_PORT = 8081
SERVICE = f"""services:
  - {{name: site, port: 8080, protocol: http}}
  - {{name: site2, ports: [{{name: main, port: {HTTP2_PORT}, mesh_port: 80, protocol: http2}}]}}
  - {{name: opaque, ports: [{{name: main, port: 8080, mesh_port: 80}}]}}
"""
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
    Nginx(b.host, 8080, {"small": 1024, "medium": 1500, "large": 64 << 10, "big": 64 << 20})
    Nginx(b.host, f"{HTTP2_PORT} http2", {"small": 1024}, "nginx-http2")
    for host, role in ((a, "server"), (b, "agent")) if more else ():
        host.add_service_file("more", more.replace("REQUESTS", host.host.path("requests.log")))  # the log itself takes 500 lines a second
        host.daemon.stop()
        host.start_daemon(role)
    for name in ("site", "site2", "opaque"):
        wait_until(f"{name} answers", lambda name=name: a.curl(f"http://{name}.mesh/small", check=False)[0] == 0, 20)
    return a, b


def through(a, b, service="site", name="meshd"):
    return Case(name, a.dig(f"{service}.mesh")[0], 80, (a.daemon, b.daemon), a.host)


def idle_clients(build):
    rows = []
    with Network("bench", 2) as network:
        a, b = sites(network, build)
        for case in (*http1_peers(Hop(a.host, b.host, 8080)), through(a, b)):
            before = sum(daemon.memory_mib() for daemon in case.daemons)
            holder = a.host.start([sys.executable, "-c", IDLE, case.address, str(case.port), str(IDLE_CLIENTS), get("/small")], "idle")
            expect(holder.process.stdout.readline() == b"open\n", f"{case.name}: {holder.log_tail()}")
            rows.append([case.name, f"{1024 * (sum(daemon.memory_mib() for daemon in case.daemons) - before) / IDLE_CLIENTS:.1f}"])
            holder.stop(signal.SIGKILL)
    print_table(f"{IDLE_CLIENTS} HTTP clients that come one by one, have one answer and stay", ["way", "KiB for each"], rows)


def grpc_options(host):
    with open(host.path("message"), "wb") as out:
        out.write(b"\0\0\0\0\x40" + bytes(64))
    return ["--data", host.path("message"), "--header", "content-type: application/grpc", "--header", "te: trailers"]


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
