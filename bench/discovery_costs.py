"""Cases of discovery.py: what a site costs while it runs, in memory, traffic and CPU."""

import http.client
import json
import threading
import time
from multiprocessing.pool import ThreadPool

from discovery_figures import Figure
from discovery_rates import CLIENTS, instance
from discovery_sites import GOSSIP_PORT, RPC_PORT, put
from harness import expect, wait_until
from peers import Nginx

WATCHED = 10
INSTANCES_OF_NODE = 5
SERVICES = 100
CHECK_SECONDS = 10
CHANGES_PER_SECOND = 100
CHURN_CLIENTS = 10    # each waits for its answer, and so for a disk
CHURN_INSTANCES = 10  # of one client, that live at a time
CHURN_SAMPLES = 12


class Watcher:
    """Follows a service by blocking queries until one fails."""

    def __init__(self, agent, service):
        self.answers = 0
        self.instances = 0
        self.thread = threading.Thread(target=self.follow, args=(agent.connection(timeout=None), service), daemon=True)
        self.thread.start()

    def follow(self, connection, service):
        index = 0
        try:
            while True:
                connection.request("GET", f"/v1/health/service/{service}?index={index}&wait=5m")
                answer = connection.getresponse()
                if answer.status != 200:
                    return
                index, self.instances = answer.headers["X-Consul-Index"], len(json.loads(answer.read()))
                self.answers += 1
        except (OSError, http.client.HTTPException):
            return


def watch_services(agent):
    return [Watcher(agent, f"web-{n}") for n in range(WATCHED)]


def expect_watching(watchers):
    expect(all(watcher.answers and watcher.thread.is_alive() for watcher in watchers), "a watcher was not served to the end")


def put_all(agent, path, bodies):
    def some(part):
        connection = agent.connection(60)
        for body in bodies[part::CLIENTS]:
            put(connection, path, body)
        connection.close()
    with ThreadPool(CLIENTS) as pool:
        pool.map(some, range(CLIENTS))


