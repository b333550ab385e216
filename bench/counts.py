"""What proxies do for a request, counted by perf. Apart from all other figures, since counting takes time."""

import contextlib
import re
import signal
import time

from harness import Daemon, run

KERNEL_EVENTS = {"System calls": "raw_syscalls:sys_enter", "Context switches": "context-switches"}
MALLOC = "meshd_bench:malloc"


@contextlib.contextmanager
def malloc_probe():
    with open("/proc/self/maps") as maps:
        libc = re.search(r"/\S+/libc\.so\.6", maps.read())[0]
    run(["perf", "probe", "--quiet", "--exec", libc, "--add", f"{MALLOC}=malloc"], check=False)  # no uprobes, or left by a run that was killed
    try:
        yield
    finally:
        run(["perf", "probe", "--quiet", "--del", MALLOC], check=False)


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
