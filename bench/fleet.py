"""Measures three real servers under a fleet of simulated hosts that speak the complete protocol. Needs root.

Runs the given situations in order, by default all except calibration. Exits with 1 if one misses a target.
"""

import argparse
import collections
import concurrent.futures
import contextlib
import itertools
import math
import os
import re
import resource
import signal
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "tests" / "e2e"))
import fleet_workload as workload  # noqa: E402
from fleet_hosts import Metrics, sum_metrics  # noqa: E402
from fleet_site import BUSY, HANDSHAKES, LONGEST_TURN, MEMORY, TERM, Site, progress  # noqa: E402
from harness import Failed, wait_until  # noqa: E402
from table import print_table  # noqa: E402

STEADY_CORES_MAX = 0.7
SERVER_MIB_MAX = 1536
DENIAL_SECONDS_MAX = 1
TURN_SECONDS_MAX = 0.05
FIRST_WRITE_SECONDS_MAX = 10
RECOVERY_SECONDS_MAX = 120
CALIBRATION_ERROR_MAX = 0.1

DENIALS = 5
TOKENS_PER_SECOND = 50
OUTAGE_SECONDS = 15
PATIENCE_SECONDS = 2 * RECOVERY_SECONDS_MAX
HOSTS_PER_PROCESS = 1250
SCRAPE_GAP_SECONDS = 0.2  # between two hosts, so that their scrapes do not delay each other
CALIBRATION_AMOUNTS_MIN = {"calls": 20, "sent": 2000, "received": 2000}  # less is listed, but not judged

Usage = dict[str, collections.defaultdict[str, float]]  # by method, then calls, failed, sent and received
denial_numbers = itertools.count()


def usage_between(before: Metrics, after: Metrics) -> Usage:
    usage: Usage = {}
    for series, value in after.items():
        found = re.fullmatch(r'meshd_rpc_client_(calls|message_bytes)_total\{method=".*/(\w+)",\w+="(\w+)"\}',
                             series)
        if found and value > before[series]:
            family, method, label = found.groups()
            columns = [label] if family != "calls" else ["calls"] if label == "ok" else ["calls", "failed"]
            for column in columns:
                usage.setdefault(method, collections.defaultdict(float))[column] += value - before[series]
    return dict(sorted(usage.items()))


class Measurement:
    """One situation's results, from its construction until finish()."""

    def __init__(self, site: Site) -> None:
        self.site = site
        self.rows: list[list[str]] = []
        self.missed: list[str] = []
        self.planned_elections: int | None = 0  # None: an outage, with no target for elections and turns
        self.cores_max = math.inf
        self.metrics, self.calls = site.hosts.metrics(), site.probes.calls()
        self.logins = len(site.logins.results)
        self.totals, self.peaks = site.meter.take()
        self.start = time.monotonic()

    def add(self, what: str, value: float, form: str, limit: float = math.inf) -> None:
        is_met = value <= limit
        target = "" if limit == math.inf else f"{form.format(limit)}{'' if is_met else ', MISSED'}"
        self.rows.append([what, "never" if value == math.inf else form.format(value), target])
        self.missed += [what] * (not is_met)

    def add_cpu_time(self, what: str, used: dict[str, float], elapsed: float) -> None:
        """A group that has used all of the available time was limited by this machine."""
        cpus = {"servers": len(self.site.options.server_cpus), "generator": len(os.sched_getaffinity(0))}
        for group, seconds in used.items():
            self.add(f"CPU time of the {group}{what}", seconds, f"{{:.1f}} of {elapsed * cpus[group]:.1f} s")

    def add_work(self, totals: dict[tuple[str, str], float], elapsed: float) -> None:
        def growth(group: str) -> dict[str, float]:
            return {name: value - self.totals[each, name]
                    for (each, name), value in totals.items() if each == group}

        used = {group: sum(growth(group).values()) for group in ("servers", "generator")}
        self.add("CPU of all servers", used["servers"] / elapsed, "{:.1%}", self.cores_max)
        for name, seconds in sorted(growth("servers").items(), key=lambda item: -item[1]):
            if name == "raft" or seconds / elapsed >= 0.001:
                self.add(f"CPU of their `{name}` threads", seconds / elapsed, "{:.1%}")
        self.add_cpu_time("", used, elapsed)
        if busy := growth(BUSY):
            self.add("Busy time of the busiest Raft loop", max(busy.values()) / elapsed, "{:.1%}")
        self.add("TLS handshakes", sum(sum(growth(name).values()) for name in HANDSHAKES), "{:,.0f}")

    def finish(self, title: str) -> None:
        site = self.site
        totals, peaks = site.meter.take()
        elapsed = time.monotonic() - self.start
        self.add_work(totals, elapsed)
        self.add("Memory of the largest server", peaks.get(MEMORY, math.nan), "{:,.0f} MiB", SERVER_MIB_MAX)
        is_outage = self.planned_elections is None
        self.add("Elections", peaks.get(TERM, math.nan) - self.peaks.get(TERM, math.nan), "{:.0f}",
                 math.inf if self.planned_elections is None else self.planned_elections)
        if LONGEST_TURN in peaks:
            self.add("Longest recent Raft turn", peaks[LONGEST_TURN] * 1000, "{:.0f} ms",
                     math.inf if is_outage else TURN_SECONDS_MAX * 1000)
        self.add("Failed logins", site.logins.results[self.logins:].count(False), "{:,}")
        calls, metrics = site.probes.calls() - self.calls, site.hosts.metrics()
        self.add("Hosts that are not ready", metrics["fleet_hosts"] - metrics["fleet_ready_hosts"], "{:,.0f}")
        self.add("Hosts that the catalog shows as failed", site.failed_hosts(), "{:,.0f}")
        self.add(f"Failed calls of the real agents, of {calls.total():,}", calls["failed"], "{:,}", 0)
        print_table(f"{title}: {metrics['fleet_hosts']:,.0f} hosts, {elapsed:.0f} s",
                    ["Measurement", "Result", "At most"], self.rows)
        print_table("Per second, from all simulated hosts. A stream counts as a call when it ends.",
                    ["Method", "Calls", "Failed", "Sent (kB)", "Received (kB)"],
                    [[method, *(f"{use[column] / elapsed:,.1f}" for column in ("calls", "failed")),
                      *(f"{use[column] / elapsed / 1000:,.1f}" for column in ("sent", "received"))]
                     for method, use in usage_between(self.metrics, metrics).items()])
        sys.stdout.flush()


