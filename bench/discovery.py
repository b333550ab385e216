#!/usr/bin/env python3
"""Service discovery by DNS and HTTP API: rates, delays and costs, each with its aim. Called by scripts/bench; needs root.

Every case has a fresh site, a server and two plain agents on hosts of tests/e2e/hosts.py. Where $CONSUL names a binary, the same is
done to a site of Consul. Without a CASE: all but churn. Exit status 0 when all was measured, whether aims are met or not.
"""

import argparse
import contextlib
import http.client
import os
import resource
import signal
import subprocess
import sys
from multiprocessing.pool import ThreadPool

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "tests", "e2e"))
from discovery_costs import checks, churn, idle, memory  # noqa: E402
from discovery_delays import intention, kill, propagation, watchers  # noqa: E402
from discovery_figures import row  # noqa: E402
from discovery_rates import dns, health, kv, registrations  # noqa: E402
from discovery_sites import ConsulSite, MeshSite  # noqa: E402
from harness import Failed  # noqa: E402
from hosts import Network  # noqa: E402
from table import print_table  # noqa: E402

CASES = {case.__name__: case for case in (dns, health, kv, propagation, kill, intention, registrations, memory, watchers, idle, checks, churn)}
WAITING = (kill, idle, checks, churn)  # they leave the CPUs nearly idle: both products are measured at the same time


def measure(case, kinds, options):
    """The figures of each kind of site, all at one time."""
    with contextlib.ExitStack() as stack:
        sites = [kind(stack.enter_context(Network(kind.name.lower(), 3)), options) for kind in kinds]
        with ThreadPool(len(sites)) as pool:
            return pool.map(lambda site: figures_of(case, site, options), sites)


def figures_of(case, site, options):
    try:
        return case(site, options)
    except (Failed, OSError, http.client.HTTPException) as failure:
        raise Failed(f"{site.name}: {failure}") from failure


def rows_of(case, options):
    kinds = [MeshSite, ConsulSite] if options.consul else [MeshSite]
    turns = [kinds] if case in WAITING else [[kind] for kind in kinds]
    figures = [found for turn in turns for found in measure(case, turn, options)]
    return [row(*both) for both in zip(*figures)]


def parse():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", metavar="BUILD-FOLDER")
    parser.add_argument("cases", metavar="CASE", nargs="*", help=", ".join(CASES))
    for name, default, meaning in (("seconds", 4, "of each load"), ("rounds", 100, "of propagation and intention"), ("kills", 4, "of an agent"),
                                   ("instances", 5000, "in the catalog, for memory"), ("watchers", 10_000, "of one service"),
                                   ("watchers-per-agent", 5000, "the others are at a second agent"),
                                   ("checks", 1000, "of one agent"), ("window", 30, "seconds for which checks are observed; idle: twice that")):
        parser.add_argument(f"--{name}", type=int, default=default, help=f"{meaning}; default {default}")
    parser.add_argument("--minutes", type=float, default=60, help="of churn; default 60")
    parser.add_argument("--load-build", metavar="FOLDER", help="another build folder, whose bench/load is used")
    options = parser.parse_intermixed_args()
    if unknown := [name for name in options.cases if name not in CASES]:
        parser.error(f"no case {unknown[0]}; there are {', '.join(CASES)}")
    options.consul = os.environ.get("CONSUL")
    return options


def main():
    options = parse()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # nothing stays behind
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    rows, status = [], 0
    for name in options.cases or [name for name in CASES if name != "churn"]:
        print(f"measuring {name}", flush=True)
        try:
            rows += rows_of(CASES[name], options)
        except (Failed, OSError, subprocess.TimeoutExpired) as failure:
            print(f"bench: {name}: {failure}", flush=True)
            status = 1
    print_table(f"Discovery: a server and two plain agents; {os.uname().release}, {os.cpu_count()} CPUs, which the load shares",
                ["figure", "meshd", "Consul", "meshd / Consul", "aim", "met"], rows)
    return status


sys.exit(main())
