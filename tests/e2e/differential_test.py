#!/usr/bin/env python3
"""Sends generated traffic directly and through the mesh, and compares. See differential/README.md."""

import argparse
import collections
import concurrent.futures
import contextlib
import sys

from differential.cases import SERVICES, generate
from differential.compare import compare_sessions
from differential.episodes import Episode
from differential.lab import Lab
from differential.play import Stage
from harness import expect
from hosts import Network
from mesh import run_steps
from networks.testbed import PLACES, Testbed
from sites import Wan


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", help="the build folder; must come first")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--network", choices=PLACES, help="generate network conditions instead of messages")
    parser.add_argument("--cases", type=int, help="number of cases (default: 300, or 2 with --network)")
    parser.add_argument("--case", type=int, action="append", help="print and replay only this case")
    parser.add_argument("--peer", action="store_true", help="also call from a peered site")
    parser.add_argument("--clients", type=int, default=16, help="concurrent clients (default: %(default)s)")
    parser.add_argument("--patience", type=float, default=60, help="seconds per wait (default: %(default)s)")
    parser.add_argument("--examples", type=int, default=2, help="cases to print per kind of difference")
    return parser.parse_args()


class Differential:
    def __init__(self, network, programs, options, cleanup):
        self.network, self.options, self.cleanup = network, options, cleanup
        self.stage = Stage()
        self.lab = Lab(network, programs, SERVICES, self.stage.serve, options.patience)
        self.hosts = self.lab.hosts
        self.entrances = ["mesh", "mesh", "ingress"] + ["peer"] * options.peer
        self.differences = collections.Counter()

    def steps(self):
        return [self.start_mesh, self.both_ends_see_the_same]

    def start_mesh(self):
        self.lab.start()
        if self.options.peer:
            west = self.cleanup.enter_context(Network("west", 1))
            self.lab.add_peer(west, self.cleanup.enter_context(Wan(self.network, west, emulated=False)))
        return f"seed {self.options.seed}"

    def play(self, number):
        """Returns the case and its differences as (exchange, kind, details)."""
        case = generate(self.options.seed, number, self.entrances)
        direct = self.stage.play(case, self.lab.addresses["direct", case.service], is_direct=True)
        meshed = self.stage.play(case, self.lab.addresses[case.entrance, case.service], is_direct=False)
        return case, list(compare_sessions(case, direct, meshed))

    def report(self, case, differences):
        self.differences.update({kind for _, kind, _ in differences})
        shown = [one for one in differences if self.differences[one[1]] <= self.options.examples]
        if self.options.case:
            shown = differences
        elif not shown:
            return
        print(f"seed {self.options.seed}, {case}")
        for index, exchange in enumerate(case.exchanges):
            found = [f"  ! {kind}: {details}" for at, kind, details in shown if at == index]
            if found or self.options.case:
                print(f" exchange {index}: {exchange}", *found, sep="\n")
        replay = f"--seed {self.options.seed}{' --peer' * self.options.peer} --case {case.number}"
        print(f" replay: {sys.argv[0]} {self.options.build} {replay}\n", flush=True)

    def both_ends_see_the_same(self):
        numbers = self.options.case or range(self.options.cases or 300)
        exchanges = 0
        pool = concurrent.futures.ThreadPoolExecutor(self.options.clients)
        try:
            for case, differences in pool.map(self.play, numbers):
                exchanges += len(case.exchanges)
                self.report(case, differences)
        finally:
            pool.shutdown(cancel_futures=True)
        summary = "".join(f"\n      {count:5} x {kind}" for kind, count in self.differences.most_common())
        expect(not summary, f"seed {self.options.seed}, differences in {len(numbers)} cases:{summary}")
        expect(not self.stage.strays, f"requests that no client was waiting for: {self.stage.strays[:3]}")
        return f"{exchanges} exchanges in {len(numbers)} cases"


class NetworkDifferential:
    """Each episode is a step."""

    def __init__(self, network, programs, options, cleanup):
        self.options = options
        self.bed = Testbed(network, programs, options.network, cleanup, options.seed)
        self.hosts = self.bed.hosts

    def steps(self):
        return [self.bed.start, *map(self.step, self.options.case or range(self.options.cases or 2))]

    def step(self, number):
        episode = Episode(self.options.seed, number)

        def play():
            self.bed.link.set()
            self.bed.await_service()
            return episode.play(self.bed, self.options.patience)
        replay = f"--network {self.options.network} --seed {self.options.seed} --case {number}"
        play.__name__ = f"{replay} ({episode})"
        return play


if __name__ == "__main__":
    given = parse_options()
    kind = NetworkDifferential if given.network else Differential
    with contextlib.ExitStack() as stack:
        run_steps("diff", 2, lambda *made: kind(*made, given, stack), independent=True)
