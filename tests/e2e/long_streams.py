"""Requests that stay open until a test finishes them: downloads, uploads, server-sent events and gRPC.

    long_streams.py serve | client

Tests use the class Streams, which runs both sides and sends commands to the client.
"""

import concurrent.futures
import http.client
import http.server
import json
import os
import subprocess
import sys
import threading
import zlib

from harness import PYTHON, expect, wait_until
from hosts import Load, failures_text

HTTP_PORT, GRPC_PORT = 8080, 7001
SERVICES = f"""services:
  - {{name: site, port: {HTTP_PORT}, protocol: http}}
  - {{name: opaque, port: {HTTP_PORT}, protocol: tcp}}
  - {{name: rpc, port: {GRPC_PORT}, protocol: grpc}}
"""
BODY = b"".join(b"%07d\n" % number for number in range(1 << 17))
PAUSE = 1.0
TIMEOUT = 90


def trickle(finished):
    """BODY in small pieces, and the remainder once the event is set."""
    sent = 0
    while sent == 0 or not finished.wait(PAUSE):
        yield BODY[sent:sent + 100]
        sent += 100
    yield BODY[sent:]


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    finished = threading.Event()

    def respond(self, headers, pieces):
        self.send_response(200)
        for header in headers.items():
            self.send_header(*header)
        self.end_headers()
        for piece in pieces:
            self.wfile.write(piece)

    def do_GET(self):
        if self.path == "/download":
            self.respond({"Content-Length": len(BODY)}, trickle(self.finished))
        elif self.path == "/events":
            events = (b"data: %s\n\n" % piece.hex().encode() for piece in trickle(self.finished))
            self.respond({"Content-Type": "text/event-stream", "Transfer-Encoding": "chunked"},
                         (b"%x\r\n%s\r\n" % (len(event), event) for event in events))
            self.wfile.write(b"0\r\n\r\n")
        else:
            if self.path == "/finish":
                Handler.finished.set()
                Handler.finished = threading.Event()
            self.respond({"Content-Length": 2}, [b"ok"])

    def do_POST(self):
        checksum = b"%d" % zlib.crc32(self.rfile.read(len(BODY)))
        self.respond({"Content-Length": len(checksum)}, [checksum])

    def log_message(self, *_):
        pass


def serve():
    import grpc
    server = grpc.server(concurrent.futures.ThreadPoolExecutor(128))
    methods = {"Chat": grpc.stream_stream_rpc_method_handler(lambda requests, _: requests)}
    server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler("test.Calls", methods)])
    server.add_insecure_port(f"127.0.0.1:{GRPC_PORT}")
    server.start()
    http.server.ThreadingHTTPServer.request_queue_size = 1024
    http.server.ThreadingHTTPServer(("127.0.0.1", HTTP_PORT), Handler).serve_forever()


def connect(service="site"):
    connection = http.client.HTTPConnection(f"{service}.mesh", HTTP_PORT, timeout=TIMEOUT)
    connection.connect()
    connection.auto_open = False  # a closed connection is an error
    return connection


def get(connection, path):
    connection.request("GET", path)
    response = connection.getresponse()
    assert response.status == 200, response.read()
    return response


