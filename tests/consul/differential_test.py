#!/usr/bin/env python3
"""Runs the same generated operations on Consul 1.8.7 and meshd, and fails on any unlisted difference (root).

Sequence N of a run has the seed SEED + N. To replay one, pass its seed with --sequences 1 and the same
--operations and --domains.
"""

import argparse
import collections
import json
import os
import re
import subprocess
import sys
import tempfile
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path += [os.path.join(HERE, "..", "clients"), os.path.join(HERE, "..", "e2e")]
import listed  # noqa: E402
import servers  # noqa: E402
from clients_test import APART  # noqa: E402
from harness import PYTHON, Failed  # noqa: E402
from operations import generate, load_domains  # noqa: E402
from runner import Runner  # noqa: E402

DOMAINS = load_domains()
FULL_RUN_OPERATIONS = 200_000  # from here on, every listed difference must occur


def parse_options(arguments):
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("build", type=os.path.abspath, help="a build folder, of any version")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--sequences", type=int, default=20)
    parser.add_argument("--operations", type=int, default=200, help="per sequence")
    parser.add_argument("--domains", type=lambda text: text.split(","), default=list(DOMAINS),
                        help=f"comma-separated; default: {','.join(DOMAINS)}")
    parser.add_argument("--jobs", type=int, default=1, help="pairs of servers that share the sequences")
    parser.add_argument("--survey", action="store_true", help="continue after differences and group them")
    parser.add_argument("--only", type=re.compile, default="", metavar="REGEX",
                        help="ignore unlisted differences whose signature does not contain this")
    parser.add_argument("--trace", action="store_true", help="print every request and response")
    parser.add_argument("--worker", nargs=2, help=argparse.SUPPRESS)
    options = parser.parse_args(arguments)
    if unknown := set(options.domains) - set(DOMAINS):
        parser.error(f"unknown domains: {', '.join(unknown)}")
    if min(options.sequences, options.operations, options.jobs) < 1:
        parser.error("--sequences, --operations and --jobs must be positive")
    return options


def run_sequence(runner, options, seed, result):
    """Returns whether the sequence had no unlisted difference."""
    sequence = generate(seed, options.operations, [DOMAINS[name] for name in options.domains])
    passed = True
    for position, difference in runner.run(sequence):
        if names := listed.find(difference):
            result["listed"].update(names)
            continue
        signature = difference.signature()
        if not options.only.search(signature):
            continue
        passed = False
        group = result["unlisted"].setdefault(signature, {"count": 0, "text": f"seed {seed}: {difference}"})
        group["count"] += 1
        if not options.survey:
            runner.trace = False
            steps = runner.shrink(sequence[:position + 1], signature)
            group["text"] += "\n  To reproduce:" + "".join(f"\n    {op}" for op in steps)
            break
    return passed


def work(options):
    """Runs one job's share of the sequences, inside its namespaces."""
    job, folder = int(options.worker[0]), options.worker[1]
    result = {"passed": 0, "failed": 0, "listed": collections.Counter(), "unlisted": {}}
    os.mkdir(f"{folder}/{job}")
    with servers.running(options.build, f"{folder}/{job}") as pair:
        def cpu_seconds():
            return [time.process_time(), *(server.cpu_seconds() for server in pair)]

        runner, start = Runner(pair, DOMAINS.values(), options.trace), cpu_seconds()
        for seed in range(options.seed + job, options.seed + options.sequences, options.jobs):
            try:
                result["passed" if run_sequence(runner, options, seed, result) else "failed"] += 1
            except (Failed, OSError) as failure:
                result["failed"] += 1
                result["unlisted"]["a server failed"] = {"count": 1, "text": f"seed {seed}: {failure}"}
                break
            if result["failed"] and not options.survey:
                break
        result.update(resets=runner.resets, cpu=[now - then for now, then in zip(cpu_seconds(), start)])
    with open(f"{folder}/{job}.json", "w") as file:
        json.dump(result, file)


def run_jobs(arguments):
    """Returns the result of each job."""
    with tempfile.TemporaryDirectory(prefix="differential-") as folder:
        jobs = [subprocess.Popen([*APART, PYTHON, "-B", __file__, *arguments, "--worker", str(job), folder])
                for job in range(parse_options(arguments).jobs)]
        if any([job.wait() for job in jobs]):
            sys.exit("a job did not finish\n0 passed, 1 failed")
        results = []
        for job in range(len(jobs)):
            with open(f"{folder}/{job}.json") as file:
                results.append(json.load(file))
        return results


def report(options, results):
    """Returns the number of failures."""
    counts, examples, matched = collections.Counter(), {}, collections.Counter()
    for result in results:
        matched.update(result["listed"])
        for signature, group in result["unlisted"].items():
            counts[signature] += group["count"]
            examples.setdefault(signature, group["text"])
    for signature in sorted(counts):
        print(f"{counts[signature]} x {signature}\n  {examples[signature]}")
    passed, failed, resets = (sum(one[key] for one in results) for key in ("passed", "failed", "resets"))
    operations = (passed + failed) * options.operations
    full = operations >= FULL_RUN_OPERATIONS and set(options.domains) == set(DOMAINS)
    files = tuple(f"{name}.toml" for name in ["common", *options.domains])
    for entry in listed.entries():
        if entry.name not in matched and (full or (options.survey and entry.name.startswith(files))):
            print(f"never matched: {entry.name}")
            failed += full
    test, consul, meshd = (1000 * sum(part) / operations for part in zip(*(one["cpu"] for one in results)))
    print(f"{len(matched)} listed and {len(counts)} unlisted differences, {resets} resets after a divergence")
    print(f"CPU per operation: test {test:.1f} ms, Consul {consul:.1f} ms, meshd {meshd:.1f} ms")
    print(f"{passed} passed, {failed} failed")
    return failed


if __name__ == "__main__":
    given = parse_options(sys.argv[1:])
    if given.worker:
        work(given)
    else:
        sys.exit(1 if report(given, run_jobs(sys.argv[1:])) else 0)
