"""The mesh on slow, distant and lossy links, as ratios to a direct connection in the same run.

Exits with status 1 if a call fails or a ratio misses its target.
"""

import argparse
import asyncio
import contextlib
import dataclasses
import os
import re
import signal
import statistics
import sys
import time
from typing import Any, AsyncIterator, Callable, Coroutine, Iterator

from harness import Failed, expect, run, wait_until
from hosts import Network
from mesh import Programs
from networks.calls import Call, Target, make_call
from networks.testbed import INGRESS_PORT, PLACES, Testbed
from networks.wire import FAILURES, PATTERN, PERIOD
from peers import Nginx
from table import print_table

TRANSFER_BYTES = 24 << 20
SMALL = Call(size=100)
SMALL_CALLS_PER_SECOND = 10
CALL_SECONDS_MAX = 120
NGINX_PORT = 9100
FLOODS = {"512 connections with requests": ("/small", 512), "64 downloads": ("/big", 64)}

Rows = Iterator[list[str]]


def agents_of(bed: Testbed) -> list[Any]:
    return [host.daemon for host in bed.hosts if host.daemon]


def direction_call(direction: str, size: int) -> Call:
    return Call(size=size) if direction == "down" else Call(upload=size)


def percentile(values: list[float], percent: int) -> float:
    return sorted(values)[len(values) * percent // 100]


async def timed(connection: Any, call: Call) -> float:
    began = time.monotonic()
    await asyncio.wait_for(make_call(connection, call), CALL_SECONDS_MAX)
    return time.monotonic() - began


async def transfer_rate(target: Target, call: Call) -> float:
    """MB/s of one transfer on a new connection, after one small call."""
    with contextlib.closing(await target.connect()) as connection:
        await timed(connection, SMALL)
        return TRANSFER_BYTES / 1e6 / await timed(connection, call)


@contextlib.asynccontextmanager
async def repeating(target: Target, call: Call, clients: int) -> AsyncIterator[list[float]]:
    """Each client repeats the call until the block ends. Yields the growing list of durations."""
    durations: list[float] = []

    async def repeat() -> None:
        with contextlib.closing(await target.connect()) as connection:
            while True:
                began = time.monotonic()
                await make_call(connection, call)
                durations.append(time.monotonic() - began)

    tasks = [asyncio.create_task(repeat()) for _ in range(clients)]
    try:
        yield durations
    finally:
        for task in tasks:
            task.cancel()
        for outcome in await asyncio.gather(*tasks, return_exceptions=True):
            expect(isinstance(outcome, asyncio.CancelledError), f"a call failed: {outcome!r}")


async def paced_calls(target: Target, rate: int, seconds: float, idle: list[Any]) -> list[float]:
    """An open loop: each call starts on time, on an idle connection or a new one. Returns milliseconds."""
    async def one(delay: float) -> float:
        await asyncio.sleep(delay)
        began = time.monotonic()
        connection = idle.pop() if idle else await target.connect()
        await timed(connection, SMALL)
        idle.append(connection)
        return 1000 * (time.monotonic() - began)

    try:
        return await asyncio.gather(*(one(number / rate) for number in range(int(rate * seconds))))
    finally:
        for connection in idle:
            connection.close()


async def rates_under_loss(targets: dict[str, Target], service: str, seconds: float) -> list[float]:
    """Requests per second of 40 clients, and of four clients of an unrelated service."""
    async with repeating(targets[service], Call(size=20_000), 40) as crowd, \
            repeating(targets["other"], SMALL, 4) as unrelated:
        await asyncio.sleep(2)
        crowd.clear()
        unrelated.clear()
        await asyncio.sleep(seconds)
        return [len(crowd) / seconds, len(unrelated) / seconds]


async def beside_transfers(target: Target, call: Call, seconds: float) -> list[float]:
    """The median and p90 of small calls in milliseconds."""
    idle = [await target.connect() for _ in range(4)]
    alone = min([await timed(connection, SMALL) for connection in idle])
    async with repeating(target, call, 8):
        await asyncio.sleep(0.5)
        durations = await paced_calls(target, SMALL_CALLS_PER_SECOND, seconds, idle)
    with contextlib.closing(await target.connect()) as connection:
        quick, deadline = 0, time.monotonic() + CALL_SECONDS_MAX
        while quick < 10:  # until the link has drained
            expect(time.monotonic() < deadline, "the link stays busy after the transfers were cancelled")
            quick = quick + 1 if await timed(connection, SMALL) < alone + 0.04 else 0
    return [percentile(durations, 50), percentile(durations, 90)]


@dataclasses.dataclass
class Bench:
    options: argparse.Namespace
    missed: int = 0

    @contextlib.contextmanager
    def testbed(self, place: str, more: Any = None, threads: int = 2, **link: float) -> Iterator[Testbed]:
        """Each link gets a new mesh, because connections remember what they have measured."""
        with Network("net", 2) as network, contextlib.ExitStack() as cleanup:
            bed = Testbed(network, Programs(self.options.build), place, cleanup, threads=threads)
            bed.link.set(**link)
            bed.start(**(more or {}))
            try:
                yield bed
            except (Failed, *FAILURES):
                print(*(agent.complaints() for agent in agents_of(bed)), sep="", file=sys.stderr)
                raise

    def compare(self, labels: list[list[str]], direct: Callable[[], list[float]],
                mesh: Callable[[], list[float]], at_least: float = 0, at_most: float = float("inf")) -> Rows:
        """Alternates the two measurements, which return one value for each row of labels."""
        rounds = [(direct(), mesh()) for _ in range(self.options.rounds)]
        for index, label in enumerate(labels):
            ones, others = ([each[side][index] for each in rounds] for side in (0, 1))
            ratios = [other / one for one, other in zip(ones, others)]
            ratio = statistics.median(ratios)
            met = at_least <= ratio <= at_most
            self.missed += not met
            row = [*label, f"{statistics.median(ones):.1f}", f"{statistics.median(others):.1f}",
                   f"{ratio:.2f} ({min(ratios):.2f} to {max(ratios):.2f})", "met" if met else "MISSED"]
            print("  ".join(row), "; mesh by round:", *(f"{value:.1f}" for value in others), file=sys.stderr)
            yield row

    def compare_paths(self, bed: Testbed, labels: list[list[str]],
                      measure: Callable[[dict[str, Target]], Coroutine[Any, Any, list[float]]],
                      **target: float) -> Rows:
        def over(targets: dict[str, Target]) -> Callable[[], list[float]]:
            return lambda: list(bed.run(measure(targets)))
        return self.compare(labels, over(bed.direct), over(bed.mesh), **target)

    def services(self, place: str) -> list[str]:
        return self.options.service or ["http1", *["tcp"] * (place == "peers")]

    def throughput(self, place: str) -> Rows:
        for round_trip in self.options.rtt or (2, 30, 100):
            with self.testbed(place, round_trip=round_trip / 1000, mbit=self.fast_mbit()) as bed:
                for service in self.services(place):
                    for direction in self.options.direction:
                        async def measure(targets: dict[str, Target]) -> list[float]:
                            call = direction_call(direction, TRANSFER_BYTES)
                            return [await transfer_rate(targets[service], call)]
                        label = [place, f"{round_trip:g} ms, {service}, {direction}"]
                        yield from self.compare_paths(bed, [label], measure, at_least=0.8)

    def ingress(self, place: str) -> Rows:
        """The application speaks HTTP/1.1, so that is the direct upload's protocol."""
        for round_trip in (self.options.rtt or (2, 30, 100)) if place == "cluster" else ():
            with self.testbed(place, round_trip=round_trip / 1000, mbit=self.fast_mbit()) as bed:
                body = bed.caller.host.path("body")
                with open(body, "wb") as out:
                    out.write((PATTERN[:PERIOD] * (TRANSFER_BYTES // PERIOD + 1))[:TRANSFER_BYTES])

                def upload(port: int, *flags: str) -> list[float]:
                    url = f"http://{bed.destination.host.address}:{port}/"
                    command = ["h2load", *flags, "-n1", "-d", body, url]
                    output = bed.caller.host.run(command, CALL_SECONDS_MAX)[1]
                    found = re.search(r"time for request: +([\d.]+)(m?)s", output)
                    if not found or "1 2xx" not in output:
                        raise Failed(f"the upload failed: {output}")
                    return [TRANSFER_BYTES / 1e6 / float(found[1]) * (1000 if found[2] else 1)]
                yield from self.compare([[place, f"{round_trip:g} ms"]],
                                        lambda: upload(bed.direct["http1"].port, "--h1"),
                                        lambda: upload(INGRESS_PORT), at_least=0.8)

    def loss(self, place: str) -> Rows:
        for round_trip in self.options.rtt or (30,):
            for service in self.services(place):
                with self.testbed(place, round_trip=round_trip / 1000, loss=self.options.loss / 100,
                                  mbit=self.fast_mbit()) as bed:
                    name, seconds = f"{round_trip:g} ms, {service}", self.options.seconds
                    labels = [[place, name], [place, f"{name}: unrelated service"]]
                    yield from self.compare_paths(
                        bed, labels, lambda paths: rates_under_loss(paths, service, seconds), at_least=0.7)

    def small(self, place: str) -> Rows:
        for mbit in self.options.mbit or (10, 2):
            with self.testbed(place, round_trip=(self.options.rtt or [30])[0] / 1000, mbit=mbit) as bed:
                for service in self.services(place):
                    for direction in self.options.direction:
                        call, seconds = direction_call(direction, 1_000_000), self.options.seconds
                        labels = [[place, f"{mbit:g} Mbit/s, {service}, {direction}: {figure}"]
                                  for figure in ("p50", "p90")]
                        yield from self.compare_paths(
                            bed, labels, lambda targets: beside_transfers(targets[service], call, seconds),
                            at_most=2)

    def neighbour(self, place: str) -> Rows:
        """All agents share one core, which the flood saturates. Everything else runs on another."""
        cores = os.sched_getaffinity(0)
        for protocol in ("http", "tcp"):
            with self.testbed(place, {"busy": (protocol, NGINX_PORT)}, threads=1) as bed:
                agents = agents_of(bed)
                elsewhere = ["taskset", "--cpu-list", str(max(cores))]
                files = {"small": 1024, "big": 64 << 20}
                nginx = Nginx(bed.destination.host, NGINX_PORT, files, through=elsewhere)
                url = f"http://{bed.mesh['busy'].ip}"
                wait_until("nginx responds", lambda: bed.caller.curl(f"{url}/small", check=False)[0] == 0, 30)
                assert bed.application and bed.link.relay
                for program in (*agents, bed.application, bed.link.relay):
                    core = min(cores) if program in agents else max(cores)
                    run(["taskset", "--all-tasks", "--cpu-list", "--pid", str(core), str(program.pid)])
                yield [place, f"{protocol}, idle", *self.quiet_calls(bed)]
                for name, (path, connections) in FLOODS.items():
                    flood = bed.caller.host.start(
                        [*elsewhere, "h2load", "--h1", f"-c{connections}", "-D600", url + path], "flood")
                    time.sleep(1)
                    yield [place, f"{protocol}, {name}", *self.quiet_calls(bed)]
                    expect(flood.process.poll() is None, f"the flood ended early: {flood.log_tail()}")
                    flood.stop(signal.SIGKILL)
                nginx.daemon.stop(signal.SIGTERM)

    def quiet_calls(self, bed: Testbed) -> list[str]:
        def cpu_seconds() -> float:
            return float(sum(agent.cpu_seconds() for agent in agents_of(bed)))

        began, before = time.monotonic(), cpu_seconds()
        durations = bed.run(paced_calls(bed.mesh["other"], 100, self.options.seconds, []))
        cores = (cpu_seconds() - before) / (time.monotonic() - began)
        return [f"{cores:.2f}", str(len(durations)), *(f"{percentile(durations, at):.1f}" for at in (50, 99))]

    def fast_mbit(self) -> float:
        return float((self.options.mbit or [1000])[0])


RATIO_COLUMNS = ["direct", "mesh", "ratio (range)", "target"]
CASES = {
    "throughput": ("One transfer of 24 MiB, MB/s; target: at least 0.8", RATIO_COLUMNS),
    "ingress": ("An HTTP/2 upload of 24 MiB to an ingress, MB/s; target: at least 0.8", RATIO_COLUMNS),
    "loss": ("40 clients fetch 20 kB under packet loss, requests/s; target: at least 0.7", RATIO_COLUMNS),
    "small": ("Small calls beside eight 1 MB transfers, ms; target: at most 2", RATIO_COLUMNS),
    "neighbour": ("A quiet HTTP service beside a busy one; no call failed",
                  ["agents' cores", "calls", "p50, ms", "p99, ms"]),
}


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", help="the build folder")
    parser.add_argument("cases", nargs="*", metavar="CASE", help=f"{', '.join(CASES)} (default: all)")
    parser.add_argument("--place", nargs="+", choices=PLACES, default=PLACES)
    parser.add_argument("--service", nargs="+", choices=("http1", "http2", "tcp"),
                        help="default: http1, and between peers also tcp")
    parser.add_argument("--direction", nargs="+", choices=("down", "up"), default=("down", "up"))
    parser.add_argument("--rtt", nargs="+", type=float, help="round-trip times in ms (default: by case)")
    parser.add_argument("--mbit", nargs="+", type=float, help="bandwidths in Mbit/s (default: by case)")
    parser.add_argument("--loss", type=float, default=1, help="percent in each direction (default: 1)")
    parser.add_argument("--rounds", type=int, default=3, help="default: 3")
    parser.add_argument("--seconds", type=float, default=5, help="of a timed measurement (default: 5)")
    options = parser.parse_args()
    if unknown := set(options.cases) - set(CASES):
        parser.error(f"unknown case {unknown.pop()}; choose from {', '.join(CASES)}")
    return options


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    bench = Bench(parse_options())
    for name in bench.options.cases or CASES:
        title, columns = CASES[name]
        rows = [row for place in bench.options.place for row in getattr(bench, name)(place)]
        print_table(title, ["place", "case", *columns], rows)
    sys.exit(1 if bench.missed else 0)


if __name__ == "__main__":
    main()
