"""Compares meshd with other proxies in many short rounds.

A load at a fixed rate runs on meshd and on one peer at the same time; see simultaneous.py. Its best peer is
the one with the highest ratio. Any other load takes all the CPU time that it can get, so a round runs it on
all its paths in succession, in a new order. Its best peer is the one with the lowest median.
"""

import argparse
import operator
import random
import re
import statistics
import time
from collections.abc import Callable, Sequence
from typing import NamedTuple

from cases import Case, run_load
from harness import expect
from simultaneous import Paced, Result
from table import print_table

Load = Callable[[Case], Result]
# A key's second path is the one that meshd ran with at the same time, if any.
Key = tuple[Load, Case, Case | None]
Results = dict[Key, list[Result]]

RATIO_MAX = 1.1  # a row above it is reported
BUSY_MAX = 0.7  # of all CPUs; above it, simultaneous paths delay each other


class Paths(NamedTuple):
    mesh: Case
    peers: Sequence[Case]
    direct: Case | None = None
    floor: Case | None = None


class Cost(NamedTuple):
    name: str
    value: Callable[[Result], float]
    # Combines the value with that of the direct path in the same round.
    relative: Callable[[float, float], float] | None = None


def added(proxied: float, direct: float) -> float:
    return max(proxied - direct, 1)  # noise must not produce a ratio with zero or less


CPU = Cost("CPU per request (µs)", lambda result: 1e6 * result["cpu"] / result["requests"])
CPU_PER_GB = Cost("CPU per GB (ms)", lambda result: 1e12 * result["cpu"] / result["bytes"])
ADDED_P50 = Cost("added p50 (µs)", lambda result: result["p50"], added)
P99 = Cost("p99 (µs)", lambda result: result["p99"])
WAKE_UPS = Cost("wake-ups per request", lambda result: result["wakeups"] / result["requests"])
MEMORY = Cost("anonymous memory (MiB)", lambda result: result["memory"])  # of a Paced load only


class Row(NamedTuple):
    name: str
    paths: Paths
    load: Load
    cost: Cost

    @property
    def label(self) -> str:
        return f"{self.name}: {self.cost.name}"

    def proxied(self) -> list[Case]:
        return [case for case in (self.paths.mesh, *self.paths.peers, self.paths.floor) if case]

    def absolute(self, results: Results, case: Case, rival: Case | None) -> list[float]:
        key = self.load, case, rival if isinstance(self.load, Paced) else None
        return list(map(self.cost.value, results[key]))

    def values(self, results: Results, case: Case, rival: Case | None = None) -> list[float]:
        """For meshd under a Paced load, rival selects the rounds that it shared with that path."""
        values = self.absolute(results, case, rival or case)
        if not self.cost.relative:
            return values
        assert self.paths.direct
        return list(map(self.cost.relative, values, self.absolute(results, self.paths.direct, rival or case)))

    def ratios(self, results: Results, rival: Case) -> list[float]:
        """meshd's cost divided by the rival's, for each round."""
        mesh = self.values(results, self.paths.mesh, rival)
        return list(map(operator.truediv, mesh, self.values(results, rival)))

    def best_peer(self, results: Results) -> Case:
        if isinstance(self.load, Paced):
            return max(self.paths.peers, key=lambda peer: statistics.median(self.ratios(results, peer)))
        return min(self.paths.peers, key=lambda peer: statistics.median(self.values(results, peer)))


def rows_of(name: str, paths: Paths, load: Load, *costs: Cost) -> list[Row]:
    return [Row(name, paths, load, cost) for cost in costs]


def http1(build: str, request: str, connections: int, seconds: float, *options: object) -> Load:
    """bench/load reads the CPU time itself, after it has opened its connections."""
    def load(case: Case) -> Result:
        pids = [word for daemon in case.daemons for word in ("--cpu", daemon.pid)]
        return dict(run_load(build, case.client, case.address, case.port, request,
                             "--connections", connections, "--seconds", seconds, *pids, *options))
    return load


def http2(path: str, requests: int, *options: str) -> Load:
    """16 concurrent requests on each of 4 connections."""
    def load(case: Case) -> Result:
        before = case.cpu()
        out = case.client.run(["h2load", "--clients=4", "--max-concurrent-streams=16",
                               f"--requests={requests}", *options,
                               f"http://{case.address}:{case.port}{path}"])[1]
        good = int(re.findall(r"(\d+) 2xx", out)[0])
        return {"requests": good, "failures": requests - good, "cpu": case.cpu() - before}
    return load


def run_round(rows: list[Row], order: random.Random) -> dict[Key, Result]:
    results: dict[Key, Result] = {}
    for load in dict.fromkeys(row.load for row in rows):
        cases: dict[Case, str] = {}
        for row in (row for row in rows if row.load is load):
            direct = [row.paths.direct] if row.cost.relative and row.paths.direct else []
            cases.update(dict.fromkeys(row.proxied() + direct, row.name))
        for case in order.sample(list(cases), len(cases)):
            result = results[load, case, None] = load(case)
            expect(result["requests"] and not result["failures"], f"{cases[case]}, {case.name}: {result}")
    return results


