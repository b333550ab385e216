#!/usr/bin/env python3
"""The data plane on agents that subscribe to part of the catalog.

    partial_proxy_test.py BUILD-FOLDER
"""

import json
import signal
import socket
import sys
import time
from pathlib import Path

from harness import expect, wait_until
from manager import Adopted, become_subreaper
from mesh import MeshHost, open_port, run_steps

SERVICES = ("db", "primary", "standby", "declared", "explained", "unused", "late")
PORTS = {name: 7000 + number for number, name in enumerate(SERVICES)}

# Each port responds with the name of its service.
BACKENDS = """
import json, select, socket, sys
names = {socket.create_server(("", port)): name for name, port in json.loads(sys.argv[1]).items()}
while True:
    for listener in select.select(names, [], [])[0]:
        with listener.accept()[0] as client:
            client.sendall(names[listener].encode())
"""


def response(connection):
    """Empty if the proxy resets the connection."""
    with connection:
        try:
            return connection.recv(100).decode()
        except ConnectionResetError:
            return ""


class PartialProxy:
    def __init__(self, network, programs):
        self.hosts = self.server, self.client, self.backend = [MeshHost(h, programs) for h in network.hosts]
        self.addresses = {}

    def steps(self):
        return [self.mesh, self.first_connection, self.node_intention, self.failover, self.explain,
                self.address_index, self.outage_and_restart, self.recovery, self.replacement]

    def connect(self, service):
        return socket.create_connection((self.addresses[service], PORTS[service]), 15)

    def call(self, service):
        try:
            return response(self.connect(service))
        except ConnectionError:
            return ""

    def await_response(self, service, expected):
        wait_until(f"{service} returns {expected!r}", lambda: self.call(service) == expected, 30, pause=0.05)

    def register(self, name, **more):
        self.backend.http.put("/v1/agent/service/register", {"Name": name, "Port": PORTS[name], **more})

    def mesh(self):
        self.server.be_first("allow")
        self.server.use_subscriptions()
        self.backend.host.start([sys.executable, "-c", BACKENDS, json.dumps(PORTS)], "backends")
        self.backend.enter(self.server)
        wait_until("the backends listen", lambda: open_port(self.backend.host, PORTS[SERVICES[-1]]), 30)
        for name in SERVICES:
            self.register(name)
        # Resolved on the server, so that DNS loads nothing on the client's host.
        for name in SERVICES:
            self.addresses[name] = wait_until(name, lambda n=name: self.server.dig(f"{n}.mesh"), 30)[0]
        self.server.host.enter()
        for name in SERVICES:
            self.await_response(name, name)
        self.client.add_service_file("web", "services: [{name: web, port: 8080, upstreams: [declared]}]\n")
        self.client.enter(self.server)
        self.client.host.enter()
        wait_until("the client's host steers", lambda: self.client.dig("declared.mesh"), 30)
        return "only the server has called the services so far"

    def first_connection(self):
        started = time.monotonic()
        expect(self.call("db") == "db", "the first connection failed")
        return f"loaded and connected in {(time.monotonic() - started) * 1000:.0f} ms"

    def node_intention(self):
        source = f"node/{self.client.name}"
        self.server.ctl("intentions", "deny", source, "db")
        self.await_response("db", "")
        wait_until("the denial", lambda: "DENIED_BY_INTENTION" in self.backend.daemon.log_text())
        self.server.ctl("intentions", "delete", source, "db")
        self.await_response("db", "db")
        return "enforced by a host that subscribes to nothing on the caller's node"

    def failover(self):
        entry = {"Kind": "service-resolver", "Name": "primary", "Failover": {"*": {"Service": "standby"}}}
        self.server.http.put("/v1/config", entry)
        wait_until("the resolver", lambda: self.client.http.json("/v1/config/service-resolver"))
        expect(self.call("primary") == "primary", "the first connection did not reach the primary")
        self.register("primary", Check={"TTL": "1h", "Status": "critical"})
        self.await_response("primary", "standby")
        return "only once the primary is unhealthy"

    def explanation(self, service):
        return self.client.ctl("explain", f"node/{self.client.name}", service, check=False)

    def explain(self):
        text = self.explanation("explained")
        expect(f"explained on {self.backend.name}" in text, text)
        return "loads the service and lists its instance"

    def address_index(self):
        registered = Path(self.client.host.path("run", "registered"))
        expect("addresses unknown" in registered.read_text(), registered.read_text())
        rules = Path(self.client.host.path("etc", "capture"))
        rules.write_text("partial-proxy-test.service\n")
        address = f"{self.backend.host.address}:{PORTS['unused']}"
        wait_until("the address index", lambda: address in registered.read_text(), 30)
        rules.unlink()
        return "loaded by the first capture rule"

    def outage_and_restart(self):
        self.server.kill()
        expect(self.client.daemon.stop(signal.SIGTERM, 40) == 0, self.client.daemon.log_tail())
        self.client.start_daemon("agent")
        self.await_response("db", "db")
        expect(self.call("declared") == "declared", "a declared upstream was not cached")
        expect(self.call("primary") == "standby", "the failover target was not cached")
        waiting = self.connect("unused")
        text = self.explanation("unused")
        expect("SERVICE_NOT_LOADED" in text and "NO_HEALTHY_INSTANCE" not in text, text)
        expect(response(waiting) == "", "an unused service was loaded")
        wait_until("the reason in the log", lambda: "SERVICE_NOT_LOADED" in self.client.daemon.log_text())
        return "used and declared services work; another fails with SERVICE_NOT_LOADED"

    def recovery(self):
        self.server.start_daemon("server")
        self.await_response("unused", "unused")
        return "it loads once the server is back"

    def replacement(self):
        old = self.client.daemon.process
        pid = json.loads(self.client.ctl("restart", "--json", timeout=120))["Main"]["PID"]
        self.client.daemon.process = Adopted(pid, old.stdout)
        expect(self.call("db") == "db", "the successor lost a loaded service")
        self.await_response("late", "late")
        expect(old.wait(30) == 0, "the replaced process failed")
        return "the successor keeps the subscriptions and adds new ones"


if __name__ == "__main__":
    become_subreaper()
    run_steps("partial", 3, PartialProxy)
