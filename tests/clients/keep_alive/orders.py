"""One application for gunicorn, uvicorn and Python's own server.

It appends the path of each POST to the file `orders`, and responds with the client's port.

    orders.py PORT THREADS
"""

import asyncio
import concurrent.futures
import http.server
import sys
import time


def record(method, path):
    """Returns how long to wait before responding."""
    if method == "POST":
        with open("orders", "a") as orders:
            orders.write(path + "\n")
    return 0.1 if "slow" in path else 0


def wsgi(environ, start_response):
    environ["wsgi.input"].read()
    time.sleep(record(environ["REQUEST_METHOD"], environ["PATH_INFO"]))
    start_response("200 OK", [])
    return [environ["REMOTE_PORT"].encode()]


async def asgi(scope, receive, send):
    while (await receive()).get("more_body"):
        pass
    await asyncio.sleep(record(scope["method"], scope["path"]))
    await send({"type": "http.response.start", "status": 200})
    await send({"type": "http.response.body", "body": b"%d" % scope["client"][1]})


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        time.sleep(record(self.command, self.path))
        self.send_response(200)
        self.send_header("Content-Length", "5")
        self.end_headers()
        self.wfile.write(b"%5d" % self.client_address[1])

    do_GET = do_POST


class Server(http.server.HTTPServer):
    """A connection occupies a thread until the client closes it."""

    def __init__(self, port, threads):
        super().__init__(("0.0.0.0", port), Handler)
        self.threads = concurrent.futures.ThreadPoolExecutor(threads)

    def process_request(self, request, client_address):
        done = self.threads.submit(self.finish_request, request, client_address)
        done.add_done_callback(lambda _: self.shutdown_request(request))


if __name__ == "__main__":
    Server(*map(int, sys.argv[1:])).serve_forever()
