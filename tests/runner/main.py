#!/usr/bin/env python3
"""Runs the tests of a meson build folder for scripts/test. It builds nothing.

The verdicts go to the tally. The exit status is 0 if every selected test has one.
"""
import argparse
import itertools
import json
import os
import re
import signal
import sys
import time
from pathlib import Path

import suite
from fingerprint import Fingerprints
from pressure import Pressure
from running import TIME_SCALE, RunningTest
from schedule import Schedule, read_costs, write_costs

RESULTS = "test-results.json"
OUTPUT_LINES = 60
POLL_SECONDS = 0.02
SILENCE_SECONDS = 60
SANITIZER_SLOWDOWNS = {"address": 1.5, "thread": 3.0}
OPTIMIZED_SLOWDOWN = 0.4


class Results(dict):
    """The last result of each test. It is saved after each, so that an interrupted run can resume."""

    def __init__(self, path):
        self.path = path
        self.load()

    def load(self):
        try:
            self.update(json.loads(self.path.read_text()))
        except FileNotFoundError:
            pass
        except ValueError:
            sys.exit(f"{self.path} is corrupt; delete it to run every test again")

    def add(self, test, result):
        self.load()  # another run may have added results
        self[test.name] = result
        temporary = self.path.with_suffix(f".{os.getpid()}")
        with temporary.open("w") as file:
            json.dump(self, file)
            file.flush()
            os.fsync(file.fileno())
        temporary.replace(self.path)

    def has_passed(self, test, fingerprint):
        last = self.get(test.name, {})
        return fingerprint and last.get("outcome") == "ok" and last.get("fingerprint") == fingerprint


def report(run, result, position):
    """Prints the result, and returns its line for the tally."""
    print(f"{position} {result['outcome']:4} {run.test.name} ({result['seconds']:.0f} s)")
    if result["outcome"] == "ok":
        return "passed"
    lines = run.log.read_text(errors="replace").splitlines()
    lines = [line for line in lines if not line.startswith(("ok ", "<6>"))]
    if len(lines) > OUTPUT_LINES:  # log lines must not hide the failure
        lines = [line for line in lines if not re.match(r"<[3-7]>", line)]
    for line in lines[:OUTPUT_LINES]:
        print(f"    {line[:1000]}")
    if result["outcome"] == "skip" and not os.environ.get("CI"):
        return "skipped: " + "".join(lines[-1:]).removeprefix("skipped: ").removeprefix("this test ")
    return (f"failed: {run.test.name} (status {run.process.returncode}, {result['pressure']}, "
            f"log {os.path.relpath(run.log)})")


def run_schedule(schedule, build, logs, on_result):
    """A signal or an exception stops the tests that are running."""
    running, signals, printed = [], [], time.monotonic()
    meter = Pressure()
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, lambda number, _: signals.append(number))
    try:
        while running or schedule.waiting:
            if signals:
                sys.exit("interrupted; add --resume to continue")
            pressure = meter.measure()
            while test := schedule.take([run.test for run in running], pressure, time.monotonic()):
                running.append(RunningTest(test, build, logs))
            time.sleep(POLL_SECONDS)
            for run in list(running):
                if pressure is not None:
                    run.pressures.append(pressure)
                if result := run.poll():
                    running.remove(run)
                    printed = time.monotonic()
                    on_result(run, result)
            if time.monotonic() > printed + SILENCE_SECONDS:
                print("running:", ", ".join(f"{run.test.name} ({run.seconds:.0f} s)" for run in running))
                printed = time.monotonic()
    finally:
        for run in running:
            run.stop()
        while running := [run for run in running if not run.poll()]:
            time.sleep(POLL_SECONDS)


def run_tests(tests, options):
    build, folder = options.build, options.programs or options.build
    results = Results(options.journal or folder / RESULTS)
    hasher = Fingerprints(Path(suite.introspect(build, "meson-info")["directories"]["source"]), build)
    fingerprints = {test: hasher.of(test) for test in tests}
    if options.journal:
        earlier = {test: results[test.name]["verdict"] for test in tests if test.name in results}
    else:
        earlier = {test: "passed" for test in tests
                   if options.resume and results.has_passed(test, fingerprints[test])}
    due = [test for test in tests if test not in earlier]
    for test in due if options.programs else []:
        test.use_programs(build, folder)
    print(f"== {suite.STAGES.get(options.stage, 'tests')}: {len(due)} to run"
          + (f", {len(earlier)} ran earlier" if earlier else ""))
    options.tally.writelines(f"{verdict}\n" for verdict in earlier.values())
    settings = {option["name"]: option["value"] for option in suite.introspect(build, "intro-buildoptions")}
    slowdown = SANITIZER_SLOWDOWNS.get(settings.get("b_sanitize", "").partition(",")[0],
                                       OPTIMIZED_SLOWDOWN if settings.get("optimization") == "2" else 1.0)
    schedule = Schedule(due, read_costs(), len(os.sched_getaffinity(0)), slowdown)
    numbers = itertools.count(1)

    def on_result(run, result):
        verdict = report(run, result, f"[{next(numbers)}/{len(due)}]")
        results.add(run.test, {**result, "fingerprint": fingerprints[run.test], "verdict": verdict})
        print(verdict, file=options.tally, flush=True)

    logs = options.journal.with_suffix(".logs") if options.journal else folder / "test-logs"
    run_schedule(schedule, folder, logs, on_result)


def record_costs(tests, build):
    costs = read_costs() | {name: (result["seconds"], result["cpu"])
                            for name, result in Results(build / RESULTS).items()
                            if result["outcome"] == "ok"}
    write_costs({test.name: costs[test.name] for test in tests if test.name in costs})


def open_tally(path):
    return sys.stdout if path == "-" else open(path, "a")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=lambda path: Path(path).resolve())
    parser.add_argument("names", nargs="*", help="names, patterns or suites")
    parser.add_argument("--stage", choices=suite.STAGES)
    parser.add_argument("--full", action="store_true")
    parser.add_argument("--brief", action="store_true", help="by default, leave out the tests in costly.txt")
    parser.add_argument("--resume", action="store_true")
    parser.add_argument("--journal", type=Path, help="keep the results here; repeat no test that has one")
    parser.add_argument("--programs", type=lambda path: Path(path).resolve(),
                        help="test the programs in this folder, which tests/release/unpack has filled")
    action = parser.add_mutually_exclusive_group(required=True)
    action.add_argument("--tally", type=open_tally, help="run, and append a line for each test")
    action.add_argument("--list", action="store_true", help="print the tests' names")
    action.add_argument("--targets", action="store_true", help="print the ninja targets that they need")
    action.add_argument("--record", action="store_true", help="update costs.tsv from the last results")
    options = parser.parse_args()
    sys.stdout.reconfigure(line_buffering=True)
    defined = suite.load(options.build)
    try:
        if not re.fullmatch(r"[1-9]\d?(\.\d+)?", TIME_SCALE):
            raise ValueError(f"MESH_TEST_TIME_SCALE must be a number from 1 to 99, not {TIME_SCALE!r}")
        tests = [test for test in suite.select(defined, options.names, options.full, options.brief)
                 if options.stage in (None, test.stage)]
    except ValueError as error:
        parser.exit(2, f"{error}\n")
    if options.record:
        record_costs(defined, options.build)
    elif options.list:
        sys.stdout.writelines(f"{test.name}\n" for test in tests)
    elif options.targets:
        sys.stdout.writelines({f"{program}\n" for test in tests for program in test.programs})
    elif tests:
        run_tests(tests, options)


if __name__ == "__main__":
    main()
