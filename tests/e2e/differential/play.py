"""Plays a case against an address, and records what the client and the application saw."""

import contextlib
import dataclasses
import threading
import time

from .cases import RETRY_STATUS
from .endpoints import in_background, note_login, read_body, read_final_head, send_message
from .message import Broken, Message
from .timings import READ, SEND, TIMINGS

CASE_HEADER = "X-Case"
PAUSE_SECONDS = 1.3
UNAVAILABLE = Message(status=RETRY_STATUS, headers=[("Content-Length", "0")])


class Party:
    """One end of an exchange. It sends `message`, and sees `seen` and `notes`."""

    def __init__(self, run, message, expected):
        self.run, self.message, self.expected = run, message, expected
        self.stream = self.other = self.seen = None
        self.interim = []
        self.notes = {}
        self.done = set()
        self.failure = None

    def play(self, steps):
        for step in steps.split():
            if self.failure:
                break
            name, *arguments = step.split(":")
            try:
                getattr(self, name)(*arguments)
            except (Broken, OSError, ValueError) as error:
                self.failure = f"{step}: {error}"
                self.abort()
            self.mark(step)

    def mark(self, step):
        with self.run.changed:
            self.done.add(step)
            self.run.changed.notify_all()

    def after(self, step):
        with self.run.changed:
            self.run.changed.wait_for(lambda: step in self.other.done or self.other.failure,
                                      self.run.patience)
        if step not in self.other.done or self.other.failure:
            raise Broken("the other end did not get there")

    def pause(self):
        if not self.run.is_direct:
            time.sleep(PAUSE_SECONDS)

    def send_head(self):
        message, exchange = self.message, self.run.exchange
        self.stream.style = exchange.style
        if self.seen is not None and self.seen.version != "1.0":
            for interim in message.interim:
                self.stream.send_head(interim)
        ends = not (message.body or message.streamed or message.trailers or exchange.empty_data_frame)
        self.stream.send_head(message, ends)

    def send_continue(self):
        self.stream.send_head(Message(status=100, reason="Continue"))

    def send_part(self):
        self.stream.send_data(self.message.body[:len(self.message.body) // 2])

    def send_rest(self):
        rest = self.message.body[len(self.message.body) // 2:]
        for piece in (rest[:1], rest[1:8], rest[8:]):
            self.stream.send_data(piece)
        self.stream.send_end(self.message.trailers)

    def try_sending(self):
        with contextlib.suppress(Broken, ConnectionError):
            self.send_part()
            self.send_rest()

    def read_continue(self):
        self.interim.append(self.stream.read_head())
        if self.interim[0].status != 100:
            raise Broken(f"got {self.interim[0]}")

    def read_head(self):
        self.seen = read_final_head(self.stream, self.interim)
        if self.seen.status != self.expected.status or self.seen.values("x-meshd-reason"):
            raise Broken(f"got status {self.seen.status} and {read_body(self.stream).body[:200]}")

    def read_part(self):
        while len(self.seen.body) < len(self.expected.body) // 2:
            if not self.stream.read_data():
                raise Broken("the body ended early")

    def read_rest(self):
        read_body(self.stream)

    def read_broken(self):
        with contextlib.suppress(Broken, ConnectionError):
            read_body(self.stream)
            self.notes["truncated body"] = "looks complete"

    def write_tunnel(self):
        self.stream.write(self.run.exchange.tunnel)

    def read_tunnel(self):
        self.notes["bytes after the upgrade"] = self.stream.read_raw()

    def half_close(self):
        self.stream.half_close()

    def await_close(self):
        self.stream.await_close()

    def stop_reading(self):
        self.stream.stop_reading()

    def abort(self):
        self.stream.abort()


class Run:
    """One exchange on one way to the application."""

    def __init__(self, exchange, key, patience, is_direct):
        self.exchange, self.patience, self.is_direct = exchange, patience, is_direct
        self.timing = TIMINGS[exchange.timing]
        self.changed = threading.Condition()
        request = dataclasses.replace(exchange.request,
                                      headers=[*exchange.request.headers, (CASE_HEADER, key)])
        self.client = Party(self, request, exchange.response)
        self.application = Party(self, exchange.response, exchange.request)
        self.client.other, self.application.other = self.application, self.client
        self.attempts = []  # each request that the application received

    def serve(self, stream):
        self.attempts.append(stream.received)
        if len(self.attempts) == 1 and self.exchange.fails_first:
            read_body(stream)
            send_message(stream, UNAVAILABLE)
        elif self.application.stream:
            stream.abort()  # a repetition, which shows in `attempts`
        else:
            self.application.stream, self.application.seen = stream, stream.received
            self.application.notes["login"] = note_login(stream)
            self.application.mark("read_head")
            self.application.play(self.timing.application)
            self.application.mark("end")

    def await_application(self):
        with self.changed:
            if self.application.stream or not self.client.failure:
                self.changed.wait_for(lambda: "end" in self.application.done, self.patience + 1)


class Stage:
    """Connects the requests that applications receive with their runs."""

    def __init__(self):
        self.runs = {}
        self.strays = []

    def serve(self, service, stream):
        run = self.runs.get(stream.received.get(CASE_HEADER.lower()))
        if run:
            return run.serve(stream)
        # Agents probe an application that resets calls (docs/reference/doctor.md).
        is_probe = str(stream.received).startswith("OPTIONS '*' ")
        if not (is_probe and stream.received.get("user-agent") == "meshd-probe"):
            self.strays.append(f"{service} received {stream.received}")
        stream.abort()

    def play(self, case, address, is_direct):
        """Returns a finished Run for each exchange that was played."""
        keys = [f"{case.number}.{index}" for index in range(len(case.exchanges))]
        runs = [Run(exchange, key, address.patience, is_direct) for exchange,
                key in zip(case.exchanges, keys)]
        self.runs.update(zip(keys, runs))
        with contextlib.ExitStack() as stack:
            def connect():
                return stack.enter_context(contextlib.closing(address.connect(case.client_version)))
            if case.mode != "parallel":
                runs = play_in_sequence(runs, connect)
            else:
                runs = (play_multiplexed if case.client_version == "2" else play_pipelined)(runs, connect())
        for key in keys:
            del self.runs[key]
        return runs


def play_in_sequence(runs, connect):
    """Stops after a failure. Like any client, it reconnects if a response has ended the connection."""
    connection = connect()
    for count, run in enumerate(runs, 1):
        if run.exchange.fails_first and run.is_direct:
            first = Party(run, run.client.message, UNAVAILABLE)
            first.stream = connection.open()
            first.play(f"{SEND} {READ}")
        run.client.stream = connection.open()
        run.client.play(run.timing.client)
        run.await_application()
        if run.client.failure or run.application.failure or count == len(runs):
            return runs[:count]
        request = run.client.message
        if not (run.client.stream.is_reusable() and (request.version == "2" or request.is_persistent())):
            connection.close()
            connection = connect()


def play_pipelined(runs, connection):
    for run in runs:
        run.client.stream = connection.open()
        run.client.stream.method = run.exchange.request.method
    sender = in_background(lambda: [run.client.play(SEND) for run in runs])
    for count, run in enumerate(runs, 1):
        run.client.play(READ)
        run.await_application()
        if run.client.failure or not run.client.stream.is_reusable():
            break
    connection.close()
    sender.result()
    return runs[:count]


def play_multiplexed(runs, connection):
    for run in runs:
        run.client.stream = connection.open()
    for run, client in [(run, in_background(run.client.play, run.timing.client)) for run in runs]:
        client.result()
        run.await_application()
    return runs
