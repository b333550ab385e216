"""Three hosts in a mesh that denies by default, with the applications and callers of the chosen kinds.

`front` has callers, and `back` has the applications. `server` has a caller too, and a second instance of each
application, which is normally drained so that failover hides no loss.
A fourth host is a person's workstation.
"""

import collections
import json
import os
import re
import shutil
import signal
import time
import uuid
from pathlib import Path

from combinations.judge import REFUSED, Judge
from combinations.kinds import APPLICATION_USER, CALLERS
from combinations.person import Person
from combinations.wire import Wire
from combinations.workloads import Workloads
from deadlines import scaled
from harness import Failed, expect, waiter
from lifecycle import LifecycleHost
from manager import Manager

eventually = waiter(55, tolerate=(Failed, OSError))
SETTINGS = "silence_timeout: 15s\nlimits: {proxy_threads: 2}\n"
# So few that the destination reuses ports within seconds, as a busy host does.
EPHEMERAL_PORTS = "40000 44000"
# A cgroup namespace gives the agent the same root as the helper's --cgroup-dir.
BOOTED = ["unshare", "--cgroup", "sh", "-c", 'mount -t cgroup2 none /sys/fs/cgroup && '
          'mount --bind "$0" /proc/sys/kernel/random/boot_id && exec "$@"']
SERIES = re.compile(r'^meshd_proxy_(calls|closed|udp_dropped)_total\{(.*)\} (\S+)$', re.MULTILINE)
NO_LOSS = {"succeeded", "CONNECTED"}


class Node(LifecycleHost, Workloads):
    def __init__(self, lab, role, host, programs):
        self.lab, self.role = lab, role
        self.verb = "server" if role == "server" else "agent"
        self.callers = [caller for caller in CALLERS.values() if caller.host == role and not caller.is_remote]
        self.has_applications = role != "front"
        self.workloads = []
        self.baseline = None  # of losses(); None if the daemon has restarted since
        self.sockets = host.path("sockets")
        os.mkdir(self.sockets)
        os.chown(self.sockets, APPLICATION_USER, -1)
        super().__init__(host, programs)
        self.write("boot_id", f"{uuid.uuid4()}\n")
        self.manager = Manager(self)
        self.add_service_file("settings", SETTINGS)
        self.define()

    def define(self, **more):
        kinds = self.lab.kinds
        upstreams = [{"name": kind.service, "bind": kind.upstream_path(self.sockets),
                      "socket": {"mode": "0666"}} for kind in kinds if kind.dials == "upstream"]
        services = [{"name": caller.name, "process": {"user": str(caller.user)},
                     "upstreams": upstreams if caller.is_allowed else []}
                    for caller in self.callers if caller.is_in_mesh]
        services += [kind.definition(self.sockets) for kind in kinds if self.has_applications]
        self.add_service_file("services", json.dumps({"services": [one | more for one in services]}))

    def start_steer(self):
        super().start_steer("--cgroup-dir", self.lab.cgroup, "--state-dir", self.host.path("steer"))
        self.steer.read_ready_line()

    def start_daemon(self, verb, through=(), **how):
        self.baseline = None
        super().start_daemon(verb, [*BOOTED, self.host.path("boot_id"), *through], **how)

    def capture(self):
        for caller in self.callers:
            if caller.is_in_mesh:
                self.host.run([self.programs.meshctl, "capture", "on", f"user:{caller.user}",
                               *self.steer_place, "--cgroup-dir", self.lab.cgroup])

    def start_applications(self):
        for user in {kind.user for kind in self.lab.kinds if self.has_applications}:
            kinds = [kind for kind in self.lab.kinds if kind.user == user]
            self.start_workload("application", self.role, user, kinds)

    def power_off(self):
        """Leaves only the disk. The kernel resets the connections before the link goes down."""
        self.daemon.stop(signal.SIGKILL)
        self.manager.catch_up()
        self.manager.drop()
        self.stop_workloads()
        self.steer.stop(signal.SIGKILL)
        self.lab.network.partition(self.host, True)
        self.host.run(["find", self.host.path("bpf"), "-mindepth", "1", "-not", "-name", "*.debug",
                       "-delete"])
        self.host.run(["nft", "flush", "ruleset"])
        for path in Path(self.host.path("run")).iterdir():
            if str(path) != self.manager.path:
                shutil.rmtree(path) if path.is_dir() else path.unlink()

    def power_on(self):
        """In the order of the units: the helper, the network, and then everything else."""
        self.write("boot_id", f"{uuid.uuid4()}\n")
        self.start_steer()
        self.lab.network.partition(self.host, False)
        self.start_applications()
        self.start_callers()
        self.start(self.verb)

    def metrics(self):
        status, _, body = self.http.call("GET", "/metrics")
        expect(status == 200, f"{self.role}'s metrics have the status {status}")
        return body.decode()

    def losses(self):
        """The counted losses, by metric, direction, caller and service."""
        counts = collections.Counter()
        for metric, text, value in SERIES.findall(self.metrics()):
            labels = dict(re.findall(r'(\w+)="([^"]*)"', text))
            outcome = labels.get("result") or labels["reason"]
            if outcome not in NO_LOSS and (metric, outcome) != ("closed", "RESET_BY_SOURCE"):
                counts[metric, labels["direction"], labels["source"], labels["destination"]] += float(value)
        status = self.host.run([self.programs.meshctl, "capture", "status", "--json", *self.steer_place,
                                "--cgroup-dir", self.lab.cgroup])[1]
        counts[REFUSED] = json.loads(status)["RefusedTotal"]
        return counts


