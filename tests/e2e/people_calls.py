"""The services that the tests of people call, and clients for them."""

import contextlib
import http.client
import json
import ssl

from deadlines import scaled
from harness import Failed, expect, wait_until

DB_PORT, ADMIN_PORT, UNDECLARED_PORT, WEB_PORT = 5432, 5433, 5999, 8080
CLOSE_SECONDS = 5  # docs/people.md promises this

# python3 -c APPLICATION ADDRESS PORT...: echoes each line, but replies to "who" with the client's address and
# its own port, and to the end of the input with "bye". It logs each line. GET /events never finishes.
APPLICATION = r"""
import contextlib, socketserver, sys, threading
class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        with contextlib.suppress(OSError):
            for line in self.rfile:
                print(line, file=sys.stderr, flush=True)
                self.wfile.write(self.respond(line))
            self.wfile.write(b"bye\n")
    def respond(self, line):
        if line == b"who\n":
            return f"{self.client_address[0]} {self.server.server_address[1]}\n".encode()
        if not line.startswith(b"GET /"):
            return line
        while self.rfile.readline().strip():
            pass
        if line.startswith(b"GET /events"):
            return b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n6\r\nevent\n\r\n"
        return b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\npage\n"
class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True
    request_queue_size = 1024
for port in sys.argv[2:]:
    threading.Thread(target=Server((sys.argv[1], int(port)), Handler).serve_forever).start()
print("ready", flush=True)
"""


def add_services(host, *services):
    host.add_service_file("services", json.dumps({"services": services}))


def start_application(host, *ports, address="0.0.0.0"):
    command = ["python3", "-c", APPLICATION, address, *map(str, ports)]
    application = host.host.start(command, f"application-{ports[0]}")
    application.read_ready_line(30)
    return application


def read_line(connection):
    """Stops short if the connection closes."""
    line = b""
    with contextlib.suppress(ConnectionError, ssl.SSLError):
        while not line.endswith(b"\n") and (byte := connection.recv(1)):
            line += byte
    return line.decode()


def ask(connection, line):
    with contextlib.suppress(ConnectionError, ssl.SSLError):
        connection.sendall(line.encode() + b"\n")
    return read_line(connection).strip()


def echoes(connection):
    return ask(connection, "ping") == "ping"


def working(connection):
    expect(echoes(connection), "the connection gets no echo")
    return connection


def get(connection, path):
    """Returns the response, whose body has not been read."""
    connection.sendall(f"GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
    response = http.client.HTTPResponse(connection)
    response.begin()
    return response


def streaming(connection):
    """Leaves an HTTP response in flight."""
    response = get(connection, "/events")
    expect((response.status, response.read(6)) == (200, b"event\n"), f"/events returned {response.status}")
    response.close()
    return connection


def await_closed(connections, seconds=CLOSE_SECONDS):
    """The connections are given by name. Nothing is sent on them, so the mesh must act by itself.

    A TCP connection through meshctl must be reset, or a truncated dump would look complete.
    """
    def is_open(name):
        connections[name].setblocking(False)
        try:
            data = connections[name].recv(4096)
        except (BlockingIOError, ssl.SSLWantReadError):
            return True
        except OSError:
            return False
        expect(data or name != "TCP" or isinstance(connections[name], ssl.SSLSocket), "it was not reset")
        return bool(data)

    def all_closed():
        remaining[:] = [name for name in remaining if is_open(name)]
        return not remaining
    remaining = list(connections)
    try:
        wait_until("the close", all_closed, seconds)
    except Failed as failure:
        raise Failed(f"{failure}: {', '.join(remaining)}") from None
    finally:
        for connection in connections.values():
            connection.close()


class DirectClient:
    """Speaks to the forwarding address without meshctl, so that only the mesh can enforce anything."""

    def __init__(self, workstation):
        self.workstation, self.address = workstation, workstation.address
        self.context = ssl.create_default_context(cafile=self.address.ca_file)

    def connect(self):
        plain = self.workstation.connect((self.address.ip, self.address.port))
        return self.context.wrap_socket(plain, server_hostname=self.address.ip)

    def call(self, method, path, secret=None):
        """Returns the status and the body."""
        client = http.client.HTTPConnection(self.address.ip, self.address.port, timeout=scaled(15))
        client.sock = self.connect()
        with contextlib.closing(client):
            client.request(method, path, headers={"X-Consul-Token": secret} if secret else {})
            response = client.getresponse()
            return response.status, response.read().decode(errors="replace")

    def check(self, secret, target):
        return self.call("GET", f"/v1/mesh/forward/{target}", secret)

    def upgrade(self, secret, target):
        """Returns the connection and "CONNECTED", or None and the status or reason code with its text."""
        connection = self.connect()
        connection.sendall(f"GET /v1/mesh/forward/{target} HTTP/1.1\r\nHost: {self.address.ip}\r\n"
                           f"Authorization: Bearer {secret}\r\n"
                           "Connection: Upgrade\r\nUpgrade: mesh-forward/1\r\n\r\n".encode())
        status, length = read_line(connection).partition(" ")[2][:3], 0
        while header := read_line(connection).strip().lower():
            if header.startswith("content-length:"):
                length = int(header.partition(":")[2])
        if status == "101":
            outcome = read_line(connection).strip()
            if outcome == "CONNECTED":
                return connection, outcome
        else:
            with connection.makefile("rb") as body:
                outcome = f"{status} {body.read(length).decode()}"
        connection.close()
        return None, outcome

    def open(self, secret, target):
        connection, outcome = self.upgrade(secret, target)
        expect(connection, f"cannot connect to {target}: {outcome}")
        return connection

    def refusal(self, secret, target):
        connection, outcome = self.upgrade(secret, target)
        expect(connection is None, f"the connection to {target} was accepted")
        return outcome