class Denial:
    """A new intention for the service that every host runs."""

    def __init__(self, site: Site) -> None:
        self.site, self.source = site, f"intruder-{next(denial_numbers)}"
        self.hosts = int(site.hosts.metrics()["fleet_hosts"])

    def write(self, start: float) -> float:
        """Returns the seconds from `start` until it has succeeded."""
        path = f"/v1/connect/intentions/exact?source={self.source}&destination={workload.EVERYWHERE}"
        body = {"Action": "deny"}
        wait_until("a write", lambda: self.site.request("PUT", path, body), PATIENCE_SECONDS, 0.1)
        return time.monotonic() - start

    def arrivals(self, start: float) -> list[float]:
        """Waits for all hosts. Returns their delays in order, with infinity for those that still lack it."""
        times: list[float] = []
        while len(times) < self.hosts and time.monotonic() < start + PATIENCE_SECONDS:
            time.sleep(1)
            pages = self.site.hosts.command(f"arrivals {self.source} {workload.EVERYWHERE}")
            times = sorted(float(word) - start for page in pages for word in page.split())
        return times + [math.inf] * (self.hosts - len(times))


def steady(site: Site, result: Measurement) -> None:
    result.cores_max = STEADY_CORES_MAX
    time.sleep(site.options.steady)


