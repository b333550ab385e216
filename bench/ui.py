#!/usr/bin/env python3
"""Measures the web UI with 2,000 services, 5,000 nodes and 100 check changes per second. Needs root.

100 of the services are real processes that call each other. Exits with 1 if a figure exceeds its limit.
On a busy machine, the CPU time of the page's main thread is more reliable than the elapsed time.
"""

import argparse
import contextlib
import os
import random
import statistics
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, NamedTuple

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "tests" / "ui"))
from browser import Browser  # type: ignore  # noqa: E402
from shop import CALLS, SERVICES, Shop, running_shop  # type: ignore  # noqa: E402

NODES, CATALOG_SERVICES, CHANGES_PER_SECOND, RUNS = 5000, 1900, 100, 5
HEAP_SAMPLES, HEAP_GROWTH_KIB_MAX = 6, 1024
# Runs an action, and returns the milliseconds until the frame in which a condition holds has been painted.
TIMER = """
const done = arguments[0], start = performance.now(), all = (selector) => document.querySelectorAll(selector);
const rows = () => Number(all('table')[0]?.ariaRowCount);
%s;
const check = () => (%s) ? setTimeout(() => done(performance.now() - start)) : requestAnimationFrame(check);
requestAnimationFrame(check);
"""
HEALTH_COUNTS = "return document.querySelector('.toolbar').textContent"
TYPE = "const input = all('.filter input')[0]; input.value = '-12'; input.dispatchEvent(new Event('input'))"


class Timing(NamedTuple):
    elapsed_ms: float
    cpu_ms: float


