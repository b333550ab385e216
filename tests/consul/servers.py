"""Starts Consul and meshd with the same settings, and sends them operations over persistent connections."""

import contextlib
import dataclasses
import json
import os
import re
import select
import signal
import socket
import subprocess
import uuid

from family import fetched
from harness import Daemon, Failed, expect, run, wait_until
from operations import MANAGEMENT, NODE, Op, set_anonymous_policies

SECONDS_MAX = 60
PLACEHOLDER = re.compile(r"<[a-z][a-z0-9-]*-[a-z0-9]+>|<run>")
INDEX = re.compile(r'("?)<index (\S+) (\S+) (-?\d+)>\1')
UUID = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")


@dataclasses.dataclass
class Response:
    status: int
    headers: dict  # names in lower case
    body: bytes

    @property
    def index(self):
        return int(self.headers.get("x-consul-index", 0))

    @property
    def accepted(self):
        return self.status == 200 and self.body.strip() != b"false"


class Connection:
    """A minimal HTTP/1.1 client. http.client would use more CPU than both servers together."""

    def __init__(self, port):
        self.socket = socket.create_connection(("127.0.0.1", port), SECONDS_MAX)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input = self.socket.makefile("rb")

    def send(self, method, path, body, token):
        token = f"X-Consul-Token: {token}\r\n" if token else ""
        head = f"{method} {path} HTTP/1.1\r\nHost: localhost\r\n{token}Content-Length: {len(body)}\r\n\r\n"
        # A server may reject a large body and close before it has all of it.
        with contextlib.suppress(BrokenPipeError, ConnectionResetError):
            self.socket.sendall(head.encode() + body)

    def readable(self, seconds):
        return bool(select.select([self.socket], [], [], seconds)[0])

    def receive(self):
        """Status 0 means that the server closed the connection, as Consul does after a panic."""
        first = self.input.readline()
        if not first:
            return Response(0, {"connection": "close"}, b"")
        headers = {}
        while line := self.input.readline().rstrip():
            name, _, value = line.decode().partition(":")
            headers[name.lower()] = value.strip()
        if "transfer-encoding" not in headers:
            return Response(int(first[9:12]), headers, self.input.read(int(headers.get("content-length", 0))))
        chunks = []
        while size := int(self.input.readline(), 16):
            chunks.append(self.input.read(size + 2)[:-2])
        self.input.readline()
        return Response(int(first[9:12]), headers, b"".join(chunks))

    def close(self):
        self.input.close()
        self.socket.close()


class Server:
    """Consul or meshd, with its values for the placeholders."""

    def __init__(self, name, daemon, http_port, dns_port):
        self.name, self.daemon, self.http_port, self.dns_port = name, daemon, http_port, dns_port
        self.connection = self.management_accessor = None
        self.values, self.placeholders = {}, {}

    def forget(self, run_number):
        self.values, self.placeholders = {"<run>": str(run_number)}, {}
        self.bind("<accessor-management>", self.management_accessor)

    def bind(self, placeholder, value):
        self.values[placeholder], self.placeholders[value] = value, placeholder

    def value(self, placeholder):
        if placeholder not in self.values:
            self.bind(placeholder, str(uuid.uuid5(uuid.NAMESPACE_OID, placeholder)))
        return self.values[placeholder]

    def read_index(self, match):
        response = self.call(Op("GET", match[2], token=MANAGEMENT))
        try:
            value = json.loads(response.body)
            for field in match[3].split("."):
                value = value[int(field) if field.isdigit() else field]
            return str(value + int(match[4]))
        except (ValueError, LookupError, TypeError):
            return "0"

    def substitute(self, text):
        if "<" not in text:
            return text
        return INDEX.sub(self.read_index, PLACEHOLDER.sub(lambda match: self.value(match[0]), text))

    def abstract(self, text):
        """Replaces this server's IDs with their placeholders."""
        return UUID.sub(lambda match: self.placeholders.get(match[0], match[0]), text)

    def request(self, op):
        body = self.substitute(op.body.decode("latin-1")).encode("latin-1") if op.body else b""
        return op.method, self.substitute(op.path), body, self.substitute(op.token)

    def start(self, op):
        if op.send:
            return
        request = self.request(op)
        if self.connection and self.connection.readable(0):  # closed while it was idle
            self.disconnect()
        self.connection = self.connection or Connection(self.http_port)
        self.connection.send(*request)

    def finish(self, op):
        if op.send:
            return op.send(self, op)
        response = self.connection.receive()
        if response.status == 0:
            with contextlib.suppress(subprocess.TimeoutExpired):
                self.daemon.process.wait(1)
                raise Failed(f"{self.name} exited during {op}:\n{self.daemon.log_tail(30)}")
        if response.headers.get("connection") == "close":
            self.disconnect()
        if op.creates and response.status == 200:
            created = json.loads(response.body)
            for field, placeholder in op.creates.items():
                self.bind(placeholder, created[field])
        return response

    def detach(self):
        """Returns the connection. The next operation opens another."""
        connection, self.connection = self.connection, None
        return connection

    def disconnect(self):
        self.detach().close()

    def call(self, op):
        self.start(op)
        return self.finish(op)

    def require(self, op):
        response = self.call(op)
        expect(response.status == 200, f"{self.name}: {op}: {response.status} {response.body[:300]!r}")
        return response

    def api(self, method, path, body=None):
        """Sends a request that must succeed, with the management token. Returns the parsed response."""
        return json.loads(self.require(Op(method, path, body, MANAGEMENT)).body or "null")

    def read(self, path):
        """The parsed response to the management token, or None after an error."""
        response = self.call(Op("GET", path, token=MANAGEMENT))
        return json.loads(response.body) if response.status == 200 else None

    def park(self, op, index):
        """Starts `op` as a blocking query on a separate connection."""
        method, path, body, token = self.request(op)
        connection = Connection(self.http_port)
        connection.send(method, f"{path}{'&' if '?' in path else '?'}index={index}&wait=30s", body, token)
        return connection

    def cpu_seconds(self):
        return self.daemon.cpu_seconds() if self.daemon.process.returncode is None else float("nan")

    def wait_for(self, what, probe):
        def attempt():
            expect(self.daemon.process.poll() is None, f"{self.name} exited:\n{self.daemon.log_tail()}")
            with contextlib.suppress(OSError, Failed):
                return probe()
        return wait_until(f"{self.name}: {what}", attempt, SECONDS_MAX, pause=0.1)

    def wait_for_node(self):
        self.wait_for("a healthy node", lambda: self.api("GET", "/v1/health/service/consul?passing"))


