#!/usr/bin/env python3
"""Drives two peered sites through random operator actions and host trouble. Needs root. See README.md."""

import argparse
import collections
import contextlib
import itertools
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import episode  # registers the actions
import plans
from deadlines import scaled

# The kernel ends every process, mount and network of a run when its first process ends, or this one does.
ISOLATED = ["setpriv", "--pdeathsig", "KILL", "unshare", "--pid", "--net", "--mount-proc", "--kill-child"]
EPISODE_SECONDS_MAX = scaled(3600)
HARNESS_ERROR = "error in the fuzzer or its setup"


def end_run(unshare):
    """Kills PID 1, which is reaped only when no daemon is left that could write to the scratch folder."""
    while unshare.poll() is None:
        with contextlib.suppress(OSError):
            for pid in Path(f"/proc/{unshare.pid}/task/{unshare.pid}/children").read_text().split():
                os.kill(int(pid), signal.SIGKILL)
        time.sleep(0.05)


class Fuzzer:
    def __init__(self, options):
        self.options = options
        self.lock = threading.Lock()
        self.stopping = threading.Event()
        self.outcomes = collections.Counter()
        self.signatures = set()
        self.passed = self.failed = 0

    def say(self, text):
        with self.lock:
            print(text, flush=True)

    def run(self, plan, folder, quick):
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        (folder / "actions").write_text(plans.text_of(plan))
        with tempfile.TemporaryDirectory(prefix="ops-") as scratch, (folder / "trace").open("w") as trace:
            command = [*ISOLATED, "env", f"TMPDIR={scratch}", sys.executable, episode.__file__,
                       self.options.build, folder, str(self.options.patience),
                       "quick" if quick else "thorough"]
            process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stderr=subprocess.STDOUT,
                                       stdout=None if self.options.trace else trace)
            deadline = time.monotonic() + EPISODE_SECONDS_MAX
            while process.poll() is None and time.monotonic() < deadline and not self.stopping.wait(0.2):
                pass
            status = process.poll()
            end_run(process)
        if (folder / "result.json").exists():
            return json.loads((folder / "result.json").read_text())
        cause = f"no result within {EPISODE_SECONDS_MAX} s" if status is None else f"exit status {status}"
        return {"ran": len(plan), "outcomes": {}, "signature": HARNESS_ERROR,
                "detail": f"{cause}\n{(folder / 'trace').read_text()[-2000:]}"}

    def minimize(self, plan, first, folder):
        signature, attempts, lengths = first["signature"], itertools.count(), [len(plan)]

        def reproduce(candidate):
            attempt = folder / f"attempt-{next(attempts)}"
            result = self.run(candidate, attempt, quick="doctor" not in signature)
            shorter = candidate[:result["ran"]] if result["signature"] == signature else None
            with self.lock:
                if shorter and len(shorter) <= min(lengths):
                    lengths.append(len(shorter))
                    shutil.rmtree(folder / "minimized", ignore_errors=True)
                    attempt.rename(folder / "minimized")
            shutil.rmtree(attempt, ignore_errors=True)
            return shorter

        def has_time():
            return time.monotonic() < deadline and not self.stopping.is_set()

        deadline = time.monotonic() + 60 * self.options.minimize_minutes
        if first["skipped"] and has_time():
            plan = reproduce([step for at, step in enumerate(plan) if at not in first["skipped"]]) or plan
        with ThreadPoolExecutor(self.options.jobs) as pool:
            return plans.minimize(plan, lambda batch: pool.map(reproduce, batch), has_time, self.options.jobs)

    def examine(self, name, plan):
        folder, started = self.options.output / name.replace(" ", "-"), time.monotonic()
        result = self.run(plan, folder, self.options.quick)
        if self.stopping.is_set():
            return shutil.rmtree(folder)
        signature = result["signature"]
        with self.lock:
            self.outcomes.update(result["outcomes"])
            self.passed += not signature
            self.failed += bool(signature)
            is_new = signature not in self.signatures
            self.signatures.add(signature)
        if not signature:
            self.say(f"ok    {name}: {len(plan) - 1} actions in {time.monotonic() - started:.0f} s")
            return shutil.rmtree(folder)
        self.say(f"FAIL  {name}: {signature}: {result['detail']}\n      logs: {folder}")
        plan = plan[:result["ran"]]
        if is_new and signature != HARNESS_ERROR:
            plan = self.minimize(plan, result, folder)
        text = f"# {name}: {signature}\n{plans.text_of(plan)}"
        (folder / "replay").write_text(text)
        self.say(f"{text}# To repeat it: --replay {folder / 'replay'}")

    def work(self, queue, deadline):
        while time.monotonic() < deadline and not self.stopping.is_set():
            with self.lock:
                job = next(queue, None)
            if job is None:
                return
            self.examine(*job)

    def main(self, queue):
        deadline = time.monotonic() + (60 * self.options.minutes or float("inf"))
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            signal.signal(number, lambda *_: self.stopping.set())
        with ThreadPoolExecutor(self.options.jobs) as pool:
            for worker in [pool.submit(self.work, queue, deadline) for _ in range(self.options.jobs)]:
                worker.result()
        for kind, entries in itertools.groupby(sorted(self.outcomes), lambda entry: entry.split()[0]):
            print(f"      {kind}: " + ", ".join(f"{self.outcomes[one]} {one.split()[1]}" for one in entries))
        print(f"{self.passed + self.failed} runs, {self.failed} failed")
        return 1 if self.failed or not self.passed or self.stopping.is_set() else 0


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("build", type=lambda path: Path(path).resolve(), help="the build folder")
    add("--seed", type=int, default=1, help="the first seed (default: 1)")
    add("--minutes", type=float, default=0, help="start further seeds for this long (default: one seed)")
    add("--jobs", type=int, default=1, help="concurrent seeds, and attempts to minimize one (default: 1)")
    add("--actions", type=int, default=60, help="actions per seed (default: 60)")
    add("--teams", action="store_true", help="let a restricted token write beside another team")
    add("--small", action="store_true", help="use no size above 8")
    add("--quick", action="store_true", help="do not wait out doctor's warnings about past failures")
    add("--replay", type=Path, help="run this action list instead of a seed")
    add("--patience", type=float, default=180, help="seconds that a recovery may take (default: 180)")
    add("--minimize-minutes", type=float, default=15, help="time for each kind of finding (default: 15)")
    add("--output", type=Path, help="the folder for findings (default: operations in the build folder)")
    add("--trace", action="store_true", help="print each action and its outcome")
    add("--print", action="store_true", help="print the seed's action list and exit")
    options = parser.parse_args()
    options.output = (options.output or options.build / "operations").resolve()
    if options.jobs < 1:
        parser.error("--jobs must be at least 1")
    if not options.print and not Path(episode.Programs(options.build).meshd).exists():
        parser.error(f"{options.build} has no daemon/meshd; specify a build folder")
    try:
        options.plan = options.replay and plans.parse(options.replay.read_text())
    except (OSError, ValueError) as error:
        parser.error(f"{options.replay}: {error}")
    return options


def main():
    options = parse_options()
    seeds = itertools.count(options.seed) if options.minutes else [options.seed]
    generate = plans.generate_teams if options.teams else plans.generate
    queue = ((f"seed {seed}", generate(seed, options.actions, options.small)) for seed in seeds)
    if options.replay:
        queue = iter([(f"replay {options.replay.name}", options.plan)])
    if options.print:
        return print(plans.text_of(next(queue)[1]), end="")
    return Fuzzer(options).main(queue)


if __name__ == "__main__":
    sys.exit(main())
