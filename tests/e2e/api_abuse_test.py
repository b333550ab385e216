#!/usr/bin/env python3
"""Clients that abuse HTTP API and DNS of a real daemon: it lives, refuses as docs/reference/limits.md says, and serves another client throughout.

    api_abuse_test.py BUILD-FOLDER [--full]

Needs root: a client is a user of the host, so the abusers' sockets are given to other users (numbers; none is made). Memory and the
other client's times are printed. --full: 20,000 connections against the default limits, a million names, the waits of 60 s and more,
and bounds on memory; some ten minutes.
"""

import argparse
import collections
import contextlib
import http.client
import itertools
import json
import multiprocessing
import os
import re
import resource
import select
import signal
import socket
import struct
import sys
import tempfile
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from deadlines import Fixed  # noqa: E402
from harness import DevDaemon, Failed, Steps, expect, wait_until  # noqa: E402
from mesh import Programs  # noqa: E402

USERS = (4001, 4002, 4003, 4004)
PATIENCE = 30.0
SUSTAINED_SECONDS = 10  # with --full, a shorter abuse is repeated: a p99 needs many visits
MIB = 1 << 20
IP_BIND_ADDRESS_NO_PORT = 24  # the port is chosen at connect, not at bind
TCP_REPAIR = 19  # a socket in this mode closes without a word
NOERROR, NXDOMAIN = 0, 3

# Of docs/reference/limits.md.
CONNECTIONS_MAX = 20_000
BODY_BYTES_MAX = MIB
HELD_MIB_MAX = 128
JSON_DEPTH_MAX = 64
JSON_VALUES_MAX = 16_384
HEAD_SECONDS, BODY_SECONDS, IDLE_SECONDS = 10, 60, 75

GROWTH_MIB_MAX = HELD_MIB_MAX + 64  # above the daemon at rest: what it may hold for clients, and their connections
NAMES_GROWTH_MIB_MAX = 8            # after the first tenth of the names; 10 bytes kept of each are more

Sizes = collections.namedtuple("Sizes", "per_client idle slow large names")
SMALL = Sizes(per_client=100, idle=440, slow=200, large=8, names=500)
FULL = Sizes(per_client=CONNECTIONS_MAX, idle=20_000, slow=4_000, large=400, names=1_000_000)


def endpoint(address):
    host, port = address.rsplit(":", 1)
    return host, int(port)


def head(method, path, *headers):
    return "".join(f"{line}\r\n" for line in (f"{method} {path} HTTP/1.1", "Host: 127.0.0.1", *headers, "")).encode()


def offer(connection, data):
    """The daemon may have refused already; its answer tells."""
    with contextlib.suppress(ConnectionError):
        connection.sendall(data)


def status_of(connection):
    answer = http.client.HTTPResponse(connection)
    try:
        answer.begin()
        answer.read()
    except (OSError, http.client.HTTPException) as failure:
        raise Failed(f"no answer: {failure!r}") from failure
    return answer.status


def expect_statuses(connections, *allowed):
    """Each of these comes, and no other. Returns how often."""
    counts = collections.Counter(map(status_of, connections))
    expect(set(counts) == set(allowed), f"expected {allowed}, got {dict(counts)}")
    return counts


def is_closed(connection):
    try:
        return connection.recv(1) == b""
    except ConnectionResetError:
        return True


def silent(connections):
    """Those that were neither answered nor closed."""
    poll = select.poll()
    for connection in connections:
        poll.register(connection, select.POLLIN)
    ready = {descriptor for descriptor, _ in poll.poll(0)}
    return [connection for connection in connections if connection.fileno() not in ready]


def trickle(connections, seconds):
    """A byte a second on each until all are answered, which must be at that limit and no sooner."""
    began = time.monotonic()
    while waiting := silent(connections):
        passed = time.monotonic() - began
        expect(len(waiting) == len(connections) or passed > seconds / 2, f"answered after {passed:.1f} s, the limit is {seconds} s")
        expect(passed < seconds + PATIENCE, f"{len(waiting)} still wait after {passed:.0f} s, the limit is {seconds} s")
        for connection in waiting:
            offer(connection, b" ")
        time.sleep(1)
    expect(time.monotonic() - began > seconds / 2, f"all were answered long before the limit of {seconds} s")


