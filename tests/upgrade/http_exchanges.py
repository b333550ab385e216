"""An HTTP application, and a client that reports what both ends saw as JSON.

    http_exchanges.py serve | exchanges HOST | logins HOST
"""

import hashlib
import http.client
import http.server
import itertools
import json
import queue
import socket
import sys
import uuid

PORT = 8090
TIMEOUT = 30
BODY = bytes(range(256)) * 4096
FIRST_PART = 1024


class Application(http.server.BaseHTTPRequestHandler):
    """One object serves one connection. As with NTLM, a login lasts as long as the connection."""

    protocol_version = "HTTP/1.1"
    numbers = itertools.count()
    outcomes = {}  # by ID, a queue for a result that is known only after the response

    def handle(self):
        self.number, self.user = next(self.numbers), None
        try:
            super().handle()
        except OSError:
            pass
        self.outcome(f"closed-{self.number}").put(True)

    def outcome(self, name):
        return self.outcomes.setdefault(name, queue.Queue())

    def respond(self, status, content, **headers):
        body = json.dumps(content).encode()
        self.send_response_only(status, "As Written")
        for header in {"X-From-App": "yes", "Content-Length": len(body), **headers}.items():
            self.send_header(*header)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    def read_body(self):
        """Returns its hash, or None if it is incomplete."""
        try:
            if "Transfer-Encoding" not in self.headers:
                length = int(self.headers.get("Content-Length", 0))
                body = self.rfile.read(length)
                return hashlib.sha256(body).hexdigest() if len(body) == length else None
            body = b""
            while size := int(self.rfile.readline(), 16):
                body += self.rfile.read(size + 2)[:-2]
            self.rfile.readline()
            return hashlib.sha256(body).hexdigest()
        except (OSError, ValueError):
            return None

    def seen(self):
        return {"method": self.command, "target": self.path, "body": self.read_body(),
                "headers": self.headers.keys(), "custom": self.headers.get_all("X-From-Client")}

    def do_GET(self):
        kind, _, name = self.path[1:].partition("/")
        if kind == "outcome":
            self.respond(200, self.outcome(name).get(timeout=TIMEOUT))
        elif kind == "account":
            self.user = self.headers.get("Authorization", self.user)
            self.respond(200, {"user": self.user, "connection": self.number})
        elif kind == "accept":
            self.respond(202, "accepted")
            self.outcome(name).put(self.read_body())
        elif kind == "reject":
            self.respond(413, "too large", Connection="close")
            self.read_body()
        elif kind == "upgrade" and self.headers["Upgrade"]:
            self.wfile.write(b"HTTP/1.1 101 Switching\r\nConnection: Upgrade\r\nUpgrade: raw\r\n\r\n")
            self.wfile.write(json.dumps(self.seen()).encode() + b"\n")
            self.wfile.write(self.rfile.readline())
            self.close_connection = True
        else:
            self.respond(404 if kind == "missing" else 200, self.seen())

    do_HEAD = do_POST = do_PUT = do_DELETE = do_GET

    def log_message(self, *_):
        pass


def connect(host):
    return http.client.HTTPConnection(host, PORT, timeout=TIMEOUT)


def get(connection, path, headers=None):
    connection.request("GET", path, headers=headers or {})
    response = connection.getresponse()
    body = response.read()
    assert response.status == 200, (path, response.status, body)
    return json.loads(body)


def describe(response):
    return {"status": response.status, "reason": response.reason, "response headers": response.headers.keys()}


def ordinary(host, method, target, body=None, **headers):
    """Sends the request twice, to see whether the connection is kept."""
    connection = connect(host)
    for _ in range(2):
        connection.request(method, target, iter(body) if isinstance(body, list) else body,
                           {"X-From-Client": "a,  b", **headers})
        response = connection.getresponse()
        content = response.read()
    seen = json.loads(content) if content and "X-From-App" in response.headers else {}
    return describe(response) | seen | {"kept alive": not response.will_close}


