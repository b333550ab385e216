"""Runs a legacy application's clients directly, by mesh name and under capture, and compares the results.

The application runs in a unit on one host. Its address rules trust a second host, and not a third. Clients
always connect to NAME.mesh: for direct and captured connections, /etc/hosts maps that name to the host.
"""

import contextlib
import json
import os
import re
import signal
from pathlib import Path

import mesh
from control_groups import Slice
from deadlines import scaled
from family import SECONDS_MAX, Family, becomes, find, has, same
from harness import as_user, expect, run
from hosts import NETNS_ETC, Network

MARKER = "confidential"  # is in every application's payload
TRUSTED, SERVER, UNTRUSTED = "10.77.0.11", "10.77.0.12", "10.77.0.13"
# A host has a /sys of its own, without control groups.
WITH_GROUPS = ["sh", "-c", 'mount -t cgroup2 cgroup2 /sys/fs/cgroup && exec "$@"', "-"]


class Host(mesh.MeshHost):
    """Its BPF programs are attached to a slice, which has a unit for the agent and one for all clients."""

    def __init__(self, host, programs, parent):
        super().__init__(host, programs)
        self.slice = parent.group(f"{host.name}.slice")
        self.agent, self.clients = self.slice.below("meshd.service"), self.slice.below("clients.service")
        self.cgroup_flag = ["--cgroup-dir", self.slice.folder]

    def start_steer(self):
        super().start_steer(*self.cgroup_flag)

    def start_daemon(self, verb):
        super().start_daemon(verb, through=[*WITH_GROUPS, *self.agent.inside([])])

    def set_hosts_file(self, line=""):
        Path(self.host.etc, "hosts").write_text(f"127.0.0.1 localhost {os.uname().nodename}\n{line}\n")

    def capture_clients(self):
        command = [self.programs.meshctl, "capture", "on", "clients.service"]
        self.host.run([*command, *self.steer_place, *self.cgroup_flag], SECONDS_MAX)

    def denials(self):
        metrics = self.http.call("GET", "/metrics")[2].decode()
        return sum(map(int, re.findall(r'^\w+\{.*reason="DENIED_.*\} (\d+)$', metrics, re.MULTILINE)))