def denial(site: Site, result: Measurement) -> None:
    rounds = []
    for _ in range(DENIALS):
        intention, start = Denial(site), time.monotonic()
        intention.write(start)
        delays = intention.arrivals(start)
        rounds.append(delays[math.ceil(len(delays) * 0.99) - 1])
        time.sleep(site.options.seconds / DENIALS / 2)  # to meet other phases of the reports
    result.add("Time to 99% of the hosts, median", sorted(rounds)[DENIALS // 2], "{:.2f} s")
    result.add(f"Time to 99% of the hosts, worst of {DENIALS}", max(rounds), "{:.2f} s", DENIAL_SECONDS_MAX)


def runaway_check(site: Site, result: Measurement) -> None:
    site.hosts.command(f"runaway 1 {site.options.seconds}")
    time.sleep(site.options.seconds)


def repeat(site: Site, action: Callable[[], bool], per_second: float, threads: int) -> list[bool]:
    repeater = workload.Repeater(action, per_second, threads)
    time.sleep(site.options.seconds)
    repeater.stop()
    return repeater.results


def tokens(site: Site, result: Measurement) -> None:
    token = {"ServiceIdentities": [{"ServiceName": "job"}]}
    results = repeat(site, lambda: site.request("PUT", "/v1/acl/token", token), TOKENS_PER_SECOND, 25)
    result.add("Tokens created per second", sum(results) / site.options.seconds, "{:.0f}")


def ca_status(site: Site, result: Measurement) -> None:
    results = repeat(site, lambda: bool(site.servers[0].ctl("ca", "status", check=False)), 1, 1)
    result.add("Failed commands", results.count(False), "{}", 0)


def ca_rotation(site: Site, result: Measurement) -> None:
    """Hosts spread their renewals over 0.1 s per host, so a large fleet's continue afterwards."""
    site.servers[0].ctl("ca", "rotate")
    time.sleep(site.options.seconds)


class Recovery:
    """Times a write and its arrival on all hosts, from its construction."""

    def __init__(self, site: Site, result: Measurement) -> None:
        self.meter, self.result, self.intention = site.meter, result, Denial(site)
        self.used, self.start = self.meter.cpu_seconds(), time.monotonic()

    def add(self, what: str, seconds: float, limit: float) -> None:
        self.result.add(what, seconds, "{:.1f} s", limit)
        used = {group: value - self.used[group] for group, value in self.meter.cpu_seconds().items()}
        self.result.add_cpu_time(" until then", used, time.monotonic() - self.start)

    def wait_for_write(self) -> None:
        self.add("Time to the first write", self.intention.write(self.start), FIRST_WRITE_SECONDS_MAX)

    def wait_for_hosts(self) -> None:
        self.add("Time until all hosts are current", self.intention.arrivals(self.start)[-1],
                 RECOVERY_SECONDS_MAX)

    def finish(self) -> None:
        self.wait_for_write()
        self.wait_for_hosts()


def rolling_restart(site: Site, result: Measurement) -> None:
    result.planned_elections = 1  # the leader hands over
    leader = site.leader()
    for server in sorted(site.servers, key=lambda each: each is leader):
        site.meter.sample()
        server.daemon.stop(signal.SIGTERM, 60)
        site.start_servers([server])
        wait_until("all voters", lambda: not site.cluster.settle(), PATIENCE_SECONDS, tolerate=(Failed,))
        time.sleep(site.options.seconds / 3)
    Recovery(site, result).finish()


def kill_servers(site: Site, result: Measurement, servers: list[Any]) -> None:
    result.planned_elections = None
    site.meter.sample()
    for server in servers:
        server.kill()


def lost_quorum(site: Site, result: Measurement) -> None:
    leader = site.leader()
    victims = [leader, next(server for server in site.servers if server is not leader)]
    kill_servers(site, result, victims)
    time.sleep(OUTAGE_SECONDS)
    site.start_servers(victims, Recovery(site, result).finish)


def power_on(site: Site, result: Measurement) -> None:
    """The two real agents and the simulated gossip stay up."""
    kill_servers(site, result, site.servers)
    site.hosts.command("power-off")
    recovery = Recovery(site, result)
    site.hosts.command("power-on")

    def recover() -> None:
        recovery.wait_for_write()
        site.hosts.gossip("exchange")
        recovery.wait_for_hosts()

    site.start_servers(site.servers, recover)


def removal(site: Site, result: Measurement) -> None:
    """Every tenth host runs `meshctl leave` at the same time."""
    leaving = range(0, site.hosts.count, 10)
    command, start = f"leave {' '.join(map(str, leaving))}", time.monotonic()
    site.hosts.command(command)
    wait_until("the removals", lambda: site.hosts.metrics()["fleet_hosts"] == site.hosts.count - len(leaving),
               PATIENCE_SECONDS, 0.5)
    result.add(f"Time to remove {len(leaving)} hosts", time.monotonic() - start, "{:.1f} s")
    site.hosts.gossip(command)
    time.sleep(site.options.seconds)


# The last two have lasting effects.
SITUATIONS = {function.__name__.replace("_", "-"): function for function in (
    steady, denial, runaway_check, ca_status, tokens, rolling_restart, lost_quorum, power_on, ca_rotation,
    removal)}


def cool_down(site: Site) -> None:
    """The metric covers up to two minutes, so it would blame a situation for the previous one."""
    end = time.monotonic() + site.options.cool_down
    while site.meter.take()[1].get(LONGEST_TURN, 0) > TURN_SECONDS_MAX and time.monotonic() < end:
        time.sleep(2)


def run_situations(options: argparse.Namespace, names: list[str]) -> list[str]:
    missed = []
    with contextlib.ExitStack() as cleanup:
        site = Site(options, options.hosts, False, cleanup)
        for name in names:
            cool_down(site)
            progress(name)
            result = Measurement(site)
            try:
                SITUATIONS[name](site, result)
            except Failed as failure:
                result.missed.append(str(failure))
            result.finish(name)
            missed += [f"{name}: {what}" for what in result.missed]
    return missed


def scrape_twice(scrape: Callable[[], str], start: float, seconds: float) -> tuple[str, str, float]:
    """Returns both pages, and the time between their arrivals."""
    pages, times = [], []
    for due in start, start + seconds:
        time.sleep(max(due - time.monotonic(), 0))
        pages.append(scrape())
        times.append(time.monotonic())
    return pages[0], pages[1], times[1] - times[0]


def steady_usage(options: argparse.Namespace, real: bool) -> Usage:
    """Each host has its own window, because scraping all of them in turn takes too long."""
    with contextlib.ExitStack() as cleanup:
        scrapers = Site(options, options.real_hosts, real, cleanup).hosts.scrapers()
        now = time.monotonic()
        starts = [now + number * SCRAPE_GAP_SECONDS for number in range(len(scrapers))]
        with concurrent.futures.ThreadPoolExecutor(len(scrapers)) as pool:
            before, after, windows = zip(*pool.map(scrape_twice, scrapers, starts,
                                                   itertools.repeat(options.steady)))
    progress(f"the windows were {min(windows):.1f} to {max(windows):.1f} s long")
    return usage_between(sum_metrics(before), sum_metrics(after))


def calibrate(options: argparse.Namespace) -> list[str]:
    real, simulated = steady_usage(options, True), steady_usage(options, False)
    rows, missed = [], []
    for method in sorted(real.keys() | simulated.keys()):
        both = [usage.get(method, collections.defaultdict(float)) for usage in (real, simulated)]
        for column, least in CALIBRATION_AMOUNTS_MIN.items():
            expected, actual = (use[column] for use in both)
            if expected or actual:
                is_rare = max(expected, actual) < least
                error = actual / expected - 1 if expected else math.inf
                what = f"{method}, {column if column == 'calls' else f'bytes {column}'}"
                difference = "too rare" if is_rare else f"{error:+.1%}"
                rows.append([what, f"{expected:,.0f}", f"{actual:,.0f}", difference])
                missed += [f"calibration: {what}"] * (not is_rare and abs(error) > CALIBRATION_ERROR_MAX)
    print_table(f"calibration: {options.real_hosts} hosts, {options.steady} s",
                ["Method", "Real", "Simulated", "Difference"], rows)
    return missed


def cpu_set(text: str) -> set[int]:
    return set(map(int, text.split(",")))


def parse_options() -> argparse.Namespace:
    cpus = sorted(os.sched_getaffinity(0))
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("build", help="the folder of the servers and the real agents")
    parser.add_argument("situations", nargs="*", help=f"any of calibration, {', '.join(SITUATIONS)}")
    parser.add_argument("--hosts", type=int, default=5000, help="simulated hosts")
    parser.add_argument("--real-hosts", type=int, default=50, help="hosts on each side of the calibration")
    parser.add_argument("--generator", help="the fleet_load program, if it is not that of the build")
    parser.add_argument("--processes", type=int, help=f"of the generator; one per {HOSTS_PER_PROCESS} hosts")
    parser.add_argument("--server-cpus", type=cpu_set, default=set(cpus[:max(len(cpus) // 2, 1)]),
                        help="comma-separated; everything else runs on the other CPUs")
    parser.add_argument("--settle", type=int, default=30, help="seconds before the first measurement")
    parser.add_argument("--cool-down", type=int, default=120,
                        help="seconds to wait at most, until the servers have forgotten a long Raft turn")
    parser.add_argument("--steady", type=int, default=120, help="seconds of the steady state and calibration")
    parser.add_argument("--seconds", type=int, default=30, help="of each other situation")
    options = parser.parse_intermixed_args()
    if unknown := set(options.situations) - {"calibration", *SITUATIONS}:
        parser.error(f"unknown situation {', '.join(sorted(unknown))}")
    for name, count, most in ("--hosts", options.hosts, 10_000), ("--real-hosts", options.real_hosts, 200):
        if not workload.HOSTS_MIN <= count <= most:
            parser.error(f"{name} must be from {workload.HOSTS_MIN} to {most}, not {count}")
    options.processes = options.processes or max(math.ceil(options.hosts / HOSTS_PER_PROCESS), 2)
    return options


def main() -> int:
    options = parse_options()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # cleans up
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    os.sched_setaffinity(0, os.sched_getaffinity(0) - options.server_cpus or options.server_cpus)
    names = list(dict.fromkeys(options.situations or SITUATIONS))
    missed = calibrate(options) if "calibration" in names else []
    if others := [name for name in names if name != "calibration"]:
        missed += run_situations(options, others)
    for what in missed:
        print(f"MISSED {what}")
    return 1 if missed else 0


if __name__ == "__main__":
    sys.exit(main())
