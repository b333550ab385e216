"""A real Consul datacenter and the mesh that replaces it, with the steps of docs/from-consul.md.

Each host is a loopback address, on which Consul and meshd use the same default ports.
"""

import json
import os
import pathlib
import signal
import socket
import struct

from family import fetched
from harness import Daemon, Failed, Http, expect, run, waiter

MASTER = "management-token-that-is-not-a-uuid"
ANONYMOUS = "00000000-0000-0000-0000-000000000002"
A, PTR = 1, 12

eventually = waiter(120, tolerate=(Failed, OSError))


def acl_settings(tokens=None, **settings):
    return {"enabled": True, "default_policy": "deny", "tokens": {"agent": MASTER, **(tokens or {})},
            **settings}


def service_settings(name):
    return {"services": [{"name": name, "port": 8080, "token": MASTER}]}


class Machine:
    def __init__(self, folder, name, number, datacenter="dc1"):
        self.name, self.address, self.datacenter = name, f"127.0.1.{number}", datacenter
        self.folder = pathlib.Path(folder, f"machine-{number}")
        for part in ("consul.d", "conf.d", "run"):
            (self.folder / part).mkdir(parents=True)
        self.place = ["--config", f"{self.folder}/meshd.yaml", "--conf-dir", f"{self.folder}/conf.d"]
        self.socket = f"unix:{self.folder}/run/agent.sock"
        (self.folder / "meshd.yaml").write_text(json.dumps(
            {"data_dir": f"{self.folder}/data", "run_dir": f"{self.folder}/run"}))

    def configure(self, **settings):
        (self.folder / "consul.d" / "agent.json").write_text(json.dumps({
            "node_name": self.name, "bind_addr": self.address, "client_addr": self.address,
            "data_dir": f"{self.folder}/consul", "disable_update_check": True, "datacenter": self.datacenter,
            "primary_datacenter": "dc1", "acl": acl_settings(), **settings}))

    def call(self, method, path, body=None, token=MASTER):
        return Http(f"{self.address}:8500").call(method, "/v1/" + path, body, {"X-Consul-Token": token}, 120)

    def api(self, method, path, body=None, token=MASTER):
        status, _, response = self.call(method, path, body, token)
        expect(status == 200, f"{method} {path} on {self.name}: {status} {response[:200]}")
        return json.loads(response or "null")

    def lookup(self, name, kind=A):
        """Returns the DNS response after its question."""
        labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
        query = struct.pack(">6H", 1, 0, 1, 0, 0, 0) + labels + struct.pack(">BHH", 0, kind, 1)
        with socket.socket(type=socket.SOCK_DGRAM) as client:
            client.settimeout(30)
            client.connect((self.address, 8600))
            client.send(query)
            return client.recv(4096)[len(query):]

    def resolves(self, name, address):
        return b"\0\4" + socket.inet_aton(address) in self.lookup(name)


