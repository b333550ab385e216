"""Two peered sites of real daemons, and the service manager that keeps them running.

In each site, hosts a and b are agents and the rest are servers. Host b calls the services of both sites.
"""

import contextlib
import itertools
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import time
import uuid
from http.client import HTTPException
from pathlib import Path

from deadlines import Fixed
from harness import Failed, run, wait_until
from hosts import Network
from manager import Manager
from mesh import MeshHost
from model import Finding, Ledger, Outcome, Timeline, verdicts
from plans import SITES
from processes import run_process
from sites import GATEWAY_PORT, ROUTER, Wan, on_router, peer

WEB_USER = 4001
# name: (host, port, protocol). With one instance each, it is clear which host decided on a call.
SERVICES = {"api": ("a", 8080, "http"), "db": ("a", 5432, "tcp"), "admin": ("b", 8081, "http"),
            "vault": ("c", 8200, "tcp")}
# A database on two hosts. Its check passes only on the primary.
STORE, STORE_PORT, STORE_HOSTS = "store", 6379, ("a", "c")
STORE_CHECK = {"http": f"http://127.0.0.1:{STORE_PORT}/", "interval": "3s", "flap": {"off": True}}
# `ip netns exec` has given the command a mount namespace of its own.
WITH_BOOT_ID = ["sh", "-c", 'mount --bind "$0" /proc/sys/kernel/random/boot_id && exec "$@"']
DATA_SIZE = "2g"
SETUP_SECONDS = 180
ABORT = re.compile(r"^.*(fatal: .*CHECK.*|(?:ERROR: \w+|WARNING: Thread)Sanitizer.*|runtime error: .*)$",
                   re.MULTILINE)
SUCCESSOR_ABORT = re.compile(r"it was (killed by signal (?!9\b|15\b)\d+)")
USAGE_ERROR = re.compile(r"unknown command|has no (subcommand|flag)|does not take the argument")
NOT_RESTARTED = (2, 4)  # RestartPreventExitStatus of the units


class Unavailable(Exception):
    """A read failed, which is normal during trouble."""


