#!/usr/bin/env python3
"""The demo: what a user can do, step by step, with real programs on five hosts. scripts/demo calls it.

Hosts are network namespaces on a bridge (hosts.py): this needs root, and a kernel that lets root make namespaces,
bridges and BPF programs. Each host has folders, a resolver, a meshd-steer and an agent of its own, which runs as an
ordinary user. Waits are bounded; no step is tried again.
"""

import argparse
import contextlib
import os
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from background import Background, exit_on_signals  # noqa: E402
from dev import DevSteps  # noqa: E402
from figures import Figures  # noqa: E402
from harness import Daemon, Failed, Steps  # noqa: E402
from hosts import Network  # noqa: E402
from loss import LossSteps  # noqa: E402
from make import MakeSteps  # noqa: E402
from mesh import Programs, end  # noqa: E402
from policy import PolicySteps  # noqa: E402
from second_site import SecondSiteSteps  # noqa: E402
from traffic import TrafficSteps  # noqa: E402
from world import World  # noqa: E402

PARTS = {"dev": "One host with meshd dev", "traffic": "Traffic", "policy": "Authorization", "loss": "Server failures",
         "federation": "Federation"}


def run_all(steps, title, named_steps, daemons):
    """Runs steps until one fails; returns whether all held."""
    print(f"\n{title}", flush=True)
    for name, step in named_steps:
        steps.daemons = daemons()
        if not steps.step(name, step):
            return False
    return True


def run_parts(steps, figures, options, cleanup):
    """With --keep, returns the folder of the last mesh and commands to try on it, unless a step failed."""
    if "dev" in options.only:
        dev = DevSteps(Programs(options.build), figures)
        cleanup.callback(dev.stop)
        if not run_all(steps, PARTS["dev"], dev.steps(), dev.daemons):
            return None
        last = options.only == {"dev"}
        if last and options.keep:
            return dev.folder, dev.keep()
        if not steps.step("Stop meshd dev", dev.restart_keeps_nothing) or last:
            return None
        cleanup.close()
    network = cleanup.enter_context(Network("demo", 5))
    world = World(network, Programs(options.build).installed(os.path.join(network.folder, "bin")), figures)
    groups = [("A mesh of five hosts", MakeSteps)]
    for part, group in (("traffic", TrafficSteps), ("policy", PolicySteps), ("loss", LossSteps),
                        ("federation", SecondSiteSteps)):
        if part in options.only:
            groups.append((PARTS[part], group))
    if not all(run_all(steps, title, group(world).steps(), world.daemons) for title, group in groups):
        return None
    for host in world.hosts:
        figures.append((f"Memory and CPU time of {host.verb} {host.name} after {time.monotonic() - host.daemon.started:.0f} s",
                        f"{host.daemon.memory_mib():.1f} MiB, {host.daemon.cpu_seconds():.2f} s"))
    if options.keep:
        return network.folder, world.keep()
    steps.step("Stop the mesh", lambda: stop_mesh(world))
    return None


def stop_mesh(world):
    end(world.hosts + world.remote_hosts)
    return "all daemons exited cleanly"


def print_usage(folder, commands):
    print("The mesh is still running, with light traffic. Try:\n")
    for command in commands:
        print(f"    {command}")
    print(f"\nLogs are in {folder}. To stop the mesh and delete its files:\n\n    kill {os.getpid()}\n")


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", help="build folder")
    parser.add_argument("--only", action="append", choices=list(PARTS), help="run only this part; repeatable")
    parser.add_argument("--keep", action="store_true", help="leave the mesh running with traffic")
    parser.add_argument("--one-host", action="store_true", help="count the five-host parts as skipped")
    options = parser.parse_args()
    options.only = set(["dev"] if options.one_host else options.only or PARTS)
    return options


def main():
    options = parse_options()
    background = Background() if options.keep else None
    exit_on_signals()
    steps, figures, started, kept = Steps(Daemon.complaints), Figures(Programs(options.build)), time.monotonic(), None
    steps.skipped = len(PARTS) - 1 if options.one_host else 0
    with contextlib.ExitStack() as cleanup:
        try:
            kept = run_parts(steps, figures, options, cleanup)
        except Failed as failure:
            print(f"FAIL  {failure}")
            steps.failed += 1
        figures.append(("Total time", f"{time.monotonic() - started:.0f} s"))
        figures.print()
        if kept:
            print_usage(*kept)
            print(steps.summary())
            background.detach()
    steps.finish()


main()
