#!/usr/bin/env python3
"""usage: measurements_test.py BUILD [FOLDER]

Checks a database's figures and a problem's path, in the UI and in meshctl. Saves screenshots in FOLDER.
"""

import itertools
import os
import re
import sys

from browser import Browser
from harness import Daemon, Steps, expect, wait_until

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "incidents"))
from tiers import Tiers, running_tiers  # noqa: E402

STOPS = r"""
return [...document.querySelectorAll('.path .stop')].map((each) => each.innerText.replace(/\s+/g, ' '));
"""
OVERFLOWS = """
const path = document.querySelector('.path');
const boxes = [...path.querySelectorAll('.stop, dt, dd')].map((each) => each.getBoundingClientRect());
const overlap = (a, b) => a !== b && a.left < b.right - 1 && b.left < a.right - 1
  && a.top < b.bottom - 1 && b.top < a.bottom - 1;
return path.scrollWidth > path.clientWidth || document.documentElement.scrollWidth > innerWidth
  || boxes.some((a) => boxes.some((b) => overlap(a, b)));
"""
# Replaces fields of the first problem, for paths that this mesh cannot produce.
EDIT_PROBLEM = """
window.problemFields = arguments[0];
window.realFetch ??= fetch;
window.fetch = async (path, options) => {
  const response = await realFetch(path.replace(/(mesh.problems).*/, '$1'), options);
  if (!path.includes('mesh/problems')) return response;
  const list = await response.json();
  Object.assign(list.Problems[0], window.problemFields);
  return Response.json(list);
};
"""
MARKUP = "<img src=x onerror=alert(1)>" + "x" * 80
HEALTHY_SECONDS = 90


class WithRedis(Tiers):
    def extend(self):
        """A real Redis, with one pooled client whose every command gets an error reply."""
        self.on["b"].host.start(["redis-server", "--bind", "127.0.0.1", "--save", "", "--loglevel",
                                 "warning"], "redis")
        self.on["b"].http.put("/v1/agent/service/register", {"Name": "sessions", "Port": 6379})
        self.set_intention(f"node/{self.server.name}", "sessions", "allow")
        client = ["redis-cli", "-h", "sessions.mesh"]
        wait_until("Redis responds",
                   lambda: "OK" in self.server.host.run([*client, "set", "n", "x"], check=False)[1], 30)
        self.server.host.start(["sh", "-c", 'exec "$@" >/dev/null', "-", *client, "-r", "-1", "-i", "0.2",
                                "incr", "n"], "client")


def rows_of(mesh, *words):
    heads, *rows = (line.split() for line in mesh.server.ctl(*words).splitlines())
    return [dict(zip(heads, row)) for row in rows]


def capture(page, name):
    """Checks the view in both themes, at the width of a laptop and of a phone."""
    expect(not (found := page.violations()), found)
    for theme, width in itertools.product(("dark", "light"), (390, 1280)):
        page.set_theme(theme)
        page.resize(width, 900)
        page.wait("fitting the path", lambda: not page.count(".path") or not page.run(OVERFLOWS))
        if len(sys.argv) > 2:
            page.gone(".loading")
            page.driver.save_screenshot(f"{sys.argv[2]}/{name}-{theme}-{width}.png")


def meshctl_shows_the_figures_of_a_database(mesh, page):
    wait_until("a healthy past",
               lambda: len(mesh.api.json("/v1/mesh/traffic/history", source="client")["Series"])
               > HEALTHY_SECONDS / 10, 2 * HEALTHY_SECONDS, 2)
    for words in (("top", "--for", "3s"), ("top", "--all", "--for", "30s"), ("traffic", "--since", "30s")):
        rows = {row["DESTINATION"]: row for row in rows_of(mesh, *words) if "DESTINATION" in row}
        redis = rows["sessions"]
        expect(redis["MEAN"].endswith("ms") and float(redis["TURNS/S"]) > 0
               and redis["ERROR-REPLIES"] == "100.0%", redis)
        expect(rows["web"]["MEAN"].endswith("ms") and rows["web"]["ERROR-REPLIES"] == "n/a", rows["web"])
    host = rows_of(mesh, "traffic", "sessions", "--by", "host", "--since", "30s")[0]
    expect(host["HOST"] == mesh.on["b"].name and host["ROUND-TRIP"].endswith("ms"), host)
    local = rows_of(mesh, "traffic", "web", "--by", "host")[0]
    expect(local["ROUND-TRIP"] == "n/a", local)


