"""The sites of discovery.py, of meshd and of Consul: a server and the plain agents `a` and `b`, with the same ports, names and API."""

import http.client
import json
import os
import signal
import socket
import struct
import time

from harness import Failed, Http, expect, wait_until
from mesh import MeshHost, Programs
from peers import in_network

HTTP_PORT, DNS_PORT, RPC_PORT, GOSSIP_PORT = 8500, 8600, 8300, 8301
ECHO_PORT, UPSTREAM_PORT = 5432, 15432
WEB_USER = 4001  # a number; no user is made
CONNECTIONS_MAX = 15_000  # of one client of the HTTP API: Consul's default is 200
START_SECONDS_MAX = 60


def sockets_of(host, count=1, kind=socket.SOCK_STREAM):
    return in_network(host, lambda: [socket.socket(socket.AF_INET, kind) for _ in range(count)])


def connect(host, port, timeout=15.0, user=0):
    """To a port on the host's loopback, as a program of that user would."""
    made, = sockets_of(host)
    os.fchown(made.fileno(), user, -1)
    made.settimeout(timeout)
    made.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    made.connect(("127.0.0.1", port))
    return made


def put(connection, path, body=None, method="PUT"):
    """Over a connection that is kept."""
    connection.request(method, path, body=None if body is None else json.dumps(body))
    return answer_of(connection, path)


def answer_of(connection, what):
    answer = connection.getresponse()
    body = answer.read()
    expect(answer.status == 200, f"{what} gave {answer.status}: {body[:200]!r}")
    return body


class Agent(Http):
    """A daemon as the programs of its host ask it. start: runs it, and returns its Daemon."""

    def __init__(self, host, start):
        super().__init__(f"127.0.0.1:{HTTP_PORT}")
        self.host, self.starter = host, start
        self.resolver, = sockets_of(host, kind=socket.SOCK_DGRAM)
        self.resolver.settimeout(10)
        self.start()

    def start(self):
        self.daemon = self.starter()
        wait_until(f"{self.host.name} is alive in the catalog", self.is_alive, START_SECONDS_MAX, pause=0.1)

    def is_alive(self):
        expect(self.daemon.process.poll() is None, f"{self.host.name}'s daemon ended: {self.daemon.log_tail()}")
        try:
            return any(check["Status"] == "passing" for check in self.json(f"/v1/health/node/{self.host.name}"))
        except (OSError, Failed):
            return False

    def connection(self, timeout=15.0):
        made = http.client.HTTPConnection("127.0.0.1", HTTP_PORT)
        made.auto_open = False  # it would be in our own network
        made.sock = connect(self.host, HTTP_PORT, timeout)
        return made

    def addresses(self, service):
        """How many its DNS gives. An error is not an answer without any."""
        labels = b"".join(bytes([len(label)]) + label.encode() for label in (service, "service", "mesh", ""))
        self.resolver.sendto(struct.pack("!6H", 1, 0x0100, 1, 0, 0, 0) + labels + struct.pack("!2H", 1, 1), ("127.0.0.1", DNS_PORT))
        _, flags, _, count = struct.unpack_from("!4H", self.resolver.recv(4096))
        expect(flags & 15 in (0, 3), f"DNS for {service} gave rcode {flags & 15}")
        return count

    def cpu(self):
        """Seconds, finer than clock ticks: the kernel's clock of that process."""
        return time.clock_gettime((~self.daemon.pid << 3) | 2)


class MeshSite:
    name = "meshd"

    def __init__(self, network, options):
        self.members = [MeshHost(host, Programs(options.build)) for host in network.hosts]
        first, *others = self.members
        for member in self.members:
            member.add_service_file("limits", f"limits: {{http_max_conns_per_client: {CONNECTIONS_MAX}}}\n")
        first.init(default="allow")
        self.server = self.run(first, "server")
        for member in others:
            member.join(first.ctl("token", "join").strip())
        self.a, self.b = (self.run(member, "agent") for member in others)

    @staticmethod
    def run(member, verb):
        def start():
            member.start_daemon(verb)
            member.daemon.stop_signal = signal.SIGKILL  # nobody stays to whom it could say good-bye
            return member.daemon
        return Agent(member.host, start)

    def connect_web_to_db(self):
        """UPSTREAM_PORT of b leads, as web, to ECHO_PORT of a, as db."""
        _, a, b = self.members
        a.add_service_file("db", f"services: [{{name: db, port: {ECHO_PORT}}}]\n")
        b.add_service_file("web", json.dumps({"services": [{"name": "web", "port": 8080, "process": {"user": str(WEB_USER)},
                                                            "upstreams": [{"name": "db", "bind": f"127.0.0.1:{UPSTREAM_PORT}"}]}]}))
        a.reload()
        b.reload()


class ConsulSite:
    """With the timing that its makers advise for production; agent a answers DNS from its cache."""

    name = "Consul"

    def __init__(self, network, options):
        self.program = options.consul
        first, a, b = network.hosts
        self.server = self.run(first, server=True, bootstrap_expect=1)
        self.a = self.run(a, retry_join=[first.address], dns_config={"use_cache": True})
        self.b = self.run(b, retry_join=[first.address])

    def run(self, host, **more):
        path = host.path("etc", "consul.json")
        with open(path, "w") as out:
            json.dump({"node_name": host.name, "data_dir": host.path("data"), "bind_addr": host.address, "domain": "mesh",
                       "disable_update_check": True, "connect": {"enabled": True}, "performance": {"raft_multiplier": 1},
                       "limits": {"http_max_conns_per_client": CONNECTIONS_MAX}, **more}, out)
        return Agent(host, lambda: self.start(host, "agent", "-config-file", path))

    def start(self, host, *words):
        # It logs to stdout, a pipe that nobody reads.
        return host.start(["sh", "-c", 'exec "$@" >&2', "sh", os.path.abspath(self.program), *words], f"consul-{words[0]}", stop_signal=signal.SIGKILL)

    def connect_web_to_db(self):
        """By its built-in proxies."""
        self.start(self.a.host, "connect", "proxy", "-service", "db", "-service-addr", f"127.0.0.1:{ECHO_PORT}",
                   "-listen", f"{self.a.host.address}:21000", "-register")
        self.start(self.b.host, "connect", "proxy", "-service", "web", "-upstream", f"db:{UPSTREAM_PORT}")