class Resolver:
    def __init__(self, dev):
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.settimeout(PATIENCE)
        self.socket.connect(endpoint(dev.dns_address))

    def codes(self, services):
        """Asks for all at once; they must be few enough for the kernel's buffers."""
        for service in services:
            name = b"".join(bytes([len(label)]) + label.encode() for label in (service, "service", "mesh", ""))
            self.socket.send(struct.pack("!6H", 1, 0x0100, 1, 0, 0, 0) + name + struct.pack("!2H", 1, 1))
        return {self.socket.recv(4096)[3] & 15 for _ in services}


def visit(dev, resolver):
    """What the other client does, on a new connection. Returns the seconds of HTTP and of DNS."""
    began = time.monotonic()
    status, _, body = dev.http.call("GET", "/v1/health/service/web", timeout=PATIENCE)
    expect(status == 200 and len(json.loads(body)) == 1, f"the other client was told {status}: {body[:200]!r}")
    between = time.monotonic()
    expect(resolver.codes(["web"]) == {NOERROR}, "the other client's name was not found")
    return between - began, time.monotonic() - between


class Bystander:
    """The other client, a process of its own: else its times would be those of our interpreter."""

    def __init__(self, dev):
        self.pipe, theirs = multiprocessing.Pipe()
        self.process = multiprocessing.get_context("fork").Process(target=self.work, args=(dev, theirs), daemon=True)
        self.process.start()
        theirs.close()

    @staticmethod
    def work(dev, pipe):
        resolver, times = Resolver(dev), []
        try:
            while not (times and pipe.poll(0.005)):
                times.append(visit(dev, resolver))
            pipe.send(times)
        except (Failed, OSError, http.client.HTTPException) as failure:
            pipe.send(f"after {len(times)} visits of the other client: {failure!r}")

    def stop(self):
        """The times of its visits, or the text of its failure."""
        with contextlib.suppress(BrokenPipeError):
            self.pipe.send("stop")
        result = self.pipe.recv()
        self.process.join()
        return result


def p99_and_worst(seconds):
    return f"{1000 * sorted(seconds)[int(0.99 * len(seconds))]:.1f} ms (worst {1000 * max(seconds):.1f})"


