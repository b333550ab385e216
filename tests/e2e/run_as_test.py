#!/usr/bin/env python3
"""`meshctl run`, and a process rule with several units, with real users and control groups but no systemd.

    run_as_test.py BUILD-FOLDER [nftables]
"""

import fcntl
import glob
import json
import os
import signal
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from control_groups import Slice, cgroup_root  # noqa: E402
from harness import PYTHON, as_user, expect, waiter  # noqa: E402
from mesh import MeshHost, run_steps  # noqa: E402

MODE = sys.argv[2] if sys.argv[2:] else "sk_lookup"
WIKI, SHOP, BLOG = (f"{name}{os.getpid()}" for name in ("wiki", "shop", "blog"))
DB_PORT, UPSTREAM, OUTSIDE = "5432", ["127.0.0.1", "15432"], "10.77.0.200"

CONFIG = f"""services:
  - {{name: db, port: {DB_PORT}, process: {{user: "4100"}}}}
  - name: {WIKI}
    process: {{units: [{WIKI}.service, {WIKI}-jobs.service], user: "4101"}}
    upstreams: [{{name: db, bind: "{":".join(UPSTREAM)}"}}]
  - {{name: {SHOP}, port: 7002, process: {{user: "4102"}}}}
  - {{name: {BLOG}, port: 7003}}
"""

# Tells each client whether it came through the agent.
SERVER = """
import socket, sys
listener = socket.create_server(("", int(sys.argv[1])))
while True:
    client, (address, _) = listener.accept()
    client.send(b"mesh" if address.startswith("127.") else b"direct")
    client.close()
"""

CALL = ["/bin/bash", "-c", "exec 2>/dev/null 3<>/dev/tcp/$0/$1 && cat <&3"]
CALL_FOR_EACH_LINE = ["/bin/bash", "-c", "while read; do cat </dev/tcp/$0/$1; echo; done 2>/dev/null"]

# A host's programs have a /sys of their own, without control groups.
WITH_GROUPS = ["bash", "-c", 'mount -t cgroup2 cgroup2 /sys/fs/cgroup && exec "$@"', "--"]
IN_GROUP = ["bash", "-c", 'mkdir -p "$1" && echo 0 > "$1/cgroup.procs" && shift && exec "$@"', "--"]
UNITS = Slice(cgroup_root(), "runas")

wait_until = waiter(30.0)


def in_unit(name, user, *command):
    return [*WITH_GROUPS, *IN_GROUP, f"/sys/fs/cgroup/{UNITS.name}/{name}.service", *as_user(user), *command]


def scopes():
    return glob.glob(f"{cgroup_root()}/meshctl.slice/meshctl-run-*{os.getpid()}-*.scope")


