"""Decides which test starts next, from the recorded costs and the measured CPU pressure."""
import math
from pathlib import Path

COSTS = Path(__file__).with_name("costs.tsv")
UNRECORDED = (10.0, 5.0)
CORES_MIN = 0.2  # even a test that mostly waits has bursts
PRESSURE_MAX = 0.5
# Most tests are busiest while they start. Beside this many for each core, they start one at a time, so that
# the pressure shows the effect of each.
CROWD_PER_CORE, START_SECONDS = 3, 0.5


def read_costs():
    rows = (line.split() for line in COSTS.read_text().splitlines())
    return {name: (float(seconds), float(cpu)) for name, seconds, cpu in rows}


def write_costs(costs):
    COSTS.write_text("".join(f"{name}\t{seconds:.0f}\t{cpu:.0f}\n"
                             for name, (seconds, cpu) in sorted(costs.items()) if seconds >= 5))


class Schedule:
    """`slowdown` is this build's CPU time relative to that of the recorded, quick build."""

    def __init__(self, tests, costs, cores, slowdown=1.0):
        self.cores = cores
        self.costs = {test: costs.get(test.name, UNRECORDED) for test in tests}
        self.slowdown = slowdown
        self.next_start = 0.0
        self.waiting = sorted(tests, key=lambda test: (test.alone, -self.costs[test][0]))

    def cores_of(self, test):
        seconds, cpu = self.costs[test]
        return self.cores if test.alone else min(1.0, self.slowdown * max(CORES_MIN, cpu / seconds))

    def take(self, running, pressure=None, now=math.inf):
        """The longest waiting test that fits beside the running ones, or None."""
        if running and (pressure or 0) > PRESSURE_MAX:
            return None
        if len(running) >= CROWD_PER_CORE * self.cores and now < self.next_start:
            return None
        free = self.cores - sum(map(self.cores_of, running))
        test = next((test for test in self.waiting if self.cores_of(test) <= free), None)
        if test:
            self.waiting.remove(test)
            self.next_start = now + START_SECONDS
        return test