def pairings(rows: list[Row]) -> dict[tuple[Paced, Case], list[Case]]:
    """The paths that run at the same time, for each rival. All rivals together would saturate the machine."""
    groups: dict[tuple[Paced, Case], list[Case]] = {}
    for row in rows:
        if isinstance(row.load, Paced):
            for rival in row.proxied()[1:]:
                cases = groups.setdefault((row.load, rival), [row.paths.mesh, rival])
                expect(cases[0] is row.paths.mesh, f"{row.name} shares {rival.name} with another row")
                if row.cost.relative and row.paths.direct and row.paths.direct not in cases:
                    cases.append(row.paths.direct)
    return groups


def measure(rows: list[Row], seconds: float) -> Results:
    """Runs as many rounds as fit, but at least one. An extra round first fills the connection pools."""
    order, start, groups = random.Random(0), time.monotonic(), pairings(rows)
    alternating = [row for row in rows if not isinstance(row.load, Paced)]
    results: Results = {key: [] for key in run_round(alternating, order)}
    rounds, paced_seconds = 0, sum(load.seconds for load, _ in groups)
    while not rounds or (rounds + 2) * ((time.monotonic() - start) / (rounds + 1) + paced_seconds) < seconds:
        for key, result in run_round(alternating, order).items():
            results[key].append(result)
        rounds += 1
    for (load, rival), cases in groups.items():
        for case, series in load.together(cases, rounds, order).items():
            results[load, case, rival] = series
    return results


def figure(values: list[float]) -> str:
    median = statistics.median(values)
    return f"{median:,.{0 if median >= 100 else 1 if median >= 10 else 2}f}"


def with_quartiles(ratios: list[float]) -> str:
    low, median, high = statistics.quantiles(ratios, method="inclusive") if len(ratios) > 1 else ratios * 3
    return f"{median:.2f} ({low:.2f} to {high:.2f})"


def report(rows: list[Row], results: Results, baseline: str = "Best peer") -> None:
    table, behind = [], []
    for row in rows:
        best, floor = row.best_peer(results), row.paths.floor
        ratios = row.ratios(results, best)
        suffix = f" ({best.name})" if best.name != baseline else ""
        table.append([row.label, figure(row.values(results, row.paths.mesh, best)),
                      figure(row.values(results, best)) + suffix, with_quartiles(ratios)])
        if floor:
            table[-1] += [figure(row.values(results, floor)),
                          with_quartiles(list(map(operator.truediv, ratios, row.ratios(results, floor))))]
        if statistics.median(ratios) > RATIO_MAX:
            behind.append(f"{row.label}: {with_quartiles(ratios)} times {best.name}")
    columns = ["Cost", "meshd", baseline, "Ratio (quartiles)", "Floor", "Floor's ratio"][:len(table[0])]
    print_table(f"Medians of {len(next(iter(results.values())))} rounds", columns, table)
    report_peers(rows, results)
    report_busy(results)
    print(f"\nRows with a ratio above {RATIO_MAX}: {len(behind)}", *behind, sep="\n  ")


def report_peers(rows: list[Row], results: Results) -> None:
    names = sorted({peer.name for row in rows for peer in row.paths.peers})
    if len(names) == 1:
        return
    table = []
    for row in rows:
        cells = {peer.name: figure(row.values(results, peer)) for peer in row.paths.peers}
        if row.cost.relative and row.paths.direct:
            cells["Direct (µs)"] = figure(row.absolute(results, row.paths.direct, row.best_peer(results)))
        table.append([row.label, *(cells.get(name, "") for name in (*names, "Direct (µs)"))])
    print_table("All peers", ["Cost", *names, "Direct (µs)"], table)
    ratios = {row.label: {peer.name: with_quartiles(row.ratios(results, peer)) for peer in row.paths.peers}
              for row in rows if isinstance(row.load, Paced)}
    if ratios:
        print_table("Ratio (quartiles) to each peer, measured at the same time", ["Cost", *names],
                    [[label, *(cells.get(name, "") for name in names)] for label, cells in ratios.items()])


def report_busy(results: Results) -> None:
    shares = [statistics.median(result["busy"] for result in series)
              for (_, _, rival), series in results.items() if rival]
    if shares:
        print(f"\nThe CPUs were up to {max(shares):.0%} busy during simultaneous loads.")
        if max(shares) > BUSY_MAX:
            print(f"Above {BUSY_MAX:.0%}, their latencies and wake-ups are unreliable; use an idle machine.")


def argument_parser(description: str | None, seconds: int, *folders: str) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=description)
    for folder in ("build", *folders):
        parser.add_argument(folder, help="a build folder")
    parser.add_argument("--seconds", type=float, default=seconds,
                        help="the time for all rounds (default: %(default)s)")
    return parser


def arguments(description: str | None, seconds: int, *folders: str) -> argparse.Namespace:
    return argument_parser(description, seconds, *folders).parse_args()
