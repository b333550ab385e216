"""fleet_app.py SERVICES-FILE AGENT-SOCKET COUNTS-FILE: the applications of one real host in fleet.py.

Serves each service's port, calls each upstream that has a bind, and changes the output of the first check.
It does for real what fleet_plan.cc and fleet_host.cc simulate.
"""

import asyncio
import contextlib
import itertools
import json
import random
import sys
import time
from pathlib import Path

PATHS = ["/orders", "/orders/search", "/status"]
CALLS_PER_SECOND = 2.4  # to each upstream
CALL_SECONDS_MAX = 5
CHECK_SECONDS = 10
BODY = b"x" * 100
RESPONSE = b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(BODY), BODY)
ERRORS = (OSError, EOFError, asyncio.TimeoutError)

counts = {"succeeded": 0, "failed": 0}


async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with contextlib.closing(writer), contextlib.suppress(*ERRORS):
        while await reader.readuntil(b"\r\n\r\n"):
            writer.write(RESPONSE)


async def get(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, host: str, path: str) -> None:
    writer.write(f"GET {path} HTTP/1.1\r\nHost: {host}\r\n\r\n".encode())
    headers = await reader.readuntil(b"\r\n\r\n")
    if not headers.startswith(b"HTTP/1.1 200"):
        raise OSError(headers.decode())
    await reader.readexactly(len(BODY))


async def call(upstream: dict[str, str]) -> None:
    address, port = upstream["bind"].split(":")
    await asyncio.sleep(random.random() / CALLS_PER_SECOND)
    connection = None
    for path in itertools.cycle(PATHS):
        try:
            connection = connection or await asyncio.open_connection(address, port)
            await asyncio.wait_for(get(*connection, upstream["name"], path), CALL_SECONDS_MAX)
            counts["succeeded"] += 1
        except ERRORS as error:
            counts["failed"] += 1
            print(f"{time.strftime('%T')} {upstream['name']}: {error!r}", file=sys.stderr)
            if connection:
                connection[1].close()
            connection = None
        await asyncio.sleep(1 / CALLS_PER_SECOND)


async def run_check(socket: str, service: str) -> None:
    await asyncio.sleep(random.random() * CHECK_SECONDS)
    while True:
        with contextlib.suppress(*ERRORS):
            reader, writer = await asyncio.open_unix_connection(socket)
            target = f"/v1/agent/check/pass/service:{service}?note=OK%20at%20{time.time_ns() // 10**6}"
            with contextlib.closing(writer):
                writer.write(f"PUT {target} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
                await reader.readuntil(b"\r\n\r\n")
        await asyncio.sleep(CHECK_SECONDS)


async def save_counts(path: Path) -> None:
    draft = path.with_suffix(".new")
    while True:
        draft.write_text(json.dumps(counts))
        draft.replace(path)
        await asyncio.sleep(1)


async def main(services_file: str, socket: str, counts_file: str) -> None:
    services = json.loads(Path(services_file).read_text())["services"]
    servers = [await asyncio.start_server(serve, "127.0.0.1", service["port"]) for service in services]
    upstreams = [upstream for service in services for upstream in service["upstreams"] if "bind" in upstream]
    await asyncio.gather(*(server.serve_forever() for server in servers), *map(call, upstreams),
                         run_check(socket, services[0]["name"]), save_counts(Path(counts_file)))


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
