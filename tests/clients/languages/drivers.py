"""Starts a language's driver on a host, and sends it the commands that README.md describes."""

import collections
import concurrent.futures
import itertools
import json
import os
import subprocess
import threading

from deadlines import scaled
from family import SECONDS_MAX
from harness import Failed, expect, wait_until

CODES = ("OK CANCELLED UNKNOWN INVALID_ARGUMENT DEADLINE_EXCEEDED NOT_FOUND ALREADY_EXISTS PERMISSION_DENIED "
         "RESOURCE_EXHAUSTED FAILED_PRECONDITION ABORTED OUT_OF_RANGE UNIMPLEMENTED INTERNAL UNAVAILABLE "
         "DATA_LOSS UNAUTHENTICATED").split()
PLAN = {"code": 0, "message": "", "headers": [], "trailers": [], "replies": 1, "delay": 0, "payload": ""}


class Pending(concurrent.futures.Future):
    def __init__(self, what):
        super().__init__()
        self.what, self.replies = what, 0

    def wait(self):
        try:
            return self.result(scaled(SECONDS_MAX))
        except concurrent.futures.TimeoutError:
            raise Failed(f"{self.what} did not finish within {scaled(SECONDS_MAX):g} s") from None

    def running_stream(self):
        wait_until(f"a reply to {self.what}", lambda: self.replies or self.done(), SECONDS_MAX)
        expect(self.replies, f"{self.what} ended without a reply: {self.done() and self.result()}")
        return self


class Driver:
    def __init__(self, host, name, command, user, env):
        self.name, self.pending, self.ids, self.writing = name, {}, itertools.count(), threading.Lock()
        self.program = host.start(command, name, user, env, stdin=subprocess.PIPE)
        output = open(os.dup(self.program.process.stdout.fileno()))  # stop() closes the original
        threading.Thread(target=self.read, args=[output], daemon=True).start()

    def read(self, output):
        for line in map(json.loads, output):
            if "error" in line:
                self.pending.pop(line["id"]).set_exception(Failed(f"{self.name}: {line['error']}"))
            elif "result" in line:
                self.pending.pop(line["id"]).set_result(line["result"])
            else:
                self.pending[line["id"]].replies += 1
        for pending in list(self.pending.values()):
            pending.set_exception(Failed(f"{self.name} exited:\n{self.program.log_tail()}"))

    def send(self, op, **fields):
        with self.writing:
            number = next(self.ids)
            pending = self.pending[number] = Pending(f"{self.name}'s {op} {fields.get('target', '')}".strip())
            self.program.process.stdin.write(json.dumps({"id": number, "op": op, **fields}).encode() + b"\n")
            self.program.process.stdin.flush()
        return pending

    def run(self, op, **fields):
        return self.send(op, **fields).wait()

    def start_call(self, target, metadata=(), timeout=None, wait_for_ready=False, **plan):
        timeout = timeout or int(1000 * scaled(SECONDS_MAX / 2))
        return self.send("call", target=target, metadata=metadata, timeout=timeout,
                         waitForReady=wait_for_ready, plan=PLAN | plan)

    def call(self, target, **how):
        return self.start_call(target, **how).wait()


def status(result):
    return CODES[result["code"]]


def describe(result):
    return f"{status(result)} {result['message'][:300]!r}"


def port_of(result):
    """The port of the instance that responded, or else the status."""
    return json.loads(result["replies"][0])["port"] if status(result) == "OK" else describe(result)


class Traffic:
    """Calls each target in a loop until stop(). No call may fail."""

    def __init__(self, driver, targets, **plan):
        self.driver, self.plan, self.stopping = driver, plan, threading.Event()
        self.counts, self.failures = dict.fromkeys(targets, 0), []
        self.threads = [threading.Thread(target=self.loop, args=[target], daemon=True) for target in targets]
        for thread in self.threads:
            thread.start()

    def loop(self, target):
        while not self.stopping.wait(0.01):
            try:
                result = self.driver.call(target, **self.plan)
                if status(result) != "OK":
                    self.failures.append(f"{target}: {describe(result)}")
            except (Failed, OSError) as failure:
                self.failures.append(f"{target}: {failure}")
            self.counts[target] += 1

    def advance(self, calls=2):
        """Waits for more calls to every target."""
        before = dict(self.counts)
        wait_until(f"more calls of {self.driver.name}", lambda: all(
            self.counts[target] >= count + calls for target, count in before.items()), SECONDS_MAX)

    def excuse(self, text):
        self.failures[:] = [failure for failure in self.failures if not failure.endswith(text)]

    def check(self):
        self.advance()
        failures, self.failures = collections.Counter(self.failures), []
        lines = "".join(f"\n      {count} x {text}" for text, count in failures.most_common(8))
        expect(not failures, f"{failures.total()} calls of {self.driver.name} failed:{lines}")
        return sum(self.counts.values())

    def stop(self):
        self.stopping.set()
        for thread in self.threads:
            thread.join()

    def __enter__(self):
        self.advance()
        return self

    def __exit__(self, *_):
        self.stop()
