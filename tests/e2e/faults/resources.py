"""Applications that reach the limits of their cgroups, with version 2 or on a hybrid host."""

import contextlib
import json
import os
import signal
import time
from pathlib import Path

from control_groups import Slice, cgroup_root
from faults.lab import PATIENCE, case, printed
from harness import Daemon, expect, wait_until

CGROUPS = "/sys/fs/cgroup"
SLOW_PATIENCE = 150  # seconds

# Each request takes 20 ms of CPU time. /leak allocates memory until the process is killed.
APPLICATION = """
import http.server, sys, time
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        leaked = [b"x" * 2**20 for _ in range(200 if self.path == "/leak" else 0)]
        end = time.thread_time() + 0.02
        while time.thread_time() < end:
            pass
        self.send_response(200)
        self.end_headers()
http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
"""


def show_cgroups(lab):
    """Restarts the agent with the real /sys/fs/cgroup, which `ip netns exec` hides."""
    host, inside = lab.b.host, lab.b.host.inside
    kept = host.path("cgroups")
    os.makedirs(kept, exist_ok=True)

    def bind(source, target):
        return ["sh", "-c", f'mount --rbind {source} {target} && exec "$@"', "sh"]
    lab.b.daemon.stop(signal.SIGTERM, PATIENCE)
    host.inside = lambda command, user=None: ["unshare", "--mount", *bind(CGROUPS, kept),
                                              *inside([*bind(kept, CGROUPS), *command], user)]
    lab.b.start_daemon(lab.b.verb)
    host.inside = inside


class Unit:
    """Runs the application as systemd would, in new cgroups each time. It is registered with only a port."""

    def __init__(self, lab, cleanup, name, port):
        self.lab, self.name, self.port = lab, name, port
        self.hybrid = cgroup_root() != CGROUPS
        roots = [cgroup_root(), f"{CGROUPS}/cpu", f"{CGROUPS}/memory"] if self.hybrid else [CGROUPS]
        self.slices = [cleanup.enter_context(Slice(root, name)) for root in roots]
        if not self.hybrid:
            Path(self.slices[0].folder, "cgroup.subtree_control").write_text("+cpu +memory")
        self.start()
        cleanup.callback(self.stop)
        lab.b.http.put("/v1/agent/service/register", {"Name": name, "Port": port, "Protocol": "http"})
        cleanup.callback(lab.b.http.put, f"/v1/agent/service/deregister/{name}", None)
        lab.allow(name)

    def start(self):
        self.groups = [one.group(f"{self.name}.service") for one in self.slices]
        self.limit_memory(48)
        command = self.lab.b.host.inside(["python3", "-c", APPLICATION, str(self.port)])
        for group in self.groups:
            command = group.inside(command)
        self.program = Daemon(command, self.lab.b.host.path(f"{self.name}.log"), None)
        wait_until("a listener", lambda: self.lab.b.host.run(["ss", "-Hltn", f"sport = {self.port}"])[1],
                   PATIENCE, 0.1)

    def stop(self):
        self.program.process.kill()
        self.program.process.wait()
        for group in self.groups:
            group.remove()

    def limit_memory(self, mebibytes):
        folder = Path(self.groups[-1].folder)
        (folder / ("memory.limit_in_bytes" if self.hybrid else "memory.max")).write_text(f"{mebibytes}M")
        with contextlib.suppress(OSError):  # without swap accounting
            (folder / ("memory.swappiness" if self.hybrid else "memory.swap.max")).write_text("0")

    def limit_cpu(self, microseconds):
        group, name = (self.groups[1], "cpu.cfs_quota_us") if self.hybrid else (self.groups[0], "cpu.max")
        Path(group.folder, name).write_text(str(microseconds))


@case("resources")
def application_killed_for_lack_of_memory(lab):
    show_cgroups(lab)
    with contextlib.ExitStack() as cleanup:
        unit = Unit(lab, cleanup, "leaky", 8090)

        def crash_and_check():
            lab.b.curl("http://127.0.0.1:8090/leak", check=False)
            expect(unit.program.process.wait(PATIENCE) == -signal.SIGKILL, "the application was not killed")
            unit.stop()
            unit.start()
            return any(finding["Check"] == "memory" for finding in lab.problems(lab.b))
        wait_until("a finding about the crash loop", crash_and_check, SLOW_PATIENCE, 7)
        fix = lab.doctor(lab.b, "memory", "leaky: the kernel killed .* for lack of memory.*limit is 48 MiB")
        unit.limit_memory(*printed(r"'systemctl set-property leaky.service MemoryMax=(\d+)M'", fix))
        lab.expect_healthy()


@case("resources")
def application_throttled_by_its_cpu_quota(lab):
    show_cgroups(lab)
    with contextlib.ExitStack() as cleanup:
        unit = Unit(lab, cleanup, "busy", 8091)
        lab.expect_response("http://busy.mesh:8091/", "status=200")
        done = Path(lab.a.host.path("done"))
        calls = 'until [ -e "$0" ]; do curl -so /dev/null -m 30 http://busy.mesh:8091/; sleep 0.2; done'
        clients = [lab.a.host.start(["sh", "-c", calls, done], f"client-{number}") for number in range(2)]
        time.sleep(140)  # the agent and the leader need a healthy past
        unit.limit_cpu(2000)

        def throttled():
            problems = json.loads(lab.meshctl(lab.a, "problems", "--json")[1])["Problems"]
            return [problem for problem in problems
                    if problem["Service"] == "busy" and problem.get("Resource") == "cpu-quota"]
        lab.diagnosis = wait_until("a problem that names the quota", throttled, SLOW_PATIENCE, 2)[0]["Cause"]
        unit.limit_cpu(1_000_000)
        done.touch()
        for client in clients:  # doctor would report a call that the application's exit cuts short
            client.process.wait(PATIENCE)
