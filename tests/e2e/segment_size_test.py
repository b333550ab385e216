#!/usr/bin/env python3
"""Applications get the same TCP segment size through the mesh as on a direct connection to another host.

usage: segment_size_test.py BUILD

With loopback's larger segments, Nagle's algorithm and small send buffers would stall them.
"""

import sys
from pathlib import Path

from clustered import CapturingMesh, configure, eventually
from harness import expect
from mesh import run_steps

CALLER = 4101
UPSTREAM_PORT = 7001

APPLICATION = """
import http.server, socket, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        size = self.connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG)
        self.wfile.write(f"{size} {self.client_address[0]}".encode())
http.server.HTTPServer(("", int(sys.argv[1])), Handler).serve_forever()
"""
CLIENT = """
import socket, sys
with socket.create_connection((sys.argv[1], int(sys.argv[2])), 30) as client:
    client.sendall(b"GET / HTTP/1.0\\r\\nHost: shop\\r\\n\\r\\n")
    size = client.getsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG)
    print(size, client.makefile().read().splitlines()[-1])
"""


class SegmentSize(CapturingMesh):
    def __init__(self, network, programs):
        super().__init__(network, programs)
        self.network = network
        self.near, self.far = self.hosts

    def steps(self):
        return [self.start, self.tcp, self.http, self.same_host, self.upstream_listener,
                self.application_at_host_address, self.captured_address, self.jumbo_frames]

    def call(self, address, port, host=None):
        """The segment sizes of the client's socket and the application's, and the application's peer."""
        def respond():
            command = ["python3", "-c", CLIENT, address, str(port)]
            return (host or self.near).host.run(command, check=False, user=CALLER)[1].split()
        return eventually(f"{address}:{port} responds", respond)

    def compare(self, address, port):
        *sizes, peer = self.call(address, port)
        expect(peer != self.near.host.address, "the call bypassed the mesh")
        expect(sizes == self.direct, f"the sizes are {sizes}, and {self.direct} on a direct connection")

    def start(self):
        configure(self.near, {"name": "local", "port": 9000},
                  {"name": "front", "process": {"user": str(CALLER)},
                   "upstreams": [{"name": "tcp", "bind": f"127.0.0.1:{UPSTREAM_PORT}"}]})
        configure(self.far, {"name": "tcp", "port": 9001}, {"name": "http", "port": 9002, "protocol": "http"},
                  {"name": "public", "port": 9003, "address": self.far.host.address, "dialed_directly": True},
                  {"name": "remote", "port": 9004, "address": self.near.host.address})
        for host, ports in ((self.near, (9000, 9004)), (self.far, (9001, 9002, 9003))):
            for port in ports:
                host.host.start([sys.executable, "-c", APPLICATION, str(port)], f"application-{port}")
        self.direct = self.call(self.far.host.address, 9001)[:2]
        for host in self.hosts:
            self.start_host(host)
        for service in ("local", "tcp", "http", "public", "remote"):
            self.near.ctl("intentions", "allow", "front", service)

    def tcp(self):
        self.compare("tcp.mesh", 9001)

    def http(self):
        self.compare("http.mesh", 9002)

    def same_host(self):
        self.compare("local.mesh", 9000)

    def upstream_listener(self):
        self.compare("127.0.0.1", UPSTREAM_PORT)

    def application_at_host_address(self):
        self.compare("public.mesh", 9003)

    def captured_address(self):
        self.capture(self.near, CALLER)
        registered = Path(self.near.host.path("run", "registered"))
        eventually("the address is captured", lambda: ":9003 " in registered.read_text())
        self.compare(self.far.host.address, 9003)

    def jumbo_frames(self):
        """An application on another machine than its agent keeps the network's segment size."""
        for number, host in enumerate(self.hosts):
            self.network.in_bridge("link", "set", f"v{number}", "mtu", "9000")
            host.host.run(["ip", "link", "set", "eth0", "mtu", "9000"])
        direct = self.call(self.near.host.address, 9004, host=self.far)[1]
        proxied = self.call("remote.mesh", 9004)[1]
        expect(proxied == direct != self.direct[1], f"the size is {proxied}, and {direct} without the mesh")


run_steps("segments", 2, SegmentSize, independent=True)
