"""The applications of one host of the test mesh. Each serves HTTP and calls its upstreams.

usage: shop_app.py PLANS, a JSON list with one object per application: "uid", "server" ([port, latency in ms,
error share, healthy]) and "calls" (a list of [port, method, path, requests per second]).
"""

import asyncio
import json
import os
import random
import re
import signal
import sys


async def serve(port, latency_ms, error_share, healthy):
    async def handle(reader, writer):
        try:
            while True:
                request = await reader.readuntil(b"\r\n\r\n")
                status, body = "200 OK", "ok"
                if b" /health " not in request:
                    await asyncio.sleep(latency_ms * random.lognormvariate(0, 0.4) / 1000)
                    if random.random() < error_share:
                        status = "500 Internal Server Error"
                elif not healthy:
                    status, body = "503 Service Unavailable", "connection pool exhausted (50 of 50 in use)"
                writer.write(f"HTTP/1.1 {status}\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
        except (OSError, asyncio.IncompleteReadError):
            writer.close()
    await (await asyncio.start_server(handle, "127.0.0.1", port)).serve_forever()


async def call(port, method, path, rate):
    while True:
        writer = None
        try:
            reader, writer = await asyncio.open_connection("127.0.0.1", port)
            for _ in range(10):
                writer.write(f"{method} {path} HTTP/1.1\r\nHost: shop\r\nContent-Length: 0\r\n\r\n".encode())
                length = re.search(rb"(?i)content-length: (\d+)", await reader.readuntil(b"\r\n\r\n"))
                await reader.readexactly(int(length[1]) if length else 0)
                await asyncio.sleep(random.expovariate(rate))
        except (OSError, asyncio.IncompleteReadError):
            await asyncio.sleep(0.5)
        if writer:
            writer.close()


async def main(plan, parent):
    asyncio.get_running_loop().add_reader(parent, os._exit, 0)
    await asyncio.gather(serve(*plan["server"]), *(call(*each) for each in plan["calls"]))


# The mesh identifies callers by user, so each application is a process. All exit when this pipe closes.
read_end, write_end = os.pipe()
for application in json.loads(sys.argv[1]):
    if os.fork() == 0:
        os.close(write_end)
        os.setuid(application["uid"])
        asyncio.run(main(application, read_end))
signal.pause()
