#!/usr/bin/env python3
"""Calls that succeed directly also succeed in the mesh, despite gaps, slow readers and many long requests.

    networks_test.py BUILD-FOLDER CASE...

Each case gets a new mesh. CASES lists them.
"""

import asyncio
import contextlib
import itertools
import json
import re
import signal
import sys
import time
from pathlib import Path

from deadlines import Fixed, scaled
from differential.episodes import PROTOCOLS, Trouble
from harness import PYTHON, Failed, expect, wait_until
from mesh import run_steps
from networks.calls import Call, Client, Target, finish_call, start_call
from networks.testbed import INGRESS_PORT, PATIENCE, SERVICES, Testbed, define, paused
from networks.wire import PATTERN
from process_log import sanitizer_of
from programs import find

GRPC_STREAM = str(Path(__file__).with_name("networks") / "grpc_stream.py")
OWN_PORT = 9100  # of an application that a case starts


def crowd(service, count, **shape):
    return [Client(service, [Call(at=number / 300, **shape)]) for number in range(count)]


class Case:
    place, threads = "cluster", 2
    more_services = {}

    def __init__(self, network, programs, cleanup):
        self.bed = Testbed(network, programs, self.place, cleanup, threads=self.threads)
        self.hosts = self.bed.hosts
        # A sanitizer needs extra memory, and reserves more address space than any limit allows.
        self.is_sanitized = sanitizer_of(programs.steer) is not None

    def start_mesh(self):
        self.bed.start(**self.more_services)


class Gap(Case):
    seconds = 3

    def steps(self):
        return [self.start_mesh, self.a_gap_fails_no_call]

    def a_gap_fails_no_call(self):
        span = self.seconds + 2
        clients = [Client(service, calls) for service in PROTOCOLS for _ in range(5) for calls in (
            [Call(size=20_000, pieces=20, pause=span / 20)],
            [Call(upload=20_000, pieces=10, pause=span / 20)],
            [Call(), Call(at=span)],
            [Call(at=1.1, upload=100)],
            [Call(at=self.seconds + 0.9, upload=100)])]
        return self.bed.play(clients, Trouble("gap", 1, self.seconds).happen(self.bed))


class LongGap(Gap):
    seconds = 10


class PeerGap(Gap):
    place, seconds = "peers", 5


class LongPeerGap(PeerGap):
    seconds = 10


class LateCalls(Case):
    """By the time of these calls, gossip reports the host of the only instance as failed."""

    def steps(self):
        return [self.start_mesh, self.new_calls_wait_for_the_host]

    def new_calls_wait_for_the_host(self):
        clients = [Client(service, [Call(at=at, upload=upload)])
                   for service in PROTOCOLS for at in (3, 6, 9, 10.5) for upload in (0, 300_000)]
        return self.bed.play(clients, Trouble("gap", 1, 10).happen(self.bed))


class FullQueue(Case):
    def steps(self):
        self.bed.backlog = 128
        return [self.start_mesh, self.calls_wait_for_a_paused_application]

    def calls_wait_for_a_paused_application(self):
        clients = [Client(service, [Call(at=1.2 + number / 250, upload=200_000 if number % 25 == 0 else 100)])
                   for service in ("tcp", "http1") for number in range(250)]
        return self.bed.play(clients, Trouble("application", 1, 4).happen(self.bed))


class FrozenGrpc(Case):
    more_services = {"grpc": ("grpc", OWN_PORT)}

    def steps(self):
        return [self.start_mesh, self.a_pinging_client_notices_a_frozen_application]

    def a_pinging_client_notices_a_frozen_application(self):
        bed = self.bed
        server = bed.destination.host.start([PYTHON, GRPC_STREAM, "serve", str(OWN_PORT)], "grpc",
                                            stop_signal=signal.SIGKILL)
        server.read_ready_line(30)
        clients = [bed.caller.host.start([PYTHON, GRPC_STREAM, "watch", f"{to.ip}:{to.port}"], "watch")
                   for to in (bed.direct["grpc"], bed.mesh["grpc"])]
        for client in clients:
            expect(client.read_ready_line(30) == "open", f"the stream did not open: {client.first_line}")
        time.sleep(12)  # six pings: a server that gets too many closes the connection after three
        expect(all(client.process.poll() is None for client in clients), "the pings ended a healthy stream")
        began, seconds = time.monotonic(), []
        with paused(server):
            for path, client in zip(("direct", "mesh"), clients):
                # This is shorter than silence_timeout, so the client's own pings must end the stream.
                wait_until(f"the end of the {path} stream", lambda: client.process.poll() is not None,
                           Fixed(20))
                status = client.process.stdout.read().decode().strip()
                expect(status.startswith("UNAVAILABLE"), f"the {path} stream ended with {status}")
                seconds.append(f"{path}: {time.monotonic() - began:.1f} s")
        return ", ".join(seconds)


