"""Opens xDS streams until the agent rejects one, and holds them. Prints a line of JSON with the result.

    xds_load.py SOCKET connections    one connection for each stream, like grpc-go
    xds_load.py SOCKET streams        one connection for all streams, like grpcio
    xds_load.py SOCKET unread         sends invalid calls without reading, until the agent disconnects

Like Java's libraries, it sends the socket's path as :authority.
"""

import json
import resource
import signal
import socket
import struct
import sys
import urllib.parse

import hpack

DATA, HEADERS, RST_STREAM, SETTINGS, PING, WINDOW_UPDATE = 0, 1, 3, 4, 6, 8
ACK, END_HEADERS = 1, 4
METHOD = "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources"
LISTENER = b"type.googleapis.com/envoy.config.listener.v3.Listener"
REQUEST = b"\x1a\x03api\x22" + bytes([len(LISTENER)]) + LISTENER
STREAMS_MAX = 10_000
UNREAD_MAX = 15_000  # fewer than the streams that a connection may have


class Connection:
    def __init__(self, path):
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.settimeout(60)
        self.socket.connect(path)
        self.input = self.socket.makefile("rb")
        self.decoder = hpack.Decoder()
        self.headers = hpack.Encoder().encode(
            [hpack.NeverIndexedHeaderTuple(*pair) for pair in (
                (":method", "POST"), (":scheme", "http"), (":authority", path), (":path", METHOD),
                ("content-type", "application/grpc"), ("te", "trailers"))])
        self.next_stream = 1
        self.socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0, b"")
                            + frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", 1 << 30)))

    def subscribe(self):
        """Returns None if a listener arrives, and otherwise the reason."""
        stream, self.next_stream = self.next_stream, self.next_stream + 2
        self.socket.sendall(frame(HEADERS, END_HEADERS, stream, self.headers)
                            + frame(DATA, 0, stream, struct.pack(">BI", 0, len(REQUEST)) + REQUEST))
        while head := self.input.read(9):
            kind, flags, number = struct.unpack(">BBI", head[3:])
            payload = self.input.read(int.from_bytes(head[:3], "big"))
            if kind in (SETTINGS, PING) and not flags & ACK:
                self.socket.sendall(frame(kind, ACK, 0, payload if kind == PING else b""))
            elif kind == HEADERS and "grpc-status" in (fields := dict(self.decoder.decode(payload))):
                return f"status {fields['grpc-status']}: {urllib.parse.unquote(fields['grpc-message'])}"
            elif kind == RST_STREAM:
                return f"reset {payload.hex()}"
            elif kind == DATA and number == stream:
                return None
        return "closed"


def frame(kind, flags, stream, payload):
    return len(payload).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + payload


def send_unread(path):
    connection = Connection(path)
    assert connection.subscribe() is None
    for sent in range(UNREAD_MAX):
        try:
            connection.socket.sendall(frame(HEADERS, END_HEADERS, 3 + 2 * sent, b"\x82"))  # only :method GET
        except ConnectionError:
            return sent
    sys.exit("the connection is still open")


def main(path, mode):
    if mode == "unread":
        return print(send_unread(path))
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    connections, served, reason = [], 0, None
    while reason is None and served < STREAMS_MAX:
        if mode == "connections" or not connections:
            connections.append(Connection(path))
        reason = connections[-1].subscribe()
        served += reason is None
    print(json.dumps({"served": served, "reason": reason}), flush=True)
    signal.pause()


if __name__ == "__main__":
    main(*sys.argv[1:])
