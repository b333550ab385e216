#!/usr/bin/env python3
"""An agent and a server at their file descriptor limit: the diagnosis, and the recovery without a restart.
Also the largest rows that a server must store.

    resource_limits_test.py BUILD-FOLDER [diagnosis|recovery]
"""

import contextlib
import itertools
import json
import os
import re
import resource
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from faults.lab import PATIENCE, Lab
from harness import expect, wait_until
from mesh import Programs, run_steps

HELD_CONNECTIONS = 60


def request(connection, method, path, body=None):
    connection.request(method, path, json.dumps(body) if isinstance(body, dict) else body)
    response = connection.getresponse()
    return response.status, response.read().decode()


def limit_leaving(host, free):
    """The limit under which the daemon can open `free` more descriptors."""
    used = {int(name) for name in os.listdir(f"/proc/{host.daemon.pid}/fd")}
    return next(itertools.islice((fd for fd in itertools.count() if fd not in used), free, None))


@contextlib.contextmanager
def held_connections(host, count):
    """Connections to the API that the daemon has accepted."""
    with contextlib.ExitStack() as stack:
        held = [stack.enter_context(contextlib.closing(host.http.connection(60))) for _ in range(count)]
        for connection in held:
            expect(request(connection, "GET", "/v1/status/leader")[0] == 200, "the API does not respond")
        yield held


@contextlib.contextmanager
def descriptor_limit(host, free=0, limit=None):
    """Lowers the limit so that `free` more descriptors can be opened, or to `limit`."""
    limit = limit or limit_leaving(host, free)
    before = resource.prlimit(host.daemon.pid, resource.RLIMIT_NOFILE)
    resource.prlimit(host.daemon.pid, resource.RLIMIT_NOFILE, (limit, before[1]))
    try:
        yield limit
    finally:
        expect(host.daemon.process.poll() is None, f"{host.name}'s daemon ended: {host.daemon.log_tail()}")
        resource.prlimit(host.daemon.pid, resource.RLIMIT_NOFILE, before)


