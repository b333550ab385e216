"""WebSockets by Python's websockets, for http_clients_test.py; node/websocket.js does the same by npm's ws.

    websocket_calls.py serve PORT | call URL | stay URL
"""

import asyncio
import sys

import websockets


async def answer(socket):
    async for data in socket:
        if data == "close":
            return await socket.close(4001, "as asked")
        await socket.send(data)


async def serve(port):
    async with websockets.serve(answer, "127.0.0.1", int(port), subprotocols=["echo"], max_size=None):
        await asyncio.Future()


async def call(url):
    async with websockets.connect(url, subprotocols=["echo"], max_size=None, proxy=None) as socket:
        assert socket.subprotocol == "echo"
        for data in ("", "hello", "ä" * 100, b"b" * 2_000_000):
            await socket.send(data)
            assert await socket.recv() == data
        await asyncio.wait_for(await socket.ping(), 10)
        await socket.send("close")
        await socket.wait_closed()
        assert (socket.close_code, socket.close_reason) == (4001, "as asked")
    print("ok")


async def stay(url):
    """Until somebody closes it; prints with which code."""
    async with websockets.connect(url, subprotocols=["echo"], proxy=None) as socket:
        print("open", flush=True)
        await socket.wait_closed()
        print(socket.close_code)


asyncio.run({"serve": serve, "call": call, "stay": stay}[sys.argv[1]](sys.argv[2]))
