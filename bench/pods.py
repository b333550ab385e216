#!/usr/bin/env python3
"""The cost of Kubernetes pods: the memory of 50, the delay of a start, and CPU per request."""

import operator
import os
import re
import socket
import statistics
import sys
import time
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from cases import Case, get
from clients_test import APART
from comparison import CPU, Paths, Row, arguments, http1, measure, report
from harness import PYTHON, expect, run, wait_until
from kubernetes_site import Site, container, pod, service
from mesh import MeshHost
from table import print_table

PODS = 50
STARTS = 15
MIB_MAX = 25
DELAY_MAX = 0.5
CPU_RATIO_MAX = 1.15
BEACON_PORT = 9999
IDLE = container("trap exit TERM; sleep 86400 & wait", ports=[{"containerPort": 8080}])


def start_seconds(site: Any, namespace: str) -> list[float]:
    """From a pod's creation to the first connection from its container, which leaves the cluster."""
    times = []
    call = container(f"nc {site.server.host.address} {BEACON_PORT} </dev/null")
    with socket.create_server(("", BEACON_PORT)) as beacon:
        beacon.settimeout(60)
        for number in range(STARTS):
            site.apply(pod(f"{namespace}/start{number}", call, node=site.nodes[0], restartPolicy="Never"))
            began = time.monotonic()
            beacon.accept()[0].close()
            times.append(time.monotonic() - began)
            site.kubectl("-n", namespace, "delete", "pod", f"start{number}")
    return times


def memory_mib(node: Any) -> dict[str, float]:
    """Proportional set size and page tables of each daemon, and the whole kernel's unreclaimable memory."""
    def total(text: str, fields: str) -> float:
        return sum(map(int, re.findall(rf"^(?:{fields}):\s+(\d+)", text, re.MULTILINE))) / 1024

    use = {}
    for name in ("meshd", "meshd-netns", "meshd-watch"):
        process = Path(f"/proc/{node.pids(name)[0]}")
        use[name] = total((process / "smaps_rollup").read_text() + (process / "status").read_text(),
                          "Pss|VmPTE")
    use["kernel"] = total(Path("/proc/meminfo").read_text(), "SUnreclaim|Percpu|VmallocUsed")
    return use


def added_memory(site: Any) -> float:
    """The pods run before their namespace is labelled, so that the difference is the mesh's alone."""
    node, accounts = site.nodes[0], [f"app{number}" for number in range(PODS)]
    site.add_namespace("many", accounts, enabled=False)
    site.apply(*(pod(f"many/{name}", IDLE, account=name, node=node) for name in accounts))
    site.await_pods("many", "--all")
    time.sleep(10)
    before = memory_mib(node)
    site.kubectl("label", "namespace", "many", "mesh.enabled=true")
    target = wait_until("the last service",
                        lambda: site.server.dig(f"many--{accounts[-1]}.mesh") and site.server.dig("vm.mesh"),
                        60)[0]
    for name in accounts:
        run([*site.inside(f"many/{name}"), "curl", "-sSf", "--noproxy", "*", f"{target}:8080"], timeout=60)
    time.sleep(10)
    after = memory_mib(node)
    print_table(f"Memory with {PODS} pods", ["Part", "Before (MiB)", "After (MiB)", "Added (MiB)"],
                [[name, *(["", ""] if name == "kernel" else [f"{before[name]:.1f}", f"{after[name]:.1f}"]),
                  f"{after[name] - before[name]:.1f}"] for name in after])
    return sum(after.values()) - sum(before.values())


def serve_page(site: Any, name: str, inside: list[str]) -> None:
    """nginx returns 1 KiB on ports 8080 and 8081."""
    path = site.folder / f"nginx-{name}"
    path.write_text(
        f"daemon off; master_process off; pid {path}.pid; events {{}} http {{ access_log off; "
        f"keepalive_requests 100000000; server {{ listen 8080; listen 8081; return 200 {'x' * 1024}; }} }}")
    site.spawn([*inside, "nginx", "-e", "stderr", "-c", path], f"{path}.log")


