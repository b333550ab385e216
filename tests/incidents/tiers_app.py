"""The applications of one host. A request calls its dependencies, and fails if one of them does.

usage: tiers_app.py FAULTS PLANS

PLANS is a JSON list with one object per instance: "id", "uid", "port", "protocol", "tier", "calls"
(by request path, a list of [upstream port, path or null for TCP]) and "rate" (how often per second it makes
each call on its own). FAULTS is a JSON file with the current misbehavior of each instance.
"""

import asyncio
import contextlib
import json
import os
import random
import re
import signal
import socket
import struct
import sys

CALL_SECONDS = 4
BROKEN = (OSError, asyncio.IncompleteReadError, asyncio.TimeoutError)


async def exchange(port, path):
    """Returns the HTTP status, or 200 after a TCP echo."""
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    with contextlib.closing(writer):
        if path is None:
            writer.write(b"ping\n")
            await reader.readuntil(b"\n")
            return 200
        path = path.replace("{}", str(random.randrange(10 ** 6)))
        writer.write(f"GET {path} HTTP/1.1\r\nHost: shop\r\n\r\n".encode())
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
                if self.fault.get("reset") and b" /health " not in request:
                    linger = struct.pack("ii", 1, 0)
                    writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, linger)
                    break
                if self.plan["protocol"] == "tcp":
                    writer.write(request)
                else:
                    status = await self.status_for(request.split()[1].decode())
                    writer.write(f"HTTP/1.1 {status} Status\r\nContent-Length: 0\r\n\r\n".encode())
        self.writers.discard(writer)

    async def follow(self, faults):
        while True:
            with open(faults) as text:
                self.fault = json.load(text).get(self.plan["id"], {})
            if self.fault.get("down") and self.server:
                for closable in (self.server, *self.writers):
                    closable.close()
                self.server = None
            elif not self.fault.get("down") and not self.server:
                self.server = await asyncio.start_server(self.handle, "127.0.0.1", self.plan["port"])
            await asyncio.sleep(0.5)

    async def generate_load(self):
        while self.plan["rate"]:
            for calls in self.plan["calls"].values():
                for port, path in calls:
                    task = asyncio.create_task(succeeds(port, path, CALL_SECONDS))
                    self.tasks.add(task)
                    task.add_done_callback(self.tasks.discard)
            await asyncio.sleep(1 / self.plan["rate"])


async def main(plan, parent):
    asyncio.get_running_loop().add_reader(parent, os._exit, 0)
    application = Application(plan)
    await asyncio.gather(application.follow(sys.argv[1]), application.generate_load())


# The mesh identifies callers by user, so each application is a process. All exit when this pipe closes.
read_end, write_end = os.pipe()
for instance in json.loads(sys.argv[2]):
    if os.fork() == 0:
        os.close(write_end)
        os.setuid(instance["uid"])
        asyncio.run(main(instance, read_end))
signal.pause()
