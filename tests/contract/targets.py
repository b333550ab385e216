"""What checks are aimed at, on loopback and in this process; and certificates for them and for the agent."""

import http.server
import socket
import socketserver
import ssl
import struct
import threading

from cases import run

DATA, HEADERS, SETTINGS, PING = 0, 1, 4, 6
END_STREAM = ACK = 1
END_HEADERS = 4
PREFACE_BYTES = 24


def certificate(suite, name, issuer=None, host="localhost"):
    """Returns the paths of certificate and key; without an issuer it is a root."""
    paths = suite.path(f"{name}.crt"), suite.path(f"{name}.key")
    leaf = ["-CA", issuer[0], "-CAkey", issuer[1], "-addext", "basicConstraints=CA:FALSE",
            "-addext", f"subjectAltName=DNS:{host},IP:127.0.0.1"] if issuer else ["-addext", "keyUsage=keyCertSign,digitalSignature"]
    run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2", "-subj", f"/CN={name}",
         "-out", paths[0], "-keyout", paths[1], *leaf])
    return paths


class Server(socketserver.ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 128
    tls = None

    def finish_request(self, request, client_address):
        if not self.tls:
            return super().finish_request(request, client_address)
        with self.tls.wrap_socket(request, server_side=True) as secured:
            return super().finish_request(secured, client_address)

    def handle_error(self, request, client_address):
        """Checks hang up when they know enough."""


def serve(handler, pair=None, kind=Server, client_ca=None, address="127.0.0.1", tls13_only=False):
    """Returns HOST:PORT. pair: certificate and key. client_ca: requires client certificates from this CA."""
    server = kind((address, 0), handler)
    if pair:
        server.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        server.tls.load_cert_chain(*pair)
        server.tls.set_alpn_protocols(["h2"] if handler is Http2 else ["http/1.1"])
    if tls13_only:
        server.tls.minimum_version = ssl.TLSVersion.TLSv1_3
    if client_ca:
        server.tls.verify_mode = ssl.CERT_REQUIRED
        server.tls.load_verify_locations(client_ca)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return "%s:%d" % server.server_address


def refusing(suite):
    """An address at which TCP is refused, and which nobody else gets meanwhile."""
    held = suite.enter_context(socket.socket())
    held.bind(("127.0.0.1", 0))
    return "%s:%d" % held.getsockname()


class Web(http.server.BaseHTTPRequestHandler):
    """/STATUS answers so, and tells what it was asked; /silent never; /turns/NAME/STATUS,... by turns, and stays at the last."""

    asked = {}

    def do_GET(self):
        if self.path == "/silent":
            self.rfile.read()
            return
        statuses = self.path.rsplit("/", 1)[1].split(",")
        turn = self.asked[self.path] = self.asked.get(self.path, 0) + 1
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        text = f"turn {turn}: {self.command} {self.headers['Host']} {self.headers['X-Probe']} {body}".encode()
        self.send_response(int(statuses[min(turn, len(statuses)) - 1]))
        self.send_header("Location", "/503")
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    do_POST = do_GET

    def log_message(self, *_):
        pass


class Http2(socketserver.StreamRequestHandler):
    """Answers PING, and gRPC's health check: every service is SERVING but "down"."""

    def handle(self):
        self.rfile.read(PREFACE_BYTES)
        self.frame(SETTINGS, 0, 0)
        while len(head := self.rfile.read(9)) == 9:
            kind, flags, stream = struct.unpack(">BBI", head[3:])
            payload = self.rfile.read(int.from_bytes(head[:3], "big"))
            if kind in (SETTINGS, PING) and not flags & ACK:
                self.frame(kind, ACK, 0, payload if kind == PING else b"")
            elif kind == DATA and payload:
                self.health(stream, 2 if b"down" in payload else 1)

    def health(self, stream, status):
        self.frame(HEADERS, END_HEADERS, stream, literal(":status", "200") + literal("content-type", "application/grpc"))
        self.frame(DATA, 0, stream, b"\0\0\0\0\2\x08" + bytes([status]))
        self.frame(HEADERS, END_HEADERS | END_STREAM, stream, literal("grpc-status", "0"))

    def frame(self, kind, flags, stream, payload=b""):
        self.wfile.write(len(payload).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + payload)


def literal(name, value):
    return b"\0" + b"".join(bytes([len(text)]) + text.encode() for text in (name, value))


class UdpEcho(socketserver.BaseRequestHandler):
    def handle(self):
        self.request[1].sendto(self.request[0], self.client_address)


class Resolver(socketserver.BaseRequestHandler):
    """Every name has the address 192.0.2.N for a minute, N being how often it was asked for."""

    asked = {}

    def handle(self):
        query, sender = self.request
        question = query[12:query.index(b"\0", 12) + 5]
        count = self.asked[question.lower()] = self.asked.get(question.lower(), 0) + 1
        record = b"\xc0\x0c" + struct.pack(">HHIH4B", 1, 1, 60, 4, 192, 0, 2, count)
        sender.sendto(query[:2] + struct.pack(">5H", 0x8180, 1, 1, 0, 0) + question + record, self.client_address)


def serve_udp(handler):
    """BaseRequestHandler takes datagrams and says nothing."""
    return serve(handler, kind=socketserver.UDPServer)
