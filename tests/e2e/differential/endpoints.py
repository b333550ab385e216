"""Clients and applications on the hosts of a test.

They are threads of the test's process, so they can wait for each other. A socket stays in the network
namespace in which it was created.
"""

import concurrent.futures
import contextlib
import dataclasses
import socket
import threading

from . import http1, http2
from .message import Broken


def in_background(function, *arguments):
    """Returns a future. The thread does not keep the process alive."""
    future = concurrent.futures.Future()

    def run():
        try:
            future.set_result(function(*arguments))
        except Exception as error:
            future.set_exception(error)
    threading.Thread(target=run, daemon=True).start()
    return future


def socket_on(host, patience):
    def create():
        host.enter()
        return socket.socket()
    sock = in_background(create).result()
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    sock.settimeout(patience)
    return sock


@dataclasses.dataclass
class Address:
    """An address as seen from a host. `patience` is the limit in seconds for each wait on a connection."""

    host: object
    ip: str
    port: int
    patience: float

    def connect(self, version="1.1"):
        sock = socket_on(self.host, self.patience)
        sock.connect((self.ip, self.port))
        return http2.Connection(sock, is_client=True) if version == "2" else http1.Connection(sock)

    def serve(self, handler):
        """Calls handler(stream) for each request, in any HTTP version, once its headers have arrived."""
        listener = socket_on(self.host, None)
        listener.bind((self.ip, self.port))
        listener.listen(128)

        def accept():
            while True:
                sock = listener.accept()[0]
                sock.settimeout(self.patience)
                threading.Thread(target=serve_connection, args=(sock, handler), daemon=True).start()
        threading.Thread(target=accept, daemon=True).start()


def serve_connection(sock, handler):
    def handle(stream):
        try:
            handler(stream)
        except (Broken, OSError):
            stream.abort()

    first = b""
    with contextlib.suppress(OSError):
        while (first := sock.recv(4, socket.MSG_PEEK)) and len(first) < 4 and http2.PREFACE.startswith(first):
            pass
    if first == http2.PREFACE[:4]:
        for stream in iter(http2.Connection(sock, is_client=False).accept, None):
            threading.Thread(target=handle, args=(stream,), daemon=True).start()
        return
    with contextlib.closing(http1.Connection(sock)) as connection:
        for stream in iter(connection.accept, None):
            handle(stream)


def note_login(stream):
    """Like NTLM, logs in the connection instead of the request. Returns the connection's user."""
    credentials = stream.received.get("authorization") or stream.received.get("proxy-authorization")
    scheme, _, user = credentials.partition(" ")
    if scheme.lower() in ("ntlm", "negotiate"):
        stream.connection.login = user
    return stream.connection.login


def read_body(stream):
    while stream.read_data():
        pass
    return stream.received


def read_final_head(stream, interim):
    """Appends informational responses to `interim` on the way."""
    while (head := stream.read_head()).status < 200 and head.status != 101:
        interim.append(head)
    head.interim = interim
    return head


def read_response(stream):
    read_final_head(stream, [])
    return read_body(stream)


def send_message(stream, message):
    stream.send_head(message, ends=not (message.body or message.trailers))
    stream.send_data(message.body)
    stream.send_end(message.trailers)
    return stream