class RefusedUploads(Case):
    """Each service has two remote instances without a health check, so a stopped one still gets calls."""

    ports = {"posts": (OWN_PORT, OWN_PORT + 1), "streams": (OWN_PORT + 2, OWN_PORT + 3)}

    def steps(self):
        return [self.start_mesh, self.a_stopped_instance_fails_no_post,
                self.a_stopped_instance_fails_no_grpc_stream]

    def start_mesh(self):
        bed = self.bed
        instances = [{**define(name, protocol, port), "id": f"{name}-{port}"}
                     for name, protocol in (("posts", "http"), ("streams", "grpc"))
                     for port in self.ports[name]]
        bed.destination.add_service_file("pairs", json.dumps({"services": instances}))
        self.servers = {port: bed.start_application(f"posts-{port}", ("http", port))
                        for port in self.ports["posts"]}
        for port in self.ports["streams"]:
            command = [PYTHON, GRPC_STREAM, "serve", str(port)]
            self.servers[port] = bed.destination.host.start(command, f"streams-{port}")
        for server in self.servers.values():
            server.read_ready_line(30)
        super().start_mesh()
        for name in self.ports:
            bed.resolve(name)
            wait_until(f"both instances of {name}",
                       lambda: len(bed.caller.http.json(f"/v1/health/service/{name}?passing")) == 2, PATIENCE)
        bed.link.set(round_trip=0.03)  # so that much of a body is sent before the refusal arrives

    def refusals(self):
        metrics = self.bed.destination.http.call("GET", "/metrics")[2].decode()
        pattern = r'^meshd_proxy_http_failures_total{.*"CONNECT_REFUSED".*} (\S+)$'
        return sum(map(float, re.findall(pattern, metrics, re.M)))

    def upload_beside_a_stopped_instance(self, service, upload):
        upload()  # opens the connections and their windows
        before = self.refusals()
        self.servers[self.ports[service][0]].stop(signal.SIGKILL)

        def refused():
            upload()
            return self.refusals() - before
        return f"refused connections: {wait_until('a call to the stopped instance', refused, PATIENCE):g}"

    def a_stopped_instance_fails_no_post(self):
        body = Path(self.bed.caller.host.path("body"))
        body.write_bytes(bytes(itertools.islice(itertools.cycle(PATTERN), 300_000)))

        def upload():
            heads = self.bed.caller.curl("http://posts.mesh/?[1-8]", "--data-binary", f"@{body}", "--include",
                                         check=False)[1]
            expect(heads.count("received: 300000") == 8, heads)
        return self.upload_beside_a_stopped_instance("posts", upload)

    def a_stopped_instance_fails_no_grpc_stream(self):
        command = [PYTHON, GRPC_STREAM, "upload", f"{self.bed.resolve('streams')}:80"]
        return self.upload_beside_a_stopped_instance("streams", lambda: self.bed.caller.host.run(command, 60))


class SlowReaders(Case):
    def steps(self):
        return [self.start_mesh, self.no_slow_download_is_reset, self.memory_returns]

    def memory(self):
        return [round(host.daemon.memory_mib("RssAnon")) for host in self.hosts]

    def no_slow_download_is_reset(self):
        async def note_peak():
            await asyncio.sleep(15)
            self.peak = self.memory()

        self.before = self.memory()
        return self.bed.play(crowd("http1", 700, size=1_800_000, slow_seconds=20), note_peak())

    def memory_returns(self):
        if self.is_sanitized:
            return "not checked in a sanitized build"

        def returned():
            now = self.memory()
            expect(all(mib <= before + 24 for before, mib in zip(self.before, now)),
                   f"the agents grew from {self.before} to {self.peak} MiB, and still have {now}")
            return f"{self.before}, then {self.peak}, then {now} MiB"
        # What the last connections free is returned by the next periodic trim, up to a minute later.
        return wait_until("the release of memory", returned, 80, tolerate=Failed)