class Node(MeshHost):
    """A host whose daemon may be down, and whose data directory is a tmpfs."""

    def __init__(self, site, host, programs):
        super().__init__(host, programs)
        self.site, self.role = site, host.name[-1]
        self.verb = "agent" if self.role in "ab" else "server"
        self.troubles = {}  # name: function that ends it
        self.joined = False
        self.was_killed = False
        self.restart_due = False  # The units have Restart=on-failure.
        self.known_pids = set()
        self.next_start = 0.0
        self.generated = []  # names of the services that the last acknowledged reload added
        self.registrations = Ledger()
        self.image = None  # of the data directory, see machines.py
        self.ports = {}  # of the applications, as backends.py takes them
        self.applications = None
        self.public_port = None  # that the site's router forwards to this host's gateway
        self.boot_file = Path(host.path("boot_id"))
        self.boot_file.write_text(f"{uuid.uuid4()}\n")
        self.log_path = Path(host.path(f"meshd-{self.verb}.log"))
        self.log_path.touch()
        self.log = self.log_path.open(errors="replace")
        run(["mount", "-t", "tmpfs", "-o", f"size={DATA_SIZE},mode=0750", "data", host.path("data")])
        self.clock_file = Path(host.path("clock"))
        self.clock_file.write_bytes(bytes(8))
        self.manager = Manager(self)
        self.clock = {"LD_PRELOAD": site.world.clock_shim, "MESH_CLOCK_FILE": str(self.clock_file)}
        self.environment.update(self.clock)

    def pids(self):
        """The daemon and its draining predecessors. /proc lists only this run's processes."""
        found = set()
        for name in filter(str.isdigit, os.listdir("/proc")):
            with contextlib.suppress(OSError):
                if self.config.encode() in Path("/proc", name, "cmdline").read_bytes():
                    found.add(int(name))
        self.known_pids |= found
        return found

    def send_signal(self, number):
        for pid in self.pids() | self.known_pids:  # a process has no command line during exec
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)

    def end_daemon(self, number=signal.SIGKILL):
        self.was_killed |= number == signal.SIGKILL
        self.restart_due = True
        self.send_signal(number)
        self.troubles.pop("paused", None)
        self.send_signal(signal.SIGCONT)
        deadline = time.monotonic() + 60  # TimeoutStopSec
        while self.pids():
            if time.monotonic() > deadline:
                return self.end_daemon()
            time.sleep(0.02)
        # The command line of a process disappears before its sockets and locks are released.
        for pid in self.known_pids.copy():
            with contextlib.suppress(ChildProcessError):
                self.site.world.ended(pid, os.waitpid(pid, 0)[1], expected=True)
        self.known_pids.clear()

    def launch(self):
        """Starts the daemon with the descriptors that its predecessor left with the service manager."""
        with self.manager.passing() as (through, kept):
            command = [*WITH_BOOT_ID, str(self.boot_file), self.programs.meshd, self.verb, *self.place]
            self.daemon = self.host.start([*through, *command], f"meshd-{self.verb}", env=self.environment,
                                          pass_fds=kept)
        self.daemon.allow_exit(-signal.SIGKILL, -signal.SIGTERM)  # send_signal() goes by PID
        self.known_pids.add(self.daemon.pid)
        self.restart_due = False
        self.next_start = time.monotonic() + 1

    def await_api(self, seconds=15):
        """A daemon in trouble may never respond. Recovery is checked later."""
        def responds():
            self.site.world.supervise()
            return not self.usable or self.request("GET", "/v1/agent/self", timeout=1)[0] == 200
        with contextlib.suppress(Failed):
            wait_until("the API", responds, Fixed(seconds), 0.1)

    def power_off(self, number):
        """Also loses the run directory, and the sockets that the service manager holds."""
        self.end_daemon(number)
        for program in filter(None, (self.steer, self.applications)):
            program.stop(signal.SIGKILL)
        self.manager.catch_up()
        self.manager.drop()
        self.empty("run", keep=[os.path.basename(self.manager.path)])

    def boot(self):
        """The service manager starts the daemon afterwards."""
        self.boot_file.write_text(f"{uuid.uuid4()}\n")
        if self.ports:
            words = [Path(__file__).with_name("backends.py"), self.site.name, json.dumps(self.ports)]
            self.applications = self.host.start([sys.executable, "-S", *words, self.host.path("primary")],
                                                "backends")
        self.start_steer()

    def erase(self):
        """The host loses its disk, and with it all its troubles."""
        self.joined = False
        self.end_daemon()
        self.heal()
        self.manager.drop()
        self.empty("data")
        self.registrations, self.image = Ledger(), None

    def empty(self, folder, keep=()):
        for path in Path(self.host.path(folder)).iterdir():
            if path.name not in keep:
                shutil.rmtree(path) if path.is_dir() else path.unlink()

    def heal(self):
        while self.troubles:
            self.troubles.popitem()[1]()

    @property
    def usable(self):
        return self.joined and not {"down", "paused"} & set(self.troubles)

    @property
    def timelines(self):
        """Of the calls that this host decides on."""
        return [timeline for (_, service), timeline in self.site.timelines.items()
                if SERVICES[service][0] == self.role]

    def request(self, method, path, body=None, timeout=None):
        """Returns the status and body. The status is 0 if there was no response."""
        timeout = Fixed(timeout or self.site.timeout)  # it is expected to expire during trouble
        try:
            status, _, content = self.http.call(method, path, body, timeout=timeout)
            return status, content
        except (OSError, HTTPException) as error:
            return 0, repr(error).encode()

    def read(self, path, absent=None, timeout=None):
        status, body = self.request("GET", path, timeout=timeout)
        if status == 404 and absent is not None:
            return absent
        if status != 200:
            raise Unavailable(f"GET {path} on {self.name}: {status} {body[:200].decode(errors='replace')}")
        return json.loads(body)

    def write(self, method, path, body=None, timeout=None):
        status, response = self.request(method, path, body, timeout)
        if status == 200 and response.strip() != b"false":
            return Outcome.ACKNOWLEDGED
        self.site.world.last_error = f"{status} {response[:200].decode(errors='replace')}"
        return Outcome.REJECTED if 200 <= status < 500 else Outcome.UNKNOWN

    def command(self, *words, timeout=None):
        """Runs meshctl under this host's clock. Returns the outcome and the standard output."""
        timeout = timeout or self.site.timeout
        command = [self.programs.meshctl, *map(str, words), "--address", self.socket,
                   "--timeout", f"{timeout}s"]
        try:
            done = run_process(self.host.inside(command), env={**os.environ, **self.clock}, text=True,
                               capture_output=True, stdin=subprocess.DEVNULL, timeout=3 * timeout + 30)
        except subprocess.TimeoutExpired:
            self.site.world.last_error = "meshctl did not exit"
            return Outcome.UNKNOWN, ""
        if done.returncode < 0:
            raise Finding("abort (meshctl)", f"meshctl {words[0]} on {self.name}: {done.stderr[-2000:]}")
        if done.returncode == 0:
            return Outcome.ACKNOWLEDGED, done.stdout
        # Only `restart` shows that a successor aborted before it took over: it has another parent and log.
        if found := ABORT.search(done.stderr) or SUCCESSOR_ABORT.search(done.stderr):
            raise abort_finding(self, found)
        if done.returncode == 2 and USAGE_ERROR.search(done.stderr):
            raise Failed(done.stderr.strip())
        self.site.world.last_error = f"exit {done.returncode} {' '.join(done.stderr.split())[:200]}"
        return Outcome.REJECTED if done.returncode in (2, 3, 4) else Outcome.UNKNOWN, done.stdout

    def new_log_lines(self):
        text = self.log.read()
        if found := ABORT.search(text):
            raise abort_finding(self, found)
        return text


