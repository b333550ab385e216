"""The messages that callers send, and the file in which all processes record what happens to them."""

import json
import os
import re
import time
from typing import NamedTuple

MESSAGE = re.compile(rb"payload\|[^ ]+?\|end")
SLOW_SECONDS = 1.5  # an application's delay for the habit "slow"; longer than a plain restart waits
MEMORY_SECONDS = 30  # for which a UDP application keeps sending to a client that had the habit "short"


class Message(NamedTuple):
    """It describes itself, so it can be judged wherever it appears. Times are of the monotonic clock."""

    caller: str
    kind: str
    habit: str
    opened: float  # its connection or socket
    sent: float

    def encode(self):
        return "|".join(["payload", *map(str, self), "end"]).encode()

    @classmethod
    def parse(cls, data):
        caller, kind, habit, opened, sent = MESSAGE.match(data)[0].decode().split("|")[1:-1]
        return cls(caller, kind, habit, float(opened), float(sent))


def reply_to(message):
    return b"%b %f" % (message.encode(), time.monotonic())


def time_of_reply(data):
    return float(data.split()[1])


def record(descriptor, what, message, *details):
    """One write to a file that is open for appending, so lines of different processes do not mix."""
    os.write(descriptor, json.dumps([what, message, *details]).encode() + b"\n")
