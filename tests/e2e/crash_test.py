#!/usr/bin/env python3
"""A crash is reported, and clients wait for the next process. This test is the service manager;
nspawn_crash_test.py checks the shipped units under systemd.

    crash_test.py BUILD-FOLDER
"""

import ctypes
import json
import os
import re
import signal
import tarfile
from pathlib import Path

from echo_clients import CLIENT, connects, eventually
from harness import expect
from manager import Adopted, Manager, become_subreaper
from mesh import ECHO, MeshHost, run_steps

PORT, UPSTREAM_PORT = 7000, 7001
SERVICES = f"""services:
  - {{name: echo, port: {PORT}}}
  - {{name: app, port: 7002, upstreams: [{{name: echo, bind: "127.0.0.1:{UPSTREAM_PORT}"}}]}}
"""

# Another agent would give up when gossip declares the host failed, which a slow start can outlast. This
# client waits, and is turned away by the proxy because it names no service.
HANDSHAKE = """
import socket, ssl, sys
try:
    connection = socket.create_connection((sys.argv[1], 8303))
    ssl.create_default_context().wrap_socket(connection, server_hostname="a")
except ssl.SSLError as failure:
    print(failure.reason)
"""


class Crashes:
    def __init__(self, network, programs):
        self.server, self.agent = self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.manager = Manager(self.agent)

    def steps(self):
        return [self.mesh, self.orderly_restarts, self.clients_wait_after_an_abort, self.abort_is_reported,
                self.fault_in_a_worker, self.kill, self.crash_while_storing_sockets,
                self.stopped_on_a_full_disk]

    def metric(self, name):
        lines = self.agent.http.call("GET", "/metrics")[2].decode().splitlines()
        return float(next(line.split()[1] for line in lines if line.startswith(f"{name} ")))

    def findings(self):
        findings = self.agent.http.json("/v1/mesh/doctor")["Findings"]
        return [finding for finding in findings if finding["Check"] == "crashes"]

    def offline_findings(self, check, *wrapper):
        command = [self.agent.programs.meshctl, "doctor", "--json", "--address", "unix:/nowhere/agent.sock"]
        status, out, err = self.agent.host.run([*wrapper, *command, *self.agent.place], check=False)
        expect(status == 5, f"exit {status}: {out}{err}")
        return [f"{f['Level']}: {f['What']}" for f in json.loads(out)["Findings"] if f["Check"] == check]

    def expect_offline_crash(self, pattern):
        found = self.offline_findings("crashes")
        expect(len(found) == 1 and re.match(f"warning: crashed {pattern}", found[0]), found)

    def bundled_reports(self):
        path = Path(self.agent.host.path("debug.tar.gz"))
        path.unlink(missing_ok=True)
        self.agent.ctl("debug", "--no-logs", "--output", str(path), *self.agent.place, timeout=90)
        with tarfile.open(path) as bundle:
            return bundle.extractfile("meshd-debug/crashes.txt").read().decode()

    def mesh(self):
        self.server.be_first("allow")
        self.agent.add_service_file("all", SERVICES)
        self.agent.host.start(["python3", "-c", ECHO, "127.0.0.1", str(PORT)], "echo")
        self.agent.enter(self.server)
        eventually("a call", lambda: connects(self.server, "echo", PORT))
        return "the server's host calls a service on the agent's host"

    def orderly_restarts(self):
        process = self.agent.daemon.process
        self.agent.daemon.process = Adopted(self.agent.ctl_json("restart")["Main"]["PID"], process.stdout)
        process.wait(30)
        self.manager.replace()
        expect(self.metric("meshd_crashes_total") == 0 and not self.findings(), "a restart counts as a crash")
        expect(not self.offline_findings("crashes"), "a running daemon counts as crashed")
        return "neither a graceful nor a plain restart counts as a crash"

    def clients_wait_after_an_abort(self):
        eventually("a call", lambda: connects(self.agent, "echo", PORT))
        address = self.agent.dig("echo.mesh")[0]
        eventually("the stored sockets", lambda: self.manager.kept)
        self.agent.daemon.allow_exit(-signal.SIGABRT)
        status = self.agent.daemon.stop(signal.SIGABRT, 30)
        expect(status == -signal.SIGABRT, f"the daemon exited with {status}")
        echo = ["python3", "-c", CLIENT]
        clients = {
            "mesh": (self.server, ["python3", "-c", HANDSHAKE, self.agent.host.address], "UNRECOGNIZED_NAME"),
            "steered": (self.agent, [*echo, address, str(PORT)], "ping"),
            "upstream": (self.agent, [*echo, "127.0.0.1", str(UPSTREAM_PORT)], "ping"),
            "api": (self.agent, ["curl", "-sS", "-m", "30", "http://127.0.0.1:8500/v1/status/leader"], '"'),
            "dns": (self.agent, ["dig", "+short", "+tries=1", "+time=30", "echo.mesh"], address),
        }
        started = {name: host.host.start(command, name) for name, (host, command, _) in clients.items()}
        eventually("four queued connections", lambda: self.queued_connections() >= 4)
        self.manager.start()
        for name, client in started.items():
            output = client.process.communicate(timeout=40)[0].decode()
            expect(clients[name][2] in output, f"{name}: {output}{client.log_text()}")
        eventually("a call from the other host", lambda: connects(self.server, "echo", PORT))
        return ", ".join(clients)

    def queued_connections(self):
        return sum(int(row.split()[1]) for row in self.agent.host.run(["ss", "-Hltn"])[1].splitlines())

    def abort_is_reported(self):
        expect(self.metric("meshd_crashes_total") == 1, "the crash was not counted")
        expect(self.metric("meshd_last_crash_seconds") > 0, "the crash has no time")
        (finding,) = self.findings()
        expect(finding["Level"] == "warning" and "SIGABRT" in finding["What"], finding)
        report = self.bundled_reports()
        frames = report.partition("Backtrace:\n")[2]
        expect("Cause: SIGABRT" in report and frames.count("meshd(") >= 3, report)
        return finding["What"]

    def fault_in_a_worker(self):
        pid = self.agent.daemon.pid
        tasks = Path(f"/proc/{pid}/task")
        worker = eventually("a worker", lambda: next(
            (name.parent.name for name in tasks.glob("*/comm") if name.read_text() == "proxy-0\n"), None))
        self.agent.daemon.allow_exit(-signal.SIGSEGV)
        expect(ctypes.CDLL(None).tgkill(pid, int(worker), int(signal.SIGSEGV)) == 0, "tgkill failed")
        self.agent.daemon.process.wait(60)
        report = self.bundled_reports()
        expect(re.search(r"Cause: SIGSEGV\nThread: proxy-0\nBuild ID: \w+\nBacktrace:\n", report), report)
        self.expect_offline_crash(r"at \S+ \(SIGSEGV\)")
        self.manager.start()
        return "the bundle has the backtrace while the agent is still down"

    def kill(self):
        self.manager.crash(meanwhile=lambda: self.expect_offline_crash(r"after \S+ \(killed"))
        expect(self.metric("meshd_crashes_total") == 3, "the crashes were not all counted")
        (finding,) = self.findings()
        expect("SIGKILL" in finding["What"] and "3 crashes" in finding["What"], finding)
        expect(finding["What"].startswith("crashed before "), finding)
        expect(self.bundled_reports().count("Backtrace:") == 2, "an earlier backtrace was lost")
        return finding["What"]

    def crash_while_storing_sockets(self):
        """A new listener makes the daemon replace the stored sockets, with four messages."""
        def is_idle():
            self.manager.catch_up()
            return [name for name, _ in self.manager.kept] == ["successor"]

        for messages in (1, 2, 3):
            eventually("a call", lambda: connects(self.agent, "echo", PORT))
            eventually("one stored descriptor", is_idle)
            self.manager.updates_left = messages
            upstream = f'{{name: echo, bind: "127.0.0.1:{7010 + messages}"}}'
            self.agent.add_service_file("job", f"services: [{{name: job, port: 9, upstreams: [{upstream}]}}]")
            self.agent.ctl("reload")
            eventually("the update", lambda: self.manager.updates_left == 0)
            self.agent.daemon.stop(signal.SIGKILL)
            client = self.agent.host.start(["python3", "-c", CLIENT, "127.0.0.1", str(UPSTREAM_PORT)], "call")
            eventually("a queued connection",
                       lambda: self.agent.host.run(["ss", "-Htn", f"sport = :{UPSTREAM_PORT}"])[1])
            self.manager.start()
            expect(client.process.communicate(timeout=40)[0] == b"ping\n", client.log_text())
        return "a client waits and is served, whichever message was the last"

    def stopped_on_a_full_disk(self):
        self.agent.daemon.stop(signal.SIGTERM, 60)
        self.expect_offline_crash(r"before \S+ \(killed")
        for mib, expected in ((15, ["error: 15 MiB of 15 MiB free"]),
                              (16, ["warning: 16 MiB of 16 MiB free"]), (256, [])):
            mount = f'mount -t tmpfs -o size={mib}m data "$0" && exec "$@"'
            found = self.offline_findings("data", "unshare", "--mount", "sh", "-c", mount,
                                          self.agent.host.path("data"))
            expect(found == expected, found)
        return "doctor reports the logged crash and the disk without an agent"


if __name__ == "__main__":
    for name in ("ASAN_OPTIONS", "TSAN_OPTIONS"):
        os.environ[name] = f"{os.environ.get(name, '')}:handle_segv=0".lstrip(":")
    become_subreaper()
    run_steps("crash", 2, Crashes)
