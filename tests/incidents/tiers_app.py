"""The applications of one host. A request calls its dependencies, and fails if one of them does.

usage: tiers_app.py FAULTS PLANS

PLANS is a JSON list with one object per instance: "id", "uid", "port", "protocol", "tier", "calls"
(by request path, a list of [upstream port, target]) and "rate" (how often per second it makes each call on
its own). A target is a path, a gRPC method, null for a TCP echo, "pool" for an echo on a long-lived
connection, "send" for a one-way message or "probe" for a connection without data. FAULTS is a JSON file
with the current misbehavior of each instance.
"""

import asyncio
import base64
import contextlib
import functools
import importlib
import json
import os
import random
import re
import signal
import socket
import ssl
import struct
import sys
import time
from pathlib import Path

CALL_SECONDS = 4
RECONNECT_SECONDS = 3
POLL_SECONDS = 0.5
# A well-formed token that no key verifies.
JWT = ".".join(base64.urlsafe_b64encode(part).decode().rstrip("=")
               for part in (b'{"alg":"EdDSA","kid":"retired"}', b'{"sub":"shop"}', bytes(64)))
BROKEN = (OSError, asyncio.IncompleteReadError, asyncio.TimeoutError)


@functools.cache
class Pool:
    """One connection per port. As in a Redis client, it is pipelined and outlives a request's timeout."""

    def __init__(self, port):
        self.writer, self.waiting = None, {}
        self.task = asyncio.create_task(self.stay_connected(port))

    async def stay_connected(self, port):
        while True:
            with contextlib.suppress(*BROKEN):
                reader, self.writer = await asyncio.open_connection("127.0.0.1", port)
                with contextlib.closing(self.writer):
                    while True:
                        if echoed := self.waiting.get(await reader.readuntil(b"\n")):
                            echoed.set()
            self.writer = None
            await asyncio.sleep(RECONNECT_SECONDS)

    async def echo(self):
        if not self.writer:
            raise ConnectionError("the pool is not connected")
        line = f"{time.monotonic_ns()}\n".encode()
        self.waiting[line] = asyncio.Event()
        try:
            self.writer.write(line)
            await self.waiting[line].wait()
        finally:
            del self.waiting[line]


async def exchange(port, path):
    """Returns the HTTP status, or 200 after a TCP exchange. `port` may be HOST:PORT."""
    if path == "pool":
        await Pool(port).echo()
        return 200
    host, _, port = str(port).rpartition(":")
    reader, writer = await asyncio.open_connection(host or "127.0.0.1", int(port))
    with contextlib.closing(writer):
        if path in ("send", "probe"):
            writer.write(b"log line\n" if path == "send" else b"")
            await asyncio.sleep(random.choice((0.6, 1.5)))
            return 200
        if path is None:
            writer.write(b"ping\n")
            await reader.readuntil(b"\n")
            return 200
        path = path.replace("{}", str(random.randrange(10 ** 6)))
        writer.write(f"GET {path} HTTP/1.1\r\nHost: shop\r\nAuthorization: Bearer {JWT}\r\n\r\n".encode())
        head = await reader.readuntil(b"\r\n\r\n")
        length = re.search(rb"(?i)content-length: (\d+)", head)
        await reader.readexactly(int(length[1]) if length else 0)
        return int(head.split()[1])


async def succeeds(port, path, seconds):
    try:
        return await asyncio.wait_for(exchange(port, path), seconds) in (200, 404)
    except BROKEN:
        return False


