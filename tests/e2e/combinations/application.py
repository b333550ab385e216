"""The applications of all kinds on one host. Each records the messages that reach it, and echoes them.

    python3 -m combinations.application JOURNAL-DESCRIPTOR HOST FOLDER KIND...
"""

import asyncio
import contextlib
import itertools
import os
import re
import sys
import time

import grpc
import websockets

from combinations.journal import MEMORY_SECONDS, SLOW_SECONDS, Message, record, reply_to
from combinations.kinds import KINDS

PUSH_SECONDS = 3
BACKLOG = 1024
ENDS = (OSError, EOFError, websockets.ConnectionClosed)


class Application(asyncio.DatagramProtocol):
    def __init__(self, journal, host, folder, kind):
        self.journal, self.host, self.folder, self.kind = journal, host, folder, kind
        self.ports = itertools.cycle(kind.range[1:])
        self.subscribers = set()
        self.tasks = set()

    def spawn(self, coroutine):
        self.tasks.add(task := asyncio.create_task(coroutine))
        task.add_done_callback(self.tasks.discard)

    async def respond(self, data, flow_port=None):
        message = Message.parse(data)
        record(self.journal, "arrived", message, time.monotonic(), self.host, self.kind.name, flow_port)
        if message.habit == "slow":
            await asyncio.sleep(SLOW_SECONDS)
        return reply_to(message)

    async def start(self):
        await getattr(self, f"start_{self.kind.protocol}")()

    async def listen(self, serve, port):
        async def accept(reader, writer):
            with contextlib.closing(writer), contextlib.suppress(*ENDS):
                await serve(reader, writer)
        if self.kind.listens != "socket":
            return await asyncio.start_server(accept, "0.0.0.0", port, backlog=BACKLOG)
        path = self.kind.socket_path(self.folder)
        server = await asyncio.start_unix_server(accept, path, backlog=BACKLOG)
        os.chmod(path, 0o666)
        return server

    async def listen_in_range(self, serve):
        """A listener keeps its port if its client's host vanishes without closing the connection."""
        for port in itertools.islice(self.ports, len(self.kind.range)):
            with contextlib.suppress(OSError):
                return await self.listen(serve, port), port
        raise RuntimeError(f"{self.kind.name} has no free port")

    async def start_tcp(self):
        self.servers = [await self.listen(self.serve_lines, port)
                        for port in (self.kind.port, *self.kind.range[:1])]

    async def serve_lines(self, reader, writer):
        """As in passive FTP, the line "port" opens a listener for one connection."""
        async def serve_once(*streams):
            listener.close()
            await self.serve_lines(*streams)
        with contextlib.ExitStack() as listeners:
            while line := await reader.readline():
                if line == b"port\n":
                    listener, port = await self.listen_in_range(serve_once)
                    listeners.callback(listener.close)
                    writer.write(b"%d\n" % port)
                else:
                    writer.write(await self.respond(line) + b"\n")

    async def start_http(self):
        self.server = await self.listen(self.serve_requests, self.kind.port)

    async def serve_requests(self, reader, writer):
        while True:
            head = await reader.readuntil(b"\r\n\r\n")
            size = int(re.search(rb"(?i)content-length: (\d+)", head)[1])
            body = await self.respond(await reader.readexactly(size))
            writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%b" % (len(body), body))

    async def start_grpc(self):
        async def echo(request, _):
            return await self.respond(request)
        methods = {"Echo": grpc.unary_unary_rpc_method_handler(echo)}
        self.server = grpc.aio.server(handlers=[grpc.method_handlers_generic_handler("test.Calls", methods)])
        self.server.add_insecure_port(f"0.0.0.0:{self.kind.port}")
        await self.server.start()

    async def start_websocket(self):
        async def serve(connection):
            with contextlib.suppress(*ENDS):
                async for data in connection:
                    await connection.send(await self.respond(data))
        self.server = await websockets.serve(serve, "0.0.0.0", self.kind.port, compression=None,
                                             ping_interval=None, backlog=BACKLOG)

    async def start_udp(self):
        self.transport, _ = await asyncio.get_running_loop().create_datagram_endpoint(
            lambda: self, ("0.0.0.0", self.kind.port))

    def datagram_received(self, data, sender):
        self.spawn(self.serve_datagram(data, sender))

    async def serve_datagram(self, data, sender):
        """UDP has no close, so like a CoAP or SIP server it keeps sending to the clients that it knows."""
        self.transport.sendto(await self.respond(data, sender[1]), sender)
        message = Message.parse(data)
        if (key := (sender, message.opened)) in self.subscribers:
            return
        self.subscribers.add(key)
        for _ in range(MEMORY_SECONDS // PUSH_SECONDS) if message.habit == "short" else itertools.count():
            await asyncio.sleep(PUSH_SECONDS)
            self.transport.sendto(reply_to(message), sender)


async def main(journal, host, folder, *kinds):
    applications = [Application(int(journal), host, folder, KINDS[name]) for name in kinds]
    for application in applications:
        await application.start()
    print("ready", flush=True)
    await asyncio.Event().wait()


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
