"""A mesh on hosts of hosts.py: configuration, cluster, joins, daemons, and what people do with them.

Every host runs its own meshd-steer and meshd with folders of its own; programs on it reach the agent through the host's
socket, DNS through its ordinary resolver.
"""

import contextlib
import json
import os
import signal
import socket
import sys
import threading

from deadlines import curl_timeout, dig_timeout, scaled
from harness import Failed, Http, Steps, expect, wait_until
from hosts import Network
from program_copies import copy_program
from shared_folders import share
from unit_privileges import AS_UNIT

CONFIG = """node: {name}
data_dir: {data}
run_dir: {run}
bind: {address}
log: {{level: info}}
"""

# python3 -c ECHO ADDRESS PORT: a service that gives back what it gets; any user can run it.
ECHO = """
import socketserver, sys
class Echo(socketserver.BaseRequestHandler):
    def handle(self):
        while data := self.request.recv(4096):
            self.request.sendall(data)
class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True
    request_queue_size = 1024
Server((sys.argv[1], int(sys.argv[2])), Echo).serve_forever()
"""


class Programs:
    """Where the built programs are."""

    def __init__(self, build):
        build = os.path.abspath(build)  # programs run in other folders, too
        self.meshd = os.path.join(build, "daemon", "meshd")
        self.meshctl = os.path.join(build, "cli", "meshctl")
        self.steer = os.path.join(build, "daemon", "steer", "meshd-steer")
        self.server = os.path.join(build, "daemon", "meshd-server")
        self.netns = os.path.join(build, "daemon", "netns", "meshd-netns")
        share(build)

    def installed(self, folder):
        """Copies in one folder that every user may enter, as an installation has them."""
        os.makedirs(folder)
        os.chmod(folder, 0o755)
        for name in ("meshd", "meshctl", "steer", "server"):
            setattr(self, name, copy_program(getattr(self, name), folder))
        return self


class MeshHost:
    """One host: its files, its daemons, and meshctl on it."""

    def __init__(self, host, programs, user=None):
        self.host = host
        self.programs = programs
        self.user = user  # of the daemon; None: root
        self.daemon = None
        self.environment = None  # of the daemon; None: as ours
        self.steer = None
        self.is_new_cluster = False
        self.config = host.path("etc", "meshd.yaml")
        self.conf_dir = host.path("etc", "conf.d")
        os.makedirs(self.conf_dir)
        with open(self.config, "w") as out:
            out.write(CONFIG.format(name=host.name, data=host.path("data"), run=host.path("run"), address=host.address))
        self.give_to_user("run")
        os.chmod(host.path("run"), 0o775)  # meshd-steer writes there through its group, as under its unit

    def give_to_user(self, folder):
        """What packages do by the daemon's user of their own; here the user is one of the test's choice."""
        if self.user:
            self.host.run(["chown", "-R", self.user, self.host.path(folder)])

    @property
    def name(self):
        return self.host.name

    @property
    def place(self):
        return ["--config", self.config, "--conf-dir", self.conf_dir]

    @property
    def socket(self):
        return f"unix:{self.host.path('run', 'agent.sock')}"

    @property
    def http(self):
        """The agent's HTTP API over its socket."""
        return Http(self.socket)

    def ctl(self, *words, check=True, timeout=30.0):
        """meshctl through this host's socket; returns what it printed."""
        command = [self.programs.meshctl, *words, "--address", self.socket]
        return self.host.run(command, timeout=timeout, check=check)[1]

    def ctl_json(self, *words):
        return json.loads(self.ctl(*words, "--json"))

    def add_service_file(self, name, text):
        with open(os.path.join(self.conf_dir, f"{name}.yaml"), "w") as out:
            out.write(text)

    def remove_service_file(self, name):
        os.remove(os.path.join(self.conf_dir, f"{name}.yaml"))

    def init(self, default="deny"):
        _, out, _ = self.host.run([self.programs.meshctl, "cluster", "init", "--no-start", "--json", "--default", default, *self.place])
        self.is_new_cluster = True
        self.give_to_user("data")
        return json.loads(out)

    def join(self, token):
        path = self.host.path("token")
        with open(path, "w") as out:
            out.write(token)
        _, out, _ = self.host.run([self.programs.meshctl, "join", "--no-start", "--json", "--token-file", path, *self.place])
        os.remove(path)
        self.give_to_user("data")
        return json.loads(out)

    @property
    def steer_place(self):
        return ["--run-dir", self.host.path("run"), "--bpf-dir", self.host.path("bpf", "meshd"), "--capture-file", self.host.path("etc", "capture")]

    def start_steer(self, *more):
        self.steer = self.host.start([*AS_UNIT, self.programs.steer, "serve", *self.steer_place, *more, "--user", self.user or "root"], "steer")

    def start_daemon(self, verb, through=(), **how):
        """through: a command that execs the daemon; how: of Host.start."""
        self.verb = verb
        self.daemon = self.host.start([*through, self.programs.meshd, verb, *self.place], f"meshd-{verb}", user=self.user, env=self.environment, **how)
        wait_until(f"{self.name} serves its socket", self.answers, 30, pause=0.01)  # benchmarks time the start
        if self.is_new_cluster and os.environ.get("E2E_SUBSCRIPTIONS"):
            self.use_subscriptions()
        self.is_new_cluster = False

    def be_first(self, default="deny", **how):
        """Makes a mesh of which it is the only server, and runs; how: of start_daemon."""
        made = self.init(default)
        self.start_steer()
        self.start_daemon("server", **how)
        wait_until("a leader", lambda: self.ctl_json("cluster", "status")["Leader"], 30)
        return made

    def use_subscriptions(self):
        def accepted():
            return self.http.call("PUT", "/v1/operator/replication", {"Replication": "subscriptions"})[0] == 200
        wait_until("subscriptions are enabled", accepted, 30)

    def enter(self, server, **how):
        """Joins the server's mesh, and runs."""
        self.join(server.ctl("token", "join").strip())
        self.start_steer()
        self.start_daemon("agent", **how)

    def reload(self):
        """What systemctl reload does. It returns once the agent has applied the files."""
        self.http.put("/v1/agent/reload")

    def kill(self):
        self.daemon.process.kill()
        self.daemon.process.wait()

    def members(self):
        """Names and states in the agent's view of the pool; none while it starts or ends."""
        try:
            status, _, body = self.http.call("GET", "/v1/agent/members")
        except OSError:
            return {}
        return {member["Name"]: member["Status"] for member in json.loads(body)} if status == 200 else {}

    def answers(self):
        expect(self.daemon.process.poll() is None, f"{self.name}'s daemon ended: {self.daemon.log_tail()}")
        try:
            return self.http.call("GET", "/v1/agent/self")[0] == 200
        except (FileNotFoundError, ConnectionRefusedError):
            return False

    def dig(self, name, kind="A", server=None):
        """dig +short through the host's own resolver file. Empty if the name server does not respond."""
        at = [f"@{server}"] if server else []
        _, out, _ = self.host.run(["dig", *at, "+tries=1", dig_timeout(2), "+short", name, kind], check=False)
        return [line for line in out.split("\n") if line and not line.startswith(";")]

    def lacks_address(self, name):
        """Whether the name server responds, and without an address."""
        return self.host.run(["dig", "+tries=1", dig_timeout(2), "+short", name], check=False)[:2] == (0, "")

    def curl(self, url, *options, check=True, user=None):
        """An answer of 400 and more is a failure too, whose text is there as any other's."""
        return self.host.run(["curl", "-sS", "--fail-with-body", curl_timeout(5), *options, url], check=check, user=user)


