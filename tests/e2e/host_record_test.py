#!/usr/bin/env python3
"""host_record_test.py BUILD [nftables]

Agents apply a service's protection to their ports, and record the connections that bypass the mesh.
"""

import json
import shutil
import signal
import sys
from pathlib import Path

from control_groups import Group, own_group
from exposure_test import DIAL
from harness import PYTHON, Failed, as_user, expect, waiter
from manager import Manager
from mesh import MeshHost, run_steps

eventually = waiter(60, tolerate=(Failed,))
NFTABLES = sys.argv[2:] == ["nftables"]
DB, ADMIN, OTHER, APP, METRICS, CONSOLE = 5432, 5433, 5434, 9100, 9101, 9102
APP_USER, JOBS_USER, LOCAL_USER = 4421, 4422, 4423
# nftables cannot match a unit below a --cgroup-dir that is not the real root.
CAPTURED = f"user:{JOBS_USER}" if NFTABLES else "jobs.service"
REFUSED = "Connection refused"

# Greets each client, and leaves it to close the connection.
GREETER = """
import contextlib, socket, sys, threading
def greet(client):
    with client, contextlib.suppress(OSError):
        client.sendall(b"hello")
        client.recv(1)
def serve(listener):
    while True:
        threading.Thread(target=greet, args=(listener.accept()[0],)).start()
for port in sys.argv[2:]:
    threading.Thread(target=serve, args=(socket.create_server((sys.argv[1], int(port))),)).start()
print("ready", flush=True)
"""
HOLDER = """
import signal, socket, sys
held = socket.create_connection((sys.argv[1], int(sys.argv[2])))
assert held.recv(5) == b"hello"
print("ready", flush=True)
signal.pause()
"""
# Dials until the file exists, and then prints how often it was admitted.
PROBER = """
import os, socket, sys, time
admitted = 0
print("ready", flush=True)
for _ in range(60000):
    if os.path.exists(sys.argv[3]):
        break
    with socket.socket() as one:
        admitted += one.connect_ex((sys.argv[1], int(sys.argv[2]))) == 0
    time.sleep(0.002)
with open(sys.argv[3] + ".result", "w") as out:
    out.write(f"{admitted}\\n")
"""