class Application:
    def __init__(self, plan):
        self.plan, self.fault, self.server = plan, {}, None
        self.tasks, self.writers = set(), set()

    async def status_for(self, path):
        if path == "/health":
            if self.fault.get("overloaded"):
                return 429
            return 503 if self.fault.get("unhealthy") else 200
        fault = self.fault if path.startswith(self.fault.get("path", "")) else {}
        await asyncio.sleep(fault.get("delay", 0) + 0.004 * random.lognormvariate(0, 0.4))
        if "status" in fault and random.random() < fault.get("share", 1):
            return fault["status"]
        calls = self.plan["calls"].get("/".join(path.split("/")[:2]))
        if calls is None:
            return 404
        for port, target in calls:
            if not await succeeds(port, target, CALL_SECONDS - self.plan["tier"]):
                return 500
        return 200

    async def handle(self, reader, writer):
        self.writers.add(writer)
        with contextlib.suppress(*BROKEN), contextlib.closing(writer):
            while True:
                request = await reader.readuntil(b"\n" if self.plan["protocol"] == "tcp" else b"\r\n\r\n")
                checked = b" /health " in request
                if request.startswith(b"log") or self.fault.get("mute"):
                    continue
                if self.fault.get("truncate") and not checked:
                    writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\npartial")
                    await asyncio.sleep(0.05)
                if (self.fault.get("reset") or self.fault.get("truncate")) and not checked:
                    linger = struct.pack("ii", 1, 0)
                    writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, linger)
                    break
                if self.plan["protocol"] == "tcp":
                    await asyncio.sleep(self.fault.get("delay", 0))
                    writer.write(b" " * self.fault.get("padding", 0) + request)
                else:
                    status = await self.status_for(request.split()[1].decode())
                    writer.write(f"HTTP/1.1 {status} Status\r\nContent-Length: 0\r\n\r\n".encode())
        self.writers.discard(writer)

    async def listen(self):
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER) if self.fault.get("tls") else None
        return await asyncio.start_server(self.handle, "127.0.0.1", self.plan["port"], ssl=tls)

    async def call(self, port, path):
        await succeeds(port, path, CALL_SECONDS)

    async def follow(self, faults):
        changed = asyncio.Event()
        asyncio.get_running_loop().add_signal_handler(signal.SIGUSR1, changed.set)
        while True:
            changed.clear()
            had_tls = self.fault.get("tls")
            with open(faults) as text:
                self.fault = json.load(text).get(self.plan["id"], {})
            up_seconds, down_seconds = self.fault.get("cycle", (1, 0))
            down = self.fault.get("down") or time.monotonic() % (up_seconds + down_seconds) > up_seconds
            if (down or had_tls != self.fault.get("tls")) and self.server:
                for closable in (self.server, *self.writers):
                    closable.close()
                self.server = None
            elif not down and not self.server:
                self.server = await self.listen()
            settled = "cycle" not in self.fault and (down or self.server)
            await (changed.wait() if settled else asyncio.sleep(POLL_SECONDS))

    async def generate_load(self):
        while True:
            rate = self.fault.get("rate", self.plan["rate"])
            for port, path in self.plan["calls"]["/"] if rate else []:
                task = asyncio.create_task(self.call(port, path))
                self.tasks.add(task)
                task.add_done_callback(self.tasks.discard)
            await asyncio.sleep(1 / (rate or 1))


class GrpcApplication(Application):
    """Its faults have a gRPC status. It cannot be stopped."""

    def __init__(self, plan):
        super().__init__(plan)
        self.grpc = importlib.import_module("grpc")  # after the fork, which gRPC does not survive
        self.channel = None

    async def listen(self):
        def handler(method):
            async def respond(request, context):
                status = await self.status_for(f"/bank.Ledger/{method}")
                for code in self.grpc.StatusCode:
                    if code.value[0] == status:
                        await context.abort(code, "planted")
                return request
            return self.grpc.unary_unary_rpc_method_handler(respond)
        methods = {method: handler(method) for method in ("Post", "Balance")}
        service = self.grpc.method_handlers_generic_handler("bank.Ledger", methods)
        server = self.grpc.aio.server(handlers=[service])
        server.add_insecure_port(f"127.0.0.1:{self.plan['port']}")
        await server.start()
        return server

    async def call(self, port, path):
        self.channel = self.channel or self.grpc.aio.insecure_channel(f"127.0.0.1:{port}")
        with contextlib.suppress(self.grpc.RpcError):
            await self.channel.unary_unary(path)(b"entry", timeout=CALL_SECONDS)


async def main(plan, parent):
    asyncio.get_running_loop().add_reader(parent, os._exit, 0)
    application = (GrpcApplication if plan["protocol"] == "grpc" else Application)(plan)
    await asyncio.gather(application.follow(sys.argv[1]), application.generate_load())


def announce_changes(path, children):
    """One process polls the file for all, because idle applications should cost no CPU time."""
    known = None
    while True:
        text = Path(path).read_text()
        if text != known:
            for child in children:
                os.kill(child, signal.SIGUSR1)
        known = text
        time.sleep(POLL_SECONDS)


# The mesh identifies callers by user, so each application is a process. All exit when this pipe closes.
read_end, write_end = os.pipe()
signal.signal(signal.SIGUSR1, signal.SIG_IGN)  # until an application is ready for it
applications = []
for instance in json.loads(sys.argv[2]):
    if (pid := os.fork()) == 0:
        os.close(write_end)
        os.setuid(instance["uid"])
        asyncio.run(main(instance, read_end))
    applications.append(pid)
announce_changes(sys.argv[1], applications)
