#!/usr/bin/env python3
"""Request smuggling: each row of smuggling_cases.py goes through the mesh to nginx and to Apache, on the client's host (HTTP/1.1 all
the way) and on another one (HTTP/2 between the agents). Their logs say which requests they saw.

    smuggling_test.py BUILD-FOLDER
"""

import json
import os
import re
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from deadlines import scaled  # noqa: E402
from harness import expect, wait_until  # noqa: E402
from mesh import MeshHost, run_steps  # noqa: E402
from programs import Apache, Nginx  # noqa: E402
from smuggling_cases import BROKEN, HTTP1, HTTP2, LAST  # noqa: E402

CLIENT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "smuggling_client.py")
SERVICES = "services:\n  - {{name: nginx-{place}, port: 8081, protocol: http}}\n  - {{name: apache-{place}, port: 8082, protocol: http}}\n"
# Both log the first line of each request, and say its path in their answer.
NGINX = 'access_log {folder}/seen seen; location / {{ return 200 "seen $request_uri\\n"; }}'
APACHE = """
LogFormat "%r" seen
CustomLog {folder}/seen seen
ErrorDocument 404 "seen %{{REQUEST_URI}} "
ErrorDocument 405 "seen %{{REQUEST_URI}} "
"""
SLOW_LOG_SECONDS = 0.3  # a server writes its log behind the answer,
SLOW_LOG_SECONDS_MAX = 10  # on a busy machine much later


def requests_of(outcome):
    """How many of a row a server may see."""
    if outcome == BROKEN:
        return (0, 1)
    return (1,) if outcome == LAST else (outcome if outcome < 100 else 0,)


def fault(outcome, back, lines, number):
    """What is wrong with a row's end: `back` the client got, `lines` the server saw. None: nothing."""
    marker = f"GET /{number:03}/marker"
    before = [line for line in lines if line != marker]
    if any("evil" in line for line in lines):
        return "smuggled"
    if len(before) not in requests_of(outcome) or len(lines) > len(before) + 1:
        return f"{requests_of(outcome)} requests expected"
    if outcome in (1, 2, 3) and marker not in lines:
        return "the marker was not passed on"
    if outcome not in (1, 2, 3) and marker in lines and back["version"] == 1:
        return "the connection went on"
    if outcome not in (BROKEN, LAST) and outcome >= 100 and back["status"] != outcome:
        return f"status {outcome} expected"
    answered = [line.split(" ")[1] for line in lines if not line.startswith("HEAD ")]
    if outcome == BROKEN:
        return None
    if sorted(back["seen"]) != sorted(answered):  # a server's connections write its log in any order
        return "the answers are not those to the requests"
    in_order = back["version"] == 2 or marker not in lines or back["seen"][-1] == marker.removeprefix("GET ")
    return None if in_order else "the answers are not in the order of the requests"


class Smuggling:
    def __init__(self, network, programs):
        self.hosts = self.a, self.b = [MeshHost(host, programs) for host in network.hosts]
        self.logs = {}

    def steps(self):
        return [self.two_servers_on_two_hosts, self.nothing_is_smuggled]

    def two_servers_on_two_hosts(self):
        for host, place in ((self.a, "near"), (self.b, "far")):
            host.add_service_file("web", SERVICES.format(place=place))
        self.a.be_first(default="allow")
        self.b.enter(self.a)
        for host, place in ((self.a, "near"), (self.b, "far")):
            folders = {name: host.host.path(name) for name in ("nginx", "apache")}
            Nginx(host, "", 8081, more=NGINX.format(folder=folders["nginx"])).start()
            Apache(host, 8082, APACHE.format(folder=folders["apache"])).start()
            self.logs.update({f"{name}-{place}": os.path.join(folder, "seen") for name, folder in folders.items()})
        for name in self.logs:
            wait_until(f"{name} answers", lambda name=name: "seen /ready" in self.a.curl(f"http://{name}.mesh/ready", check=False)[1], 30)
        return ", ".join(self.logs)

    def seen(self, name):
        """{number of the row: first lines without their version}; what belongs to no row stands under None."""
        rows = {}
        with open(self.logs[name], encoding="latin-1") as log:
            for line in log.read().splitlines():
                known = re.fullmatch(r"(\S+ /(\d+)/\S*) HTTP/1\.1", line)
                if " /ready " not in line:
                    rows.setdefault(int(known[2]) if known else None, []).append(known[1] if known else line)
        return rows

    def faults(self, name, back):
        rows, seen = HTTP1 + HTTP2, self.seen(name)
        found = [f"{name} saw {seen[None]}"] if None in seen else []
        for number, (row, answer) in enumerate(zip(rows, back)):
            wrong = fault(row[1], answer, seen.get(number, []), number)
            if wrong:
                found.append(f"{name}, HTTP/{answer['version']}, {row[0]}: {wrong}; seen {seen.get(number, [])}, answered {answer}")
        return found

    def nothing_is_smuggled(self):
        out = self.a.host.run([sys.executable, CLIENT, *(f"{name}.mesh" for name in self.logs)], timeout=120)[1]
        back = {name: [{"version": int(version), **one} for version, rows in json.loads(line).items() for one in rows] for name, line in zip(self.logs, out.splitlines())}
        time.sleep(SLOW_LOG_SECONDS)
        end = time.monotonic() + scaled(SLOW_LOG_SECONDS_MAX)
        while (found := [fault for name in self.logs for fault in self.faults(name, back[name])]) and time.monotonic() < end:
            time.sleep(SLOW_LOG_SECONDS)
        expect(not found, f"{len(found)} rows:\n" + "\n".join(found))
        return f"{len(HTTP1)} rows by HTTP/1.1 and {len(HTTP2)} by HTTP/2, to {len(self.logs)} servers"


if __name__ == "__main__":
    run_steps("smuggling", 2, Smuggling)