class Legacy(Family):
    name = None  # of the service
    package = None
    user = None  # that starts the application; None: root
    stop_signal = signal.SIGTERM
    marker = MARKER
    proposed = ["preserve_client_ip: true"]  # what adopt must find

    def serve(self):
        """Writes the configuration and returns the server's command."""
        raise NotImplementedError

    def call(self, host):
        """Runs a client on that host and returns its output."""
        raise NotImplementedError

    def cases(self):
        """Rows of a label, a function that returns a client's output, and a text in that output.

        The first is admitted by the application.
        """
        return [("the trusted host", lambda: self.call(self.trusted), self.admitted),
                ("the other host", lambda: self.call(self.untrusted), self.rejected)]

    def steps(self):
        return [self.directly, self.adopt_and_close, self.default_deny, self.by_name, self.under_capture]

    def begin(self):
        self.cleanup = contextlib.ExitStack()
        self.hosts, self.target = [], f"{self.name}.mesh"
        self.data = Path(self.folder, "data")
        self.data.mkdir()
        # Names derive from the pid, which repeats in every PID namespace.
        for folder in ("/run/netns", NETNS_ETC):
            os.makedirs(folder, exist_ok=True)
            run(["mount", "-t", "tmpfs", "tmpfs", folder], SECONDS_MAX)
        unique = os.urandom(4).hex()
        os.mkdir(self.path("groups"))
        run(["mount", "-t", "cgroup2", "cgroup2", self.path("groups")], SECONDS_MAX)
        self.cleanup.callback(run, ["umount", "--lazy", self.path("groups")], SECONDS_MAX)
        parent = self.cleanup.enter_context(Slice(self.path("groups"), f"legacy{unique}"))
        self.network = self.cleanup.enter_context(Network("legacy", 3))
        self.hosts = [Host(host, mesh.Programs(self.build), parent) for host in self.network.hosts]
        self.trusted, self.server, self.untrusted = self.hosts
        self.callers = [self.trusted, self.untrusted]
        self.trusted.be_first("deny")
        for host in self.hosts[1:]:
            host.enter(self.trusted)
        self.running += [host.daemon for host in self.hosts]
        self.bypass_mesh_names()
        self.agent_ports = self.listening_ports()
        self.unit = f"{self.name}-{unique}.service"
        group = self.server.slice.below(self.unit)
        command = ["sh", "-c", 'exec "$@" >&2', "-", *as_user(self.user), *self.serve()]
        self.running.append(self.server.host.start(group.inside(command), "application",
                                                   env=self.env, stop_signal=self.stop_signal))
        return f"{self.package} {self.version()}"

    def version(self):
        return self.package_version(self.package)

    def end(self):
        with self.cleanup:
            return mesh.end(self.hosts)

    def bypass_mesh_names(self):
        for host in self.hosts:
            host.set_hosts_file(f"{SERVER} {self.target}")

    def use_mesh_names(self):
        for host in self.callers:
            host.set_hosts_file()
            becomes("the mesh name", lambda: bool(host.dig(self.target)), True)

    def client(self, host, program, *words):
        """Returns the output, whether or not the client succeeds."""
        return self.run(*host.host.inside(host.clients.inside([find(program), *words])), status=None)

    def listening_ports(self):
        listing = self.server.host.run(["ss", "-Hltn"], SECONDS_MAX)[1]
        return {line.split()[3].rpartition(":")[2] for line in listing.splitlines()}

    def open_ports(self):
        """The application's TCP ports that accept a direct connection. A closed one may drop it silently."""
        def accepts(port):
            probe = ["timeout", f"{scaled(2):g}", "bash", "-c", f"exec 3<>/dev/tcp/{SERVER}/{port}"]
            return self.trusted.host.run(probe, SECONDS_MAX, check=False)[0] == 0
        return sorted(filter(accepts, self.listening_ports() - self.agent_ports))

    def is_served(self):
        _, call, wanted = self.cases()[0]
        return wanted in call()

    def compare(self, visible):
        """Runs every case once. visible: whether the payload must appear between the hosts."""
        becomes("the application's response", self.is_served, True)
        tap = mesh.Capture(self.network)
        try:
            for label, call, wanted in self.cases():
                output = call()
                expect(wanted in output, f"{label}: {wanted!r} was expected in {output!r}")
            becomes("captured packets", lambda: tap.packets > 0, True)
            if visible:
                becomes("the payload in the capture", lambda: self.marker.encode() in tap.data, True)
        finally:
            packets = tap.stop()
        same(self.marker.encode() in packets, visible)
        return f"{len(self.cases())} clients; {tap.packets} packets {'show' if visible else 'hide'} the data"

    def directly(self):
        return self.compare(visible=True)

    def adopt(self):
        command = [*WITH_GROUPS, self.server.programs.meshctl, "adopt", self.unit, "--name", self.name]
        self.server.host.run([*command, "--for", "1s", "--apply", "--yes", "--address", self.server.socket,
                              *self.server.place], SECONDS_MAX)
        definition = Path(self.server.conf_dir, f"{self.name}.yaml")
        has(definition.read_text(), *self.proposed)
        return definition

    def adopt_and_close(self):
        """The onboarding guide's only manual edit is `exposure`."""
        definition = self.adopt()
        text = definition.read_text()
        definition.write_text(text.replace("    process:", "    exposure: mesh\n    process:"))
        self.server.ctl("reload", timeout=SECONDS_MAX)
        becomes("direct connections are served", self.is_served, False)
        becomes("open ports", self.open_ports, [])
        becomes("doctor's complaints", self.complaints, [])
        return " ".join(re.findall(r"^    (\w+):", text, re.MULTILINE))

    def complaints(self):
        report = json.loads(self.server.ctl("doctor", "--json", check=False, timeout=SECONDS_MAX))
        return [row["What"] for row in report["Findings"]
                if row["Level"] in ("warning", "error") and row["Where"].split(":")[0] == self.name]

    def default_deny(self):
        def denied():
            expect(not self.is_served(), "a client was served without an intention")
            return self.trusted.denials() + self.server.denials() > 0
        self.use_mesh_names()
        healthy = f"/v1/health/service/{self.name}?passing"
        for host in self.callers:
            becomes("a healthy instance", lambda: len(host.http.json(healthy)), 1)
        becomes("a counted denial", denied, True)
        return "the trusted host is denied until it has an intention"

    def by_name(self):
        sources = [{"name": f"node/{host.name}", "action": "allow"} for host in self.callers]
        entry = {"kind": "service-intentions", "name": self.name, "sources": sources}
        self.trusted.ctl("apply", "--wait", "-f", self.write("intentions.yaml", entry), timeout=SECONDS_MAX)
        return self.compare(visible=False)

    def under_capture(self):
        self.bypass_mesh_names()
        expect(not self.is_served(), "the port is open")
        for host in reversed(self.callers):  # compare() waits for the first
            host.capture_clients()
        return self.compare(visible=False)
