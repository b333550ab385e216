"""One caller's traffic of all kinds. It records each call and all that it receives, and repeats no call.

    python3 -m combinations.caller JOURNAL-DESCRIPTOR CALLER FOLDER ADDRESS-FILE KIND...

ADDRESS-FILE holds the address that captured kinds dial, and may change.
"""

import asyncio
import concurrent.futures
import contextlib
import itertools
import random
import re
import socket
import sys
import time
from pathlib import Path

import grpc
import websockets

from combinations.journal import MEMORY_SECONDS, Message, record, time_of_reply
from combinations.kinds import CALLERS, KINDS

PAUSE_SECONDS = 0.5  # between the calls of one kind and habit; twice as long for a caller that is not allowed
PATIENCE_SECONDS = 60  # long enough that the mesh, not the caller, must notice a dead connection
CONNECT_SECONDS = 5  # the kernel accepts for the local agent, even while that is down
FAILURES = (OSError, EOFError, grpc.RpcError, websockets.WebSocketException)


class Link:
    """A connection or socket. A subclass has connect(), exchange() and disconnect()."""

    def __init__(self, traffic, number=0):
        self.traffic, self.kind, self.number = traffic, traffic.kind, number
        self.opened = time.monotonic()
        self.address = traffic.address()
        self.is_usable = True
        self.writers = []
        self.ready = asyncio.create_task(self.open())

    async def open(self):
        # A caller that is not allowed also tries the name that its own team may have registered.
        caller = self.traffic.caller
        is_own = caller.is_in_mesh and not (caller.is_allowed or caller.is_remote) and self.number % 4 >= 2
        self.name = f"ant-{self.kind.name}.mesh" if is_own else f"{self.kind.service}.mesh"
        self.ip = self.address
        if is_own or self.kind.dials == "name":
            found = await asyncio.get_running_loop().getaddrinfo(self.name, 0, family=socket.AF_INET)
            self.ip = found[0][4][0]
        await self.connect()

    async def stream(self, port):
        if self.kind.dials == "upstream":
            opening = asyncio.open_unix_connection(self.kind.upstream_path(self.traffic.folder))
        elif self.kind.dials == "forward":
            opening = asyncio.open_connection(*self.address.split(":"))
        else:
            opening = asyncio.open_connection(self.ip, port)
        self.reader, self.writer = await asyncio.wait_for(opening, CONNECT_SECONDS)
        self.writers.append(self.writer)

    async def disconnect(self):
        for writer in self.writers:
            writer.close()


class TcpLink(Link):
    async def connect(self):
        if self.kind.range and self.number % 2:
            return await self.stream(self.kind.range[0])
        await self.stream(self.kind.port)
        if self.kind.range:
            await self.stream(int(await self.ask(b"port")))

    async def ask(self, line):
        self.writer.write(line + b"\n")
        return await self.reader.readuntil(b"\n")

    async def exchange(self, data):
        return self.traffic.received(await self.ask(data))


class HttpLink(Link):
    async def connect(self):
        await self.stream(self.kind.port)

    async def exchange(self, data):
        host = self.ip if self.kind.dials == "address" else self.name
        self.writer.write(b"POST / HTTP/1.1\r\nHost: %b:%d\r\nContent-Length: %d\r\n\r\n%b"
                          % (host.encode(), self.kind.port, len(data), data))
        head = (await self.reader.readuntil(b"\r\n\r\n")).lower()
        body = await self.reader.readexactly(int(re.search(rb"content-length: (\d+)", head)[1]))
        if not head.startswith(b"http/1.1 200"):
            raise ConnectionError(f"status {head.split()[1].decode()}: {body[:200].decode().strip()}")
        self.is_usable = b"connection: close" not in head
        return self.traffic.received(body)


class GrpcLink(Link):
    channel = None

    async def connect(self):
        options = [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0)]
        self.channel = grpc.aio.insecure_channel(f"ipv4:{self.ip}:{self.kind.port}", options)

    async def exchange(self, data):
        return self.traffic.received(await self.channel.unary_unary("/test.Calls/Echo")(data))

    async def disconnect(self):
        if self.channel:
            await self.channel.close()