def abort_finding(node, found):
    cause = re.sub(r"0x[0-9a-f]+", "", found[1])
    return Finding(f"abort ({cause[:120].strip()})", f"{node.name}: {found[0]}")


class Site:
    def __init__(self, world, network, programs):
        self.world, self.network, self.name = world, network, network.name
        self.nodes = [Node(self, host, programs) for host in network.hosts]
        self.agents, self.servers = self.nodes[:2], self.nodes[2:]
        self.peer_name = next(name for name in SITES if name != self.name)
        self.ledger = Ledger()
        self.replication = Ledger()  # separate, because restoring a snapshot does not rewind it
        self.sources = ("web", f"peer/{self.peer_name}/web")
        self.timelines = {(source, service): Timeline() for source in self.sources for service in SERVICES}
        self.changes = []  # (index in the history, delta), for undo
        self.saved = {}  # "snapshot" or "backup": the ledger at that time
        self.primary = None  # of the store
        self.was_reverted = False  # its only server
        self.rotated_ca = self.outlived_leaves = False  # the latter by a server's wrong clock
        self.free_addresses = itertools.cycle(f"10.77.0.{number}" for number in range(50, 250))

    @property
    def other(self):
        return self.world.sites[self.peer_name]

    @property
    def replica(self):
        return next(node for node in map(self.node, STORE_HOSTS) if node is not self.primary)

    @property
    def timeout(self):
        """Seconds that the operator waits for a response."""
        return 4 if any(node.troubles for node in self.nodes) else 30

    def node(self, role):
        if role == "leader":
            return self.leader()
        if role == "follower":
            leader = self.leader()
            return next((server for server in self.servers if server is not leader), leader)
        return next(node for node in self.nodes if node.role == role)

    def leader(self):
        """Without a known leader, a server that is running, if there is one."""
        running = [server for server in self.servers if server.usable] or self.servers
        for server in running if len(running) > 1 else ():
            with contextlib.suppress(Unavailable):
                if server.read("/v1/status/leader", timeout=1).startswith(f"{server.host.address}:"):
                    return server
        return running[0]

    def server(self):
        """Where the operator logs in."""
        server = self.leader()
        if not server.usable:
            raise Unavailable(f"no server of {self.name} is running")
        return server

    def policy_changed(self):
        for (source, service), timeline in self.timelines.items():
            timeline.extend(verdicts(self.ledger.possible, source, service))

    def rewind(self, saved):
        """The servers' state is again what it was when this ledger was saved."""
        self.ledger.rewind(saved, Outcome.ACKNOWLEDGED)
        self.replication.resolve({})  # unchecked until the next change
        self.changes.clear()  # The history's indexes may be used again.

    def discard_copies(self, nodes):
        """Discards the backup, and these hosts' images."""
        self.saved.pop("backup", None)
        for node in nodes:
            node.image = None

    def discard_copies_if_root_expires(self):
        """As documented, hosts would have to join again after restoring a root that they have retired."""
        if self.rotated_ca and self.outlived_leaves:
            self.discard_copies(self.nodes)

    def promote(self, node):
        self.primary = node
        Path(self.replica.host.path("primary")).unlink(missing_ok=True)
        Path(node.host.path("primary")).touch()

    def publish_addresses(self):
        """Updates the names in `join`. The files are mounted, so they must be changed in place."""
        names = "".join(f"{server.host.address} {server.name}.test\n" for server in self.servers)
        for node in self.nodes:
            Path(node.host.etc, "hosts").write_text(f"127.0.0.1 localhost\n{names}")

    def renumber(self, node):
        """Replaces the host's address. The site's names and its router follow."""
        address = node.host.address = next(self.free_addresses)
        for command in ("-4 addr flush dev eth0", f"addr add {address}/24 dev eth0",
                        "route replace default dev eth0", f"route replace 203.0.113.0/24 via {ROUTER}"):
            self.network.ip("-n", node.host.namespace, *command.split())
        if node.public_port:
            on_router(self.network, "nft", f'insert rule ip wan inbound iifname "wan" tcp dport '
                      f"{node.public_port} dnat to {address}:{GATEWAY_PORT}")
        self.publish_addresses()

    def configure(self, node, gateway):
        join = json.dumps([f"{server.name}.test" for server in self.servers])
        config = Path(node.config)
        config.write_text(re.sub(r"(?m)^bind:.*", f"join: {join}", config.read_text()))
        own = {name: place for name, place in SERVICES.items() if place[0] == node.role}
        services = [{"name": name, "port": port, "protocol": protocol}
                    for name, (_, port, protocol) in own.items()]
        node.ports = {name: (port, protocol) for name, (_, port, protocol) in own.items()}
        if node.role == "b":
            services.append({"name": "web", "port": 7000, "process": {"user": str(WEB_USER)}})
            node.ports["web"] = (7000, "tcp")
        if node.role in STORE_HOSTS:
            services.append({"name": STORE, "port": STORE_PORT, "protocol": "tcp", "check": STORE_CHECK})
            node.ports[STORE] = (STORE_PORT, "role")
        peering = {"peering": {"gateway": True}} if gateway and node.role == "b" else {}
        node.add_service_file("base", json.dumps({"services": services, **peering}))
        node.boot()

    def join(self, node):
        """Returns whether the host is now a member."""
        flags = ["--server"] if node.verb == "server" else []
        outcome, token = self.server().command("token", "join", *flags)
        if outcome is Outcome.ACKNOWLEDGED:
            path = Path(node.host.path("token"))
            path.write_text(token)
            outcome, _ = node.command("join", "--no-start", "--token-file", path, *node.place)
        if outcome is Outcome.ACKNOWLEDGED:
            node.joined = True
            node.launch()
        return node.joined

    def start(self, gateway):
        self.publish_addresses()
        self.promote(self.node(STORE_HOSTS[0]))
        for node in self.nodes:
            self.configure(node, gateway)
        first = self.servers[0]
        first.init("deny")
        first.joined = True
        first.launch()

    def admit(self, nodes):
        first = self.servers[0]
        first.await_api(SETUP_SECONDS)
        first.ctl("wait", "--timeout", f"{SETUP_SECONDS}s", timeout=SETUP_SECONDS + 10)
        for node in nodes:
            if not self.join(node):
                raise Failed(f"{node.name} did not join: {self.world.last_error}")