def the_ui_shows_the_figures_of_a_database(mesh, page):
    page.open("services/sessions?by=host&since=5m", "Response time over", "of replies", "turns/s",
              "Round trip")
    capture(page, "service")
    page.open("services", "Error replies", "100%")
    capture(page, "services")
    page.open("graph?selected=orders → postgres", "turns/s ·", "% error replies",
              "Error replies Not measured")
    expect(re.search(r"Response time [\d.]+ .?s", page.text()), page.text())
    capture(page, "graph")


def a_slow_database_has_a_path(mesh, page):
    mesh.misbehave("postgres", delay=0.7)
    wait_until("a path to postgres", lambda: any(
        problem.get("Service") == "postgres" and len(problem.get("Path", [])) == 3
        for problem in mesh.problems()["Problems"][:1]), 120, 1)
    text = mesh.shell("meshctl problems", 30)[1]
    expect(re.search(r"Path +client -> web: .*\n +web -> orders: .*\n"
                     r" +orders -> postgres: time \d.* \(was .*\n +Where +postgres", text), text)
    page.open("overview", "Path from the caller to the cause")
    stops = page.run(STOPS)
    expect(stops[:3] == ["client", "web", "orders"] and stops[3].startswith("Cause: postgres"), stops)
    expect(page.count(".hop:last-child dd strong"), "the added time is not highlighted")
    capture(page, "path")
    page.open("graph?selected=postgres", "slow ·")
    page.run("document.querySelector('.problem [aria-expanded=false]').click()")
    page.see("Path from the caller to the cause")
    capture(page, "graph-path")
    return text


def a_path_marks_hosts_resources_and_missing_figures(mesh, page):
    def hop(source, destination, before, now):
        return {"Source": source, "Destination": destination, "Before": before, "Now": now}
    page.open("overview")
    page.run(EDIT_PROBLEM, {"Rule": "network-delay", "Service": "db", "Node": "host-d", "Path": [
        hop("web", "orders", {}, {}),
        hop("orders", "db", {"Time": 0.004, "RoundTrip": 0.0002}, {"Time": 0.21, "RoundTrip": 0.2})]})
    page.see("Time not measured", "Round trip 200 ms was 200 µs")
    expect(page.run(STOPS)[2:] == ["db", "Cause: node host-d Network delay"], page.run(STOPS))
    capture(page, "network")
    names = ["client", "web", MARKUP, "orders", "pay", "db"]
    figures = {"Time": 0.01, "ErrorReplies": 0}, {"Time": 1.3, "Errors": 0.1, "ErrorReplies": 0.4}
    for count in (5, 4):
        hops = [hop(*pair, *figures) for pair in itertools.pairwise(names)][-count:]
        page.run(EDIT_PROBLEM, {"Rule": "resource", "Service": "db", "Node": "host-d",
                                "Resource": "cpu-quota", "Path": hops})
        page.wait("drawing the hops", lambda: page.count(".hop") == count)
        page.see(MARKUP, "Cause: db on node host-d CPU quota reached", "Errors 10% not measured before")
        expect(not page.count(".path img"), "a name became markup")
        capture(page, f"resource-{count}")


def main():
    steps = Steps(Daemon.complaints)
    with running_tiers(sys.argv[1], WithRedis) as mesh:
        mesh.server.host.run(["ip", "route", "del", "default"])
        mesh.server.host.enter()
        with Browser() as page:
            page.driver.get(re.search(r"http\S+", mesh.server.ctl("ui"))[0])
            for step in (meshctl_shows_the_figures_of_a_database, the_ui_shows_the_figures_of_a_database,
                         a_slow_database_has_a_path, a_path_marks_hosts_resources_and_missing_figures):
                steps.step(step.__name__.replace("_", " "), lambda: step(mesh, page))
            steps.step("no console errors", page.check_console)
    steps.finish()


if __name__ == "__main__":
    main()
