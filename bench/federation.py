"""The cost of crossing two mesh gateways. A case of mesh_bench.py."""

import contextlib
import statistics
from typing import Iterator, NamedTuple

from cases import Case, cpu_per_100k, get, loader
from harness import expect, wait_until
from hosts import Network
from mesh import MeshHost, Programs
from peers import Nginx
from sites import Wan, peer
from table import print_table

CPU_ROUNDS = 15
WAN_ROUNDS = 5
ROUND_TRIP = 0.1
PROTOCOLS = ("http", "tcp")
SERVICES = """services:
  - {name: http, port: 8080, protocol: http}
  - {name: tcp, ports: [{name: main, port: 8080, mesh_port: 80}]}
"""


class Sites(NamedTuple):
    wan: Wan
    gateways: list[MeshHost]
    backend: MeshHost
    local_client: MeshHost
    remote_client: MeshHost

    def case(self, service: str, remote: bool) -> Case:
        client = self.remote_client if remote else self.local_client
        name = f"{service}.east.mesh" if remote else f"{service}.mesh"
        wait_until(f"{name} responds", lambda: client.curl(f"http://{name}/small", check=False)[0] == 0, 30)
        hosts = [client, self.backend, *(self.gateways if remote else [])]
        return Case(service.upper(), client.dig(name)[0], 80, [host.daemon for host in hosts])


@contextlib.contextmanager
def two_sites(build: str, emulated: bool, congestion: str = "cubic") -> Iterator[Sites]:
    with Network("east", 3) as one, Network("west", 2) as other, \
            Wan(one, other, emulated, congestion) as wan:
        east, west = ([MeshHost(host, Programs(build)) for host in site.hosts] for site in (one, other))
        east[1].add_service_file("services", SERVICES)
        for host in east + west:
            host.add_service_file("threads", "limits: {proxy_threads: 1}\n")
        for server, *agents in (east, west):
            server.be_first("allow")
            for agent in agents:
                agent.enter(server)
        Nginx(east[1].host, 8080, {"small": 1024, "big": 96 << 20})
        if emulated:  # before the links open, because TCP remembers their shortest round trip
            wan.set(ROUND_TRIP)
        peer(east[0], west[0], [wan.forward(east[0].host)], "--mode", "sibling", "--network", "overlapping")
        east[0].ctl("intentions", "allow", "peer/west/node/*", "*")
        yield Sites(wan, [east[0], west[0]], east[1], east[2], west[1])


def cpu_row(build: str, sites: Sites, service: str) -> list[str]:
    paths = [(sites.case(service, False), sites.local_client),
             (sites.case(service, True), sites.remote_client)]
    for number in range(CPU_ROUNDS + 1):
        for case, client in paths[::-1 if number % 2 else 1]:
            case.measure(loader(build, client.host), "cpu" if number else "warm-up", get("/small"),
                         "--connections", 64, "--seconds", 1)
    expect(not any(case.failures() for case, _ in paths), f"{service}: requests failed")
    local, remote = ([10 * cpu_per_100k(result) for result in case.results["cpu"]] for case, _ in paths)
    ratios = [across / inside for inside, across in zip(local, remote)]
    return [service.upper(), f"{statistics.median(local):.1f}", f"{statistics.median(remote):.1f}",
            f"{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"]


def wan_rows(build: str, sites: Sites) -> list[list[str]]:
    address, port = sites.wan.forward(sites.backend.host, 8080).split(":")
    cases = [Case("plain TCP", address, int(port)), *(sites.case(name, True) for name in PROTOCOLS)]
    client = sites.remote_client
    megabits: dict[str, list[float]] = {case.name: [] for case in cases}
    for _ in range(WAN_ROUNDS):
        for case in cases:
            case.measure(loader(build, client.host), "one", get("/small"), "--connections", 1, "--seconds", 2)
            speed = client.curl(f"http://{case.address}:{case.port}/big", "-m", "25", "-o", "/dev/null",
                                "-w", "%{speed_download}", check=False)[1]
            megabits[case.name].append(8e-6 * float(speed))
    expect(not any(case.failures() for case in cases), "requests failed")
    medians = [statistics.median(megabits[case.name]) for case in cases]
    return [[case.name, f"{case.median('one', lambda result: result['p50']) / 1000:.1f}", f"{median:.0f}",
             f"{median / medians[0]:.2f}"] for case, median in zip(cases, medians)]


def federation(build: str) -> None:
    with two_sites(build, emulated=False) as sites:
        print_table(f"CPU per request of all agents and gateways; medians of {CPU_ROUNDS} alternating rounds",
                    ["service", "inside a site, us", "across sites, us", "ratio (range)"],
                    [cpu_row(build, sites, service) for service in PROTOCOLS])
    for congestion in ("cubic", "bbr"):
        with two_sites(build, True, congestion) as sites:
            print_table(f"200 Mbit/s with a round trip of {1000 * ROUND_TRIP:.0f} ms; {congestion.upper()}",
                        ["path", "warm request, ms", "one stream, Mbit/s", "ratio"], wan_rows(build, sites))