class LimitedMemory(Case):
    def steps(self):
        if self.is_sanitized:
            return [self.start_mesh]
        return [self.start_mesh, self.limit_the_agent, self.paused_downloads_harm_nobody]

    def limit_the_agent(self):
        agent = self.bed.destination
        kib = int(re.search(r"VmData:\s+(\d+)", Path(f"/proc/{agent.daemon.pid}/status").read_text())[1])
        agent.daemon.stop(signal.SIGTERM, 40)
        agent.start_daemon("agent", through=["prlimit", f"--data={(kib << 10) + (96 << 20)}"])
        self.bed.await_service()
        return f"{kib >> 10} MiB and 96 more"

    def paused_downloads_harm_nobody(self):
        bystanders = [Client(service, [Call(), Call(at=8), Call(at=16)]) for service in ("tcp", "other")]
        return self.bed.play(crowd("http1", 400, size=1_800_000, slow_seconds=15, slow_rate=100) + bystanders)


class IngressClients(Case):
    """The application's agent sees all clients of an ingress on another host as one caller."""

    threads = 1

    def steps(self):
        return [self.start_mesh, self.paused_downloads_get_no_other_client_rejected]

    def start_mesh(self):
        self.bed.destination.add_service_file("threads", "limits: {proxy_threads: 1, buffer_mib: 8}\n")
        front = {"name": "front", "ingress": [{"bind": f"0.0.0.0:{INGRESS_PORT}", "service": "http1"}]}
        self.bed.caller.add_service_file("front", json.dumps({"services": [front]}))
        super().start_mesh()

    def paused_downloads_get_no_other_client_rejected(self):
        bed = self.bed
        ingress = Target(bed.caller.host.address, INGRESS_PORT)

        def call():
            return bed.destination.curl(f"http://{ingress.ip}:{ingress.port}/", "-o", "/dev/null")

        def queued_mib():
            metrics = bed.destination.http.call("GET", "/metrics")[2].decode()
            return float(re.search(r"^meshd_proxy_queued_bytes (\S+)$", metrics, re.M)[1]) / 2**20

        async def pause_downloads():
            with contextlib.ExitStack() as connections:
                for _ in range(60):
                    batch = [await ingress.connect(small_buffers=True) for _ in range(25)]
                    for connection in batch:
                        connections.enter_context(contextlib.closing(connection))
                    downloads = (start_call(connection, Call(size=4_000_000)) for connection in batch)
                    await asyncio.gather(*downloads, return_exceptions=True)
                    if await asyncio.to_thread(queued_mib) > 9:
                        return await asyncio.to_thread(call)
                raise Failed(f"the downloads hold only {queued_mib():.1f} MiB")

        wait_until("the ingress", call, PATIENCE, tolerate=Failed)
        bed.run(pause_downloads())


class EventStreams(Case):
    def steps(self):
        return [self.start_mesh, self.three_thousand_streams_and_a_request]

    def three_thousand_streams_and_a_request(self):
        ordinary = Client("http1", [Call(beside_held=True)])
        return self.bed.play([*crowd("http1", 3000, pieces=2, held=True), ordinary])


class Watches(Case):
    def steps(self):
        return [self.start_mesh, self.two_hundred_watches_and_a_call_share_a_connection]

    def two_hundred_watches_and_a_call_share_a_connection(self):
        watches = [Call(pieces=2, held=True) for _ in range(200)]
        return self.bed.play([Client("http2", [*watches, Call(beside_held=True)])])


