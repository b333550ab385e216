"""What proxies do for a request, counted by perf. Apart from all other figures, since counting takes time."""

import contextlib
import re
import signal
import time

from cases import get
from harness import Daemon, run
from table import print_table

MALLOC = "meshd_bench:malloc"
EVENTS = {"system calls": "raw_syscalls:sys_enter", "thread switches": "context-switches", "allocations": MALLOC, "instructions": "instructions"}
LOADS = {"request, 64 connections": ("--connections", 64), "new connection": ("--connections", 8, "--close")}


@contextlib.contextmanager
def malloc_probe():
    with open("/proc/self/maps") as maps:
        libc = re.search(r"/\S+/libc\.so\.6", maps.read())[0]
    run(["perf", "probe", "--quiet", "--exec", libc, "--add", f"{MALLOC}=malloc"], check=False)  # no uprobes, or left by a run that was killed
    try:
        yield
    finally:
        run(["perf", "probe", "--quiet", "--del", MALLOC], check=False)


def counted(load, host, case, event, options):
    return count_per_request(host, case, event, lambda: load(case, get("/small"), "--seconds", 1, *options))


def count_per_request(host, case, event, run_load):
    """"-": this machine does not count it; virtual ones seldom do instructions."""
    pids = ",".join(str(daemon.pid) for daemon in case.daemons)
    perf = Daemon(["perf", "stat", "-x,", "-e", event, "-p", pids, "-o", host.path("perf")], host.path("perf.log"))
    time.sleep(0.3)
    result = run_load()
    perf.stop(signal.SIGINT)
    with open(host.path("perf")) as told:
        count = re.search(r"^(\d+),", told.read(), re.M)
    return f"{int(count[1]) / result['requests']:.2f}" if count else "-"


def print_counts(load, host, cases):
    with malloc_probe():
        print_table(f"Of both proxies, for a {' / a '.join(LOADS)}", ["way", *EVENTS], [
            [case.name, *(" / ".join(counted(load, host, case, event, options) for options in LOADS.values()) for event in EVENTS.values())] for case in cases])
