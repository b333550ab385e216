"""A web application that responds with its name and, if it has a backend, the backend's response."""

import argparse
import http.client
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


def call(backend: str, path: str) -> tuple[int, bytes]:
    connection = http.client.HTTPConnection(backend, timeout=5)
    try:
        connection.request("GET", path)
        response = connection.getresponse()
        return response.status, response.read()
    except (OSError, http.client.HTTPException) as error:
        return 502, f"cannot reach {backend}: {error}\n".encode()
    finally:
        connection.close()


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        status, body = 200, f"hello from {options.name}\n".encode()
        if options.backend:
            status, body = call(options.backend, self.path)
            body = f"{options.name} received: ".encode() + body
        self.send_response(status)
        self.send_header("Content-Type", "text/plain")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *args: object) -> None:
        """Keeps the terminal quiet. `meshctl tap` shows the requests."""


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("name")
parser.add_argument("port", type=int, help="port to listen on, at 127.0.0.1")
parser.add_argument("--backend", metavar="HOST:PORT")
options = parser.parse_args()
ThreadingHTTPServer(("127.0.0.1", options.port), Handler).serve_forever()
