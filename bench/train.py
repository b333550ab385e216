#!/usr/bin/env python3
"""Runs the mixed workload whose profile guides the optimization of a release: train.py BUILD.

The proportions follow what agents do most. Code that the workload does not reach is optimized as usual.
"""

import sys
from typing import Any

import gateway
from by_request import grpc_options, sites
from harness import expect, wait_until
from hosts import Network
from real_host import HOSTS, WORKLOADS, RealHost

BROWSER = [f"--header={header}" for header in gateway.BROWSER_HEADERS]
REAL_HOST_SECONDS = {"get": 16, "post": 8, "grpc": 8}


def send(host: Any, url: str, requests: int, *options: str) -> None:
    out = host.run(["h2load", f"--requests={requests}", *options, url], timeout=300)[1]
    expect(f"{requests} 2xx" in out, f"{url}: {out}")


def stop(*daemons: Any) -> None:
    """A program writes its profile when it exits."""
    for daemon in daemons:
        daemon.stop()


def train_mesh(build: str) -> None:
    with Network("train", 2) as network:
        near, far = sites(network, build)
        for client, share in ((near, 4), (far, 1)):
            tcp, http1, http2 = (f"http://{client.dig(name + '.mesh')[0]}"
                                 for name in ("opaque", "site", "site2"))
            for clients in (1, 32):
                connections, streams = ["--h1", f"--clients={clients}"], f"--max-concurrent-streams={clients}"
                for headers in (BROWSER[:1], BROWSER):
                    for url in (tcp, http1):
                        send(client.host, url + "/small", 1000 * share, *connections, *headers)
                    send(client.host, http2 + "/small", 1000 * share, streams, *headers)
                send(client.host, http2 + "/bench.Echo/Call", 2000 * share, streams,
                     *grpc_options(client.host))
                send(client.host, http1 + "/orders", 500 * share, *connections,
                     "--data", client.host.path("message"))
            for url in (tcp, http1):
                send(client.host, url + "/big", 1, "--h1")
                send(client.host, url + "/small", 200, "--h1", "--clients=200", "--rate=2",
                     "--rate-period=10ms")
            send(client.host, "http://127.0.0.1:8500/v1/health/service/site", 500 * share, "--h1")
        send(far.host, "http://127.0.0.1:8500/v1/kv/train", 1000, "--h1", "--clients=8",
             "--header=:method: PUT", "--data", far.host.path("message"))
        stop(far.daemon, near.daemon)


def train_real_host(build: str) -> None:
    with Network("train", HOSTS) as network:
        site = RealHost(network, build)
        for name, seconds in REAL_HOST_SECONDS.items():
            workload = WORKLOADS[name]
            result = site.skewed(workload, 1000, seconds)(site.cases[workload.protocol])
            expect(result["requests"] and not result["failures"], f"{workload.name}: {result}")
        site.saturated()(site.mesh)
        stop(*site.mesh.daemons, site.server.daemon)


def train_gateway(build: str) -> None:
    with Network("train", 2) as network:
        client, host = network.hosts
        meshd = gateway.start_meshd(build, host)
        url = f"https://{meshd.address}:{meshd.port}"
        wait_until("a response", lambda: client.run(["curl", "-fk", url + "/small"], check=False)[0] == 0, 30)
        for path, requests, options in gateway.WORKLOADS.values():
            send(client, url + path, max(requests // 8, 500), *options, *BROWSER)
        stop(*meshd.daemons)


if __name__ == "__main__":
    train_mesh(sys.argv[1])
    train_real_host(sys.argv[1])
    train_gateway(sys.argv[1])
