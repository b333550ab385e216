"""Prepares the five-host demo for the web UI."""

import asyncio
import socket
import threading

API = ("127.0.0.1", 8500)


def plant_problems(world):
    """Leaves a failing instance, a denied call and a changed route for the user to find."""
    world.e.http.put("/v1/agent/service/register", {
        "Name": "cache", "ID": "cache-replica", "Port": 6379,
        "Check": {"TCP": "127.0.0.1:6379", "Interval": "2s", "Status": "warning"}})
    world.start_load(world.d, "load-denied", "http", "http://web.mesh/", "--rate", "1")
    world.a.ctl("intentions", "delete", f"node/{world.d.name}", "web")
    for timeout in ("30s", "2s"):
        world.a.http.put("/v1/config", {"Kind": "service-router", "Name": "web", "Routes": [
            {"Match": {"HTTP": {"PathPrefix": "/reports/"}}, "Destination": {"RequestTimeout": timeout}}]})


async def copy(reader, writer):
    try:
        while data := await reader.read(65536):
            writer.write(data)
            await writer.drain()
    except OSError:
        pass
    writer.close()


async def relay(client_reader, client_writer):
    reader, writer = await asyncio.open_connection(*API)
    await asyncio.gather(copy(client_reader, writer), copy(reader, client_writer))


def forward_api(host):
    """Makes the host's HTTP API reachable on this machine's loopback address. Returns the port."""
    try:
        listener = socket.create_server(API)
    except OSError:
        listener = socket.create_server(("127.0.0.1", 0))

    async def serve():
        host.enter()
        await (await asyncio.start_server(relay, sock=listener)).serve_forever()
    threading.Thread(target=lambda: asyncio.run(serve()), daemon=True).start()
    return listener.getsockname()[1]
