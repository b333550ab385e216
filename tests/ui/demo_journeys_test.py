#!/usr/bin/env python3
"""usage: demo_journeys_test.py BUILD

Starts the demo with --keep, and finds and fixes its planted problems from the web UI's overview.
"""

import json
import os
import re
import sys

from browser import Browser
from harness import PYTHON, Steps, expect, run, wait_until
from transcript import ROOT


def find_the_failing_instance(page, shell):
    page.open("overview", "on demo-e", "127.0.0.1:6379", "refused")
    page.click("cache", row="demo-e")
    page.see("1 of 2 instances healthy", "cache-replica")


def undo_the_route_change(page, shell):
    page.open("overview", "changed by uid 0 on demo-a", "RequestTimeout: 2s")
    page.click("Undo…", row="RequestTimeout: 2s")
    page.fill("Reason", "reports time out")
    page.click("Undo change")
    page.gone("dialog")
    entry = json.loads(shell("demo-a curl -s http://127.0.0.1:8500/v1/config/service-router/web"))
    expect(entry["Routes"][0]["Destination"]["RequestTimeout"] == "30s", entry)


def allow_the_denied_call(page, shell):
    def call_succeeds():
        return "a page" in shell("demo-d curl -s http://web.mesh/ || true")
    page.open("overview")
    page.click("Explain", row="node/demo-d → web")
    page.see("This call is denied")
    page.click("Allow…")
    page.see("Newly allowed node/demo-d → web")
    expect(not call_succeeds(), "the call succeeds before the intention is saved")
    page.click("Save")
    page.wait("allowing the call", call_succeeds)


def main():
    demo = [PYTHON, "-B", str(ROOT / "tests/e2e/demo/main.py"), sys.argv[1], "--only", "policy", "--keep"]
    output = run(demo, timeout=270)[1]
    set_path, *hints, stop = re.findall(r"^    (\S.*)", output, re.M)
    steps = Steps()

    def shell(command):
        return run(["bash", "-ec", f"{set_path}\n{command}"], timeout=60)[1]
    try:
        link = re.search(r"http\S+", shell(next(hint for hint in hints if "meshctl ui" in hint)))[0]
        with Browser(link.partition("#")[0]) as page:
            page.driver.get(link)
            page.find("button", "Sign out")
            for step in (find_the_failing_instance, undo_the_route_change, allow_the_denied_call):
                steps.step(step.__name__.replace("_", " "), lambda: step(page, shell))
            steps.step("no console errors", page.check_console)
    finally:
        shell(stop)
    folder = re.search(r"Logs are in (\S+)\. ", output)[1]
    wait_until("cleanup", lambda: not os.path.exists(folder), 60)
    steps.finish()


if __name__ == "__main__":
    main()