class World:
    def __init__(self, folder, programs, patience):
        self.folder, self.programs, self.patience = Path(folder), programs, patience
        self.clock_shim = str(self.folder / "late_clock.so")
        self.sites = {}
        self.unfinished = {}  # name: function that continues an operator's procedure; True when done
        self.last_error = ""
        self.had_wrong_clock = False
        self.addresses = {}  # what the clients' resolvers last returned

    @property
    def nodes(self):
        return [node for site in self.sites.values() for node in site.nodes]

    def node(self, name):
        site, _, role = name.partition("-")
        return self.sites[site].node(role)

    def start(self, east_servers, west_servers, gateway, partial):
        """Nothing is torn down afterwards: all of it ends with the namespaces of this process."""
        source = Path(__file__).parents[1] / "e2e" / "late_clock.c"
        run(["gcc", "-shared", "-fPIC", "-O1", "-o", self.clock_shim, str(source)], SETUP_SECONDS)
        for name, servers in zip(SITES, (east_servers, west_servers)):
            self.sites[name] = Site(self, Network(name, 2 + servers).__enter__(), self.programs)
        east, west = self.sites.values()
        wan = Wan(east.network, west.network, emulated=False).__enter__()
        for site in (east, west):
            site.start(gateway == site.name)
        for site in (east, west):
            site.admit(site.agents)
            if partial in (site.name, "both"):
                site.servers[0].use_subscriptions()
        gateways = [east.node("b")] * (gateway == "east") + east.servers
        addresses = [wan.forward(node.host) for node in gateways]
        for node, address in zip(gateways, addresses):
            node.public_port = address.rpartition(":")[2]
        peer(east.servers[0], west.servers[0], addresses)

    def scan_logs(self):
        for node in self.nodes:
            node.new_log_lines()

    def ended(self, pid, status, expected=False):
        node = next((node for node in self.nodes if pid in node.known_pids or pid == node.steer.pid), None)
        code = os.waitstatus_to_exitcode(status)
        if node:
            node.known_pids.discard(pid)
            node.restart_due |= code != 0
            node.new_log_lines()
        if code < 0 and -code not in (signal.SIGKILL, signal.SIGTERM, signal.SIGUSR2):
            self.scan_logs()
            raise Finding(f"abort ({signal.Signals(-code).name})", node.name if node else f"process {pid}")
        if not node or code <= 0 or expected:
            return
        # A process may fail for lack of a resource, as long as it starts again afterwards.
        if code in NOT_RESTARTED or not {"disk", "descriptors"} & set(node.troubles):
            last = node.log_path.read_text(errors="replace").splitlines()[-1:]
            raise Finding(f"exit (status {code})", f"{node.name}: {''.join(last)}")

    def supervise(self):
        """Does what systemd does. This process is PID 1, so it also inherits the daemons' successors."""
        for node in self.nodes:
            node.pids()  # records them for ended()
        while (ended := os.waitpid(-1, os.WNOHANG))[0]:
            self.ended(*ended)
        for node in self.nodes:
            # A daemon reaps some processes itself, such as a successor that failed.
            node.known_pids = {pid for pid in node.known_pids if Path("/proc", str(pid)).exists()}
            if node.usable and not node.known_pids and not node.pids() and time.monotonic() > node.next_start:
                if not node.restart_due:
                    raise Finding("exit (status 0)", f"{node.name} exited, and systemd would not restart it")
                node.launch()

    def finish_procedures(self):
        for name, resume in list(self.unfinished.items()):
            with contextlib.suppress(Unavailable):
                if resume():
                    del self.unfinished[name]
