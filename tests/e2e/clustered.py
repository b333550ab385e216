"""A mesh that denies by default, for tests of applications whose clients address individual members."""

import atexit
import json
import os
import tempfile

from control_groups import Slice
from harness import expect, run, waiter
from mesh import MeshHost

SECONDS_MAX = 90  # of any wait


eventually = waiter(SECONDS_MAX)


def instance_name(service, host, instance=None):
    return ".".join(filter(None, (instance, host.name, service, "virtual.mesh")))


def resolve(host, name):
    return eventually(f"{name} resolves on {host.name}", lambda: host.dig(name))[0]


def configure(host, *services):
    host.add_service_file("services", json.dumps({"services": services}))


def expect_closed(source, destination, port):
    """The port refuses a direct connection from another host."""
    def refused():
        command = ["bash", "-c", f"exec 3<>/dev/tcp/{destination.host.address}/{port}"]
        return "refused" in source.host.run(command, check=False)[2]
    eventually(f"port {port} of {destination.name} is closed", refused)


class CapturingMesh:
    """The first host is the server. Agents run in a separate control group, which is exempt from capture."""

    def __init__(self, network, programs, steering="sk_lookup"):
        self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.server = self.hosts[0]
        self.steering = steering
        # A host's own /sys hides the machine's control groups.
        groups = tempfile.mkdtemp(prefix="clustered-groups-")
        atexit.register(os.rmdir, groups)
        run(["mount", "-t", "cgroup2", "cgroup2", groups])
        atexit.register(run, ["umount", groups])
        units = Slice(groups, "clustered").__enter__()
        atexit.register(units.__exit__)
        self.agents = units.group("agents.service")
        self.cgroup_flag = ["--cgroup-dir", groups]

    def start_daemon(self, host):
        host.start_daemon("server" if host is self.server else "agent", through=self.agents.inside([]))

    def start_host(self, host):
        if host is self.server:
            host.init("deny")
        else:
            host.join(self.server.ctl("token", "join").strip())
        host.start_steer(*self.cgroup_flag, "--mode", self.steering)
        self.start_daemon(host)
        eventually("a leader", lambda: host.ctl_json("cluster", "status")["Leader"])

    def apply(self, **entry):
        path = self.server.host.path("entry.yaml")
        with open(path, "w") as out:
            json.dump(entry, out)
        self.server.ctl("apply", "--wait", "-f", path, timeout=SECONDS_MAX)

    def capture(self, host, user):
        command = [host.programs.meshctl, "capture", "on", f"user:{user}"]
        output = host.host.run([*command, *host.steer_place, *self.cgroup_flag], SECONDS_MAX)[1]
        expect(f"user:{user}" in output, output)