class LargeShop(Shop):  # type: ignore
    check_interval = "15s"
    services = SERVICES | {f"app-{n}": ("abc"[n % 3], "http", 5, 0) for n in range(90)}
    calls = CALLS + [(f"app-{caller}", f"app-{n}", "GET", "/", 0.1)
                     for n in range(1, 90) for caller in {n // 3, random.Random(n).randrange(n // 3 + 1)}]


def set_check(number: int, status: str) -> dict[str, Any]:
    return {"Check": {"Verb": "set", "Check": {"Node": f"host-{number}", "CheckID": "http", "Name": "http",
                                               "ServiceID": "main", "Status": status}}}


def fill_catalog(shop: Shop) -> None:
    for first in range(0, NODES, 40):
        shop.api.put("/v1/txn", [operation for n in range(first, first + 40) for operation in (
            {"Node": {"Verb": "set", "Node": {"Node": f"host-{n}", "Address": f"10.78.{n >> 8}.{n & 255}"}}},
            {"Service": {"Verb": "set", "Node": f"host-{n}", "Service": {
                "ID": "main", "Service": f"service-{n % CATALOG_SERVICES}", "Port": 80, "Tags": ["v1"]}}},
            set_check(n, "passing"))])


def churn(shop: Shop, stop: threading.Event) -> float:
    """Returns the changes per second. After a stall, larger transactions catch up."""
    start, done = time.monotonic(), 0
    while not stop.wait(0.1):
        due = min(int((time.monotonic() - start) * CHANGES_PER_SECOND), done + 120)
        shop.api.put("/v1/txn", [set_check(n % 200, "passing" if n // 200 % 2 else "critical")
                                 for n in range(done, due)])
        done = due
    return done / (time.monotonic() - start)


def metric(page: Browser, name: str) -> float:
    metrics = page.driver.execute_cdp_cmd("Performance.getMetrics", {})["metrics"]
    return float(next(each["value"] for each in metrics if each["name"] == name))


def timed(page: Browser, action: str, condition: str) -> Timing:
    cpu = metric(page, "ThreadTime")
    elapsed = page.driver.execute_async_script(TIMER % (action, condition))
    return Timing(elapsed, (metric(page, "ThreadTime") - cpu) * 1000)


def open_view(page: Browser, view: str, condition: str) -> Timing:
    page.open("access")
    page.driver.refresh()  # discards cached data and compiled code
    page.see("global-management")
    return timed(page, f"location.hash = '#/dc1/{view}'", condition)


def check_delay(shop: Shop, page: Browser) -> Timing:
    shop.api.put("/v1/txn", [set_check(1899, "passing")])
    page.open("services?q=service-1899", "2 of 2 instances")
    cpu, start = metric(page, "ThreadTime"), time.monotonic()
    shop.api.put("/v1/txn", [set_check(1899, "critical")])
    page.see("1 of 2 instances")
    return Timing((time.monotonic() - start) * 1000, (metric(page, "ThreadTime") - cpu) * 1000)


def heap_kib(page: Browser) -> float:
    page.driver.execute_cdp_cmd("HeapProfiler.collectGarbage", {})
    return float(page.driver.execute_cdp_cmd("Runtime.getHeapUsage", {})["usedSize"]) / 1024


def cpu_ticks() -> Counter[str]:
    """The CPU time of this process and its descendants, by program name."""
    processes = []
    for path in Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            name, _, fields = path.read_text(errors="replace").partition("(")[2].rpartition(")")
            processes.append((path.parent.name, name, fields.split()))
    ticks: Counter[str] = Counter()
    pending = [each for each in processes if each[0] == str(os.getpid())]
    while pending:
        pid, name, stat = pending.pop()
        ticks[name] += sum(map(int, stat[11:15]))
        pending += [each for each in processes if each[2][1] == pid]
    return ticks


def report(name: str, samples: list[Timing], limit: int) -> bool:
    median = statistics.median(sample.elapsed_ms for sample in samples)
    cpu = statistics.median(sample.cpu_ms for sample in samples)
    print(f"{name:<26} median {median:5.0f}  worst {max(samples).elapsed_ms:5.0f}  limit {limit:5}"
          f"  page CPU {cpu:5.0f}", flush=True)
    return median <= limit


def measure_speed(shop: Shop, page: Browser) -> bool:
    results = []
    for view in ("services", "nodes"):
        runs = [(open_view(page, view, "rows() > 2000"), timed(page, TYPE, "rows() < 200"))
                for _ in range(RUNS)]
        results.append(report(f"List {view} (ms)", [run[0] for run in runs], 1000))
        results.append(report(f"Filter {view} (ms)", [run[1] for run in runs], 100))
    graph = [open_view(page, "graph", "all('.vertex').length === 100") for _ in range(RUNS)]
    results.append(report("Draw 100 services (ms)", graph, 1000))
    results.append(report("Show a failed check (ms)", [check_delay(shop, page) for _ in range(RUNS)], 2000))
    return all(results)


def measure_heap(page: Browser, minutes: float, is_loaded: Callable[[], bool]) -> bool:
    page.open("services")
    page.driver.refresh()  # otherwise memory freed from earlier views would hide growth
    page.see("instances")
    time.sleep(30)
    start, ticks, sizes = time.monotonic(), cpu_ticks(), [heap_kib(page)]
    for _ in range(HEAP_SAMPLES):
        time.sleep(minutes * 60 / HEAP_SAMPLES)
        if not is_loaded():
            return False
        sizes.append(heap_kib(page))
        print(f"Heap after {(time.monotonic() - start) / 60:4.1f} min: {sizes[-1]:.0f} KiB, "
              f"{metric(page, 'Nodes'):.0f} DOM nodes", flush=True)
    core = (time.monotonic() - start) * os.sysconf("SC_CLK_TCK")
    used = (cpu_ticks() - ticks).most_common()
    print("Share of one core:", ", ".join(f"{name} {count / core:.1%}" for name, count in used))
    growth = sizes[-1] - min(sizes)
    print(f"Heap growth in {minutes:g} min: {growth:.0f} KiB, limit {HEAP_GROWTH_KIB_MAX}", flush=True)
    counts = page.run(HEALTH_COUNTS)
    page.wait("showing new changes", lambda: page.run(HEALTH_COUNTS) != counts)
    return growth <= HEAP_GROWTH_KIB_MAX


def main() -> bool:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", help="a release build folder")
    parser.add_argument("--minutes", type=float, default=60, help="how long to watch the heap (default: 60)")
    options = parser.parse_args()
    with running_shop(options.build, LargeShop) as shop, Browser() as page, ThreadPoolExecutor() as pool:
        fill_catalog(shop)
        page.driver.get(shop.sign_in_link())
        page.find("button", "Sign out")
        page.driver.execute_cdp_cmd("Performance.enable", {})
        stop = threading.Event()
        changes = pool.submit(churn, shop, stop)
        try:
            is_fast = measure_speed(shop, page)
            is_flat = measure_heap(page, options.minutes, changes.running)
        finally:
            stop.set()
        rate = changes.result()
        print(f"Check changes per second: {rate:.0f}", flush=True)
        for host in shop.hosts:
            host.kill()  # a graceful stop would wait for the applications' connections
        return is_fast and is_flat and rate >= 0.95 * CHANGES_PER_SECOND


if __name__ == "__main__":
    sys.exit(0 if main() else 1)
