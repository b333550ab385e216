#!/usr/bin/env python3
"""Runs all kinds of traffic at once through each event. See combinations/README.md."""

import argparse
import functools

from combinations.events import EVENTS, anything, nothing
from combinations.kinds import KINDS
from combinations.lab import Lab
from control_groups import own_group
from manager import become_subreaper
from mesh import run_steps

STRIKES = {f"{event.name}@{role}": (event, role) for event in EVENTS for role in event.hosts}


class Combinations(Lab):
    def __init__(self, network, programs, cgroup, options):
        super().__init__(network, programs, cgroup, [KINDS[name] for name in options.kinds])
        self.chosen = [name for wanted in options.events for name in STRIKES
                       if wanted in (name, name.partition("@")[0])]

    def steps(self):
        return [self.first_calls, *map(self.step_for, self.chosen), self.last_calls]

    def first_calls(self):
        def start(strike):
            strike.moves_address = True
            self.start()
        return self.judge.observe(self.back, start, anything)

    def step_for(self, name):
        def step():
            return self.judge.observe(self.nodes[role], functools.partial(event.action, self), event.may_lose)
        event, role = STRIKES[name]
        step.__name__ = name
        return step

    def last_calls(self):
        try:
            return self.judge.observe(self.back, lambda _: None, nothing)
        finally:
            for one in self.with_workloads:
                one.stop_workloads()


def main():
    names = [event.name for event in EVENTS]
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build")
    parser.add_argument("--kinds", nargs="+", choices=list(KINDS), default=list(KINDS), metavar="KIND",
                        help=", ".join(KINDS))
    parser.add_argument("--events", nargs="*", choices=[*names, *STRIKES], default=names, metavar="EVENT",
                        help=f"run in the order given; omit @HOST for all hosts: {', '.join(STRIKES)}")
    options = parser.parse_args()
    become_subreaper()
    with own_group("combinations") as cgroup:
        run_steps("mix", 4, functools.partial(Combinations, cgroup=cgroup, options=options), independent=True)


if __name__ == "__main__":
    main()