class BlockedUploads(Case):
    """Gated requests share one connection to Caddy's upstream. Uploads wait while a held call has it."""

    threads, has_http2_clients = 1, False
    more_services = {"caddy": ("http2", OWN_PORT)}

    def steps(self):
        return [self.start_mesh, self.start_caddy, self.directly, self.waiting_uploads_block_no_other_call]

    def start_caddy(self):
        def proxy(**transport):
            return [{"handler": "reverse_proxy", "transport": {"protocol": "http", **transport},
                     "flush_interval": -1, "upstreams": [{"dial": f"127.0.0.1:{SERVICES['other'][1]}"}]}]

        host = self.bed.destination.host
        routes = [{"match": [{"query": {"gate": ["*"]}}], "handle": proxy(max_conns_per_host=1)},
                  {"handle": proxy()}]
        server = {"listen": [f":{OWN_PORT}"], "protocols": ["h1", "h2c"], "routes": routes,
                  "automatic_https": {"disable": True}}
        config = Path(host.path("caddy.json"))
        apps = {"http": {"servers": {"main": server}}}
        config.write_text(json.dumps({"admin": {"disabled": True}, "apps": apps}))
        for caller in self.hosts:  # as during a restart of the application
            expect(caller.curl("http://caddy.mesh/", check=False)[0] != 0, "Caddy responded before its start")
        host.start([find("caddy"), "run", "--config", str(config)], "caddy", stop_signal=signal.SIGKILL,
                   env={"PATH": "/usr/sbin:/usr/bin", "HOME": host.folder})
        for caller in self.hosts:
            wait_until("Caddy responds", lambda: caller.curl("http://caddy.mesh/"), PATIENCE, tolerate=Failed)

    def bytes_sent_to_caddy(self):
        sockets = self.bed.destination.host.run(["ss", "-Htni", "sport", f"= :{OWN_PORT}"])[1]
        return sum(map(int, re.findall(r"bytes_received:(\d+)", sockets)))

    def directly(self):
        target = self.bed.direct["caddy"]
        self.bed.run(self.post_beside_uploads(target, f"http://{target.ip}:{target.port}/", "direct"))

    def waiting_uploads_block_no_other_call(self):
        target = Target(self.bed.mesh["caddy"].ip, 80, self.has_http2_clients)
        self.bed.run(self.post_beside_uploads(target, "http://caddy.mesh/", "mesh"))

    async def post_beside_uploads(self, target, url, gate):
        """Each upload has its own client connection. The POST comes from the application's host."""
        async def upload():
            call = Call(upload=600_000, held=True)
            with contextlib.closing(await target.connect()) as connection:
                await finish_call(await start_call(connection, call, gate), call)

        body = Path(self.bed.destination.host.path("body"))
        body.write_bytes(PATTERN[:100])
        with contextlib.closing(await target.connect()) as occupant:
            await start_call(occupant, Call(pieces=2, held=True), gate)
            before = self.bytes_sent_to_caddy()
            uploads = [asyncio.create_task(upload()) for _ in range(4)]
            # That is the window which Go grants to a connection.
            await asyncio.to_thread(wait_until, "1 MiB at Caddy",
                                    lambda: self.bytes_sent_to_caddy() > before + (1 << 20), 30)
            post = ["--data-binary", f"@{body}", "-o", "/dev/null"]
            await asyncio.to_thread(self.bed.destination.curl, url, *post)
            expect(not any(task.done() for task in uploads), "the uploads did not wait")
            self.bed.open_gate(gate)
            stuck = (await asyncio.wait(uploads, timeout=scaled(20)))[1]
            expect(not stuck, f"{len(stuck)} uploads did not finish after the upstream became free")
            await asyncio.gather(*uploads)


class BlockedHttp2Uploads(BlockedUploads):
    has_http2_clients = True


CASES = {"gap": Gap, "long-gap": LongGap, "peer-gap": PeerGap, "long-peer-gap": LongPeerGap,
         "late-calls": LateCalls, "full-queue": FullQueue, "refused-uploads": RefusedUploads,
         "frozen-grpc": FrozenGrpc, "slow-readers": SlowReaders, "limited-memory": LimitedMemory,
         "event-streams": EventStreams, "watches": Watches, "blocked-uploads": BlockedUploads,
         "blocked-http2-uploads": BlockedHttp2Uploads, "ingress-clients": IngressClients}


def main():
    if not sys.argv[2:] or not set(sys.argv[2:]) <= set(CASES):
        sys.exit(f"{__doc__}\nCases: {' '.join(CASES)}")
    with contextlib.ExitStack() as cleanup:
        def maker(name):
            def make(network, programs):
                cleanup.close()  # the previous case's link and second site
                return CASES[name](network, programs, cleanup)
            return make
        run_steps("nets", 2, *map(maker, sys.argv[2:]), independent=True)


if __name__ == "__main__":
    main()