class ResourceLimits(Lab):
    def steps(self):
        groups = {"diagnosis": [self.doctor_names_the_limit, self.doctor_without_a_connection,
                                self.closing_connections_is_enough, self.probe_blames_the_agent],
                  "recovery": [self.health_check_keeps_its_status, self.open_connections_are_served,
                               self.graceful_restart_is_rejected, self.abandoned_restart_is_dropped,
                               self.storage_waits, self.descriptor_limit_fails_the_start,
                               self.largest_rows_are_saved, self.peering_starts_later,
                               self.task_limit_fails_the_start, self.script_check_keeps_its_status]}
        chosen = [step for name in sys.argv[2:] or groups for step in groups[name]]
        return [self.start_mesh, *chosen, self.expect_healthy]

    def expect_diagnosis(self, host, problems, limit):
        """Exactly one finding is an error or has a fix. Returns the checks that were skipped."""
        unit = "meshd-server" if host is self.a else "meshd"
        advice = [f for f in problems if f.get("Level") == "error" or f.get("Fix")]
        expect([f["Check"] for f in advice] == ["descriptors"], json.dumps(problems, indent=1))
        expect(re.match(rf"\d+ file descriptors are open and the limit is {limit}\b", advice[0]["What"]) and
               "LimitNOFILE" in advice[0]["Fix"] and f"'systemctl edit {unit}'" in advice[0]["Fix"],
               str(advice))
        return {f["Check"] for f in problems if f["What"].startswith("not checked")}

    def doctor_names_the_limit(self):
        for host in (self.a, self.b):
            with held_connections(host, HELD_CONNECTIONS) as held:
                with descriptor_limit(host, limit=HELD_CONNECTIONS // 2) as limit:
                    findings = json.loads(request(held[0], "GET", "/v1/mesh/doctor")[1])["Findings"]
                    skipped = self.expect_diagnosis(host, findings, limit)
                    expect(skipped >= {"ports", "configuration", "identity", "dns", "peers"}, str(findings))
                for free in (1, 2, 3):  # each makes other checks fail halfway
                    with descriptor_limit(host, free) as limit:
                        self.expect_diagnosis(host, self.problems(host), limit)
        return "one finding, and skipped checks have no fix"

    def doctor_without_a_connection(self):
        """The limit leaves only the standard streams, since the daemon may close and reuse any other."""
        for host in (self.a, self.b):
            with held_connections(host, HELD_CONNECTIONS), descriptor_limit(host, limit=3) as limit:
                for address in (host.socket, "127.0.0.1:8500"):
                    status, out, err = host.host.run([self.programs.meshctl, "doctor", *host.place, "--json",
                                                      "--timeout", "1s", "--address", address], check=False)
                    expect(status == 5 and out, f"exit {status}: {out}{err}")
                    self.expect_diagnosis(host, json.loads(out)["Findings"], limit)
        return "meshctl inspects the process"

    def closing_connections_is_enough(self):
        with contextlib.ExitStack() as limited:
            with held_connections(self.b, HELD_CONNECTIONS):
                limited.enter_context(descriptor_limit(self.b))
                self.doctor(self.b, "descriptors", "the limit is")
            self.expect_healthy()
        return "the limit stayed low"

    def probe_blames_the_agent(self):
        def probe(free):
            with descriptor_limit(self.b, free):
                problems = self.problems(self.a, "explain", "--probe", self.client, "cache")
            expect(all(f["Check"] != "application" for f in problems), str(problems))
            return problems

        with held_connections(self.b, HELD_CONNECTIONS):
            for free, cause in ((1, "out of resources"), (0, "descriptor limit")):
                found = self.wait_for_problems(cause, lambda: probe(free),
                                               lambda problems: [f for f in problems if cause in f["What"]])
                expect(found[0]["Fix"] == f"run 'meshctl doctor' on {self.b.name}", str(found))
        return "whether the agent cannot accept or cannot connect"

    def health_check_keeps_its_status(self):
        self.b.http.put("/v1/agent/check/register", {"Name": "up", "ServiceID": "cache", "Interval": "100ms",
                                                     "TCP": "127.0.0.1:6379"})
        with held_connections(self.b, 1) as (held,):
            def check_with(output):
                check = json.loads(request(held, "GET", "/v1/agent/checks")[1])["up"]
                return output in check["Output"] and check
            wait_until("a passing check", lambda: check_with("connected"), PATIENCE)
            with descriptor_limit(self.b, limit=3):
                check = wait_until("a skipped check", lambda: check_with("not checked"), PATIENCE)
                expect(check["Status"] == "passing", str(check))
            wait_until("a passing check", lambda: check_with("connected"), PATIENCE)
        self.b.http.put("/v1/agent/check/deregister/up")

    def open_connections_are_served(self):
        """With this limit, not even a spare descriptor can be reused to reject a connection."""
        with held_connections(self.b, 1) as (held,), contextlib.closing(self.b.http.connection(60)) as new:
            with descriptor_limit(self.b, limit=3):
                new.request("GET", "/v1/status/leader")
                expect(request(held, "GET", "/v1/status/leader")[0] == 200, "the API hangs")
            expect(new.getresponse().status == 200, "the waiting connection was not served")

    def graceful_restart_is_rejected(self):
        with descriptor_limit(self.b, free=4):
            status, _, err = self.meshctl(self.b, "restart")
            expect(status != 0 and "LimitNOFILE" in err, f"exit {status}: {err}")
        return err.strip()

    def abandoned_restart_is_dropped(self):
        def replacements():
            return self.b.daemon.log_text().count("starting a graceful replacement")
        before = replacements()
        with descriptor_limit(self.b, limit=3):
            status, _, err = self.meshctl(self.b, "restart", "--timeout", "1s")
            expect(status != 0, f"the restart succeeded: {err}")
        # The daemon would log the replacement before it responds to this request.
        status, _, err = self.meshctl(self.b, "restart", "--status")
        expect(status == 0, f"exit {status}: {err}")
        expect(replacements() == before, "the restart ran")

    def storage_waits(self):
        """Writes enough for a new log segment and a table file."""
        value = os.urandom(500_000)
        with held_connections(self.a, 1) as (held,), ThreadPoolExecutor(1) as pool:
            with descriptor_limit(self.a, limit=3):
                writes = pool.submit(lambda: [request(held, "PUT", f"/v1/kv/large/{n}", value)[0]
                                              for n in range(40)])
                wait_until("storage to wait", lambda: "storage is waiting" in self.a.daemon.log_text() or
                           self.a.daemon.process.poll() is not None, PATIENCE, 0.1)
            expect(writes.result() == [200] * 40, f"writes returned {writes.result()}")
        expect(self.a.http.call("GET", "/v1/kv/large/0?raw")[2] == value, "a value was lost")

    def peering_starts_later(self):
        """A starting gateway raises the soft limit, so this lowers the hard one, which is permanent."""
        with held_connections(self.a, HELD_CONNECTIONS) as held:
            resource.prlimit(self.a.daemon.pid, resource.RLIMIT_NOFILE, (limit_leaving(self.a, 0) - 5,) * 2)
            held[0].request("POST", "/v1/peering/token", json.dumps({"PeerName": "west"}))
            for part in ("peering", "the mesh gateway"):
                wait_until(f"{part} to fail", lambda: f"cannot start {part}" in self.a.daemon.log_text(),
                           PATIENCE)
        wait_until("the gateway", lambda: "mesh gateway is listening" in self.a.daemon.log_text(), PATIENCE)
        status, _, body = self.a.http.call("POST", "/v1/peering/token", {"PeerName": "west"})
        expect(status == 200, f"{status}: {body!r}")
        expect(self.a.http.call("DELETE", "/v1/peering/west")[0] == 200, "the peering was not deleted")

    def descriptor_limit_fails_the_start(self):
        for limit in range(5, 10):
            status, _, err = self.a.host.run(
                ["env", "ASAN_OPTIONS=detect_leaks=0", "prlimit", f"--nofile={limit}", self.a.programs.meshd,
                 "dev", "--http-port", "0", "--dns-port", "0"], check=False)
            expect(status == 1 and "LimitNOFILE" in err, f"exit {status} with {limit} descriptors: {err}")

    def task_limit_fails_the_start(self):
        """Root is exempt from the limit, so this uses a user that has no other process."""
        programs = Programs(sys.argv[1])
        for tasks in (1, 3, 5, 7):
            status, _, err = self.a.host.run(
                ["env", "ASAN_OPTIONS=detect_leaks=0", "prlimit", f"--nproc={tasks}", programs.meshd, "dev",
                 "--http-port", "0", "--dns-port", "0"], check=False, user=61987)
            expect(status == 1 and "TasksMax" in err, f"exit {status} with {tasks} tasks: {err}")

    def script_check_keeps_its_status(self):
        """With no free task the script cannot start, and with one it cannot fork."""
        host, user = self.a.host, 61988
        programs = Programs(sys.argv[1])
        config = Path(host.path("scripts.json"))
        config.write_text('{"enable_script_checks": true}')
        daemon = host.start(["env", "ASAN_OPTIONS=detect_leaks=0", programs.meshd, "dev", "--consul-config",
                             str(config), "--http-port", "18500", "--dns-port", "0", "--rpc-port", "0",
                             "--gossip-port", "0", "--mesh-port", "0"], "scripts", user=user)
        daemon.read_ready_line()

        def api(path, *words):
            return host.run(["curl", "-sSf", f"http://127.0.0.1:18500/v1/agent/{path}", *words])[1]

        def register(script):
            check = {"Name": "script", "Interval": "100ms", "Args": ["sh", "-c", script]}
            api("check/register", "-X", "PUT", "-d", json.dumps(check))

        def status_with(output):
            def read():
                check = json.loads(api("checks"))["script"]
                return output in check["Output"] and check["Status"]
            return wait_until(f"the output '{output}'", read, PATIENCE, 0.1)

        def limit_tasks(count):
            host.run(["prlimit", "--pid", str(daemon.pid), f"--nproc={count}:"], user=user)

        def task_levels():
            report = json.loads(host.run(["curl", "-sSf", "http://127.0.0.1:18500/v1/mesh/doctor"])[1])
            return [finding["Level"] for finding in report["Findings"] if finding["Check"] == "tasks"]

        expect(not task_levels(), "doctor reports the task limit without cause")
        for room, level in ((-3, "error"), (4, "warning")):
            limit_tasks(len(os.listdir(f"/proc/{daemon.pid}/task")) + room)
            expect(task_levels() == [level], f"doctor reports no {level} with room for {room} tasks")
        limit_tasks(1000)

        register("/bin/true && echo fine")
        for free in (0, 1):
            expect(status_with("fine") == "passing", "the check does not pass")
            limit_tasks(len(os.listdir(f"/proc/{daemon.pid}/task")) + free)
            expect(status_with("not checked: the agent is at its task limit") == "passing", "it failed")
            limit_tasks(1000)
        register("echo application: Resource temporarily unavailable; exit 2")
        expect(status_with("application") == "critical", "the application's own error was ignored")
        daemon.stop()

    def largest_rows_are_saved(self):
        """The history entry of the last write holds two versions of a row of almost 1 MiB."""
        for name, notes in (("big", "a" * 1_040_000), ("small", "b" * 100_000), ("big", "c" * 1_040_000)):
            self.a.http.put("/v1/catalog/register", {"Node": "external", "Address": "127.0.0.2",
                                                     "Check": {"Name": name, "Notes": notes}})
        path = self.a.host.path("large.snapshot")
        self.a.ctl("snapshot", "save", path)
        self.a.ctl("snapshot", "inspect", path)


if __name__ == "__main__":
    run_steps("limits", 2, ResourceLimits, independent=True)
