"""Two agents under callgrind, and the requests that instructions.py and stages.py send through them."""

import glob
import os
from pathlib import Path
from typing import Any

from by_request import grpc_options
from harness import expect, wait_until
from mesh import MeshHost, Programs
from peers import Nginx

REQUESTS = 2000
SERVICES = """services:
  - {name: plain, port: 8080, protocol: http}
  - {name: ruled, port: 8080, protocol: http}
  - {name: multiplexed, ports: [{name: main, port: 8081, mesh_port: 80, protocol: http2}]}
  - {name: rpc, ports: [{name: main, port: 8081, mesh_port: 80, protocol: grpc}]}
"""
RULES = [
    {"Kind": "service-router", "Name": "ruled",
     "Routes": [{"Match": {"HTTP": {"PathPrefix": "/slow/"}}, "Destination": {"RequestTimeout": "1m"}}]},
    {"Kind": "service-intentions", "Name": "ruled",
     "Sources": [{"Name": "node/*", "Permissions": [{"Action": "deny", "HTTP": {"PathExact": "/"}}]}]},
]


def total(profile: str) -> int:
    """The instructions in one thread's profile."""
    lines = [line for line in profile.splitlines() if line.startswith(("summary:", "totals:"))]
    return int(lines[0].split()[1]) if lines else 0


def start_counted(agent: Any, server: Any, options: tuple[str, ...]) -> None:
    agent.add_service_file("threads", "limits: {proxy_threads: 1, io_uring: false}\n")
    agent.enter(server)
    agent.daemon.stop()
    agent.start_daemon("agent", through=["valgrind", "--tool=callgrind", "--separate-threads=yes", "--quiet",
                                         *options, "--callgrind-out-file=" + agent.host.path("counts")])


class CountedAgents:
    def __init__(self, network: Any, build: str, *options: str) -> None:
        server, self.source, destination = (MeshHost(host, Programs(build)) for host in network.hosts)
        server.be_first(default="allow")
        destination.add_service_file("services", SERVICES)
        Nginx(destination.host, 8080, {"small": 1024})
        Nginx(destination.host, "8081 http2", {"small": 1024}, "nginx-http2")
        self.agents: tuple[Any, Any] = (self.source, destination)
        for agent in self.agents:
            start_counted(agent, server, options)
        for entry in RULES:
            wait_until("a stored rule", lambda: server.http.call("PUT", "/v1/config", entry)[0] == 200, 60)
        wait_until("a denial", lambda: "DENIED" in self.source.curl("http://ruled.mesh/", check=False)[1], 60)
        self.workloads = {
            "HTTP/1.1": ("plain", "/small", "--h1"),
            "HTTP/1.1 with a route and a permission": ("ruled", "/small", "--h1"),
            "HTTP/2": ("multiplexed", "/small"),
            "gRPC": ("rpc", "/bench.Echo/Call", *grpc_options(self.source.host)),
        }

    def profiles(self) -> list[list[str]]:
        """For each agent, the profile of each thread since the previous call."""
        result = []
        for agent in self.agents:
            agent.host.run(["callgrind_control", "--dump", str(agent.daemon.pid)], timeout=120)
            paths = glob.glob(agent.host.path("counts.*"))
            result.append([Path(path).read_text() for path in paths])
            for path in paths:
                os.remove(path)
        return result

    def send(self, requests: int, service: str, path: str, *options: str) -> None:
        url = f"http://{self.source.dig(service + '.mesh')[0]}{path}"
        out = self.source.host.run(["h2load", f"--requests={requests}", *options, url], timeout=600)[1]
        expect(f"{requests} 2xx" in out, out)

    def profile(self, workload: str) -> list[str]:
        """The profiles of both proxy threads for REQUESTS requests."""
        self.send(200, *self.workloads[workload])  # opens the pooled connections
        self.profiles()
        self.send(REQUESTS, *self.workloads[workload])
        return [max(threads, key=total) for threads in self.profiles()]
