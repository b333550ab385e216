"""Clients of application.py. They run in the test's process, on a thread inside the caller's host."""

import asyncio
import dataclasses
import socket
import time
import urllib.parse

from .wire import FAILURES, PIECE_BYTES, Broken, Http1Connection, Http2Connection

KEEPALIVE_SECONDS = 5
SMALL_BUFFER_BYTES = 32 << 10


@dataclasses.dataclass(frozen=True)
class Call:
    at: float = 0  # seconds from the start of the load
    upload: int = 0
    size: int = 100  # of the response
    pieces: int = 1  # of both bodies
    pause: float = 0  # between pieces
    slow_seconds: float = 0  # for so long, the response is read at `slow_rate` bytes per second
    slow_rate: int = 20_000
    held: bool = False  # stays open after its first piece, until all other calls have ended
    beside_held: bool = False  # starts only when all held calls are open

    def __str__(self):
        defaults = vars(Call())
        return " ".join(f"{name}={value}" for name, value in vars(self).items() if value != defaults[name])

    def path(self, gate):
        query = {"size": self.size, "pieces": self.pieces, "pause": self.pause,
                 "gate": self.held and gate, "buffer": self.slow_seconds and SMALL_BUFFER_BYTES}
        return "/?" + urllib.parse.urlencode({name: value for name, value in query.items() if value})

    def seconds(self):
        """Its duration on a perfect network."""
        return 2 * self.pieces * self.pause + self.slow_seconds


@dataclasses.dataclass(frozen=True)
class Target:
    ip: str
    port: int
    is_http2: bool = False

    async def connect(self, small_buffers=False):
        """With small buffers, the kernels do not absorb megabytes for a client that reads slowly."""
        sock = socket.socket()
        try:
            sock.setblocking(False)
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            for option in (socket.TCP_KEEPIDLE, socket.TCP_KEEPINTVL):
                sock.setsockopt(socket.IPPROTO_TCP, option, KEEPALIVE_SECONDS)
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if small_buffers:
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, SMALL_BUFFER_BYTES)
                sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1460)
            await asyncio.get_running_loop().sock_connect(sock, (self.ip, self.port))
        except BaseException:
            sock.close()
            raise
        ends = await asyncio.open_connection(sock=sock, limit=4096 if small_buffers else PIECE_BYTES)
        if not self.is_http2:
            return Http1Connection(*ends)
        connection = Http2Connection(*ends)
        await connection.has_settings.wait()
        return connection


async def start_call(connection, call, gate=""):
    """Sends the request and checks the response's head. Returns the stream."""
    stream = connection.open()
    stream.send_head({":method": "POST" if call.upload else "GET", ":scheme": "http",
                      ":authority": "app.test", ":path": call.path(gate), "content-length": str(call.upload)})
    for left in range(call.pieces if call.upload else 0, 0, -1):
        await stream.send_body((call.upload - stream.sent) // left)
        if left > 1:
            await asyncio.sleep(call.pause)
    await stream.send_end()
    head = await stream.read_head()
    if head[":status"] != "200":
        reason = [value for name, value in head.items() if "reason" in name or "error" in name]
        raise Broken(" ".join(["status", head[":status"], *reason]))
    if head.get("received") != str(call.upload):
        raise Broken("the application received a truncated body")
    return stream


async def finish_call(stream, call):
    slow_until = time.monotonic() + call.slow_seconds
    while time.monotonic() < slow_until and stream.received < call.size:
        if not (count := await stream.read_piece(call.slow_rate // 2)):
            raise Broken("the response is truncated")
        await asyncio.sleep(count / call.slow_rate)
    await stream.read_body()
    if stream.received != call.size:
        raise Broken("the response is truncated")


async def make_call(connection, call):
    await finish_call(await start_call(connection, call), call)


@dataclasses.dataclass
class Client:
    """One connection. Its calls are concurrent in HTTP/2, and otherwise consecutive."""

    service: str
    calls: list


class Load:
    """Plays clients against `targets`, a dictionary by service. `failures` has (client, call, cause, time).

    A call may take `patience` seconds longer than on a perfect network.
    """

    def __init__(self, clients, targets, open_gate, patience):
        self.clients, self.targets, self.open_gate, self.patience = clients, targets, open_gate, patience
        self.failures = []
        self.gate = f"gate{time.monotonic_ns()}-{id(self)}"
        calls = [call for client in clients for call in client.calls]
        self.count = len(calls)
        self.unopened = sum(call.held for call in calls)
        self.unfinished = self.count - self.unopened
        self.all_open, self.released = asyncio.Event(), asyncio.Event()
        self.began = None

    async def play(self):
        self.began = time.monotonic()
        self.advance()
        await asyncio.gather(*map(self.play_client, self.clients))
        return self

    def advance(self):
        if not self.unopened:
            self.all_open.set()
        if not self.unopened and not self.unfinished and not self.released.is_set():
            self.open_gate(self.gate)
            self.released.set()

    async def play_client(self, client):
        target, connecting = self.targets[client.service], None

        def connect():
            nonlocal connecting
            is_slow = any(call.slow_seconds for call in client.calls)
            connecting = connecting or asyncio.create_task(target.connect(is_slow))
            return asyncio.shield(connecting)

        def close():
            nonlocal connecting
            if connecting and not connecting.cancel() and not connecting.exception():
                connecting.result().close()
            connecting = None

        if target.is_http2:
            await asyncio.gather(*(self.play_call(client, call, connect) for call in client.calls))
        else:
            for call in client.calls:
                if not await self.play_call(client, call, connect):
                    close()
        close()

    async def play_call(self, client, call, connect):
        await asyncio.sleep(self.began + call.at - time.monotonic())
        if call.beside_held:
            await self.all_open.wait()
        try:
            try:
                async with asyncio.timeout(self.patience + call.seconds()):
                    stream = await start_call(await connect(), call, self.gate)
                    await (stream.read_piece() if call.held else finish_call(stream, call))
            finally:
                self.unopened -= call.held
                self.unfinished -= not call.held
                self.advance()
            if call.held:
                await self.released.wait()
                await asyncio.wait_for(finish_call(stream, call), self.patience + call.seconds())
            return True
        except FAILURES as error:
            cause = str(error) if isinstance(error, Broken) else type(error).__name__
            self.failures.append((client, call, cause, time.monotonic() - self.began))
            return False
