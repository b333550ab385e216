#!/usr/bin/env python3
"""A host's part of the onboarding: `adopt --capture`, timer jobs, allowed services, `validate` and `leave`.

    adopt_capture_test.py BUILD-FOLDER
"""

import json
import os
import signal
import sys
from pathlib import Path

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import expect, run, waiter  # noqa: E402
from mesh import MeshHost, run_steps  # noqa: E402

DB_PORT, WEB_PORT = 5432, 7000

# Sends its second argument to each client, and never closes a connection.
SERVER = """
import socket, sys
listener, held = socket.create_server(("", int(sys.argv[1]))), []
while True:
    held.append(listener.accept()[0])
    try: held[-1].send(sys.argv[2].encode())
    except OSError: pass
"""

# Holds one connection, and prints the outcome of a new one every 20 ms.
CALLER = """
import socket, sys, time
address = (sys.argv[1], int(sys.argv[2]))
pooled = socket.create_connection(address)
while True:
    try:
        with socket.create_connection(address, 20) as call:
            print(call.recv(5).decode() or "failed", file=sys.stderr)
    except OSError: print("failed", file=sys.stderr)
    time.sleep(0.02)
"""

JOB = "import socket, sys; print(socket.create_connection((sys.argv[1], int(sys.argv[2]))).recv(5).decode())"

# Stands for systemd, which knows one timer and its service.
SYSTEMCTL = """#!/bin/sh
for unit; do :; done
case $unit in
  {timer}) printf 'LoadState=loaded\\nTriggers={service}\\n' ;;
  {service}) printf 'LoadState=loaded\\nTriggeredBy={timer}\\nSlice={slice}\\n' ;;
  *) echo LoadState=not-found ;;
esac
"""

# A host's programs have a /sys of their own, without control groups.
WITH_GROUPS = ["bash", "-c", 'mount -t cgroup2 cgroup2 /sys/fs/cgroup && exec "$@"', "--"]
IN_GROUP = ["bash", "-c", 'mkdir -p "$1" && echo 0 > "$1/cgroup.procs" && shift && exec "$@"', "--"]
WITH_SYSTEMCTL = ["unshare", "--mount", "bash", "-c",
                  'mount --bind "$1" /usr/bin/systemctl && shift && exec "$@"', "--"]
SLICE = f"adoptcapture{os.getpid()}.slice"

wait_until = waiter(30.0)
groups: list[str] = []


def unit(name, kind="service"):
    return f"{name}-{os.getpid()}.{kind}"


def group_of(name):
    groups.append(f"/sys/fs/cgroup/{SLICE}/{unit(name)}")
    return groups[-1]


def in_unit(name, *command):
    return [*WITH_GROUPS, *IN_GROUP, group_of(name), sys.executable, "-c", *command]


