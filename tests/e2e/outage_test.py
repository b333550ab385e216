#!/usr/bin/env python3
"""The only server is dead, the agents are started anew, and days pass: traffic, names and intentions go on. The daemons' wall clocks
are moved (late_clock.c), not the machine's.

    outage_test.py BUILD-FOLDER
"""

import email.utils
import os
import subprocess
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import expect, wait_until  # noqa: E402
from mesh import MeshHost, run_steps  # noqa: E402

HOUR = 3600
DAY = 24 * HOUR
PATIENCE = 30.0  # seconds

SERVICES = """services:
  - {name: web, port: 8080, protocol: http}
  - {name: vault, port: 8080, protocol: http}
"""


class Outage:
    def __init__(self, network, programs):
        self.server, self.web, self.client = self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.shim = os.path.join(network.folder, "late_clock.so")
        source = os.path.join(os.path.dirname(os.path.abspath(__file__)), "late_clock.c")
        subprocess.run(["gcc", "-shared", "-fPIC", "-O1", "-o", self.shim, source], check=True)

    # ---- helpers ----

    def start_at(self, host, verb, ahead):
        """The daemon with a clock that is so many seconds ahead."""
        sanitizer = f"{os.environ.get('ASAN_OPTIONS', '')}:verify_asan_link_order=0"  # its runtime is no longer the first library
        host.environment = {**os.environ, "LD_PRELOAD": self.shim, "MESH_CLOCK_AHEAD": str(ahead), "ASAN_OPTIONS": sanitizer.lstrip(":")}
        host.start_daemon(verb)
        shown = email.utils.parsedate_to_datetime(host.http.call("GET", "/v1/agent/self")[1]["date"]).timestamp()
        expect(abs(shown - time.time() - ahead) < 60, f"{host.name} shows another time than it should: {shown - time.time():.0f} s ahead")

    def restart_agents(self, ahead):
        for host in (self.web, self.client):
            host.daemon.stop(seconds=40)
            self.start_at(host, "agent", ahead)
            wait_until(f"{host.name} is steered again", lambda at=host: "".join(at.dig("web.mesh")).startswith("127."), PATIENCE)

    def get(self, service):
        """(exit status, what came) of a client's request by name."""
        return self.client.curl(f"http://{service}.mesh/", check=False)[:2]

    def await_traffic(self):
        wait_until("web.mesh answers", lambda: self.get("web") == (0, "hello\n"), PATIENCE, pause=0.1)
        status, out = self.get("vault")
        expect(out.startswith("DENIED_BY_DEFAULT"), f"vault, which nobody may call, gave {status}: {out}")

    @staticmethod
    def seconds_until(host, metric):
        """What the metric names first, by the host's own clock."""
        page = host.http.call("GET", "/metrics")[2].decode()
        times = [float(line.rsplit(" ", 1)[1]) for line in page.splitlines() if line.startswith(metric)]
        return min(times) - time.time() - int(host.environment["MESH_CLOCK_AHEAD"])

    def days_left(self, host):
        """Of the certificate that ends first."""
        return self.seconds_until(host, "meshd_certificate_expires_seconds{") / DAY

    # ---- steps ----

    def mesh(self):
        self.server.init(default="deny")
        self.server.start_steer()
        self.server.start_daemon("server")
        wait_until("a leader", lambda: self.server.ctl_json("cluster", "status")["Leader"], PATIENCE)
        self.web.add_service_file("web", SERVICES)
        for host in (self.web, self.client):
            host.join(self.server.ctl("token", "join").strip())
            host.start_steer()
            host.start_daemon("agent")
        page = self.web.host.path("page")
        os.makedirs(page)
        with open(os.path.join(page, "index.html"), "w") as out:
            out.write("hello\n")
        self.web.host.start(["python3", "-m", "http.server", "8080", "--bind", "127.0.0.1", "--directory", page], "web")
        self.server.ctl("intentions", "allow", f"node/{self.client.name}", "web")
        self.await_traffic()
        return f"default deny; {self.client.name} may call web on {self.web.name}, and not vault beside it"

    def server_dead_for_72_hours(self):
        self.server.kill()
        self.restart_agents(72 * HOUR)
        self.await_traffic()
        expect(self.client.dig("web.service.mesh", "SRV"), "web is not in DNS")
        age = -self.seconds_until(self.client, "meshd_catalog_current_seconds")
        expect(abs(age - 72 * HOUR) < HOUR, f"the catalog is said to be {age:.0f} s old")
        told = self.client.ctl("explain", f"node/{self.client.name}", "web", check=False)
        expect("instances and intentions were last updated 72h" in told, f"explain does not tell how old its knowledge is: {told}")
        left = min(self.days_left(host) for host in (self.web, self.client))
        expect(left > 3, f"the first certificate ends in {left:.1f} days")
        return f"agents started anew, 72 h later: web answers, vault is refused, DNS knows web; certificates last {left:.1f} days more"

    def server_back(self):
        self.start_at(self.server, "server", 72 * HOUR)
        wait_until("a leader", lambda: self.server.ctl_json("cluster", "status")["Leader"], PATIENCE)
        wait_until("new certificates", lambda: min(self.days_left(host) for host in (self.web, self.client)) > 6.5, PATIENCE, pause=0.1)
        self.await_traffic()
        return "the server is back: certificates are renewed"

    def nobody_for_eleven_days(self):
        self.server.kill()
        self.restart_agents(14 * DAY)
        status, out = self.get("web")
        expect("TLS handshake with" in out, f"expired certificates let through {status}: {out}")
        self.start_at(self.server, "server", 14 * DAY)
        self.await_traffic()
        return "eleven days without a server: certificates have expired and nothing passes; with the server back all goes on by itself"

    def grace(self):
        wait_until("new certificates", lambda: min(self.days_left(host) for host in (self.web, self.client)) > 6.5, PATIENCE, pause=0.1)
        self.server.kill()
        for host in (self.web, self.client):
            host.add_service_file("grace", "tls: {grace: 72h}\n")
        self.restart_agents(23 * DAY)
        self.await_traffic()
        page = self.web.http.call("GET", "/metrics")[2].decode()
        expect(page.split("\nmeshd_proxy_grace_connections_total ")[1].split()[0] != "0", "the use of grace is not counted")
        self.restart_agents(25 * DAY)
        status, out = self.get("web")
        expect("TLS handshake with" in out, f"after the grace: {status}: {out}")
        return "tls.grace of 3 days: 2 days after certificates expired web answers and vault is refused; after 4 nothing passes"

    def steps(self):
        return [self.mesh, self.server_dead_for_72_hours, self.server_back, self.nobody_for_eleven_days, self.grace]


run_steps("outage", 3, Outage)
