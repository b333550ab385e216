"""Cases of discovery.py: how long a change on one host takes to show on another. Times count from before the change is asked for."""

import contextlib
import http.client
import json
import select
import sys
import time

from discovery_figures import Figure, at_share
from discovery_rates import instance
from discovery_sites import ECHO_PORT, HTTP_PORT, UPSTREAM_PORT, WEB_USER, answer_of, connect, put, sockets_of
from harness import expect, wait_until
from mesh import ECHO

LOOK_PAUSE = 0.0002
REST_SECONDS = 0.02      # between rounds: each change meets a site at rest
OPEN_SECONDS_MAX = 3     # a connection that lasts so long after its denial counts as never ended
DENIAL = {"SourceName": "web", "DestinationName": "db", "SourceType": "consul", "Action": "deny"}


def percentiles(name, seconds, aims):
    return [Figure(f"{name}: ms, p{share}", 1000 * at_share(seconds, share / 100), aim) for share, aim in zip((50, 99), aims)]


def time_until(what, probe, connection, method, path, body):
    """Seconds until the probe holds, whether the request is answered by then or not; and the answer."""
    time.sleep(REST_SECONDS)
    began = time.monotonic()
    connection.request(method, path, body=json.dumps(body).encode())
    wait_until(what, probe, 30, LOOK_PAUSE)
    return time.monotonic() - began, answer_of(connection, path)


def propagation(site, options):
    connection = site.a.connection()

    def once(name):
        took, _ = time_until(f"{name} in DNS", lambda: site.b.addresses(name), connection, "PUT", "/v1/agent/service/register", {"Name": name, "Port": 80})
        put(connection, f"/v1/agent/service/deregister/{name}")
        return took

    return percentiles("register on A until DNS on B shows it", [once(f"web-{n}") for n in range(options.rounds)], ("< 5", "< 20"))


def kill(site, options):
    for host in (site.a, site.b):  # the last instance would get a grace
        host.put("/v1/agent/service/register", {"Name": "web", "Port": 80})

    def once():
        wait_until("web in DNS", lambda: site.b.addresses("web") == 2, 60)
        time.sleep(2)  # the rumor of its return has ended
        began = time.monotonic()
        site.a.daemon.process.kill()
        wait_until("the instance is gone from DNS", lambda: site.b.addresses("web") == 1, 60)
        took = time.monotonic() - began
        site.a.start()
        return took

    seconds = [once() for _ in range(options.kills)]
    name = "SIGKILL of an agent until gone from DNS elsewhere: s"
    return [Figure(f"{name}, p50", at_share(seconds, 0.5), "< 2"), Figure(f"{name}, max", max(seconds), "< 4")]


def echoes(connection):
    try:
        connection.sendall(b"x")
        return connection.recv(1) == b"x"
    except ConnectionError:
        return False


def gets_through(site):
    try:
        with connect(site.b.host, UPSTREAM_PORT, user=WEB_USER) as connection:
            return echoes(connection)
    except ConnectionError:
        return False


def allow_again(site, api, denial):
    put(api, f"/v1/connect/intentions/{json.loads(denial)['ID']}", method="DELETE")
    wait_until("web reaches db again", lambda: gets_through(site), 30)


def until_refused(site, api):
    took, denial = time_until("a refusal", lambda: not gets_through(site), api, "POST", "/v1/connect/intentions", DENIAL)
    allow_again(site, api, denial)
    return took


def until_ended(site, api):
    with connect(site.b.host, UPSTREAM_PORT, user=WEB_USER) as held:
        expect(echoes(held), "the connection that is to end was never open")
        began = time.monotonic()
        api.request("POST", "/v1/connect/intentions", body=json.dumps(DENIAL).encode())
        ended = select.select([held], [], [], OPEN_SECONDS_MAX)[0]
        took = time.monotonic() - began if ended else float("inf")
    allow_again(site, api, answer_of(api, "the denial"))
    return took


