#!/usr/bin/python3
"""Measures the web UI with 2,000 services, 5,000 nodes and 100 check changes per second. Needs root.

100 of the services are real processes that call each other. Exits with 1 if a figure exceeds its limit.
"""

import argparse
import random
import statistics
import sys
import threading
import time
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "tests" / "ui"))
from browser import Browser  # type: ignore  # noqa: E402
from shop import CALLS, SERVICES, Shop, running_shop  # type: ignore  # noqa: E402

NODES, CATALOG_SERVICES, RUNS = 5000, 1900, 5
# Runs an action, and returns the milliseconds until the frame in which a condition holds has been painted.
TIMER = """
const done = arguments[0], start = performance.now(), all = (selector) => document.querySelectorAll(selector);
const rows = () => Number(all('table')[0]?.ariaRowCount);
%s;
const check = () => (%s) ? setTimeout(() => done(performance.now() - start)) : requestAnimationFrame(check);
requestAnimationFrame(check);
"""
TYPE = "const input = all('.filter input')[0]; input.value = '-12'; input.dispatchEvent(new Event('input'))"


class LargeShop(Shop):  # type: ignore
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


def churn(shop: Shop, stop: threading.Event) -> None:
    start, step = time.monotonic(), 0
    while not stop.wait(start + step / 10 - time.monotonic()):
        status = "passing" if step // 20 % 2 else "critical"
        shop.api.put("/v1/txn", [set_check(step % 20 * 10 + n, status) for n in range(10)])
        step += 1
        if time.monotonic() - start - step / 10 > 30:
            raise RuntimeError("the catalog changes are 30 s behind schedule, so the load is too light")


def timed(page: Browser, action: str, condition: str) -> float:
    return float(page.driver.execute_async_script(TIMER % (action, condition)))


def open_view(page: Browser, view: str, condition: str) -> float:
    page.open("access")
    page.driver.refresh()  # discards cached data and compiled code
    page.see("global-management")
    return timed(page, f"location.hash = '#/dc1/{view}'", condition)


def check_delay(shop: Shop, page: Browser) -> float:
    shop.api.put("/v1/txn", [set_check(1899, "passing")])
    page.open("services?q=service-1899", "2 of 2 instances")
    start = time.monotonic()
    shop.api.put("/v1/txn", [set_check(1899, "critical")])
    page.see("1 of 2 instances")
    return (time.monotonic() - start) * 1000


def heap_kib(page: Browser) -> float:
    page.driver.execute_cdp_cmd("HeapProfiler.collectGarbage", {})
    return float(page.driver.execute_cdp_cmd("Runtime.getHeapUsage", {})["usedSize"]) / 1024


def report(name: str, samples: list[float], limit: int) -> bool:
    median = statistics.median(samples)
    print(f"{name:<40} median {median:5.0f}  worst {max(samples):5.0f}  limit {limit:5}", flush=True)
    return median <= limit


def measure(shop: Shop, page: Browser, minutes: float) -> bool:
    results = []
    for view in ("services", "nodes"):
        runs = [(open_view(page, view, "rows() > 2000"), timed(page, TYPE, "rows() < 200"))
                for _ in range(RUNS)]
        results.append(report(f"List {view} (ms)", [run[0] for run in runs], 1000))
        results.append(report(f"Filter {view} (ms)", [run[1] for run in runs], 100))
    graph = [open_view(page, "graph", "all('.vertex').length === 100") for _ in range(RUNS)]
    results.append(report("Draw 100 services (ms)", graph, 1000))
    results.append(report("Show a failed check (ms)", [check_delay(shop, page) for _ in range(RUNS)], 2000))
    page.open("services", "instances")
    time.sleep(30)
    before = heap_kib(page)
    time.sleep(minutes * 60)
    results.append(report(f"Heap growth in {minutes:g} min (KiB)", [heap_kib(page) - before], 1024))
    return all(results)


def main() -> bool:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", help="a release build folder")
    parser.add_argument("--minutes", type=float, default=60, help="how long to watch the heap (default: 60)")
    options = parser.parse_args()
    with running_shop(options.build, LargeShop) as shop, Browser() as page:
        fill_catalog(shop)
        page.driver.get(shop.sign_in_link())
        page.find("button", "Sign out")
        stop = threading.Event()
        changes = threading.Thread(target=churn, args=(shop, stop))
        changes.start()
        try:
            return measure(shop, page, options.minutes) and changes.is_alive()
        finally:
            stop.set()
            changes.join()


if __name__ == "__main__":
    sys.exit(0 if main() else 1)