class HostRecord:
    def __init__(self, network, programs, cgroup):
        self.cgroup = cgroup
        self.hosts = self.caller, self.db = [MeshHost(host, programs) for host in network.hosts]
        self.units = Group(f"{cgroup}/system.slice")
        self.jobs = self.units.below("jobs.service")
        self.flags = ["--cgroup-dir", cgroup]
        self.holder = None

    def steps(self):
        return [self.start, self.open_service_in_a_closed_range, self.older_connection, self.exited_job,
                self.adoption_and_capture, self.restarted_caller, self.caller_on_the_same_host,
                self.service_on_another_machine, self.closed_port, self.restarts, self.undo]

    def start_daemon(self, host, verb):
        """It sees the test's group as the root."""
        mount = ["sh", "-c", 'mount --bind "$0" /sys/fs/cgroup && exec "$@"', self.cgroup]
        host.start_daemon(verb, through=mount)

    def expect_closed_after(self, restart):
        rules = Path(self.db.host.path("run", "registered"))
        written = rules.stat().st_mtime_ns
        restart()
        eventually("the agent writes its rules", lambda: rules.stat().st_mtime_ns != written)
        expect(f"guard {DB} mesh" in rules.read_text(), rules.read_text())

    def in_group(self, group, command):
        return group.inside([*as_user(JOBS_USER if group is self.jobs else None), *command])

    def dial(self, port=DB, group=None):
        command = [PYTHON, "-c", DIAL, self.db.host.address, str(port), "20"]
        return self.caller.host.run(self.in_group(group, command) if group else command)[1].strip()

    def hold(self):
        command = self.in_group(self.jobs, [PYTHON, "-c", HOLDER, self.db.host.address, str(DB)])
        self.holder = self.caller.host.start(command, "holder", stop_signal=signal.SIGKILL)
        self.holder.read_ready_line()

    def protect(self, stage, service="db", **more):
        body = {"Action": "audit", "Protection": {"Stage": stage, **more}}
        self.caller.http.put(f"/v1/connect/intentions/exact?source=*&destination={service}", body)

    def record(self, service="db"):
        status, _, body = self.caller.http.call("GET", f"/v1/mesh/flows?service={service}")
        expect(status == 200, body)
        return json.loads(body)

    def await_ports(self, service="db", **wanted):
        def found():
            ports = self.record(service).get("Ports") or [{}]
            expect(all(ports[0].get(key) == value for key, value in wanted.items()), ports)
            return ports[0]
        return eventually(f"{service} has {wanted}", found)

    def await_counted_since(self):
        """A report lacks the time if meshd-steer was slow to respond."""
        return eventually("the date", lambda: self.await_ports(Exposure="count").get("CountedSince"))

    def await_row(self, **wanted):
        def found():
            rows = self.record().get("Direct") or []
            matching = [row for row in rows if all(row.get(key) == value for key, value in wanted.items())]
            expect(len(matching) == 1, rows)
            return matching[0]
        return eventually(f"one row has {wanted}", found)

    def warnings(self, host, check):
        findings = json.loads(host.ctl("doctor", "--json", check=False))["Findings"]
        return " ".join(f"{one['Where']} {one['What']} {one.get('Fix')}" for one in findings
                        if one["Check"] == check and one["Level"] != "ok")

    def start(self):
        services = [{"name": "db", "address": self.db.host.address, "port": DB},
                    {"name": "external", "address": "192.0.2.9", "port": OTHER},
                    {"name": "admin", "port": ADMIN}, {"name": "local", "process": {"unit": "local.service"}},
                    {"name": "idle", "port": 9}, {"name": "metrics", "port": METRICS}]
        if not NFTABLES:
            services.append({"name": "app", "port": APP, "all_listeners": True, "exposure": "mesh",
                             "process": {"user": str(APP_USER)}})
        self.db.add_service_file("services", json.dumps(
            {"services": services, "service_settings": [{"name": "console", "port": CONSOLE}]}))
        for name, user, words in (("db", None, ["0.0.0.0", DB, OTHER]),
                                  ("admin", None, ["127.0.0.1", ADMIN]),
                                  ("app", APP_USER, ["0.0.0.0", APP, METRICS, CONSOLE])):
            command = [PYTHON, "-c", GREETER, *map(str, words)]
            self.db.host.start(command, name, user, stop_signal=signal.SIGKILL).read_ready_line()
        mode = ["--mode", "nftables"] if NFTABLES else []
        self.caller.init()
        self.caller.start_steer(*self.flags, *mode)
        self.start_daemon(self.caller, "server")
        eventually("a leader", lambda: self.caller.ctl_json("cluster", "status")["Leader"])
        self.caller.use_subscriptions()
        self.db.join(self.caller.ctl("token", "join").strip())
        self.db.start_steer(*self.flags, *mode)
        self.start_daemon(self.db, "agent")
        self.await_ports(Exposure="open", Declared="open", Reach="network", CountedSince=None)
        self.await_ports("admin", Reach="local", AllLocal=True)
        self.await_ports("idle", Reach="unknown", AllLocal=None)

    def open_service_in_a_closed_range(self):
        if NFTABLES:
            return
        self.await_ports("app", Exposure="mesh", Declared="mesh")
        expect((self.dial(APP), self.dial(METRICS)) == (REFUSED, "hello"), "only app is closed")
        self.protect("observed", "console")
        self.protect("observed", "metrics")
        self.protect("observed", "app")
        self.await_ports("metrics", Exposure="count")
        expect((self.dial(APP), self.dial(METRICS)) == (REFUSED, "hello"), "observing changed a port")
        eventually("the port of the settings stays closed", lambda: self.dial(CONSOLE) == REFUSED)

    def older_connection(self):
        self.hold()
        self.protect("observed")
        self.await_ports(Exposure="count", Declared="open")
        self.await_counted_since()
        self.await_row(Unit="jobs.service", Source=f"node/{self.caller.name}", Open=1, Captured=None)
        said = self.warnings(self.db, "exposure")
        expect(f"1 from {self.caller.host.address}" in said, said)
        status = self.db.host.run([self.db.programs.steer, "status", *self.db.steer_place[:4]])[1]
        expect(f"{self.caller.host.address} to port {DB}: 1 connections, 1 open" in status, status)

    def exited_job(self):
        """Without BPF, only the service's host sees it."""
        nightly = self.units.below("nightly.service")
        expect(self.dial(group=nightly) == self.dial(group=nightly) == "hello", "it is refused")
        nightly.remove()
        if NFTABLES:
            self.await_row(Address=self.caller.host.address, Source=None)
        else:
            self.await_row(Unit="nightly.service", Count=2, Open=None)

    def adoption_and_capture(self):
        self.caller.add_service_file("jobs", "services: [{name: jobs, process: {unit: jobs.service}}, "
                                             "{name: nightly, process: {unit: nightly.service}}]")
        self.caller.reload()
        self.await_row(Unit="jobs.service", Source="jobs")
        if not NFTABLES:
            self.await_row(Unit="nightly.service", Source="nightly")
        command = [self.caller.programs.meshctl, "capture", "on", CAPTURED, *self.caller.steer_place]
        said = self.caller.host.run([*command, *self.flags])[1]
        expect(("restart its processes" if NFTABLES else "systemctl restart jobs.service") in said, said)
        self.await_row(Unit="jobs.service", Open=1, Captured=True)
        held = f"1 direct connection to {self.db.host.address}:{DB}"
        said = self.caller.host.run([*command, *self.flags, "--except", "192.0.2.0/24"])[1]
        expect(f"{CAPTURED} still holds {held}" in said, said)
        said = self.warnings(self.caller, "services")
        expect(f"jobs.service is captured, but still holds {held}" in said, said)

    def restarted_caller(self):
        self.holder.stop(signal.SIGKILL)
        self.hold()
        self.await_row(Unit="jobs.service", Open=None, Captured=True, Count=1)
        expect("still holds" not in self.warnings(self.caller, "services"), "it counts as direct")
        expect("bypass" not in self.warnings(self.db, "exposure"), "it counts as direct")
        self.holder.stop(signal.SIGKILL)

    def caller_on_the_same_host(self):
        def run_local(program):
            command = [*as_user(LOCAL_USER), PYTHON, "-c", program, self.db.host.address, str(DB)]
            return unit.inside(command)

        def need():
            callers = self.caller.http.json("/v1/mesh/protect?service=db")["Callers"]
            return [one["Need"] for one in callers if one.get("Unit") == "local.service"]
        unit = self.units.below("local.service")
        if not NFTABLES:
            self.db.host.run(run_local(DIAL))
            self.await_row(Source="local", SameHost=True, Count=1, Open=None)
        holder = self.db.host.start(run_local(HOLDER), "local", stop_signal=signal.SIGKILL)
        holder.read_ready_line()
        self.await_row(Source="local", SameHost=True, Open=1, Captured=None)
        expect(need() == ["nothing"], need())
        self.await_ports(MissesOwn=NFTABLES or None)
        place = [*self.db.steer_place, *self.flags]
        target = f"user:{LOCAL_USER}" if NFTABLES else "local.service"
        self.db.host.run([self.db.programs.meshctl, "capture", "on", target, *place])
        count = self.await_row(Source="local", Open=1, Captured=True)["Count"]
        expect(need() == ["rule"], need())
        holder.stop(signal.SIGKILL)
        holder = self.db.host.start(run_local(HOLDER), "local-again", stop_signal=signal.SIGKILL)
        holder.read_ready_line()
        self.await_row(Source="local", Open=None, Captured=True, Count=count)
        holder.stop(signal.SIGKILL)

    def service_on_another_machine(self):
        self.protect("protected", "external")
        self.protect("protected", "idle")
        self.await_ports("idle", Exposure="mesh")
        expect(self.dial(OTHER) == "hello", "the local port of the same number is closed")

    def closed_port(self):
        since = self.await_counted_since()
        self.protect("protected", Except=[self.caller.host.address])
        self.await_ports(Exposure="mesh", Declared="open", CountedSince=since)
        expect(self.dial() == "hello", "an excepted host is refused")
        self.protect("protected")
        eventually("the port is closed", lambda: self.dial() == REFUSED)
        expect(self.dial(group=self.jobs) == "hello", "the captured caller is cut off")

    def restarts(self):
        """Without a server, then also without the catalog cache, and last a hot restart."""
        done = Path(self.caller.host.path("done"))
        prober = [PYTHON, "-c", PROBER, self.db.host.address, str(DB), str(done)]
        self.caller.host.start(prober, "prober", stop_signal=signal.SIGKILL).read_ready_line()
        self.caller.daemon.stop()
        self.db.kill()
        self.expect_closed_after(lambda: self.start_daemon(self.db, "agent"))
        self.db.kill()
        shutil.rmtree(self.db.host.path("data", "cache"))
        manager = Manager(self.db)
        self.expect_closed_after(lambda: self.start_daemon(self.db, "agent"))
        self.start_daemon(self.caller, "server")
        eventually("the agent has a catalog", lambda: self.db.dig("db.mesh"))
        self.expect_closed_after(manager.replace)
        done.touch()
        result = done.with_suffix(".result")
        admitted = eventually("the result", lambda: result.exists() and result.read_text())
        expect(admitted == "0\n", f"{admitted} connections were admitted")
        self.await_ports(Exposure="mesh")
        self.await_row(Unit="jobs.service", Source="jobs")

    def undo(self):
        self.protect("protected", Public=True)
        eventually("the port is open", lambda: self.dial() == "hello")
        self.await_ports(Exposure="open", CountedSince=None)


if __name__ == "__main__":
    with own_group("hostrecord") as root:
        run_steps("hrec", 2, lambda network, programs: HostRecord(network, programs, root))