def intention(site, options):
    site.a.host.start([sys.executable, "-c", ECHO, "127.0.0.1", str(ECHO_PORT)], "db")
    site.connect_web_to_db()
    wait_until("web reaches db", lambda: gets_through(site), 60, pause=0.1)
    api = site.server.connection()
    refused = [until_refused(site, api) for _ in range(options.rounds)]
    return [*percentiles("intention denied until a new connection is refused", refused, ("< 5", "< 20")),
            Figure("intention denied until an open connection ends: ms", 1000 * until_ended(site, api), "< 1,000")]


def cpu_of(agents):
    return sum(agent.cpu() for agent in agents)


def anonymous_bytes(agents):
    return 2**20 * sum(agent.daemon.memory_mib("RssAnon") for agent in agents)


def wait_for_rest(agents):
    """Until they have worked off what they were sent: Consul does not tell how many requests wait."""
    def rest():
        before = cpu_of(agents)
        time.sleep(1)
        return cpu_of(agents) - before < 0.05
    wait_until("the daemons rest", rest, 120)


def park(stack, agent, count):
    """So many connections, each with a blocking query; the stack closes them."""
    index = agent.call("GET", "/v1/health/service/web")[1]["x-consul-index"]
    parked = [stack.enter_context(watcher) for watcher in sockets_of(agent.host, count)]
    for watcher in parked:
        watcher.settimeout(30)
        watcher.connect(("127.0.0.1", HTTP_PORT))
        watcher.sendall(f"GET /v1/health/service/web?index={index}&wait=10m HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n".encode())
    return parked


def wake(site, parked):
    """Seconds from the change until each answer has begun; they are read when the clock is stopped."""
    with select.epoll() as poll:
        for watcher in parked:
            poll.register(watcher, select.EPOLLIN | select.EPOLLONESHOT)
        expect(not poll.poll(0), "watchers were answered or refused before the change")
        began, left = time.monotonic(), len(parked)
        site.server.put("/v1/catalog/register", instance(1, "web"))
        while left:
            ready = poll.poll(60)
            expect(ready, f"{left} watchers were not answered")
            left -= len(ready)
        return time.monotonic() - began


def expect_instances(watcher, count):
    answer = http.client.HTTPResponse(watcher)
    answer.begin()
    body = answer.read()
    expect(answer.status == 200 and len(json.loads(body)) == count, f"a watcher was told {answer.status}: {body[:200]!r}")


def watchers(site, options):
    """At agent b, and at a those that are more than one client may have of an agent. The change is a second instance."""
    at_b = min(options.watchers, options.watchers_per_agent)
    shares = {agent: count for agent, count in ((site.b, at_b), (site.a, options.watchers - at_b)) if count}
    everyone, groups = [*shares, site.server], (shares, [site.server])
    site.server.put("/v1/catalog/register", instance(0, "web"))
    wait_until("web at the agents", lambda: all(agent.json("/v1/health/service/web") for agent in shares), 20)
    wait_for_rest(everyone)
    empty = [anonymous_bytes(group) for group in groups]
    with contextlib.ExitStack() as stack:
        parked = [watcher for agent, count in shares.items() for watcher in park(stack, agent, count)]
        wait_for_rest(everyone)
        each = [(anonymous_bytes(group) - before) / len(parked) for group, before in zip(groups, empty)]
        cpu = cpu_of(everyone)
        took = wake(site, parked)
        cpu = cpu_of(everyone) - cpu
        for watcher in parked:
            expect_instances(watcher, 2)
    name = f"{' + '.join(f'{count:,}' for count in shares.values())} watchers of one service"
    return [Figure(f"{name}: s until all are answered", took, "< 0.5"), Figure(f"{name}: CPU s for it, agents and server", cpu, "< 1"),
            Figure(f"{name}: bytes for each, agent", each[0], "< 8,192"), Figure(f"{name}: bytes for each, server", each[1])]
