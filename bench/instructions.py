#!/usr/bin/env python3
"""Instructions per HTTP request and per idle second, in two builds: instructions.py BUILD BASELINE_BUILD.

Callgrind counts them in both agents, so the machine's load does not matter.
"""

import sys
import time

from callgrind import REQUESTS, CountedAgents, total
from hosts import Network
from table import print_table

SETTLING_SECONDS, IDLE_SECONDS = 15, 60


def count_idle(agents: CountedAgents) -> float:
    time.sleep(SETTLING_SECONDS)
    agents.profiles()
    start = time.monotonic()
    time.sleep(IDLE_SECONDS)
    instructions = sum(total(thread) for threads in agents.profiles() for thread in threads)
    return instructions / (time.monotonic() - start)


def count(build: str) -> dict[str, float]:
    with Network("count", 3) as network:
        agents = CountedAgents(network, build)
        return {"One idle second, all threads": count_idle(agents),
                **{name: sum(map(total, agents.profile(name))) / REQUESTS for name in agents.workloads}}


def main(build: str, baseline_build: str) -> None:
    current, baseline = count(build), count(baseline_build)
    print_table(f"Instructions in both agents: idle, and in the proxy threads per request of {REQUESTS}",
                ["Workload", "This build", "Baseline", "Ratio"],
                [[name, f"{ours:,.0f}", f"{baseline[name]:,.0f}", f"{ours / baseline[name]:.3f}"]
                 for name, ours in current.items()])


if __name__ == "__main__":
    main(*sys.argv[1:])
