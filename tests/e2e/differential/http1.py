"""HTTP/1.0 and HTTP/1.1 for either end of a connection. Headers are sent and reported as written."""

import contextlib
import dataclasses
import re
import socket

from .message import Broken, Message, is_bodiless

CHUNKED, UNTIL_CLOSE = "chunked", "until close"


@dataclasses.dataclass(frozen=True)
class Style:
    """Ways to write a message that do not change its meaning."""

    field: str = "{}: {}"
    chunk_size: str = "{:x}"
    coding: str = "chunked"
    split: int = 0  # where the headers are divided between two writes

    def encode(self, fields):
        return "".join(self.field.format(*field) + "\r\n" for field in fields) + "\r\n"


class Connection:
    def __init__(self, sock):
        self.sock = sock
        self.input = sock.makefile("rb")
        self.closed = False
        self.login = None  # for the application's use

    def open(self):
        return Stream(self)

    def accept(self):
        """The next request as a stream whose headers have been read, or None at the end of the connection."""
        stream = Stream(self)
        try:
            return stream if not self.closed and stream.read_head() else None
        except (Broken, OSError):
            return None

    def close(self):
        self.closed = True
        with contextlib.suppress(OSError):
            self.sock.shutdown(socket.SHUT_RDWR)  # wakes other threads
        self.input.close()
        self.sock.close()


class Stream:
    """One request and its response. `received` grows as the peer's message is read."""

    def __init__(self, connection):
        self.connection = connection
        self.received = None
        self.method = None
        self.sends_chunks = self.ends_by_closing = False
        self.style = Style()
        self.framing = None
        self.left = 0  # of the body or the current chunk

    def write(self, data):
        self.connection.sock.sendall(data.encode("latin-1") if isinstance(data, str) else data)

    def send_head(self, message, ends=False):
        """HTTP/1 has no use for `ends`."""
        headers = list(message.headers)
        if message.method:
            self.method = message.method
            line = f"{message.method} {message.target} HTTP/{message.version}"
        else:
            line = f"HTTP/{message.version} {message.status} {message.reason}"
        to_old_client = self.received is not None and self.received.version == "1.0"
        self.sends_chunks = message.streamed and message.version == "1.1" and not to_old_client
        self.ends_by_closing = message.streamed and not self.sends_chunks
        if self.sends_chunks:
            headers.append(("Transfer-Encoding", self.style.coding))
        text = f"{line}\r\n{self.style.encode(headers)}"
        for piece in filter(None, (text[:self.style.split], text[self.style.split:])):
            self.write(piece)

    def send_data(self, data):
        if data and self.sends_chunks:
            self.write(f"{self.style.chunk_size.format(len(data))}\r\n".encode() + data + b"\r\n")
        elif data:
            self.write(data)

    def send_end(self, trailers=()):
        if self.sends_chunks:
            self.write("0\r\n" + self.style.encode(trailers))
        elif self.ends_by_closing:
            self.half_close()

    def read_line(self):
        line = self.connection.input.readline().decode("latin-1")
        if not line.endswith("\r\n"):
            raise Broken(f"the connection closed after {line[:80]!r}")
        return line[:-2]

    def read_fields(self):
        fields = [line.partition(":") for line in iter(self.read_line, "")]
        return [(name, value.strip(" \t")) for name, _, value in fields]

    def read_head(self):
        line = self.read_line()
        if found := re.fullmatch(r"HTTP/(1\.[01]) (\d{3}) (.*)", line):
            message = Message(version=found[1], status=int(found[2]), reason=found[3])
        elif found := re.fullmatch(r"([^ ]+) ([^ ]+) HTTP/(1\.[01])", line):
            message = Message(method=found[1], target=found[2], version=found[3])
        else:
            raise Broken(f"invalid first line {line[:80]!r}")
        message.headers = self.read_fields()
        self.received, self.framing, self.left = message, None, 0
        if message.status and is_bodiless(self.method, message.status):
            return message
        if "chunked" in message.tokens("transfer-encoding"):
            self.framing = CHUNKED
        elif message.values("content-length"):
            self.left = int(message.values("content-length")[0])
        elif message.status:
            self.framing = UNTIL_CLOSE
        return message

    def read_data(self):
        """The next piece of the body, or nothing at its end."""
        if self.framing == CHUNKED and self.left == 0:
            self.left = int(self.read_line().partition(";")[0], 16)
            if self.left == 0:
                self.received.trailers, self.framing = self.read_fields(), None
        if self.framing == UNTIL_CLOSE:
            data = self.connection.input.read1(65536)
        elif self.left == 0:
            return b""
        else:
            data = self.connection.input.read1(min(self.left, 65536))
            if not data:
                raise Broken("the connection closed within the body")
            self.left -= len(data)
            if self.framing == CHUNKED and self.left == 0 and self.read_line():
                raise Broken("a chunk is longer than its size")
        self.received.body += data
        return data

    def read_raw(self, size=-1):
        """Bytes of the protocol that follows an upgrade."""
        return self.connection.input.read(size)

    def is_reusable(self):
        """Whether a client that has read the response may send another request."""
        return not self.connection.closed and self.received.is_persistent() and self.framing != UNTIL_CLOSE

    def half_close(self):
        self.connection.sock.shutdown(socket.SHUT_WR)

    def await_close(self):
        with contextlib.suppress(ConnectionError):
            if data := self.connection.input.read1(80):
                raise Broken(f"unexpected data {data!r}")

    def abort(self):
        self.connection.close()

    def stop_reading(self):
        self.connection.close()
