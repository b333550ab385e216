"""An HTTP/2 client built on the h2 library, with the interface of http.client. One request at a time."""

import http.client
import io
import ssl

import h2.config
import h2.connection
import h2.events
import h2.exceptions


class Http2Response(io.RawIOBase):
    def __init__(self, connection, stream_id):
        self.connection, self.stream_id = connection, stream_id
        self.status, self.headers, self.unread, self.ended = None, [], bytearray(), False

    def getheaders(self):
        return self.headers

    def getheader(self, name):
        return dict(self.headers).get(name.lower())

    def readinto(self, buffer):
        while not self.unread and not self.ended:
            self.connection.receive()
        count = min(len(buffer), len(self.unread))
        buffer[:count] = self.unread[:count]
        del self.unread[:count]
        return count


class Http2Connection:
    """`transport` is an http.client connection, used only to open the TCP, TLS or Unix socket."""

    def __init__(self, transport):
        transport.connect()
        self.sock, self.authority, self.response = transport.sock, f"{transport.host}:{transport.port}", None
        self.scheme = "https" if isinstance(self.sock, ssl.SSLSocket) else "http"
        assert self.scheme == "http" or self.sock.selected_alpn_protocol() == "h2", "ALPN did not select h2"
        self.h2 = h2.connection.H2Connection(h2.config.H2Configuration(header_encoding="latin-1"))
        self.h2.initiate_connection()

    def request(self, method, target, body=None, headers=None):
        fields = {name.lower(): value for name, value in (headers or {}).items()}
        pseudo = {":method": method, ":scheme": self.scheme, ":path": target,
                  ":authority": fields.pop("host", self.authority)}
        body = memoryview(body.encode("latin-1") if isinstance(body, str) else body or b"")
        stream_id = self.h2.get_next_available_stream_id()
        self.response = Http2Response(self, stream_id)
        self.h2.send_headers(stream_id, [*pseudo.items(), *fields.items()], end_stream=not body)
        while body and not self.response.ended:
            size = min(self.h2.local_flow_control_window(stream_id), self.h2.max_outbound_frame_size)
            if size == 0:
                self.receive()
                continue
            self.h2.send_data(stream_id, bytes(body[:size]), end_stream=size >= len(body))
            body = body[size:]
        self.sock.sendall(self.h2.data_to_send())

    def getresponse(self):
        while self.response.status is None:
            self.receive()
        return self.response

    def receive(self):
        self.sock.sendall(self.h2.data_to_send())
        data = self.sock.recv(65536)
        if not data:
            raise http.client.RemoteDisconnected("the server closed the connection")
        try:
            events = self.h2.receive_data(data)
        except h2.exceptions.ProtocolError as failure:
            raise http.client.HTTPException(repr(failure)) from failure
        response = self.response
        for event in events:
            if getattr(event, "stream_id", None) != response.stream_id:
                continue
            if isinstance(event, h2.events.ResponseReceived):
                response.status, response.headers = int(event.headers[0][1]), event.headers[1:]
            elif isinstance(event, h2.events.DataReceived):
                response.unread += event.data
                self.h2.acknowledge_received_data(event.flow_controlled_length, event.stream_id)
            elif isinstance(event, h2.events.StreamEnded):
                response.ended = True
            elif isinstance(event, h2.events.StreamReset) and not response.ended:
                raise ConnectionResetError(f"the server reset the stream: {event.error_code!r}")

    def close(self):
        self.sock.close()