class Lab:
    def __init__(self, network, programs, cgroup, kinds):
        self.network, self.cgroup, self.kinds = network, cgroup, kinds
        self.address_file = os.path.join(network.folder, "address")
        journal_path = os.path.join(network.folder, "journal")
        self.journal = os.open(journal_path, os.O_WRONLY | os.O_APPEND | os.O_CREAT)
        self.nodes = {role: Node(self, role, host, programs)
                      for role, host in zip(("server", "front", "back"), network.hosts)}
        self.hosts = self.server, self.front, self.back = list(self.nodes.values())
        self.person = Person(self, network.hosts[3], programs)
        self.with_workloads = [*self.hosts, self.person]
        self.judge = Judge(self, journal_path, Wire(network))
        self.drains = {}

    def start(self):
        self.back.host.run(["sh", "-c", f"echo {EPHEMERAL_PORTS} >/proc/sys/net/ipv4/ip_local_port_range"])
        self.server.init("deny")
        self.server.start("server")
        token = self.server.token("--uses", "2")
        for node in (self.front, self.back):
            node.join(token)
            node.start_daemon("agent")
        self.front.wait()
        self.person.sign_in()
        for caller in CALLERS.values():
            if caller.is_allowed:
                self.server.ctl("intentions", "allow", caller.name, "*")
        for node in self.hosts:
            node.wait()
            node.capture()
            node.start_applications()
        self.drain(self.server)
        self.announce_address()
        for one in self.with_workloads:
            one.start_callers()

    def announce_address(self):
        """Reconfigures the callers that have the address of `back` or `front` written down."""
        self.person.forward()
        Path(self.address_file + ".new").write_text(self.back.host.address)
        os.replace(self.address_file + ".new", self.address_file)

    def await_rollout(self):
        """An agent reports a change when it hands it to its workers, which apply it a moment later."""
        self.server.ctl("rollout", "--wait")
        time.sleep(scaled(0.2))

    def await_health(self, node, is_healthy):
        name = f"{self.kinds[-1].service}.service.mesh"
        for observer in (self.server, self.front):
            eventually(f"{observer.role} sees the health of {node.role}",
                       lambda: (found := observer.dig(name)) and (node.host.address in found) == is_healthy)
        self.await_rollout()

    def drain(self, node):
        def is_balanced(call, role):
            """A drain moves neither a connection nor a caller that addresses one instance."""
            stays = call.kind.is_pinned or call.kind.range or call.held_since(node) < bar.since
            return role == node.role and not stays
        self.server.ctl("drain", "--node", node.name, "--no-wait", "--yes")
        self.await_health(node, False)
        bar = self.drains[node] = self.judge.bar("a drained instance", is_balanced)

    def undrain(self, node):
        self.drains.pop(node).lift()
        self.server.ctl("undrain", "--node", node.name)
        self.await_health(node, True)