def cpu_ratio(site: Any, build: str, seconds: float) -> float:
    """A pod calls a ClusterIP on another node, and a host calls a mesh name on another host."""
    caller = MeshHost(site.network.hosts[-1], site.programs)
    caller.enter(site.server)
    site.server.ctl("intentions", "allow", f"node/{caller.name}", "vm")
    app = {**IDLE, "ports": [{"containerPort": 8080}, {"containerPort": 8081}]}
    labels = {"labels": {"app": "web"}, "annotations": {"mesh.protocol": "8080=http"}}
    site.apply(pod("shop/web", app, labels, node=site.nodes[1]), pod("shop/client", IDLE, node=site.nodes[0]),
               service("shop/web", ports=[{"name": f"p{port}", "port": port} for port in (8080, 8081)]))
    site.await_pods("shop", "web", "client")
    serve_page(site, "pod", site.inside("shop/web"))
    inside = site.inside("shop/client")
    client = SimpleNamespace(path=caller.host.path,
                             run=lambda command, timeout: run([*inside, *command], timeout))
    agents = [
        SimpleNamespace(pid=node.pids(name)[0]) for node in site.nodes
        for name in ("meshd", "meshd-netns", "meshd-watch")]
    cluster_ip = site.get("service", "shop/web")["spec"]["clusterIP"]
    wait_until("the VM's service", lambda: not caller.curl("vm.mesh:8080", check=False)[0], 60)
    address = caller.dig("vm.mesh")[0]
    wait_until(
        "the pod's service",
        lambda: not run([*inside, "curl", "-sf", "--noproxy", "*", f"{cluster_ip}:8080"], check=False)[0], 60)
    rows = [Row(name, Paths(Case("Pods", cluster_ip, port, agents, client),
                            [Case("Hosts", address, port, [caller.daemon, site.server.daemon], caller.host)]),
                http1(build, get("/"), 16, 0.3), CPU) for name, port in (("HTTP/1.1", 8080), ("TCP", 8081))]
    report(rows, measure(rows, seconds / 2), "Hosts")
    # kube-proxy makes a node track all its connections, including those between agents.
    rules = site.folder / "kube-proxy.nft"
    rules.write_text(site.nodes[0].host.run(["nft", "list", "table", "ip", "kube-proxy"])[1])
    for host in (caller.host, site.server.host):
        host.run(["nft", "--file", str(rules)])
    print("\nWith kube-proxy's rules on the hosts too:")
    results = measure(rows, seconds / 2)
    report(rows, results, "Hosts")
    costs = [[row.values(results, case) for case in row.proxied()] for row in rows]
    return float(max(statistics.median(map(operator.truediv, pods, hosts)) for pods, hosts in costs))


def main() -> None:
    options = arguments(__doc__, 50)
    with Site(os.path.abspath(options.build), 2, spare_hosts=1) as site:
        site.server.add_service_file(
            "vm", "services: [{name: vm, ports: [{port: 8080, protocol: http}, {name: tcp, port: 8081}]}]")
        site.start_all()
        site.server.ctl("intentions", "allow", "*", "*")
        serve_page(site, "vm", [])
        site.add_namespace("plain", enabled=False)
        site.add_namespace("shop")
        starts = {"Without the mesh": start_seconds(site, "plain")}
        site.install_mesh()
        starts |= {
            "Outside the mesh": start_seconds(site, "plain"), "In the mesh": start_seconds(site, "shop")}
        medians = [statistics.median(times) for times in starts.values()]
        print_table(f"Time to start a pod, of {STARTS} each", ["Pod", "Median (s)", "Longest (s)"],
                    [[name, f"{median:.2f}", f"{max(times):.2f}"]
                     for (name, times), median in zip(starts.items(), medians)])
        ratio = cpu_ratio(site, site.build, options.seconds)
        memory = added_memory(site)
    delay = max(medians) - medians[0]
    print(f"{PODS} pods add {memory:.1f} MiB; a start takes {delay:.2f} s longer; CPU ratio: {ratio:.2f}")
    expect(memory <= MIB_MAX and delay <= DELAY_MAX and ratio <= CPU_RATIO_MAX,
           f"the limits are {MIB_MAX} MiB, {DELAY_MAX} s and {CPU_RATIO_MAX}")


if __name__ == "__main__":
    if sys.argv[1:2] != ["--inside"]:  # as in scripts/clients, nothing outlives this PID namespace
        os.execvp(APART[0], [*APART, PYTHON, "-B", __file__, "--inside", *sys.argv[1:]])
    del sys.argv[1]
    main()
