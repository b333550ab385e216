"""Loads at a fixed rate, which run on several paths at the same time.

The machine's speed then changes for all paths alike. They send the same sequence of requests, and take turns
at equal intervals, so that their requests rarely compete for a CPU. Each round draws a new order of turns.
"""

import contextlib
import json
import math
import os
import random
import re
import subprocess
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from cases import Case, run_load
from harness import expect

Result = dict[str, float]

NOTICE_NS = 20_000_000  # before a round, in which the load generators read their counters


@dataclass(eq=False)
class Paced:
    """Called with one path, it is an ordinary load."""

    build: str
    request: str
    connections: int
    rate: int  # requests per second on each path
    seconds: float  # of a round
    options: Sequence[object] = ()  # for bench/load
    warm_up: int = 1  # requests on each connection, without pauses
    lead_in: float = 0.1  # seconds at the rate between the warm-up and the first round

    def words(self, case: Case) -> list[str]:
        pids = [word for daemon in case.daemons for word in ("--cpu", daemon.pid)]
        return list(map(str, ("--connections", self.connections, "--rate", self.rate,
                              "--seconds", self.seconds, *pids, *self.options)))

    def __call__(self, case: Case) -> Result:
        return dict(run_load(self.build, case.client, case.address, case.port, self.request,
                             *self.words(case)))

    def together(self, cases: list[Case], rounds: int, order: random.Random) -> dict[Case, list[Result]]:
        """The rounds follow each other on the same connections, so pools stay in their steady state."""
        skipped = math.ceil(self.lead_in / self.seconds)
        with contextlib.ExitStack() as stack:
            generators = {case: stack.enter_context(self.generator(case, number))
                          for number, case in enumerate(cases)}
            results = [self.run_round(generators, order) for _ in range(skipped + rounds)]
        return {case: [result[case] for result in results[skipped:]] for case in cases}

    @contextlib.contextmanager
    def generator(self, case: Case, number: int) -> Iterator[Any]:
        path = Path(case.client.path(f"request-{number}"))
        path.write_bytes(self.request.encode())
        command = [os.path.join(self.build, "bench", "load"), case.address, str(case.port), str(path),
                   *self.words(case), "--warm-up", str(self.warm_up), "--paced"]
        generator = case.client.start(command, f"load-{number}", stdin=subprocess.PIPE)
        try:
            read_line(case, generator)
            yield generator
        finally:
            generator.process.stdin.close()
            generator.stop()

    def run_round(self, generators: dict[Case, Any], order: random.Random) -> dict[Case, Result]:
        seed, (idle_before, total_before) = order.getrandbits(32), machine_ticks()
        start, turn = time.monotonic_ns() + NOTICE_NS, 10**9 // (self.rate * len(generators))
        for number, generator in enumerate(order.sample(list(generators.values()), len(generators))):
            os.write(generator.process.stdin.fileno(), f"{start + number * turn} {seed}\n".encode())
        results = {case: json.loads(read_line(case, generator)) for case, generator in generators.items()}
        idle, total = machine_ticks()
        for case, result in results.items():
            expect(result["requests"] and not result["failures"],
                   f"{case.name}: {result}\n{generators[case].log_tail(5)}")
            result["busy"] = 1 - (idle - idle_before) / max(total - total_before, 1)
            result["memory"] = sum(anonymous_mib(daemon.pid) for daemon in case.daemons)
        return results


def read_line(case: Case, generator: Any) -> bytes:
    """bench/load limits its own waits."""
    line: bytes = generator.process.stdout.readline()
    expect(line, f"the load generator for {case.name} exited: {generator.log_tail(5)}")
    return line


def machine_ticks() -> tuple[int, int]:
    """The idle and the total time of all CPUs."""
    ticks = [int(word) for word in Path("/proc/stat").read_text().split()[1:9]]
    return ticks[3] + ticks[4], sum(ticks)


def anonymous_mib(pid: int) -> float:
    return int(re.findall(r"RssAnon:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())[0]) / 1024
