#!/usr/bin/env python3
"""Calls from and to a service that was just registered and has no certificate yet.

    first_call_test.py BUILD-FOLDER
"""

import concurrent.futures
import json
import signal
import socket

from clustered import configure, eventually, resolve
from harness import PYTHON, expect, wait_until
from mesh import ECHO, MeshHost, open_port, run_steps

PORTS = {"tcp": 7000, "http": 7001}
REQUEST = b"POST / HTTP/1.0\r\nHost: test\r\nContent-Length: 5\r\n\r\nhello"
NEW_SERVICES = 4  # per protocol
OTHER_INSTANCES = 100  # enough that the callee limits how often it updates its proxy

HTTP_ECHO = """
import http.server
class Echo(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.wfile.write(b"HTTP/1.0 200 OK\\r\\nContent-Length: 5\\r\\n\\r\\n" + self.rfile.read(5))
http.server.ThreadingHTTPServer(("", 7001), Echo).serve_forever()
"""

FIRST_CONNECTION = """
import socket, sys, time
print("waiting", flush=True)
while (connection := socket.socket()).connect_ex(("127.0.0.1", 8000)):
    time.sleep(0.002)
connection.sendall(sys.argv[1].encode())
response = b""
while not response.endswith(b"hello"):
    response += connection.recv(4096) or sys.exit(f"the response is {response}")
"""


def exchange(connection):
    """Both applications end their response with the request's body."""
    response = b""
    with connection:
        try:
            connection.sendall(REQUEST)
            while not response.endswith(b"hello") and (data := connection.recv(4096)):
                response += data
        except ConnectionError:
            response += b"reset"
    return response.decode()


def call(address):
    try:
        return exchange(socket.create_connection(address, 30))
    except ConnectionError:
        return "reset"


def expect_echo(response):
    expect(response.endswith("hello"), f"the response is {response!r}")


class Test:
    def __init__(self, network, programs):
        self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.server, self.caller, self.callee = self.hosts
        self.pool = concurrent.futures.ThreadPoolExecutor()
        self.addresses = []

    def steps(self):
        return [self.mesh, self.calls_to_new_services, self.calls_from_a_new_service,
                self.calls_from_a_new_container, self.the_wait_is_bounded]

    def mesh(self):
        services = [{"name": name, "port": PORTS[name], "protocol": name} for name in PORTS]
        others = [{"name": "other", "id": f"other-{i}", "port": 7002} for i in range(OTHER_INSTANCES)]
        configure(self.callee, *services, *others)
        self.callee.host.start([PYTHON, "-c", ECHO, "127.0.0.1", "7000"], "tcp")
        self.callee.host.start([PYTHON, "-c", HTTP_ECHO], "http")
        self.server.be_first("allow")
        self.callee.enter(self.server)
        self.caller.enter(self.server)
        self.caller.host.enter()
        eventually("the application listens", lambda: open_port(self.callee.host, PORTS["http"]))
        self.addresses = [(resolve(self.caller, f"{name}.mesh"), port) for name, port in PORTS.items()]
        for address in self.addresses:
            eventually(f"{address} responds", lambda: call(address).endswith("hello"))

    def calls_to_new_services(self):
        """Each listener exists beforehand, so the call follows the route's arrival as closely as possible."""
        ports = dict(enumerate([*PORTS] * NEW_SERVICES, 8000))
        self.start_caller("early", [{"name": f"new-{port}", "bind": f"127.0.0.1:{port}"} for port in ports])
        for port, protocol in ports.items():
            name = f"new-{port}"
            definition = {"Name": name, "Port": PORTS[protocol], "Protocol": protocol}
            self.callee.http.put("/v1/agent/service/register", definition)
            self.await_route(name)
            expect_echo(call(("127.0.0.1", port)))

    def await_route(self, name):
        query = {"source": "early", "destination": name}
        wait_until(f"a route to {name}", lambda: any(
            step["Check"] == "instances" and step["Level"] == "ok"
            for step in self.caller.http.json("/v1/mesh/explain", **query)["Findings"]), 60, pause=0)

    def start_caller(self, name, upstreams):
        service = {"name": name, "port": 9000, "process": {"user": "root"}, "upstreams": upstreams}
        configure(self.caller, service)
        self.caller.ctl("reload")
        eventually(f"this process is {name}", lambda: self.caller.ctl_json("whoami")["Identity"] == name)

    def calls_from_a_new_service(self):
        self.server.daemon.process.send_signal(signal.SIGSTOP)
        try:
            self.start_caller("late", [])
            calls = [self.pool.submit(call, address) for address in self.addresses]
            eventually("both calls are waiting", lambda: self.connections("late") == 2)
        finally:
            self.server.daemon.process.send_signal(signal.SIGCONT)
        for each in calls:
            expect_echo(each.result())

    def connections(self, source):
        return self.caller.http.json("/v1/mesh/connections", source=source)["Total"]

    def calls_from_a_new_container(self):
        """The container connects as soon as its listener accepts."""
        self.caller.host.start([self.caller.programs.netns, "serve", *self.caller.place, "--user", "root"],
                               "netns")
        for name in PORTS:
            command = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh", PYTHON, "-c",
                       FIRST_CONNECTION, REQUEST.decode()]
            container = self.caller.host.start(command, "container")
            container.read_ready_line()
            service = {"name": f"job-{name}", "port": 9000, "netns": f"/proc/{container.pid}/ns/net",
                       "upstreams": [{"name": name, "bind": "127.0.0.1:8000"}]}
            self.caller.add_service_file("container", json.dumps({"services": [service]}))
            self.caller.ctl("reload")
            expect(container.process.wait(60) == 0, container.log_tail())

    def the_wait_is_bounded(self):
        self.server.kill()
        self.start_caller("never", [])
        tcp, http = self.pool.map(call, self.addresses)
        expect(tcp == "reset" and "NO_IDENTITY" in http, (tcp, http))
        self.server.start_daemon("server")
        eventually("the certificate arrives", lambda: call(self.addresses[0]).endswith("hello"))


if __name__ == "__main__":
    run_steps("first", 3, Test)