def memory(site, options):
    """Each instance has a check. The agent watches while they come."""
    watchers = watch_services(site.b)
    bodies = [instance(n // INSTANCES_OF_NODE, f"web-{n % SERVICES}") for n in range(options.instances)]
    put_all(site.server, "/v1/catalog/register", bodies)
    watched = sum(n % SERVICES < WATCHED for n in range(options.instances))
    wait_until("the watchers see all", lambda: sum(watcher.instances for watcher in watchers) == watched, 30)
    time.sleep(options.window / 3)
    expect_watching(watchers)
    name = f"{options.instances:,} instances on {options.instances // INSTANCES_OF_NODE:,} nodes: RSS MiB"
    return [Figure(f"{name}, server", site.server.daemon.memory_mib(), "< 70"),
            Figure(f"{name}, agent with {WATCHED} watched services", site.b.daemon.memory_mib(), "< 20")]


def count_traffic(host):
    """From now on: whole IP packets, both ways, by the port at either end."""
    rules = " ".join(f"meta l4proto {{ tcp, udp }} th {end} {port} counter name port{port} accept;" for port in (RPC_PORT, GOSSIP_PORT) for end in ("sport", "dport"))
    chains = " ".join(f"chain {hook} {{ type filter hook {hook} priority 0; {rules} }};" for hook in ("input", "output"))
    host.run(["nft", f"table inet counted {{ counter port{RPC_PORT} {{ }}; counter port{GOSSIP_PORT} {{ }}; {chains} }}"])


def traffic(host):
    """Bytes so far, by port."""
    listed = json.loads(host.run(["nft", "--json", "list", "counters"])[1])["nftables"]
    return {int(entry["counter"]["name"].removeprefix("port")): entry["counter"]["bytes"] for entry in listed if "counter" in entry}


def idle(site, options):
    """An agent with services of its own, all watched, while nothing changes."""
    put_all(site.b, "/v1/agent/service/register", [{"Name": f"web-{n}", "Port": 8000 + n} for n in range(WATCHED)])
    watchers = watch_services(site.b)
    wait_until("the watchers see all", lambda: all(watcher.instances for watcher in watchers), 30)
    time.sleep(options.window / 6)
    count_traffic(site.b.host)
    time.sleep(2 * options.window)
    counted = {port: total / (2 * options.window) for port, total in traffic(site.b.host).items()}
    expect_watching(watchers)
    name = "idle agent: B/s, both ways, with IP headers"
    return [Figure(f"{name}, anti-entropy and watches", counted[RPC_PORT], "< 200"), Figure(f"{name}, gossip", counted[GOSSIP_PORT])]


def passing(agent):
    return sum(check["Status"] == "passing" for check in agent.json("/v1/agent/checks").values())


def checks(site, options):
    """HTTP checks on one agent, TCP checks on the other, each of a service of its own, at an nginx of that host."""
    kinds = {"HTTP": (site.a, "http://127.0.0.1:8080/small"), "TCP": (site.b, "127.0.0.1:8080")}
    for kind, (agent, target) in kinds.items():
        Nginx(agent.host, 8080, {"small": 2})
        check = {kind: target, "Interval": f"{CHECK_SECONDS}s"}
        put_all(agent, "/v1/agent/service/register", [{"Name": f"{kind.lower()}-{n}", "Port": 8080, "Check": check} for n in range(options.checks)])
    wait_until("all checks pass", lambda: passing(site.a) == passing(site.b) == options.checks, 120, pause=1)
    time.sleep(options.window / 5)  # the first results reach the catalog and the disk
    before = {kind: agent.cpu() for kind, (agent, _) in kinds.items()}
    time.sleep(options.window)
    figures = [Figure(f"{options.checks:,} {kind} checks at {CHECK_SECONDS} s: % of a CPU", 100 * (agent.cpu() - before[kind]) / options.window, "< 2")
               for kind, (agent, _) in kinds.items()]
    expect(passing(site.a) == passing(site.b) == options.checks, "checks failed meanwhile")
    return figures


def changes(client):
    """Without end, as path and body: an instance comes under an id that was never used, fails, passes; the oldest goes."""
    number = 0
    while True:
        own = f"instance-{client}-{number}"
        yield "/v1/agent/service/register", {"ID": own, "Name": f"web-{(client + number) % WATCHED}", "Port": 80, "Check": {"TTL": "1h", "Status": "passing"}}
        yield f"/v1/agent/check/fail/service:instance-{client}-{max(number - CHURN_INSTANCES // 3, 0)}", None
        yield f"/v1/agent/check/pass/service:instance-{client}-{max(number - CHURN_INSTANCES // 2, 0)}", None
        if number >= CHURN_INSTANCES:
            yield f"/v1/agent/service/deregister/instance-{client}-{number - CHURN_INSTANCES}", None
        number += 1


def change_for(connection, source, seconds):
    """One client's part. Returns how many were made."""
    began, made = time.monotonic(), 0
    while time.monotonic() < began + seconds:
        put(connection, *next(source))
        made += 1
        time.sleep(max(0, began + made * CHURN_CLIENTS / CHANGES_PER_SECOND - time.monotonic()))
    return made


def churn(site, options):
    """Changes on agent a, watched on agent b."""
    agents = {"server": site.server, "changing agent": site.a, "watching agent": site.b}
    watchers, clients = watch_services(site.b), [(site.a.connection(), changes(client)) for client in range(CHURN_CLIENTS)]
    began, step, made, samples = time.monotonic(), options.minutes / CHURN_SAMPLES, 0, []
    for _ in range(CHURN_SAMPLES):
        with ThreadPool(CHURN_CLIENTS) as pool:
            made += sum(pool.map(lambda client: change_for(*client, 60 * step), clients))
        samples.append({who: agent.daemon.memory_mib() for who, agent in agents.items()})
        print(f"{site.name}, minute {step * len(samples):.3g}:", ", ".join(f"{who} {mib:.1f} MiB" for who, mib in samples[-1].items()), flush=True)
    expect_watching(watchers)
    figures = [Figure("churn: changes a second", made / (time.monotonic() - began), ">= 95")]
    for who in agents:
        figures += [Figure(f"churn: RSS MiB, {who}, minute {step * n:.3g}", samples[n - 1][who]) for n in range(2, CHURN_SAMPLES + 1, 2)]
        figures.append(Figure(f"churn: MiB grown in the second half, {who}", samples[-1][who] - samples[CHURN_SAMPLES // 2 - 1][who], "< 1"))
    return figures
