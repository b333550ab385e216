"""Clients of a few registers (registers.py) that write down what they asked and what they were told, for judge.cc.

Each client is a thread with a connection to one host's agent. It reads (default and consistent), writes, deletes and compares and
sets; a value is written once, so whoever reads it knows which write it was. An answer that is none (an error, a timeout, a broken
connection) leaves open whether the operation happened, or happens yet; a read without an answer says nothing.
"""

import http.client
import random
import threading
import time

from writers import SocketHttp

ANSWER_SECONDS_MAX = 3.0
AFTER_FAILURE_SECONDS = 0.03   # nobody hammers a cluster without a leader
PAUSE_SECONDS = 0.002
ABSENT = (0, 0)                # value, modify index


class History:
    """Operations as lines of judge.cc's format, of all clients."""

    def __init__(self, registers=()):
        self.registers = registers  # a line's key is a position in this list
        self.lock = threading.Lock()
        self.lines = []
        self.unanswered = 0
        self.next_value = 0

    def value(self):
        with self.lock:
            self.next_value += 1
            return self.next_value

    def note(self, kind, client, key, called, answered, *rest):
        with self.lock:
            self.unanswered += answered is None
            self.lines.append(" ".join(map(str, (kind, client, key, called, "-" if answered is None else answered, *rest))))

    def legend(self):
        return ", ".join(f"{key} {register.path}" for key, register in enumerate(self.registers))

    def save(self, path, more=()):
        with self.lock, open(path, "w") as out:
            out.write("".join(f"{line}\n" for line in [*self.lines, *more]))

    def stale_read(self):
        """A read that cannot be right: behind everything, of a value that an acknowledged write had replaced."""
        ends = {}
        for line in self.lines:
            words = line.split(" ")
            if words[0] != "write" or words[4] == "-" or words[5] == "0":
                continue
            key, called, answered, value = words[2], int(words[3]), int(words[4]), words[5]
            if key in ends and ends[key][0] < called:
                return f"read 0 {key} {time.monotonic_ns()} {time.monotonic_ns() + 1} {ends[key][1]}"
            ends.setdefault(key, (answered, value))
        return None


class Client:
    def __init__(self, number, socket_path, history, seed):
        self.number = number
        self.history = history
        self.rng = random.Random(seed)
        self.http = SocketHttp(socket_path, ANSWER_SECONDS_MAX)
        self.known = {}  # key -> (value, modify index) as last read
        self.ended = threading.Event()
        self.thread = threading.Thread(target=self.work, daemon=True)
        self.thread.start()

    def stop(self):
        self.ended.set()
        self.thread.join(ANSWER_SECONDS_MAX * 3)
        return not self.thread.is_alive()

    def work(self):
        while not self.ended.is_set():
            key = self.rng.randrange(len(self.history.registers))
            lot = self.rng.random()
            act = self.read if lot < 0.5 else self.put if lot < 0.7 else self.compare_and_set if lot < 0.93 else self.delete
            self.ended.wait(PAUSE_SECONDS if act(key) else AFTER_FAILURE_SECONDS)
        self.http.close()

    def ask(self, method, path, body=None, query=""):
        """Called (None: never, there is no agent), answered (None: not known), status, body."""
        try:
            self.http.connect()
        except OSError:
            return None, None, 0, b""
        called = time.monotonic_ns()
        try:
            status, answer = self.http.call(method, f"{path}{'&' if '?' in path else '?'}{query}" if query else path, body)
        except (OSError, http.client.HTTPException):
            return called, None, 0, b""
        return called, time.monotonic_ns(), status, answer

    def read(self, key):
        register = self.history.registers[key]
        called, answered, status, body = self.ask("GET", register.path, query=self.rng.choice(["", "consistent"]))
        if answered is None or status not in (200, 404):
            return False
        self.known[key] = register.parse(body) if status == 200 else ABSENT
        self.history.note("read", self.number, key, called, answered, self.known[key][0])
        return True

    def write(self, kind, key, words, asked, results=((200, b"true"),)):
        called, answered, status, body = asked
        if called is None:
            return False
        said = body.strip()
        known = (status, said) in results
        self.history.note(kind, self.number, key, called, answered if known else None, *words, *([] if kind == "write" else ["yes" if said == b"true" else "no"]))
        return known

    def put(self, key):
        value = self.history.value()
        return self.write("write", key, [value], self.ask("PUT", *self.history.registers[key].write(value)))

    def delete(self, key):
        register = self.history.registers[key]
        return self.write("write", key, [0], self.ask("DELETE", register.path), register.removed)

    def compare_and_set(self, key):
        if key not in self.known:
            return self.read(key)
        expected, index = self.known.pop(key)
        value = self.history.value()
        asked = self.ask("PUT", *self.history.registers[key].write(value), f"cas={index}")
        return self.write("cas", key, [expected, value], asked, [(200, b"true"), (200, b"false")])
