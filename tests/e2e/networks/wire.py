"""HTTP/1.1 and cleartext HTTP/2 on asyncio, for either end and for thousands of concurrent calls.

A message's head is a dictionary with HTTP/2's pseudo-headers. Its body repeats a fixed random pattern.
"""

import asyncio
import contextlib
import random

import h2.config
import h2.connection
import h2.events
import h2.exceptions
import h2.settings

PIECE_BYTES = 256 << 10
PERIOD = 65_521  # a prime, so that a lost or repeated buffer shifts the pattern
PATTERN = random.Random(1).randbytes(PERIOD) * (PIECE_BYTES // PERIOD + 2)
STREAMS_MAX = 10_000


class Broken(OSError):
    """A message was truncated, corrupt or unexpected."""


FAILURES = (OSError, EOFError, h2.exceptions.H2Error)


class Stream:
    """One request and its response."""

    sent = received = 0

    async def send_body(self, size):
        while size:
            start, count = self.sent % PERIOD, min(size, PIECE_BYTES)
            await self.send(PATTERN[start:start + count])
            self.sent, size = self.sent + count, size - count

    async def read_piece(self, size=PIECE_BYTES):
        """Checks the next bytes of the body. Returns their number, which is 0 at the end."""
        data = await self.read(size)
        if not PATTERN.startswith(data, self.received % PERIOD):
            raise Broken("the body is corrupt")
        self.received += len(data)
        return len(data)

    async def read_body(self):
        while await self.read_piece():
            pass


class Http1Stream(Stream):
    def __init__(self, reader, writer):
        self.reader, self.writer = reader, writer
        self.unsent_head = b""
        self.sends_chunks = self.reads_chunks = False
        self.left = 0  # of the body or the current chunk

    def send_head(self, head):
        """The head leaves with the first piece of the body."""
        if ":status" in head:
            lines = [f"HTTP/1.1 {head[':status']} OK"]
        else:
            lines = [f"{head[':method']} {head[':path']} HTTP/1.1", f"host: {head[':authority']}"]
        self.sends_chunks = "content-length" not in head
        lines += [f"{name}: {value}" for name, value in head.items() if name[0] != ":"]
        lines += ["transfer-encoding: chunked"] * self.sends_chunks
        self.unsent_head = "\r\n".join([*lines, "", ""]).encode()

    async def send(self, data):
        framed = b"%x\r\n%b\r\n" % (len(data), data) if self.sends_chunks else data
        self.writer.write(self.unsent_head + framed)
        self.unsent_head = b""
        await self.writer.drain()

    async def send_end(self):
        await self.send(b"")

    async def read_head(self):
        first, *lines = (await self.reader.readuntil(b"\r\n\r\n")).decode().split("\r\n")[:-2]
        head = {name.lower(): value.strip() for name, _, value in (line.partition(":") for line in lines)}
        head[":status" if first.startswith("HTTP/") else ":path"] = first.split()[1]
        self.reads_chunks, self.left = "transfer-encoding" in head, int(head.get("content-length", 0))
        return head

    async def read(self, size):
        if self.reads_chunks and not self.left:
            self.left = int(await self.reader.readuntil(b"\r\n"), 16)
            if not self.left:
                self.reads_chunks = False
                await self.reader.readexactly(2)
        if not self.left:
            return b""
        data = await self.reader.read(min(size, self.left))
        if not data:
            raise Broken("the connection closed within the body")
        self.left -= len(data)
        if self.reads_chunks and not self.left:
            await self.reader.readexactly(2)
        return data


class Http1Connection:
    def __init__(self, reader, writer):
        self.reader, self.writer = reader, writer

    def open(self):
        return Http1Stream(self.reader, self.writer)

    def close(self):
        self.writer.transport.abort()


class Http2Stream(Stream):
    def __init__(self, connection, number=None):
        self.connection, self.h2, self.number = connection, connection.h2, number
        self.events = asyncio.Queue()
        self.window_changed = asyncio.Event()
        self.failure = None
        self.unread = b""

    def fail(self, cause):
        self.failure = self.failure or cause
        self.events.put_nowait(None)
        self.window_changed.set()

    def send_head(self, head):
        if self.connection.failure:
            raise Broken(self.connection.failure)
        if self.number is None:
            self.number = self.h2.get_next_available_stream_id()
            self.connection.streams[self.number] = self
        self.h2.send_headers(self.number, list(head.items()))

    async def send(self, data):
        data = memoryview(data)
        while data:
            if self.failure:
                raise Broken(self.failure)
            size = min(self.h2.local_flow_control_window(self.number), self.h2.max_outbound_frame_size)
            if size > 0:
                self.h2.send_data(self.number, bytes(data[:size]))
                data = data[size:]
                self.connection.flush()
                await self.connection.writer.drain()
            else:
                self.connection.flush()
                self.window_changed.clear()
                await self.window_changed.wait()

    async def send_end(self):
        self.h2.end_stream(self.number)
        self.connection.flush()

    async def next_event(self):
        if event := await self.events.get():
            return event
        raise Broken(self.failure)

    async def read_head(self):
        return dict((await self.next_event()).headers)

    async def read(self, size):
        while not self.unread:
            event = await self.next_event()
            if isinstance(event, h2.events.StreamEnded):
                return b""
            if isinstance(event, h2.events.DataReceived):
                self.unread = event.data
                self.h2.acknowledge_received_data(event.flow_controlled_length, self.number)
                self.connection.flush()
        data, self.unread = self.unread[:size], self.unread[size:]
        return data


class Http2Connection:
    """An application passes `on_request`, which is called with each new stream."""

    def __init__(self, reader, writer, on_request=None):
        self.reader, self.writer, self.on_request = reader, writer, on_request
        self.streams, self.failure = {}, None
        self.has_settings = asyncio.Event()
        self.h2 = h2.connection.H2Connection(
            h2.config.H2Configuration(client_side=not on_request, header_encoding="latin-1"))
        self.h2.local_settings = h2.settings.Settings(
            not on_request, {h2.settings.SettingCodes.MAX_CONCURRENT_STREAMS: STREAMS_MAX})
        self.h2.initiate_connection()
        self.h2.increment_flow_control_window(1 << 30)
        self.flush()
        self.reading = asyncio.create_task(self.read_frames())

    def flush(self):
        if (data := self.h2.data_to_send()) and not self.writer.is_closing():
            self.writer.write(data)

    async def read_frames(self):
        try:
            while data := await self.reader.read(PIECE_BYTES):
                for event in self.h2.receive_data(data):
                    self.dispatch(event)
                self.flush()
        except FAILURES as error:
            self.failure = repr(error)
        self.failure = self.failure or "the connection closed"
        self.has_settings.set()
        for stream in self.streams.values():
            stream.fail(self.failure)

    def dispatch(self, event):
        number = getattr(event, "stream_id", 0)
        if isinstance(event, h2.events.RequestReceived):
            self.streams[number] = Http2Stream(self, number)
            self.on_request(self.streams[number])
        if isinstance(event, h2.events.RemoteSettingsChanged):
            self.has_settings.set()
        stream = self.streams.get(number)
        if isinstance(event, (h2.events.WindowUpdated, h2.events.RemoteSettingsChanged)):
            for sender in [stream] if stream else self.streams.values():
                sender.window_changed.set()
        elif stream and isinstance(event, h2.events.StreamReset):
            stream.fail(f"the stream was reset with {event.error_code!r}")
        elif stream and not isinstance(event, h2.events.PriorityUpdated):
            stream.events.put_nowait(event)

    def open(self):
        return Http2Stream(self)

    def close(self):
        with contextlib.suppress(*FAILURES):
            self.h2.close_connection()
            self.flush()
        self.writer.transport.abort()
        self.reading.cancel()
