"""Cases of discovery.py: how many requests a plain agent answers, and whose CPU they cost."""

import json
import re

from cases import run_load, with_body
from discovery_figures import Figure
from discovery_sites import DNS_PORT, HTTP_PORT
from harness import expect, wait_until

INSTANCES = 5
CLIENTS = 16


def instance(node, service):
    """For catalog/register: on the node of that number, with a check that passes."""
    return {"Node": f"node-{node}", "Address": f"10.80.{node // 250}.{1 + node % 250}",
            "Service": {"ID": service, "Service": service, "Port": 8080, "Tags": ["v1"]},
            "Check": {"CheckID": f"service:{service}", "Name": "alive", "Status": "passing", "ServiceID": service}}


def register_web(site):
    for node in range(INSTANCES):
        site.server.put("/v1/catalog/register", instance(node, "web"))
    for agent in (site.a, site.b):
        wait_until("all instances", lambda at=agent: len(at.json("/v1/health/service/web?passing")) == INSTANCES, 20)


def measured(site, agent, name, load, rate_aim="", cpu_aim=""):
    """load() returns how many requests were answered, and in how many seconds."""
    before = agent.cpu(), site.server.cpu()
    requests, seconds = load()
    expect(requests > 0, f"{name}: nothing was answered")
    return [Figure(f"{name}: a second", requests / seconds, rate_aim),
            Figure(f"{name}: CPU us each, agent", 1e6 * (agent.cpu() - before[0]) / requests, cpu_aim),
            Figure(f"{name}: CPU us each, server", 1e6 * (site.server.cpu() - before[1]) / requests)]


def dnsperf(agent, seconds):
    path = agent.host.path("questions")
    with open(path, "w") as out:
        out.write("web.service.mesh A\n" * 1000)
    expect(agent.addresses("web") > 0, "web has no address")
    _, out, _ = agent.host.run(["dnsperf", "-s", "127.0.0.1", "-p", str(DNS_PORT), "-d", path, "-c", str(CLIENTS), "-q", "64", "-t", "1",
                                "-l", str(seconds)], timeout=seconds + 30)
    codes = dict(re.findall(r"([A-Z]+) (\d+) \(", re.search(r"Response codes:(.*)", out).group(1)))
    expect(list(codes) == ["NOERROR"], f"DNS answered {codes}")
    return int(codes["NOERROR"]), float(re.search(r"Run time \(s\):\s+(\S+)", out).group(1))


def wrk(agent, path, seconds):
    """Consul sends long answers in chunks, which bench/load does not read."""
    _, out, _ = agent.host.run(["wrk", "--threads", "1", "--connections", str(CLIENTS), "--duration", f"{seconds}s",
                                f"http://{agent.address}{path}"], timeout=seconds + 30)
    expect("Non-2xx" not in out and "Socket errors" not in out, f"requests for {path} failed:\n{out}")
    requests = int(re.search(r"(\d+) requests in", out).group(1))
    return requests, requests and requests / float(re.search(r"Requests/sec:\s+(\S+)", out).group(1))


def dns(site, options):
    register_web(site)
    return [*measured(site, site.b, f"DNS A, {INSTANCES} instances", lambda: dnsperf(site.b, options.seconds), ">= 150,000", "<= 8"),
            *measured(site, site.a, "DNS A, Consul with use_cache", lambda: dnsperf(site.a, options.seconds))]


def health(site, options):
    register_web(site)
    path = "/v1/health/service/web?passing"
    return [*measured(site, site.b, "GET health/service?passing", lambda: wrk(site.b, path, options.seconds), ">= 60,000", "<= 15"),
            *measured(site, site.b, "GET health/service?passing&cached", lambda: wrk(site.b, f"{path}&cached", options.seconds))]


def kv(site, options):
    site.b.put("/v1/kv/bench", b"v" * 100)
    return measured(site, site.b, "KV GET", lambda: wrk(site.b, "/v1/kv/bench", options.seconds), ">= 60,000")


def registrations(site, options):
    """Each is a new node with an instance of one service, and is answered when the server has it on its disk."""
    request = with_body("PUT", "/v1/catalog/register", json.dumps({**instance(0, "web"), "Node": "node-{number}"}))

    def load():
        found = run_load(options.load_build or options.build, site.b.host, "127.0.0.1", HTTP_PORT, request,
                         "--connections", CLIENTS, "--seconds", options.seconds)
        expect(found["failures"] == 0, f"{found['failures']} registrations failed")
        return found["requests"], found["seconds"]

    return measured(site, site.b, f"registrations, {CLIENTS} clients", load, ">= 5,000")
