"""Generates episodes: a link, something that goes wrong, and clients that call before, during and after it.

An episode's number selects its plot, and the seed everything else.
"""

import asyncio
import dataclasses
import math
import random

from link import BOTH_WAYS, INWARD, OUTWARD
from networks.calls import Call, Client
from networks.testbed import paused

PROTOCOLS = ("tcp", "http1", "http2")  # also the names of the services
SILENCE_SECONDS_MAX = 10
BYTES_PER_SECOND_MIN = 10e6  # for all calls together; the link and both ends are Python on a shared machine
LEAD_SECONDS = 1.5  # before the first trouble
GAPS = {"gap": BOTH_WAYS, "gap of requests": OUTWARD, "gap of responses": INWARD}


@dataclasses.dataclass(frozen=True)
class Trouble:
    kind: str  # one of GAPS, or the role that is paused
    at: float
    seconds: float

    def __str__(self):
        name = self.kind if self.kind in GAPS else f"pause of the {self.kind}"
        return f"{name} for {self.seconds:g} s after {self.at:g} s"

    def strike(self, bed):
        if self.kind in GAPS:
            return bed.link.gap(GAPS[self.kind])
        return paused({"application": bed.application, "caller's agent": bed.caller.daemon,
                       "destination's agent": bed.destination.daemon, "server": bed.server.daemon}[self.kind])

    async def happen(self, bed):
        await asyncio.sleep(self.at)
        with self.strike(bed):
            await asyncio.sleep(self.seconds)


class Episode:
    def __init__(self, seed, number):
        self.random = random.Random(f"{seed}/{number}")
        self.link = {"round_trip": self.random.choice((0, 0.002, 0.03, 0.1)),
                     "loss": self.random.choice((0, 0, 0.001, 0.01, 0.02)),
                     "mbit": self.random.choice((2, 10, 100, 1000))}
        self.troubles, self.clients, self.notes = [], [], []
        self.end = LEAD_SECONDS  # of the last trouble
        PLOTS[number % len(PLOTS)](self)

    def __str__(self):
        link = " ".join(f"{name}={value:g}" for name, value in self.link.items() if value)
        return "; ".join([link, *map(str, self.troubles), *self.notes])

    def play(self, bed, patience):
        bed.link.set(**self.link)
        calls = [call for client in self.clients for call in client.calls]
        patience += sum(call.upload + call.size for call in calls) / BYTES_PER_SECOND_MIN
        return bed.play(self.clients, *(trouble.happen(bed) for trouble in self.troubles), patience=patience)

    def add_trouble(self, *kinds):
        """Leaves TCP time to recover from the previous trouble, because its backoff can double a gap."""
        at = self.end + (self.troubles[-1].seconds + 1 if self.troubles else 0)
        seconds = min(round(self.random.uniform(2, SILENCE_SECONDS_MAX + 2), 1), SILENCE_SECONDS_MAX)
        self.troubles.append(Trouble(self.random.choice(kinds), round(at, 1), seconds))
        self.end = at + seconds

    def body_size(self):
        """Up to what one connection carries in a fraction of a second, given the bandwidth and the loss."""
        round_trip, loss = max(self.link["round_trip"], 0.001), self.link["loss"]
        limit = min(self.link["mbit"] * 1e6 / 8 / 4, 1460 / round_trip / math.sqrt(loss or 1e-9), 2e6)
        return int(limit ** self.random.uniform(0.5, 1))

    def short_call(self, at):
        upload = self.random.choice((0, self.body_size()))
        return Call(at=round(at, 2), upload=upload, size=self.random.choice((100, self.body_size())))

    def long_call(self, **shape):
        """Runs from before the first trouble until after the last."""
        at = round(self.random.uniform(0, LEAD_SECONDS / 2), 2)
        pieces = self.random.choice((2, 5, 30))
        seconds = (self.end + 0.5 - at) / (2 if "upload" in shape else 1)
        return Call(at=at, pieces=pieces, pause=round(seconds / (pieces - 1), 3), **shape)

    def add_ordinary_clients(self):
        for service in PROTOCOLS:
            calls = [self.long_call(size=100 + self.body_size()) for _ in range(3)]
            calls += [self.long_call(upload=100 + self.body_size()) for _ in range(3)]
            calls += [self.short_call(self.random.uniform(0, self.end + 1)) for _ in range(6)]
            calls += [self.short_call(trouble.at + share * trouble.seconds)
                      for trouble in self.troubles for share in (0.01, 0.5, 0.95)]
            self.clients += [Client(service, [call]) for call in calls]
            # One connection stays idle throughout, and two are in use.
            for between in (0, 4, 8):
                times = sorted(self.random.uniform(0, self.end) for _ in range(between))
                self.clients.append(Client(service, list(map(self.short_call, [0, *times, self.end + 0.5]))))

    def add_crowd(self, service, count, per_connection=1, **shape):
        """Crowds arrive at 300 calls per second, on a link that is not their bottleneck."""
        self.link.update(mbit=1000, loss=0, round_trip=min(self.link["round_trip"], 0.03))
        calls = [Call(at=round(number / 300, 3), **shape) for number in range(count)]
        for first in range(0, count, per_connection):
            self.clients.append(Client(service, calls[first:first + per_connection]))
        self.notes.append(f"{count} x {service}, {per_connection} per connection: {calls[0]}")
        self.end += count / 300
        if self.random.random() < 1 / 3:
            self.add_trouble("gap", "destination's agent")
        self.add_ordinary_clients()


def troubled(*kinds, count=1):
    def plot(episode):
        for _ in range(count):
            episode.add_trouble(*kinds)
        episode.add_ordinary_clients()
    return plot


def forgetful_firewall(episode):
    """All clients fall silent for longer than the firewall remembers. Only their TCP keepalives continue."""
    forget_after = episode.link["forget_after"] = episode.random.choice((20, 30))
    quiet = forget_after + episode.random.randint(5, 15)
    for service in PROTOCOLS:
        episode.clients += [Client(service, calls) for calls in (
            [episode.short_call(0)], [episode.short_call(0), episode.short_call(quiet)],
            [Call(pieces=2, pause=quiet)], [episode.short_call(quiet)], [Call(at=quiet, upload=100)])]
    episode.notes.append(f"quiet for {quiet} s")


def slow_readers(service, least, most):
    def plot(episode):
        episode.add_crowd(service, episode.random.randint(least, most), size=1_800_000, slow_seconds=20,
                          slow_rate=episode.random.choice((5_000, 10_000, 20_000)))
    return plot


def held_streams(service, least, most, per_connection=1):
    def plot(episode):
        episode.add_crowd(service, episode.random.randint(least, most), per_connection, pieces=2, held=True)
        ordinary = [Call(beside_held=True), Call(upload=100, beside_held=True)]
        episode.clients[0].calls += ordinary * (per_connection > 1)
        episode.clients.append(Client(service, list(map(dataclasses.replace, ordinary))))
    return plot


PLOTS = (
    troubled("gap"),
    troubled("caller's agent", "destination's agent", "server"),
    slow_readers("http1", 700, 900),
    held_streams("http1", 2500, 3200),
    troubled("application"),
    forgetful_firewall,
    troubled("gap of requests", "gap of responses"),
    held_streams("http2", 200, 600, per_connection=600),
    troubled(*GAPS, "caller's agent", "destination's agent", "server", "application", count=3),
    slow_readers("http2", 50, 100),
    slow_readers("tcp", 100, 200),
    held_streams("tcp", 300, 600),
)
