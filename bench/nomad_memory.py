#!/usr/bin/env python3
"""The memory that 50 Nomad Connect allocations add to a host: nomad_memory.py BUILD [ALLOCATIONS]."""

import collections
import contextlib
import os
import re
import sys
import time
from pathlib import Path

from clients_test import APART
from harness import PYTHON, expect, run
from nomad_site import Site, job, service, upstream
from table import print_table

MIB_PER_ALLOCATION_MAX = 1
MESH_PROCESSES = ("meshd", "meshd-server", "meshd-netns", "meshd-idle")
# Nomad and Docker run these for every task, whichever image its sidecar has.
RUNTIME_PROCESSES = ("nomad", "dockerd", "containerd-shim")
# Nomad reserves 300 MB for each allocation by default, and needs more than 100 MB for the logs.
SMALL_DISK = "ephemeral_disk { size = 101 }"


def memory_mib() -> dict[str, float]:
    """Proportional set size and page tables, by process name."""
    totals: dict[str, float] = collections.defaultdict(float)
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            text = (process / "smaps_rollup").read_text() + (process / "status").read_text()
            kib = sum(map(int, re.findall(r"^(?:Pss|VmPTE):\s+(\d+)", text, re.MULTILINE)))
            totals[(process / "comm").read_text().strip()] += kib / 1024
    return totals


def measure(build: str, count: int) -> None:
    with Site(build, 1) as site:
        site.start_mesh()
        site.prepare_hosts()
        site.set_up_hosts()
        site.start_nomad()
        site.server.ctl("intentions", "allow", "*", "*")
        before = memory_mib()
        names = [f"app{number}" for number in range(count)]
        for number, name in enumerate(names):
            site.submit(job(name, service(name, upstream(names[number - 1], 9080)), group=SMALL_DISK))
        for name in names:
            site.wait_for_deployment(name, 900)
        for name in names:
            run([*site.inside(name), "curl", "-sSf", "--noproxy", "*", "127.0.0.1:9080"], timeout=60)
        time.sleep(30)
        after = memory_mib()
    expect(after["meshd-idle"] > 0, "no idle sidecar was found")
    rows = [[name, f"{before[name]:.1f}", f"{after[name]:.1f}", f"{after[name] - before[name]:.1f}"]
            for name in MESH_PROCESSES + RUNTIME_PROCESSES if after[name]]
    print_table("Memory", ["Processes", "Before (MiB)", "After (MiB)", "Added (MiB)"], rows)
    added = sum(after[name] - before[name] for name in MESH_PROCESSES)
    print(f"{count} allocations add {added:.1f} MiB in meshd, meshd-netns and the idle sidecars")
    expect(added <= count * MIB_PER_ALLOCATION_MAX, f"the limit is {count * MIB_PER_ALLOCATION_MAX} MiB")


if __name__ == "__main__":
    if sys.argv[1] != "--inside":  # a PID namespace hides the machine's other processes
        os.execvp(APART[0], [*APART, PYTHON, "-B", __file__, "--inside", *sys.argv[1:]])
    measure(os.path.abspath(sys.argv[2]), int(sys.argv[3]) if len(sys.argv) > 3 else 50)