def start_meshd(build, folder, stack):
    command = [f"{build}/daemon/meshd", "dev", "--node", NODE, "--datacenter", "dc1", "--domain", "consul",
               "--log-level", "error"]
    daemon = Daemon(command, f"{folder}/meshd.log", {"TMPDIR": folder, "PATH": os.environ["PATH"]})
    stack.callback(daemon.stop, signal.SIGKILL)
    meshd = Server("meshd", daemon, 8500, 8600)
    meshd.wait_for_node()
    meshd.require(Op("PUT", "/v1/acl/bootstrap", {"BootstrapSecret": MANAGEMENT}, ""))
    with open(os.open(f"{folder}/token", os.O_WRONLY | os.O_CREAT, 0o600), "w") as file:
        file.write(MANAGEMENT)
    run([f"{build}/cli/meshctl", "acl", "mode", "deny", "--address", "127.0.0.1:8500", "--secret-file",
         f"{folder}/token"], SECONDS_MAX)
    meshd.require(set_anonymous_policies([]))
    meshd.api("PUT", "/v1/mesh/intentions/default", {"DefaultAction": "deny"})
    return meshd


def start_consul(folder, node_id, stack):
    quiet_gossip = {"gossip_interval": "10s", "probe_interval": "10s"}
    with open(f"{folder}/consul.json", "w") as file:
        json.dump({
            "node_name": NODE, "node_id": node_id, "datacenter": "dc1", "primary_datacenter": "dc1",
            "log_level": "err", "disable_update_check": True, "ui": False,
            "gossip_lan": quiet_gossip, "gossip_wan": quiet_gossip, "check_update_interval": "0s",
            "limits": {"http_max_conns_per_client": 10000},
            "ports": {"http": 18500, "dns": 18600, "server": 18300, "serf_lan": 18301, "serf_wan": 18302,
                      "grpc": -1},
            "acl": {"enabled": True, "default_policy": "deny",
                    "tokens": {"master": MANAGEMENT, "agent": MANAGEMENT}}}, file)
    program = fetched("consul-1.8.7", "usr", "bin", "consul")
    command = ["sh", "-c", 'exec "$@" >&2', "-", program, "agent", "-dev", f"-config-file={file.name}"]
    # One thread and rare garbage collections halve Consul's CPU time.
    daemon = Daemon(command, f"{folder}/consul.log", {"GOMAXPROCS": "1", "GOGC": "400"})
    stack.callback(daemon.stop, signal.SIGKILL)
    consul = Server("Consul", daemon, 18500, 18600)
    consul.wait_for_node()
    consul.wait_for("the new ACL system", lambda: consul.require(set_anonymous_policies([])))
    consul.wait_for("the agent's first sync",
                    lambda: consul.api("GET", f"/v1/catalog/node/{NODE}")["Node"]["TaggedAddresses"])
    return consul


@contextlib.contextmanager
def running(build, folder):
    """Yields (Consul, meshd). Requires private network and mount namespaces."""
    run(["ip", "link", "set", "lo", "up"], SECONDS_MAX)
    run(["mount", "-t", "tmpfs", "-o", "mode=0700", "tmpfs", folder], SECONDS_MAX)
    with contextlib.ExitStack() as stack:
        meshd = start_meshd(build, folder, stack)
        consul = start_consul(folder, meshd.api("GET", "/v1/catalog/nodes")[0]["ID"], stack)
        for server in consul, meshd:
            server.management_accessor = server.api("GET", "/v1/acl/token/self")["AccessorID"]
        yield consul, meshd
