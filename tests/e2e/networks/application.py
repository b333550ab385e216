"""The application: python3 -m networks.application PROTOCOL:PORT:BACKLOG...

It reads each request's body, and then responds as the query specifies:

    size     bytes in the body
    pieces   number of pieces, with `pause` seconds between them; several are sent without Content-Length
    gate     after the first piece, waits for this name as a line on standard input
    buffer   size of the socket's send buffer
"""

import asyncio
import collections
import contextlib
import resource
import socket
import sys
import urllib.parse

from .wire import FAILURES, PIECE_BYTES, Http1Stream, Http2Connection

gates = collections.defaultdict(asyncio.Event)


def raise_descriptor_limit():
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))


async def respond(stream, writer):
    path = (await stream.read_head())[":path"]
    query = dict(urllib.parse.parse_qsl(path.partition("?")[2]))
    size, pieces = int(query.get("size", 0)), int(query.get("pieces", 1))
    if "buffer" in query:
        writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, int(query["buffer"]))
    await stream.read_body()
    length = {"content-length": str(size)} if pieces == 1 else {}
    stream.send_head({":status": "200", "received": str(stream.received), **length})
    for left in range(pieces, 0, -1):
        await stream.send_body((size - stream.sent) // left)
        if "gate" in query:
            await gates[query["gate"]].wait()
        if left > 1:
            await asyncio.sleep(float(query.get("pause", 0)))
    await stream.send_end()


async def serve_http1(reader, writer):
    with contextlib.closing(writer), contextlib.suppress(*FAILURES):
        while True:
            await respond(Http1Stream(reader, writer), writer)


async def serve_http2(reader, writer):
    async def handle(stream):
        with contextlib.suppress(*FAILURES):
            await respond(stream, writer)

    def start(stream):
        tasks.append(asyncio.create_task(handle(stream)))

    tasks = []
    with contextlib.closing(writer):
        await Http2Connection(reader, writer, start).reading


async def main():
    raise_descriptor_limit()
    for protocol, port, backlog in (word.split(":") for word in sys.argv[1:]):
        serve = serve_http2 if protocol == "http2" else serve_http1
        await asyncio.start_server(serve, "0.0.0.0", int(port), backlog=int(backlog), limit=PIECE_BYTES)
    print("ready", flush=True)
    while name := await asyncio.to_thread(sys.stdin.readline):
        gates[name.strip()].set()


if __name__ == "__main__":
    asyncio.run(main())