def early_response(host, kind, chunked=False):
    """The client reads the response after the first part of its body, and then sends the rest."""
    def frame(data):
        return b"%x\r\n%s\r\n" % (len(data), data) if chunked else data

    name = uuid.uuid4().hex
    framing = "Transfer-Encoding: chunked" if chunked else f"Content-Length: {len(BODY)}"
    client = socket.create_connection((host, PORT), TIMEOUT)
    client.sendall(f"POST /{kind}/{name} HTTP/1.1\r\nHost: {host}\r\n{framing}\r\n\r\n".encode()
                   + frame(BODY[:FIRST_PART]))
    response = http.client.HTTPResponse(client)
    response.begin()
    result = describe(response) | {"response body": response.read().decode()}
    if kind == "reject":
        return result
    warned = response.will_close
    try:
        client.sendall(frame(BODY[FIRST_PART:]) + frame(b""))
    except ConnectionError:
        warned = True
    received = get(connect(host), f"/outcome/{name}")
    intact = received == hashlib.sha256(BODY).hexdigest()
    return result | {"intact": intact, "truncated body looks complete": received is not None and not intact,
                     "lost silently": not intact and not warned and not is_reset(client)}


def is_reset(client):
    try:
        client.recv(1)
    except ConnectionError:
        return True
    except TimeoutError:
        pass
    return False


def upgrade(host):
    client = socket.create_connection((host, PORT), TIMEOUT)
    client.sendall(f"GET /upgrade HTTP/1.1\r\nHost: {host}\r\nConnection: Upgrade\r\nUpgrade: raw\r\n\r\n"
                   .encode())
    stream = client.makefile("rb")
    result = {"status": int(stream.readline().split()[1]),
              "response headers": http.client.parse_headers(stream).keys()}
    if result["status"] != 101:
        return result
    client.sendall(b"ping\n")
    return result | json.loads(stream.readline()) | {"echo": stream.readline().decode()}


def exchanges(host):
    return {
        "GET": ordinary(host, "GET", "/a/b?c=d%20e"),
        "unusual path": ordinary(host, "GET", "/team%2Fapp//x,y%3D;z"),
        "HEAD": ordinary(host, "HEAD", "/"),
        "error": ordinary(host, "DELETE", "/missing"),
        "Basic login": ordinary(host, "GET", "/", Authorization="Basic eDp5"),
        "large cookie": ordinary(host, "GET", "/", Cookie="c=" + "x" * 30_000),
        "upload": ordinary(host, "PUT", "/", BODY),
        "chunked upload": ordinary(host, "POST", "/", [BODY[:FIRST_PART], BODY[FIRST_PART:]]),
        "Expect": ordinary(host, "POST", "/", BODY, Expect="100-continue"),
        "declined upgrade": ordinary(host, "GET", "/", Connection="Upgrade", Upgrade="raw"),
        "upgrade with a body": ordinary(host, "POST", "/", b"{}", Connection="Upgrade", Upgrade="raw"),
        "upgrade": upgrade(host),
        "early 202": early_response(host, "accept"),
        "early 202, chunked": early_response(host, "accept", chunked=True),
        "early 413": early_response(host, "reject"),
    }


def logins(host):
    """Lists the logins that later clients were given, while the first client is connected and afterwards."""
    leaks = []
    for credentials in ("NTLM x", "Negotiate x", "ntlm x"):
        first = connect(host)
        login = get(first, "/account", {"Authorization": credentials})
        assert login["user"] == credentials, login
        later = [get(connect(host), "/account") for _ in range(4)]
        first.close()
        later += [get(connect(host), "/account") for _ in range(4)]
        leaks += [response["user"] for response in later if response["user"]]
        if not leaks:
            get(connect(host), f"/outcome/closed-{login['connection']}")
    return leaks


if __name__ == "__main__":
    if sys.argv[1] == "serve":
        http.server.ThreadingHTTPServer(("127.0.0.1", PORT), Application).serve_forever()
    print(json.dumps({"exchanges": exchanges, "logins": logins}[sys.argv[1]](sys.argv[2])))