class MigrationSite:
    """`old` is Consul's server, `new` is the mesh's, and `hosts` move from one to the other."""

    chained = True

    def __init__(self, build, folder, host_names, datacenter="dc1", first_number=0):
        self.build, self.folder, self.running = build, folder, []
        os.chmod(folder, 0o755)
        self.old = Machine(folder, "consul-server", first_number + 1, datacenter)
        self.new = Machine(folder, "mesh-server", first_number + 2, datacenter)
        self.hosts = [Machine(folder, name, first_number + 11 + n, datacenter)
                      for n, name in enumerate(host_names)]
        self.environment = {"PATH": os.environ["PATH"], "MESHD_HTTP_ADDR": self.new.socket,
                            "CONSUL_HTTP_ADDR": f"{self.old.address}:8500", "CONSUL_HTTP_TOKEN": MASTER}

    def start(self, log, command):
        self.running.append(Daemon(command, log, self.environment))
        return self.running[-1]

    def stop(self, daemon, how):
        self.running.remove(daemon)
        return daemon.stop(how, 60)

    def end(self):
        for daemon in self.running[::-1]:
            self.stop(daemon, signal.SIGTERM)

    def ctl(self, *words, status=0, **environment):
        code, out, err = run([f"{self.build}/cli/meshctl", *words], 300, False,
                             self.environment | environment)
        expect(code == status, f"meshctl {' '.join(words)}: exit status {code}: {out}{err}")
        return out + err if status else out

    def start_consul(self, host, server=None):
        host.agent = self.start(f"{host.folder}/consul.log", [
            "sh", "-c", 'exec "$@" >&2', "-", fetched("consul-1.8.7", "usr", "bin", "consul"), "agent",
            "-log-level=warn", f"-config-dir={host.folder}/consul.d",
            f"-retry-join={(server or self.old).address}"])

    def start_consul_server(self, **settings):
        self.old.configure(**{"server": True, "bootstrap": True, "performance": {"raft_multiplier": 1},
                              "connect": {"enabled": True}, "acl": acl_settings({"master": MASTER}),
                              **settings})
        self.start_consul(self.old)
        eventually("Consul's ACLs", lambda: self.old.api("GET", "acl/policies"))
        return "Consul " + self.old.api("GET", "agent/self")["Config"]["Version"]

    def run_meshd(self, host, role):
        host.agent = self.start(f"{host.folder}/meshd.log", [f"{self.build}/daemon/meshd", role, *host.place])

    def start_meshd(self, host, role, *setup, node=None):
        """node: the host's name in the mesh, if it differs from its name in Consul."""
        (host.folder / "conf.d/consul.yaml").write_text(
            self.ctl("config", "import", f"{host.folder}/consul.d"))
        self.ctl(*setup, *(["--node", node] if node else []), "--no-start", *host.place)
        self.run_meshd(host, role)
        eventually(f"{host.name} is in the mesh", lambda: any(
            one["Node"] == (node or host.name) and "Version" in one
            for one in Http(host.socket).json("/v1/catalog/nodes")))

    def create_mesh(self, *words):
        self.new.configure()
        self.start_meshd(self.new, "server", "cluster", "init", *words)

    def join(self, host, node=None):
        (host.folder / "token").write_text(self.ctl("token", "join"))
        self.start_meshd(host, "agent", "join", "--token-file", f"{host.folder}/token", node=node)

    def start_sync(self):
        self.sync = self.start(f"{self.new.folder}/sync.log",
                               [f"{self.build}/cli/meshctl", "migrate", "sync"])

    def expect_untouched(self):
        expect("No migration" in self.ctl("migrate", "status"), "the migration began")
        expect(Http(self.new.socket).call("GET", "/v1/kv/?recurse")[0] == 404, "keys were written")

    def expect_findings(self, *wanted, absent=(), words=(), status=0):
        """Each wanted finding is the start of its line and a part of the rest. Returns the plan."""
        output = self.ctl("migrate", "plan", "--json", *words, status=status)
        plan = json.loads(output)
        lines = ["{Severity}: {Object}: {Message}".format(**one) for one in plan.get("Findings") or []]
        missing = [(start, part) for start, part in wanted
                   if not any(line.startswith(start) and part in line[len(start):] for line in lines)]
        unwanted = [line for line in lines if line.startswith(tuple(absent))]
        expect(not missing and not unwanted, f"missing: {missing}; unwanted: {unwanted}; plan: {lines}")
        return plan

    def import_and_sync(self, *words):
        self.ctl("migrate", "import", *words)
        self.start_sync()

    def await_end_of_hold(self, host):
        for server in (self.old, self.new):
            eventually("the hold ends", lambda: not any(
                node["Node"] == f"{host.name}-moving" for node in server.api("GET", "catalog/nodes")))

    def move(self, host, node=None, stop_signal=signal.SIGINT):
        self.ctl("migrate", "hold", host.name)
        self.stop(host.agent, stop_signal)
        self.join(host, node)
        self.ctl("services", "import", f"{host.folder}/consul", MESHD_HTTP_ADDR=host.socket)
        self.await_end_of_hold(host)

    def move_hosts(self):
        for host in self.hosts:
            self.move(host)

    def cut_over(self, *words):
        eventually("no differences", lambda: self.ctl("migrate", "verify", *words))
        self.ctl("migrate", "cutover", "--quiet-period", "200ms", *words)
        expect(self.sync.process.wait(60) == 0, "sync did not exit cleanly")