class Servers:
    """What is asked of a mesh with several servers, by default through its agent. The test that is one has hosts and agent."""

    def cluster(self, at=None):
        return (at or self.agent).ctl_json("cluster", "status")

    def roles(self, at=None):
        return {server["Name"]: server["Role"] for server in self.cluster(at)["Servers"]}

    def voters(self, count, at=None):
        """The roles, once so many vote and there is no other server."""
        def found():
            try:
                roles = self.roles(at)
            except Failed:
                return False
            return sorted(roles.values()) == sorted(["leader"] + ["voter"] * (count - 1)) and roles
        return wait_until(f"{count} servers that vote", found, 30)

    def leader(self):
        name = wait_until("a leader", lambda: next((name for name, role in self.roles().items() if role == "leader"), None), 10)
        return next(host for host in self.hosts if host.name == name)


class Capture:
    """Everything that crosses a network's bridge, until stop(); for saying what is not in it."""

    SO_RCVBUFFORCE = 33
    QUEUED_PACKETS_MAX = 20_000  # more than the receive buffer holds

    def __init__(self, network):
        self.data = bytearray()
        self.packets = 0
        there = os.open(f"/run/netns/{network.bridge}", os.O_RDONLY)
        self.ready = threading.Event()
        self.ended = threading.Event()
        self.thread = threading.Thread(target=self.listen, args=(there,), daemon=True)
        self.thread.start()
        self.ready.wait(scaled(5))

    def listen(self, namespace):
        import ctypes
        libc = ctypes.CDLL(None, use_errno=True)
        if libc.setns(namespace, 0x40000000) != 0:  # this thread only
            return
        tap = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(0x0003))
        tap.setsockopt(socket.SOL_SOCKET, self.SO_RCVBUFFORCE, 4 << 20)
        tap.settimeout(0.1)
        self.ready.set()
        while not self.ended.is_set():
            with contextlib.suppress(TimeoutError):
                self.read_packet(tap)
        tap.setblocking(False)  # on a busy machine, the last packets are still queued
        with contextlib.suppress(BlockingIOError):
            for _ in range(self.QUEUED_PACKETS_MAX):
                self.read_packet(tap)
        tap.close()
        os.close(namespace)

    def read_packet(self, tap):
        self.data += tap.recv(65535)
        self.packets += 1

    def stop(self):
        self.ended.set()
        self.thread.join(scaled(5))
        return bytes(self.data)


def open_port(host, port):
    """Whether something listens on the host's port, seen from outside."""
    return host.run(["bash", "-c", f"exec 3<>/dev/tcp/{host.address}/{port}"], check=False)[0] == 0


def end(hosts):
    """Every daemon that still runs ends as asked, the first host's last: it is often the server."""
    running = [host for host in reversed(hosts) if host.daemon and host.daemon.process.poll() is None]
    for host in running:
        status = host.daemon.stop(signal.SIGTERM, 40)
        expect(status == 0, f"{host.name} ended with {status}: {host.daemon.log_tail()}")
    return f"{len(running)} daemons end with status 0"


def run_steps(name, count, *makers, independent=False):
    """The main program of a test: makes `count` hosts, then test = make(network, programs), and runs test.steps() and end() until
    one fails, which shows the logs of test.hosts. Ends the process. With `independent`, only a failure of the first step stops the rest.
    Each further maker gets new hosts.
    """
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # nothing stays behind
    steps = Steps()
    for make in makers:
        try:
            with Network(name, count) as network:
                test = make(network, Programs(sys.argv[1]))
                for number, step in enumerate(test.steps()):
                    steps.daemons = [host.daemon for host in test.hosts if host.daemon]
                    if not steps.step(step.__name__.replace("_", " "), step) and not (independent and number):
                        break
                else:
                    steps.step("end", lambda: end(test.hosts))
        except Failed as failure:
            print(f"FAIL  {failure}")
            steps.failed += 1
    steps.finish()
