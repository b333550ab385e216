#!/usr/bin/env python3
"""Idle connections between agents are reused, and one that a firewall forgot costs no request.

    warm_connections_test.py BUILD-FOLDER
"""

import re
import sys
import time

from harness import expect, wait_until
from mesh import MeshHost, run_steps

IDLE_SECONDS = 70
FIREWALLS = {"kept": None, "dropped": "drop", "reset": "reject with tcp reset"}
SERVICES = [f"{fate}-{method}" for fate in FIREWALLS for method in ("get", "post")]
LIMITED = "services: [{name: limited-get, port: 8080, protocol: http, limits: {max_connections: 10}}]"

# Responds with the number of requests that it has received for this host name.
COUNTER = """
import collections, http.server
seen = collections.Counter()
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        seen[self.headers["Host"]] += 1
        self.send_response(200)
        self.end_headers()
        self.wfile.write(str(seen[self.headers["Host"]]).encode())
    do_POST = do_GET
http.server.ThreadingHTTPServer(("127.0.0.1", 8080), Handler).serve_forever()
"""


class WarmConnections:
    def __init__(self, network, programs):
        self.hosts = self.caller, self.destination = [MeshHost(host, programs) for host in network.hosts]
        self.ports = {}  # the source port of each service's connection
        self.counts = {}

    def steps(self):
        return [self.start_mesh, self.idle_connections_stay_open_without_pings,
                self.the_next_call_needs_no_handshake, self.a_forgotten_connection_costs_no_request]

    def call(self, service, check=True):
        method = service.split("-")[1].upper()
        return self.caller.curl(f"http://{service}.mesh/", "-X", method, check=check)

    def sockets(self):
        """The bytes sent so far, by source port."""
        text = self.caller.host.run(["ss", "-Htni", "state", "established", "dport", "8303"])[1]
        return dict(re.findall(r":(\d+) +\S+:8303\s+.*?bytes_sent:(\d+)", text))

    def expect_one_request(self, service):
        count = int(self.call(service)[1])
        expect(count == self.counts[service] + 1, f"{service} saw {count - self.counts[service]} requests")

    def start_mesh(self):
        self.caller.add_service_file("threads", "limits: {proxy_threads: 1}\n")
        self.caller.be_first(default="allow")
        self.destination.host.start([sys.executable, "-c", COUNTER], "counter")
        self.destination.add_service_file("services", "services:\n" + "".join(
            f"  - {{name: {service}, port: 8080, protocol: http}}\n" for service in SERVICES))
        self.destination.add_service_file("limited", LIMITED)
        self.destination.enter(self.caller)
        for service in SERVICES:
            wait_until(f"{service} responds", lambda: self.call(service, check=False)[0] == 0, 30)
            self.counts[service] = int(self.call(service)[1])
            (self.ports[service],) = set(self.sockets()) - set(self.ports.values())

    def idle_connections_stay_open_without_pings(self):
        """Also to a service that limits its connections."""
        wait_until("limited-get responds", lambda: self.call("limited-get", check=False)[0] == 0, 30)
        (self.ports["limited-get"],) = set(self.sockets()) - set(self.ports.values())
        time.sleep(IDLE_SECONDS / 2)
        before = self.sockets()
        time.sleep(IDLE_SECONDS / 2)
        expect(len(before) == len(SERVICES) + 1, f"open: {before}")
        expect(self.sockets() == {port: before[port] for port in self.ports.values()},
               f"{before} became {self.sockets()}")

    def the_next_call_needs_no_handshake(self):
        for service in SERVICES[:2]:
            self.expect_one_request(service)
        expect(set(self.sockets()) == set(self.ports.values()), f"open: {self.sockets()}")

    def a_forgotten_connection_costs_no_request(self):
        rules = "".join(f"tcp sport {self.ports[service]} {FIREWALLS[service.split('-')[0]]}; "
                        for service in SERVICES[2:])
        self.destination.host.run(
            ["nft", f"table inet firewall {{ chain in {{ type filter hook input priority 0; {rules}}}; }}"])
        for service in SERVICES[2:]:
            self.expect_one_request(service)
            expect(self.ports[service] not in self.sockets(), f"the connection to {service} is still open")


if __name__ == "__main__":
    run_steps("warm", 2, WarmConnections)