class Abuse:
    def __init__(self, dev, full):
        self.dev, self.full = dev, full
        self.sizes = FULL if full else SMALL
        self.resolver = Resolver(dev)
        self.opened = []
        self.numbers = itertools.count(81)
        dev.http.put("/v1/agent/service/register", {"Name": "web", "Port": 80})
        wait_until("web in DNS", lambda: self.resolver.codes(["web"]) == {NOERROR}, PATIENCE)
        self.rest_mib = dev.memory_mib()

    def steps(self):
        return [self.names_by_dns, self.names_by_blocking_queries, self.idle_connections, self.slow_headers, self.slow_bodies,
                self.unfinished_large_bodies, self.half_open, self.abandoned_watches_of_keys, self.bodies_of_ten_megabytes, self.deep_json, self.wide_json]

    def observed(self, step):
        """Runs it beside the other client; afterwards nothing of it may be left."""
        with open(f"/proc/{self.dev.pid}/clear_refs", "w") as peak:
            peak.write("5")
        bystander = Bystander(self.dev)
        try:
            began = time.monotonic()
            outcome = step()
            while self.full and time.monotonic() - began < SUSTAINED_SECONDS:
                self.close_all()
                self.wait_until_forgotten()
                outcome = step()
            visit(self.dev, self.resolver)  # for sure while the abusers still hold on
        finally:
            times = bystander.stop()
            self.close_all()
        expect(isinstance(times, list), times)
        self.wait_until_forgotten()
        peak = self.dev.memory_mib("VmHWM")
        expect(not self.full or peak < self.rest_mib + GROWTH_MIB_MAX, f"{peak:.0f} MiB, at rest it had {self.rest_mib:.0f}")
        by_http, by_dns = zip(*times)
        return (f"{outcome}; RSS {peak:.0f} MiB at most, then {self.dev.memory_mib():.0f}; "
                f"the other client's p99 of {len(times)}: HTTP {p99_and_worst(by_http)}, DNS {p99_and_worst(by_dns)}")

    # ---- helpers ----

    def connect(self, user, data=b""):
        connection = socket.socket()
        self.opened.append(connection)
        os.fchown(connection.fileno(), user, -1)
        connection.settimeout(PATIENCE)
        # Not the other client's address: its connect would take 10 ms where it draws the port of one that has vanished.
        connection.setsockopt(socket.IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, 1)
        connection.bind(("127.0.0.2", 0))
        connection.connect(endpoint(self.dev.http_address))
        offer(connection, data)
        return connection

    def crowd(self, count, data):
        return [self.connect(USERS[n % len(USERS)], data) for n in range(count)]

    def close_all(self):
        while self.opened:
            self.opened.pop().close()

    def metric(self, name):
        page = self.dev.http.call("GET", "/metrics")[2].decode()
        found = re.search(rf"^meshd_http_{name} (\S+)$", page, re.MULTILINE)
        expect(found, f"no metric meshd_http_{name}")
        return float(found.group(1))

    def wait_for_metric(self, name, holds, seconds=PATIENCE):
        wait_until(f"the expected meshd_http_{name} (it began at {self.metric(name):g})", lambda: holds(self.metric(name)), seconds, pause=0.05)

    def wait_until_forgotten(self, seconds=PATIENCE):
        """Our own request counts, and so may the other client's."""
        self.wait_for_metric("connections", lambda count: count <= 2, seconds)
        self.wait_for_metric("waiting_reads", lambda count: count == 0)
        self.wait_for_metric("held_bytes", lambda count: count < 4096)

    def index_of(self, path):
        return self.dev.http.call("GET", path)[1]["x-consul-index"]

    def many_names(self, ask, batch):
        """ask: gets so many names at a time that were never asked for."""
        warm = None
        for first in range(0, self.sizes.names, batch):
            ask([f"name-{n}" for n in range(first, first + batch)])
            if warm is None and first >= self.sizes.names // 10:
                warm = self.dev.memory_mib()
        grown = self.dev.memory_mib() - warm
        expect(not self.full or grown < NAMES_GROWTH_MIB_MAX, f"{grown:.1f} MiB more after the first tenth of the names")
        return f"{self.sizes.names:,} names, {grown:+.1f} MiB after the first tenth"

    def idle_of(self, user, count):
        """Those that are kept after one request."""
        kept = []
        for _ in range(count):
            connection = self.connect(user, head("GET", "/v1/status/leader"))
            status = status_of(connection)
            if status == 200:
                kept.append(connection)
                continue
            expect(status == 429 and is_closed(connection), f"connection {len(kept) + 1} of uid {user}: {status}, expected 429 and its end")
            connection.close()
        return kept

    # ---- steps ----

    def names_by_dns(self):
        def ask(names):
            codes = self.resolver.codes(names)
            expect(codes == {NXDOMAIN}, f"{names[0]} and further ones gave the codes {codes}")
        return self.many_names(ask, 50)

    def names_by_blocking_queries(self):
        connections = self.crowd(100, b"")
        kinds = [(path, self.index_of(f"{path}none"), status) for path, status in (("/v1/health/service/", 200), ("/v1/kv/", 404))]

        def ask(names):
            for path, index, status in kinds:
                for connection, name in zip(connections, names):
                    connection.sendall(head("GET", f"{path}{name}?index={index}&wait=5ms"))
                expect_statuses(connections, status)
        return self.many_names(ask, len(connections)) + ", each as a service and as a key"

    def idle_connections(self):
        kept, shares = [], []
        for user in USERS:
            tried = self.sizes.idle // len(USERS)
            share = min(tried, self.sizes.per_client, (CONNECTIONS_MAX + 1 - len(kept)) // 2)
            own = self.idle_of(user, tried)
            expect(share - 2 <= len(own) <= share, f"uid {user} has {len(own)} connections, its share is {share}")  # the other client has some
            kept += own
            shares.append(len(own))
        expect(len(silent(kept)) == len(kept), "idle connections were closed before their time")
        wait_until("the log names an offender", lambda: any(f"uid {user}" in self.dev.log_text() for user in USERS), 30)
        if self.full:
            wait_until("idle connections are closed", lambda: not silent(kept), Fixed(IDLE_SECONDS + PATIENCE), pause=1)
        return f"of {self.sizes.idle:,} four users keep {shares}, the rest got 429"

    def slow_headers(self):
        connections = self.crowd(self.sizes.slow, b"GET /v1/status/leader HTTP/1.1\r\nHost: 127.0.0.1\r\nX-Slow: x")
        trickle(connections, HEAD_SECONDS)
        expect_statuses(connections, 408)
        return f"{len(connections):,} got 408"

    def slow_bodies(self):
        body = json.dumps({"Name": "slow"}).encode().rjust(1000)
        connections = self.crowd(self.sizes.slow, head("PUT", "/v1/agent/service/register", f"Content-Length: {len(body)}") + body[:1])
        patient = connections.pop()
        for byte in body[1:]:
            patient.sendall(bytes([byte]))
        expect_statuses([patient], 200)
        expect(len(silent(connections)) == len(connections), "bodies were given up before their time")
        if not self.full:
            return f"{len(connections):,} wait, one that ends is taken"
        trickle(connections, BODY_SECONDS)
        expect_statuses(connections, 408)
        return f"{len(connections):,} got 408, one that ends is taken"

    def unfinished_large_bodies(self):
        """One client may hold half of HELD_MIB_MAX."""
        request = head("PUT", "/v1/agent/service/register", f"Content-Length: {BODY_BYTES_MAX}") + b" " * (BODY_BYTES_MAX - 1)
        connections = [self.connect(USERS[0], request) for _ in range(self.sizes.large + HELD_MIB_MAX * 5 // 8)]
        wait_until("the client's share is kept to", lambda: len(silent(connections)) <= HELD_MIB_MAX // 2, PATIENCE)
        held = silent(connections)
        expect(held, "all were refused")
        counts = expect_statuses([connection for connection in connections if connection not in held], 429)
        return f"{len(held)} of 1 MiB are held, {counts[429]} got 429"

    def half_open(self):
        """Watchers that close their sending side, or reset, or vanish as behind a cut cable."""
        path = "/v1/health/service/web"
        request = head("GET", f"{path}?index={self.index_of(path)}&wait=10m")
        connections = self.crowd(self.sizes.slow, request)
        self.wait_for_metric("waiting_reads", lambda count: count == len(connections))
        closing, resetting, vanishing = (connections[n::3] for n in range(3))
        for connection in closing:
            connection.shutdown(socket.SHUT_WR)
        for connection in resetting:
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            connection.close()
        for connection in vanishing:
            connection.setsockopt(socket.IPPROTO_TCP, TCP_REPAIR, 1)
            connection.close()
        self.wait_for_metric("waiting_reads", lambda count: count == len(vanishing))
        self.dev.http.put("/v1/agent/service/register", {"Name": "web", "Port": next(self.numbers)})
        self.wait_until_forgotten()
        return f"{len(closing) + len(resetting):,} watchers that closed are dropped at once, {len(vanishing):,} that vanished with their answer"

    def abandoned_watches_of_keys(self):
        """With --full, more than may wait at a time."""
        self.dev.http.put("/v1/kv/watched", b"v")
        request = head("GET", f"/v1/kv/watched?index={self.index_of('/v1/kv/watched')}&wait=10m")
        for _ in range(4):
            self.crowd(self.sizes.slow, request)
            self.close_all()
            self.wait_until_forgotten()
        watcher = self.connect(USERS[0], request)
        self.dev.http.put("/v1/kv/watched", b"v%d" % next(self.numbers))
        expect_statuses([watcher], 200)
        return f"{4 * self.sizes.slow:,} are forgotten, and one more is served"

    def bodies_of_ten_megabytes(self):
        body = b" " * 10_000_000
        framings = (("Content-Length: 10000000", body), ("Transfer-Encoding: chunked", b"%x\r\n%s\r\n0\r\n\r\n" % (len(body), body)))
        paths = ("/v1/kv/large", "/v1/txn", "/v1/agent/service/register", "/v1/catalog/register")
        for number in range(self.sizes.large):
            header, data = framings[number // len(paths) % 2]
            connection = self.connect(USERS[0], head("PUT", paths[number % len(paths)], header) + data)
            expect_statuses([connection], 413)
            connection.close()
        return f"{self.sizes.large} got 413, with a length or in chunks"

    def deep_json(self):
        paths = ("/v1/agent/service/register", "/v1/agent/check/register", "/v1/catalog/register", "/v1/txn", "/v1/session/create", "/v1/config")
        bodies = [opening * depth + b"1" + closing * depth for opening, closing in ((b"[", b"]"), (b'{"a":', b"}")) for depth in (JSON_DEPTH_MAX + 1, 100_000)]
        for path in paths:
            for body in [*bodies, b"[" * 500_000]:
                connection = self.connect(USERS[0], head("PUT", path, f"Content-Length: {len(body)}") + body)
                answer = http.client.HTTPResponse(connection)
                answer.begin()
                text = answer.read()
                expect(answer.status == 400 and b"deep" in text, f"{path}, {len(body)} bytes of {body[:5]!r}: {answer.status} {text[:200]!r}")
        return f"{len(paths)} routes refuse it with 400, from {JSON_DEPTH_MAX + 1} levels to 500,000"

    def wide_json(self):
        lists = (("/v1/agent/service/register", b"Checks"), ("/v1/catalog/register", b"Checks"), ("/v1/config", b"Routes"))
        for path, name in lists:
            body = b'{"Kind":"service-router","%s":[%s{}]}' % (name, b"{}," * 340_000)
            answer = http.client.HTTPResponse(self.connect(USERS[0], head("PUT", path, f"Content-Length: {len(body)}") + body))
            answer.begin()
            text = answer.read()
            expect(answer.status == 400 and b"%d values" % JSON_VALUES_MAX in text, f"{path}: {answer.status} {text[:200]!r}")
        return f"{len(lists)} routes refuse a list of 340,000 with 400"


def start(options, folder):
    config = os.path.join(folder, "limits.json")
    with open(config, "w") as out:
        json.dump({"domain": "mesh", "limits": {"http_max_conns_per_client": SMALL.per_client}}, out)
    return DevDaemon(Programs(options.build).meshd, os.path.join(folder, "meshd.log"), [] if options.full else ["--consul-config", config])


def end(dev):
    expect(dev.process.poll() is None, f"the daemon has ended with {dev.process.returncode}")
    status = dev.stop()
    expect(status == 0, f"the daemon ended with {status}")
    return "the daemon lived, and ends with status 0"


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("build")
    parser.add_argument("--full", action="store_true")
    options = parser.parse_args()
    if os.geteuid() != 0:
        sys.exit("the abusers are other users: this needs root")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # nothing stays behind
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    steps = Steps(DevDaemon.complaints)
    with tempfile.TemporaryDirectory(prefix="abuse-") as folder:
        dev = start(options, folder)
        steps.daemons = [dev]
        try:
            abuse = Abuse(dev, options.full)
            print(f"      RSS at rest: {abuse.rest_mib:.0f} MiB", flush=True)
            for step in abuse.steps():
                steps.step(step.__name__.replace("_", " "), lambda one=step: abuse.observed(one))
            steps.step("end", lambda: end(dev))
        finally:
            dev.stop()
    steps.finish()


if __name__ == "__main__":
    main()