class Client:
    """Each HTTP stream ends with a second request on its connection, which a newer process must serve."""

    def __init__(self):
        self.reconnect()
        self.pool = concurrent.futures.ThreadPoolExecutor(512)
        self.finished = threading.Event()
        self.groups = []

    def reconnect(self):
        """An idle gRPC channel does not notice that its agent was killed."""
        import grpc
        self.channel = grpc.insecure_channel(f"rpc.mesh:{GRPC_PORT}", [("grpc.use_local_subchannel_pool", 1)])

    def download(self, started, service="site"):
        connection = connect(service)
        response = get(connection, "/download")
        started.set()
        assert response.read() == BODY
        get(connection, "/")

    def tcp(self, started):
        self.download(started, "opaque")

    def events(self, started):
        connection = connect()
        response = get(connection, "/events")
        started.set()
        assert bytes.fromhex(response.read().decode().replace("data:", "")) == BODY
        get(connection, "/")

    def upload(self, started):
        connection = connect()

        def body():
            assert connection.sock.recv(1024).startswith(b"HTTP/1.1 100")
            started.set()
            yield from trickle(self.finished)
        connection.request("POST", "/", body(), {"Content-Length": len(BODY), "Expect": "100-continue"})
        assert int(connection.getresponse().read()) == zlib.crc32(BODY)
        get(connection, "/")

    def grpc(self, started):
        responses = self.channel.stream_stream("/test.Calls/Chat")(trickle(self.finished))
        first = next(responses)
        started.set()
        assert first + b"".join(responses) == BODY

    def grpc_large(self, started):
        """Reads slowly, so that the stream is almost always in the middle of a message."""
        for _ in self.channel.stream_stream("/test.Calls/Chat")(BODY * 3 for _ in range(500)):
            started.set()
            self.finished.wait(PAUSE / 4)

    def open(self, *kinds):
        group = {}
        for kind in kinds:
            started = threading.Event()
            group[kind] = self.pool.submit(getattr(self, kind), started)
            group[kind].add_done_callback(lambda _, event=started: event.set())
            assert started.wait(TIMEOUT), kind
        self.groups.append(group)
        return {kind: repr(future.exception()) for kind, future in group.items() if future.done()}

    def wait(self):
        """How the streams of the oldest group ended."""
        def outcome(error):
            return "ok" if error is None else error.code().name if hasattr(error, "code") else repr(error)
        return {kind: outcome(future.exception(TIMEOUT)) for kind, future in self.groups.pop(0).items()}

    def finish(self):
        self.finished.set()
        get(connect(), "/finish")
        outcomes = [self.wait() for _ in list(self.groups)]
        self.finished = threading.Event()
        return outcomes

    def run(self):
        try:
            for line in sys.stdin:
                command, *arguments = line.split()
                print(json.dumps(getattr(self, command)(*arguments)), flush=True)
        finally:
            os.close(1)  # the test must not wait for the streams' threads


class Streams:
    """source and destination are hosts of hosts.py. The destination's agent must have SERVICES."""

    HTTP = ("download", "upload", "events", "grpc")

    def __init__(self, source, destination):
        self.source = source
        destination.start([PYTHON, os.path.abspath(__file__), "serve"], "streams-server")
        self.wait_until_reachable()
        self.client = source.start([PYTHON, os.path.abspath(__file__), "client"], "streams-client",
                                   stdin=subprocess.PIPE)

    def wait_until_reachable(self):
        grpc = ["--http2-prior-knowledge", "-H", "content-type: application/grpc", "-H", "te: trailers",
                "-d", "", f"http://rpc.mesh:{GRPC_PORT}/test.Calls/Chat"]
        for words in ([f"http://site.mesh:{HTTP_PORT}/"], [f"http://opaque.mesh:{HTTP_PORT}/"], grpc):
            wait_until(f"{words[-1]} responds",
                       lambda: self.source.run(["curl", "-fsm5", *words], check=False)[0] == 0, 60, 0.1)

    def command(self, *words):
        self.client.process.stdin.write(" ".join(words).encode() + b"\n")
        self.client.process.stdin.flush()
        line = self.client.process.stdout.readline()
        expect(line, f"the client failed at '{words[0]}': {self.client.log_tail()}")
        return json.loads(line)

    def open(self, kinds=HTTP):
        refused = self.command("open", *kinds)
        expect(not refused, f"streams were refused: {refused}")

    def expect_complete(self):
        """Finishes all open streams, and returns their number."""
        outcomes = [item for group in self.command("finish") for item in group.items()]
        cut = [item for item in outcomes if item[1] != "ok"]
        expect(outcomes and not cut, f"{len(cut)} of {len(outcomes)} streams were cut: {cut}")
        return len(outcomes)

    def expect_cut(self, grpc_status="UNAVAILABLE"):
        """Waits until the streams of the oldest open() have failed."""
        outcomes = self.command("wait")
        for kind, outcome in outcomes.items():
            expect(outcome == grpc_status if "grpc" in kind else outcome != "ok", f"outcomes: {outcomes}")

    def survive(self, actions):
        """Opens more streams before each action, under a load of short requests. Nothing may fail."""
        url = f"http://site.mesh:{HTTP_PORT}/"
        loads = [Load(self.source, f"load-{count}", ("http", url, "--rate", "25", "--per-connection", count))
                 for count in ("1", "1000000")]
        for action in actions:
            self.open((*self.HTTP, "tcp"))
            action()
        streams = self.expect_complete()
        results = [load.stop() for load in loads]
        for result in results:
            expect(result["failed"] == 0, f"{result['failed']} requests failed: {failures_text(result)}")
        return f"{streams} streams and {sum(result['requests'] for result in results)} requests, none failed"


if __name__ == "__main__":
    if sys.argv[1] == "serve":
        serve()
    else:
        Client().run()