class AdoptAndCapture:
    def __init__(self, network, programs):
        self.a, self.b = self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.db = [self.a.host.address, str(DB_PORT)]

    def meshctl(self, host, *words, through=()):
        command = [*through, *WITH_GROUPS, host.programs.meshctl, *words, "--address", host.socket]
        status, out, err = host.host.run(command, timeout=60, check=False)
        return status, out + err

    def adopt(self, host, target, name, *words, through=()):
        return self.meshctl(host, "adopt", target, "--name", name, "--for", "300ms", "--apply", "--yes",
                            *words, *host.place, *host.steer_place, through=through)

    def captured(self):
        out = self.meshctl(self.b, "capture", "status", "--json", *self.b.steer_place)[1]
        return [one["Target"] for one in json.loads(out)["Captures"]]

    def serve(self, host, name, port, greeting=""):
        host.host.start(in_unit(name, SERVER, str(port), greeting), name)
        probe = ["bash", "-c", f"exec 3<>/dev/tcp/127.0.0.1/{port}"]
        wait_until(f"{name} listens", lambda: host.host.run(probe, check=False)[0] == 0)

    def callers_of_db(self):
        return {row["Source"] for row in self.a.http.json("/v1/mesh/flows?service=db")["Flows"]}

    def services_on_b(self):
        return set(self.a.http.json(f"/v1/catalog/node/{self.b.name}")["Services"])

    def start(self):
        self.a.be_first(through=WITH_GROUPS)
        self.token = self.a.ctl("token", "join", "--services", "web").strip()
        self.b.join(self.token)
        self.b.steer = self.b.host.start(
            [*WITH_GROUPS, self.b.programs.steer, "serve", *self.b.steer_place, "--user", "root"], "steer")
        self.b.start_daemon("agent", through=[*WITH_GROUPS, *IN_GROUP, group_of("agent")])
        self.serve(self.a, "db", DB_PORT, "hello")
        status, out = self.adopt(self.a, unit("db"), "db", "--pinned")
        expect(status == 0 and "Next: 'meshctl protect --observe db'" in out, out)
        self.caller = self.b.host.start(in_unit("jobs", CALLER, *self.db), "jobs")
        wait_until("the first call", lambda: "hello" in self.caller.log_text())

    def allowed_services_widen_in_place(self):
        command = f"meshctl cluster allowed-services {self.b.name}"
        status, out = self.adopt(self.b, unit("jobs"), "jobs")
        expect(status == 4 and f"{command} web,jobs'" in out and not os.listdir(self.b.conf_dir), out)
        token = Path(self.b.host.path("wider"))
        token.write_text(self.a.ctl("token", "join"))
        out = self.meshctl(self.b, "join", "--no-start", "--token-file", str(token), *self.b.place)[1]
        expect("still web." in out and command in out, out)
        widen = ["cluster", "allowed-services", self.b.name, "web,jobs,report"]
        status, out = self.meshctl(self.b, *widen)
        expect(status == 4, f"the host widened its own list: {out}")
        expect([self.a.ctl_json(*widen)["Changed"] for _ in range(2)] == [True, False], "Changed is wrong")
        listed = self.a.ctl_json("cluster", "allowed-services", self.b.name)
        expect(listed == [{"Node": self.b.name, "Services": ["web", "jobs", "report"]}], listed)
        history = self.a.ctl("history", "--kind", "member", "--json")
        expect('"report"' in history, history)

    def a_denied_call_prevents_the_capture(self):
        status, out = self.adopt(self.b, unit("jobs"), "jobs", "--capture")
        expect(status == 1 and "'meshctl protect --observe db'" in out and "is adopted, but" in out, out)
        expect("jobs" in self.services_on_b() and not self.captured() and "capture off" not in out, out)

    def an_audited_call_is_captured_without_a_failure(self):
        self.a.ctl("intentions", "audit", "*", "db")
        wait_until("the rule on the caller's host", lambda: self.b.http.json(
            "/v1/connect/intentions/check?source=jobs&destination=db")["Allowed"])
        status, out = self.adopt(self.b, unit("jobs"), "jobs", "--capture")
        held = f"connections to {':'.join(self.db)} stay outside the mesh: systemctl restart {unit('jobs')}"
        expect(status == 0 and held in out, out)
        expect(f"To undo: meshctl capture off {unit('jobs')}; rm " in out, out)
        wait_until("a call through the mesh", self.callers_of_db)
        self.caller.stop(signal.SIGTERM)
        expect(self.callers_of_db() == {"jobs"}, self.callers_of_db())
        expect("failed" not in self.caller.log_text(), "a call failed")
        restarted = self.b.host.start(in_unit("jobs", CALLER, *self.db), "jobs-again")
        wait_until("a call after the restart", lambda: "hello" in restarted.log_text())
        status, out = self.adopt(self.b, unit("jobs"), "jobs", "--capture")
        expect(status == 0 and "systemctl restart" not in out, out)
        restarted.stop(signal.SIGTERM)

    def an_idle_job_is_captured_for_its_next_start(self):
        systemctl, timer = Path(self.b.host.path("systemctl")), unit("nightly", "timer")
        systemctl.write_text("#!/bin/sh\necho 'Failed to connect to bus' >&2; exit 1\n")
        systemctl.chmod(0o755)
        for target in (timer, unit("report")):
            status, out = self.adopt(self.b, target, "report", through=[*WITH_SYSTEMCTL, str(systemctl)])
            expect(status != 0 and "Failed to connect to bus" in out, out)
        systemctl.write_text(SYSTEMCTL.format(timer=timer, service=unit("report"), slice=SLICE))
        for target in (timer, unit("report")):
            status, out = self.adopt(self.b, target, "report", "--capture",
                                     through=[*WITH_SYSTEMCTL, str(systemctl)])
            expect(status == 0 and f"{unit('report')} is captured from its next start" in out, out)
        # As the unit's ExecCondition= does.
        enforce = [self.b.programs.steer, "enforce", unit("report"), *self.b.steer_place]
        self.b.host.run([*WITH_GROUPS, *IN_GROUP, group_of("report"), *enforce])
        expect(self.b.host.run(in_unit("report", JOB, *self.db))[1] == "hello\n", "its first call failed")
        wait_until("the job's call in the flows", lambda: "report" in self.callers_of_db())

    def dialing_findings(self, host):
        findings = json.loads(self.meshctl(host, "doctor", "--json", *host.place)[1])["Findings"]
        return [one["What"] for one in findings if "dialed_directly" in one.get("Fix", "")]

    def interchangeable_instances(self):
        for host, choice in ((self.a, "--pinned"), (self.b, "--interchangeable")):
            self.serve(host, f"web-{host.name}", WEB_PORT)
            status, out = self.adopt(host, unit(f"web-{host.name}"), "web", choice)
            expect(status == 0, out)
        disagreement, = self.dialing_findings(self.b)
        expect(f"according to {self.b.name}, but pinned on {self.a.name}" in disagreement, disagreement)
        self.adopt(self.a, unit(f"web-{self.a.name}"), "web", "--interchangeable")
        wait_until("no advice about dialed_directly", lambda: not self.dialing_findings(self.b))

    def the_agent_is_no_caller(self):
        """The server holds the connections of a check, of a mesh call, and of a client that has exited."""
        check = {"http": f"http://127.0.0.1:{WEB_PORT}/", "interval": "10m", "timeout": "5m"}
        self.b.http.put("/v1/agent/service/register", {"Name": "report", "ID": "probe", "Check": check})
        self.a.remove_service_file("web")
        self.a.ctl("reload")
        self.a.ctl("intentions", "allow", f"node/{self.a.name}", "web")
        address, = self.a.dig("web.mesh", server="127.128.0.53")
        call = ["curl", "-m", "0.3", f"http://{address}:{WEB_PORT}/"]

        def peers(state):
            out = self.b.host.run(["ss", "-Htn", "state", state, f"sport = :{WEB_PORT}"])[1]
            return {line.split()[-1].split(":")[0] for line in out.splitlines()}

        def mesh_call_has_closed():
            self.a.host.run(call, check=False)
            return peers("close-wait") - {"127.0.0.1"}  # preserve_client_ip gives it another address
        wait_until("a closed mesh call", mesh_call_has_closed)
        wait_until("the check's connection", lambda: "127.0.0.1" in peers("established"))

        def callers():
            web = unit(f"web-{self.b.name}")
            out = self.meshctl(self.b, "adopt", web, "--for", "100ms", "--json", *self.b.place)
            return [one["Address"] for one in json.loads(out[1])["Callers"]]
        expect(callers() == [], callers())
        hold = f"exec 3<>/dev/tcp/{self.b.host.address}/{WEB_PORT}; sleep 600"
        direct = self.a.host.start(["bash", "-c", hold], "direct")
        wait_until("a direct caller", lambda: callers() == [self.a.host.address])
        direct.stop(signal.SIGTERM)
        self.b.http.put("/v1/agent/service/deregister/probe", {})

    def allowed_services_narrow_in_place(self):
        narrow = ["cluster", "allowed-services", self.b.name, "web,report"]
        status, out = self.meshctl(self.a, *narrow)
        expect(status == 1 and "no longer be allowed: jobs" in out, out)
        self.a.ctl(*narrow, "--force")
        expect(self.services_on_b() == {"web", "report"}, self.services_on_b())
        record = Path(self.b.host.path("data", "node.json"))
        wait_until("the stored list", lambda: json.loads(record.read_text())["services"] == ["web", "report"])
        expect("jobs" not in self.b.http.json("/v1/agent/services"), "the agent still serves jobs")

    def a_rule_for_an_address_gets_a_warning(self):
        for pair, advice in ((("jobs", "db.mesh"), "use 'db'"), (("jobs", "db:3306"), "use 'db'"),
                             (("10.0.0.22", "db"), "node/NAME")):
            status, out = self.meshctl(self.a, "intentions", "deny", *pair)
            expect(status == 0 and "has no effect" in out and advice in out, out)

    def validate_checks_the_host(self):
        def validate(*words):
            status, out, err = self.b.host.run([self.b.programs.meshctl, "validate", *words], check=False)
            return status, out + err
        ways = (["--conf-dir", self.b.conf_dir], [self.b.conf_dir])
        for words in ways:
            expect("is valid; 3 services" in validate(*words)[1], validate(*words))
        self.b.add_service_file("closed", "services:\n  - name: web\n    id: admin\n    exposure:\n")
        for words in ways:
            expect(validate(*words)[0] == 2 and "exposure" in validate(*words)[1], validate(*words))
        expect("conf.d was not checked" in validate(self.b.config)[1], validate(self.b.config))

    def leave_names_the_ports_that_open(self):
        self.b.add_service_file("closed", "services: [{name: web, id: admin, port: 7001, exposure: mesh}]\n")
        self.b.ctl("reload")
        preview = [self.b.programs.meshd, "leave", "--dry-run", *self.b.place]
        wait_until("the port is closed", lambda: "7001/tcp" in self.b.host.run(preview)[1])
        self.b.daemon.allow_exit(4)
        out = self.meshctl(self.b, "leave", "--no-start", *self.b.place, *self.b.steer_place)[1]
        expect("leaving opens these closed ports to all hosts: 7001/tcp (web)\n" in out, out)
        expect(unit("report") in out and "fail while the host leaves" in out, out)

    def steps(self):
        return [self.start, self.allowed_services_widen_in_place, self.a_denied_call_prevents_the_capture,
                self.an_audited_call_is_captured_without_a_failure,
                self.an_idle_job_is_captured_for_its_next_start, self.interchangeable_instances,
                self.the_agent_is_no_caller, self.allowed_services_narrow_in_place,
                self.a_rule_for_an_address_gets_a_warning, self.validate_checks_the_host,
                self.leave_names_the_ports_that_open]


try:
    run_steps("finish", 2, AdoptAndCapture)
finally:
    run(["unshare", "--mount", *WITH_GROUPS, "rmdir", *sorted(set(groups)), f"/sys/fs/cgroup/{SLICE}"],
        check=False)