class WebSocketLink(Link):
    connection = None

    async def connect(self):
        self.connection = await websockets.connect(f"ws://{self.name}:{self.kind.port}/", host=self.ip,
                                                   proxy=None, open_timeout=None,
                                                   compression=None, ping_interval=None)

    async def exchange(self, data):
        await self.connection.send(data)
        return self.traffic.received(await self.connection.recv())

    async def disconnect(self):
        if self.connection:
            with contextlib.suppress(websockets.ConnectionClosed):  # the connection broke after the last call
                await self.connection.close()


class UdpLink(Link, asyncio.DatagramProtocol):
    transport = None

    async def connect(self):
        self.awaited = {}
        self.transport, _ = await asyncio.get_running_loop().create_datagram_endpoint(
            lambda: self, family=socket.AF_INET)

    def datagram_received(self, data, sender):
        message = self.traffic.received(data, None if sender == (self.ip, self.kind.port) else sender)
        if (reply := self.awaited.pop(message, None)) and not reply.done():
            reply.set_result(message)

    async def exchange(self, data):
        reply = self.awaited[Message.parse(data)] = asyncio.get_running_loop().create_future()
        self.transport.sendto(data, (self.ip, self.kind.port))
        return await reply

    async def disconnect(self):
        """Once the port is free, the kernel may give it and the late datagrams to another caller."""
        if self.transport:
            asyncio.get_running_loop().call_later(2 * MEMORY_SECONDS, self.transport.close)


LINKS = {"tcp": TcpLink, "http": HttpLink, "grpc": GrpcLink, "websocket": WebSocketLink, "udp": UdpLink}


def describe(failure):
    if isinstance(failure, grpc.aio.AioRpcError):
        return f"{failure.code().name}: {failure.details()}"
    return "EOF" if isinstance(failure, EOFError) else f"{type(failure).__name__}: {failure}"


class Traffic:
    """One caller's traffic of one kind."""

    def __init__(self, journal, caller, folder, address_file, kind):
        self.journal, self.caller, self.folder, self.kind = journal, caller, folder, kind
        self.address_file = address_file
        self.pause = PAUSE_SECONDS * (1 if caller.is_allowed else 2)
        self.tasks = set()

    def address(self):
        if self.kind.dials == "forward":
            return Path(self.kind.forward_path(self.folder)).read_text()
        return self.address_file.read_text() if self.kind.dials == "address" else None

    def spawn(self, coroutine):
        self.tasks.add(task := asyncio.create_task(coroutine))
        task.add_done_callback(self.tasks.discard)
        return task

    def received(self, data, wrong_sender=None):
        message = Message.parse(data)
        record(self.journal, "received", message, time_of_reply(data), self.caller.name, self.kind.name,
               wrong_sender)
        return message

    async def call(self, link, habit):
        message = Message(self.caller.name, self.kind.name, habit, link.opened, time.monotonic())
        record(self.journal, "began", message)
        try:
            async with asyncio.timeout(PATIENCE_SECONDS):
                await asyncio.shield(link.ready)
                failure = "" if await link.exchange(message.encode()) == message else "another call's reply"
        except FAILURES as error:
            failure = describe(error)
            if not (self.kind.is_udp and isinstance(error, TimeoutError)):
                link.is_usable = False
        record(self.journal, "ended", message, time.monotonic(), failure)

    async def call_once(self, number):
        link = LINKS[self.kind.protocol](self, number)
        await self.call(link, "short")
        await link.disconnect()

    async def run(self, habit):
        await asyncio.sleep(random.uniform(0, self.pause))
        for number in itertools.count():
            if habit == "short":
                self.spawn(self.call_once(number))
                await asyncio.sleep(self.pause)
            else:
                await self.hold(LINKS[self.kind.protocol](self), habit)

    async def hold(self, link, habit):
        while link.is_usable and link.address == self.address():
            call = self.spawn(self.call(link, habit))
            await asyncio.sleep(self.pause)
            if not self.kind.is_udp:
                await call
        self.spawn(link.disconnect())


async def main(journal, name, folder, address_file, *kinds):
    caller = CALLERS[name]
    # Lookups wait while the agent is down, each in a thread.
    asyncio.get_running_loop().set_default_executor(concurrent.futures.ThreadPoolExecutor(64))
    traffic = [Traffic(int(journal), caller, folder, Path(address_file), KINDS[kind]) for kind in kinds]
    print("ready", flush=True)
    await asyncio.gather(*(one.run(habit) for one in traffic for habit in caller.habits))


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