class RunAs:
    def __init__(self, network, programs):
        (self.a,) = self.hosts = [MeshHost(host, programs, user="nobody") for host in network.hosts]
        self.host = self.a.host
        self.db = [self.host.address, DB_PORT]

    def steps(self):
        return [self.start, self.every_listed_unit_has_the_identity, self.first_connection_and_logs,
                self.only_root_and_local_services, self.capture_follows_the_service,
                self.egress_follows_the_service, self.signals_and_leftovers, self.agent_restart]

    def words(self, service, *command, user=None):
        flags = ["--address", self.a.socket, *self.a.steer_place, *(["--user", str(user)] if user else [])]
        return [*WITH_GROUPS, self.a.programs.meshctl, "run", service, *flags, "--", *command]

    def run(self, service, *command, user=None):
        return self.host.run(self.words(service, *command, user=user), check=False)

    def spawn(self, service, *command):
        return subprocess.Popen(self.host.inside(self.words(service, *command)), stdin=subprocess.PIPE,
                                stdout=subprocess.PIPE, text=True, bufsize=1)

    def steer(self, *words):
        return self.host.run([*WITH_GROUPS, self.a.programs.meshctl, *words, *self.a.steer_place])[1]

    def expect_call(self, service, address, wanted, warning="", user=None):
        _, out, err = self.run(service, *CALL, *address, user=user)
        expect(out == wanted and (warning in err if warning else not err), f"{service}: {out!r}, {err!r}")

    def start_agent(self):
        self.a.user = None  # in_unit() changes it, after the mount
        self.a.start_daemon("server", through=in_unit("agent", "nobody"))

    def start(self):
        self.a.init()
        config = Path(self.a.config)
        audit = f"audit_to: {self.host.path('data', 'audit')}"
        config.write_text(config.read_text().replace("level: info", audit))
        self.a.add_service_file("all", CONFIG)
        self.a.steer = self.host.start([*WITH_GROUPS, self.a.programs.steer, "serve", *self.a.steer_place,
                                        "--mode", MODE, "--user", "nobody"], "steer")
        self.host.run(["ip", "address", "add", f"{OUTSIDE}/32", "dev", "lo"])
        self.servers = {
            name: self.host.start(in_unit(name, user, PYTHON, "-c", SERVER, port), name)
            for name, user, port in (("db", 4100, DB_PORT), (SHOP, 4102, "7002"), (BLOG, 4103, "7003"))}
        self.start_agent()
        wait_until("a leader", lambda: self.a.ctl_json("cluster", "status")["Leader"])
        for name in (WIKI, SHOP, BLOG):
            self.a.ctl("intentions", "allow", name, "db")

    def every_listed_unit_has_the_identity(self):
        def call(unit, user):
            return self.host.run(in_unit(unit, user, *CALL, *UPSTREAM), check=False)[1]
        for unit in (WIKI, f"{WIKI}-jobs"):
            os.mkdir(f"{UNITS.folder}/{unit}.service")
            wait_until(f"{unit} reaches db", lambda unit=unit: call(unit, 4101) == "mesh")
        expect(call(f"{WIKI}-jobs", 4103) == "" and call("other", 4101) == "", "the rule is too wide")
        for unit in (WIKI, f"{WIKI}-jobs"):
            os.rmdir(f"{UNITS.folder}/{unit}.service")
        rows = wait_until("the catalog", lambda: self.a.http.json(f"/v1/health/service/{WIKI}"))
        rule = rows[0]["Service"]["Process"]
        expect(rule == {"Unit": f"{WIKI}.service", "User": "4101"}, f"the catalog has {rule}")

    def first_connection_and_logs(self):
        for _ in range(5):
            self.expect_call(WIKI, UPSTREAM, "mesh")
        self.expect_call(SHOP, UPSTREAM, "")
        script = "id -u; echo to-stderr >&2; exit 42"
        outcome = self.run(WIKI, "sh", "-c", script, "secret-argument", user=4102)
        expect(outcome == (42, "4102\n", "to-stderr\n"), outcome)
        expect(self.run(WIKI, "/no/such/program")[0] == 127, "a missing program has another status")
        wanted = (WIKI, "user=4102", "uid 0", "program=sh")
        for text in (self.a.daemon.log_text, Path(self.host.path("data", "audit")).read_text):
            wait_until("the log", lambda text=text: any(
                all(word in line for word in wanted) for line in text().splitlines()))
            expect("secret-argument" not in text(), "an argument is logged")
        expect(not scopes(), f"left behind: {scopes()}")

    def only_root_and_local_services(self):
        status, out, err = self.run("nowhere", "echo", "ran")
        expect((status, out) == (3, "") and "not registered on this host" in err, err)
        command = [self.a.programs.meshctl, "run", WIKI, "--address", self.a.socket, "--", "echo", "ran"]
        expect(self.host.run(command, user=4101, check=False)[:2] == (4, ""), "another user ran a command")
        url = f"http://localhost/v1/mesh/run/{WIKI}"
        socket = self.host.path("run", "agent.sock")
        out = self.a.curl(url, "-XPOST", "--unix-socket", socket, user="nobody", check=False)[1]
        expect("only root" in out, out)

    def capture_follows_the_service(self):
        wait_until("blog's rule", lambda: f"{BLOG}.service" in self.a.daemon.log_text())
        for name in (SHOP, BLOG):
            self.servers[name].stop(signal.SIGKILL)
            os.rmdir(f"{UNITS.folder}/{name}.service")
        self.steer("capture", "on", "user:0")
        self.expect_call(WIKI, self.db, "direct")
        self.steer("capture", "off", "user:0")
        self.steer("capture", "on", f"{WIKI}.service")
        self.expect_call(WIKI, self.db, "mesh", warning=f"{WIKI}-jobs.service differ")
        self.steer("capture", "on", f"{WIKI}-jobs.service")
        self.expect_call(WIKI, self.db, "mesh")
        # Neither rule names what is captured, and both services are stopped.
        for service, target in ((SHOP, f"{SHOP}.service"), (BLOG, "user:4103")):
            self.expect_call(service, self.db, "direct")
            self.steer("capture", "on", target)
            self.expect_call(service, self.db, "mesh")

    def egress_follows_the_service(self):
        self.steer("egress", "mesh", f"{SHOP}.service")
        self.expect_call(SHOP, [OUTSIDE, DB_PORT], "")
        self.expect_call(BLOG, [OUTSIDE, DB_PORT], "direct")
        status = json.loads(self.steer("egress", "status", "--json"))
        expect(status["Policies"][0]["Connections"] == 1, status)

    def signals_and_leftovers(self):
        script = "trap 'exit 7' TERM; setsid sleep 600 & echo ready; wait"
        for number, status in ((signal.SIGTERM, 7), (signal.SIGKILL, -signal.SIGKILL)):
            with self.spawn(WIKI, "sh", "-c", script) as command:
                expect(command.stdout.readline() == "ready\n", "the command did not start")
                expect(self.run(WIKI, "true")[0] == 0 and command.poll() is None, "another run disturbed it")
                command.send_signal(number)
                expect(command.wait() == status, f"status {command.returncode} after {number}")
                if number == signal.SIGKILL:
                    folder = os.open(scopes()[0], os.O_RDONLY)  # any user can lock it
                    fcntl.flock(folder, fcntl.LOCK_EX)
                    self.run(WIKI, "true")
                    os.close(folder)
                expect(not scopes() and command.stdout.read() == "", f"left behind: {scopes()}")

    def agent_restart(self):
        with self.spawn(WIKI, *CALL_FOR_EACH_LINE, *self.db) as command:
            def call():
                command.stdin.write("\n")
                return command.stdout.readline().strip()
            expect(call() == "mesh", "the first call failed")
            self.a.kill()
            status, out, err = self.run(WIKI, "echo", "ran")
            expect((status, out) == (5, "") and "the command was not run" in err, err)
            self.start_agent()
            wait_until("a call through the new agent", lambda: call() == "mesh")
        self.expect_call(SHOP, self.db, "direct", warning=f"has not seen where {SHOP} runs")


if __name__ == "__main__":
    with UNITS:
        run_steps("run_as", 1, RunAs)
