#!/usr/bin/env python3
"""`meshctl restart` without systemd: requests survive, policy still applies and failures lose nothing.

    restart_test.py BUILD-FOLDER traffic|failures|policy [--rounds N]
"""

import argparse
import contextlib
import json
import os
import resource
import signal
import socket
import sys
import time

from harness import expect, wait_until
from long_streams import SERVICES, Streams
from manager import Adopted, Manager, become_subreaper
from mesh import ECHO, MeshHost, open_port, run_steps

FAILURE_DETECTION_SECONDS = 10  # gossip would mark a silent host as failed sooner

# Follows docs/internals/formats/restart.md, but responds to the first poll with the packet in its argument.
# The attached policy has an intention with a field that no release knows.
FUTURE_MAIN = """
import ctypes, os, socket, sys
def field(number, value):
    return bytes([number << 3 | 2, len(value)]) + value
old = socket.socket(fileno=3)
old.setblocking(True)
for prepared_or_loaded in (5, 14):
    old.recv(99)
    old.send(bytes([0, 8, prepared_or_loaded]))
old.recv(99)
os.remove(sys.argv[1])
main = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
main.bind(sys.argv[1])
main.listen()
pid = bytes(os.getpid() >> shift & 127 | 128 * (shift < 28) for shift in range(0, 35, 7))
old.send(bytes([0, 8, 7]) + field(3, bytes([8]) + pid))
draining = main.accept()[0]
draining.recv(9999)
intention = field(1, b"id") + field(3, b"a") + field(4, b"b") + bytes([0xF8, 0x7F, 1])
policy = ctypes.CDLL(None).memfd_create(b"policy", 0)  # some builds of Python lack os.memfd_create
os.write(policy, field(1, bytes([8, 5]) + field(2, b"id") + field(3, intention)))
socket.send_fds(draining, [bytes.fromhex(sys.argv[2])], [policy])
while draining.recv(9999):
    pass
"""


class Restarts:
    def __init__(self, network, programs, options):
        self.options = options
        self.binary = programs.meshd
        self.programs = programs
        programs.meshd = os.path.join(network.folder, "meshd")  # a link, which steps replace
        os.symlink(self.binary, programs.meshd)
        self.hosts = self.server, self.agent = [MeshHost(host, programs) for host in network.hosts]
        self.replaced = []

    def steps(self):
        return [self.mesh] + {
            "traffic": [self.replacements, self.drain_timeout, self.draining_limit, self.plain_restart,
                        self.without_servers],
            "failures": [self.bad_configuration, self.bad_binary, self.rollback, self.concurrent_restart,
                         self.slow_successor, self.wrong_response, self.few_descriptors, self.access,
                         self.remote_address, self.draining_process_stops, self.main_process_dies,
                         self.stop_during_replacement, self.failed_rollback, self.newer_main_process,
                         self.systemd_without_notify],
            "policy": [self.intention, self.default_action, self.failed_export, self.revoked_certificate,
                       self.main_process_hangs, self.revoked_root, self.removed_node],
        }[self.options.part]

    def mesh(self):
        self.server.be_first("allow")
        self.agent.add_service_file("streams", SERVICES)
        self.agent.enter(self.server)
        self.streams = Streams(self.server.host, self.agent.host)
        return "clients on the server's host call services on the agent's host"

    def start_agent(self, *through):
        self.agent.start_daemon("agent", through)
        wait_until("the proxy and main.sock", lambda: self.agent.ctl("restart", "--status", check=False)
                   and self.agent.curl("http://site.mesh:8080/", check=False)[0] == 0, 30, 0.05)

    def follow(self, host):
        """Makes host.daemon the current main process."""
        pid = host.ctl_json("restart", "--status")["Main"]["PID"]
        expect(pid != host.daemon.pid, "the main process is still the same")
        self.replaced.append(host.daemon.process)
        host.daemon.process = Adopted(pid, host.daemon.process.stdout)

    def restart(self, host):
        result = json.loads(host.ctl("restart", "--json", timeout=300))
        self.follow(host)
        expect(result["Main"]["PID"] == host.daemon.pid, f"the command reported {result}")

    def restart_command(self, host):
        return [self.programs.meshctl, "restart", "--run-dir", host.host.path("run")]

    def expect_failure(self, host, reason, exit_status=1):
        status, _, text = host.host.run(self.restart_command(host), check=False)
        expect(status == exit_status and reason in text, f"expected '{reason}', got {status}: {text}")

    def expect_drained(self):
        while self.replaced:
            status = self.replaced.pop().wait(30)
            expect(status == 0, f"a replaced process exited with {status}")

    @contextlib.contextmanager
    def installed(self, script, mode=0o755):
        os.remove(self.programs.meshd)
        with open(self.programs.meshd, "w") as out:
            out.write(f"#!/bin/sh\n{script}\n")
        os.chmod(self.programs.meshd, mode)
        yield
        os.remove(self.programs.meshd)
        os.symlink(self.binary, self.programs.meshd)

    def drain_streams(self, host):
        """Leaves streams in a process whose successor has been replaced too."""
        self.streams.wait_until_reachable()
        self.streams.open()
        self.restart(host)
        self.restart(host)

    def replacements(self):
        hosts = self.hosts * self.options.rounds
        result = self.streams.survive([lambda host=host: self.restart(host) for host in hosts])
        self.expect_drained()
        return f"{self.options.rounds} replacements of each daemon: {result}"

    def drain_timeout(self):
        for host in self.hosts:
            host.add_service_file("settings", "restart: {drain_timeout: 100ms}")
            self.streams.open((*Streams.HTTP, "grpc_large"))
            self.restart(host)
            self.streams.expect_cut()
            host.remove_service_file("settings")
        self.expect_drained()
        return "on either side, a gRPC stream past the limit gets UNAVAILABLE"

    def draining_limit(self):
        self.agent.add_service_file("settings", "restart: {max_draining: 2}")
        for _ in range(3):
            self.streams.open()
            self.restart(self.agent)
        self.streams.expect_cut()
        self.replaced[0].wait(30)
        listed = [process["PID"] for process in self.agent.ctl_json("restart", "--status")["Draining"]]
        expect(listed == [process.pid for process in self.replaced[1:]], f"draining: {listed}")
        self.streams.expect_complete()
        self.expect_drained()
        return "the oldest process stops and the other two finish their streams"

    def plain_restart(self):
        for host in self.hosts:
            host.kill()
            manager = Manager(host)
            host.start_daemon(host.verb)
            self.streams.command("reconnect")
            self.streams.wait_until_reachable()
            self.streams.open()
            manager.replace()
            self.streams.expect_cut()
        return "on either side, gRPC streams get UNAVAILABLE"

    def without_servers(self):
        self.agent.curl("http://site.mesh:8080/")  # a partial catalog holds only services that were used
        self.server.kill()
        self.restart(self.agent)
        self.agent.curl("http://site.mesh:8080/")
        self.expect_drained()
        return "an agent is replaced while no server is reachable"

    def bad_configuration(self):
        self.streams.open()
        for host in self.hosts:
            host.host.start([sys.executable, "-c", ECHO, "0.0.0.0", "9100"], "echo")
            wait_until("the port is taken", lambda: open_port(host.host, 9100), 30, 0.1)
            for text, reason in [("servises: []", "servises"),
                                 ("restart: {max_draining: 0}", "restart.max_draining"),
                                 ("restart: {drain_timeout: 1000h}", "restart.drain_timeout"),
                                 ("ports: {http: 9100}", "ports.http"),
                                 ("ports: {https: 8501}\nhttps: {certificate: /none, key: /none}", "/none"),
                                 (f"run_dir: {host.host.path('other')}", "cannot change")]:
                host.add_service_file("settings", text)
                self.expect_failure(host, reason)
            host.remove_service_file("settings")
        return self.expect_unchanged()

    def bad_binary(self):
        self.streams.open()
        for script, mode, reason in [("echo no libx.so >&2; exit 127", 0o755, "no libx.so"),
                                     ("kill -KILL $$", 0o755, "signal 9"),
                                     ("exit 0", 0o755, "status 0"),
                                     ("", 0o644, "Permission denied")]:
            with self.installed(script, mode):
                self.expect_failure(self.agent, reason)
        return self.expect_unchanged()

    def expect_unchanged(self):
        for host in self.hosts:
            expect(host.ctl_json("restart", "--status")["Main"]["PID"] == host.daemon.pid, "the pid changed")
        self.streams.expect_complete()
        return "the command prints the reason and the same process keeps serving"

    def rollback(self):
        """The successor notices this error only after the old process has released the data directory."""
        def fail_late(host):
            host.add_service_file("settings", "meta: {from: reload}\nhttp_socket: /none/api.sock")
            host.ctl("reload")
            self.expect_failure(host, "/none/api.sock")
            self.follow(host)
            expect(host.http.json("/v1/agent/self")["Meta"].get("from") == "reload", "the reload was lost")
            host.remove_service_file("settings")
            self.restart(host)
        result = self.streams.survive([lambda host=host: fail_late(host) for host in self.hosts])
        self.expect_drained()
        return f"the configuration that was in effect keeps serving: {result}"

    def concurrent_restart(self):
        gate = self.agent.host.path("gate")
        os.mkfifo(gate)
        with self.installed(f"read line <{gate}; exit 3"):
            first = self.agent.host.start(self.restart_command(self.agent), "restart")
            with open(gate, "w"):
                self.expect_failure(self.agent, "in progress")
            expect(first.process.wait(30) == 1, first.log_text())
        return "a second command is rejected while the first is in progress"

    @contextlib.contextmanager
    def stalled_restart(self):
        """The script responds with Prepared, waits for Load, and then stalls until the gate closes."""
        gate = self.agent.host.path("slow-gate")
        os.mkfifo(gate)
        script = ("import socket; s = socket.socket(fileno=3); s.setblocking(True); s.recv(99); "
                  f"s.send(bytes([0, 8, 5])); s.recv(99); open('{gate}').read()")
        with self.installed(f'exec {sys.executable} -c "{script}"'):
            command = self.agent.host.start(self.restart_command(self.agent), "restart")
            with open(gate, "w"):
                yield command
            expect(command.process.wait(60) == 1, command.log_text())
        os.remove(gate)

    def slow_successor(self):
        with self.stalled_restart():
            end = time.monotonic() + FAILURE_DETECTION_SECONDS
            while time.monotonic() < end:
                for host in self.hosts:
                    host.curl("http://site.mesh:8080/")
                expect(self.server.members()[self.agent.name] == 1, "the host was marked as failed")
                time.sleep(0.5)
        self.follow(self.agent)
        return "DNS, gossip and the proxy keep working while the successor loads"

    def wrong_response(self):
        """The script responds with Prepared to every request, including Start."""
        script = ("import socket; s = socket.socket(fileno=3); s.setblocking(True); "
                  "[s.send(bytes([0, 8, 5])) for _ in iter(lambda: s.recv(99), b'')]")
        with self.installed(f'exec {sys.executable} -c "{script}"'):
            self.expect_failure(self.agent, "unexpected response")
        self.follow(self.agent)
        self.agent.curl("http://site.mesh:8080/")
        return "a successor that does not report that it serves is rolled back"

    def few_descriptors(self):
        pid = self.agent.daemon.pid
        limits = resource.prlimit(pid, resource.RLIMIT_NOFILE)
        resource.prlimit(pid, resource.RLIMIT_NOFILE, (len(os.listdir(f"/proc/{pid}/fd")) + 20, limits[1]))
        self.expect_failure(self.agent, "too few file descriptors")
        resource.prlimit(pid, resource.RLIMIT_NOFILE, limits)
        self.agent.curl("http://site.mesh:8080/")
        return "a replacement that could lose a listener does not start"

    def draining_process_stops(self):
        self.streams.open(["download", "grpc"])
        self.restart(self.agent)
        self.replaced[-1].send_signal(signal.SIGTERM)
        self.streams.expect_cut()
        self.expect_drained()
        self.agent.curl("http://site.mesh:8080/")
        return "SIGTERM ends a drain, and the main process keeps serving"

    def stop_during_replacement(self):
        path = self.agent.host.path("run", "watchdog")
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
            manager.bind(path)
            self.start_agent("env", f"NOTIFY_SOCKET={path}", "WATCHDOG_USEC=400000")
            with self.stalled_restart() as command:
                with contextlib.suppress(BlockingIOError):
                    while True:
                        manager.recv(4096, socket.MSG_DONTWAIT)
                manager.settimeout(30)
                for _ in range(2):
                    expect(manager.recv(4096) == b"WATCHDOG=1", "the watchdog is not fed")
                self.agent.daemon.process.send_signal(signal.SIGTERM)
                expect(self.agent.daemon.process.wait(30) == 0, self.agent.daemon.log_tail())
        expect("stopped during the replacement" in command.log_text(), command.log_text())
        return "a daemon that waits for its successor feeds the watchdog and obeys SIGTERM"

    def failed_rollback(self):
        self.start_agent()
        self.agent.daemon.allow_exit(1)
        data = self.agent.host.path("data")
        with self.stalled_restart() as command:
            os.rename(data, f"{data}-moved")
        expect("and so did the rollback" in command.log_text(), command.log_text())
        expect(self.agent.daemon.process.wait(30) == 1, self.agent.daemon.log_tail())
        os.rename(f"{data}-moved", data)
        return "the daemon exits with an error, so that its service manager starts it again"

    def newer_main_process(self):
        script = self.agent.host.path("future_main.py")
        with open(script, "w") as out:
            out.write(FUTURE_MAIN)
        main_socket = self.agent.host.path("run", "main.sock")
        failed, policy = "000803", "00080a3001"
        for packet, reason in [(failed, "rejected the request"), (policy, "a feature of a newer release")]:
            self.start_agent()
            with self.installed(f"exec {sys.executable} {script} {main_socket} {packet}"):
                self.expect_failure(self.agent, "stopped during the replacement")
            self.agent.daemon.process.wait(30)
            expect(reason in self.agent.daemon.log_text(), self.agent.daemon.log_tail())
        return "a draining process that does not understand the policy exits"

    def systemd_without_notify(self):
        self.start_agent("sh", "-c", 'SYSTEMD_EXEC_PID=$$ exec "$@"', "sh")
        self.expect_failure(self.agent, "set Type=notify")
        return "systemd would stop the successor, so the replacement does not start"

    def access(self):
        mode = os.stat(self.agent.host.path("run", "main.sock")).st_mode & 0o777
        expect(mode == 0o600, f"main.sock has mode {mode:o}")
        with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as client:
            client.settimeout(30)
            client.connect(self.agent.host.path("run", "main.sock"))
            client.send(bytes([0, 8, 8]))  # Commit
            expect(b"unexpected request" in client.recv(999), "a request for a successor was accepted")
        return "only the daemon's user and root can open main.sock"

    def remote_address(self):
        """Private mounts hide this machine's daemon and configuration, and make the agent the default."""
        script = ('mount -t tmpfs tmpfs /run && ln -s "$0" /run/meshd && '
                  '{ [ ! -d /etc/meshd ] || mount -t tmpfs tmpfs /etc/meshd; } && exec "$@"')
        local = ["unshare", "--mount", "sh", "-c", script, self.agent.host.path("run")]
        pid = self.agent.ctl_json("restart", "--status")["Main"]["PID"]
        for address, warns in (("https://127.0.0.1:8501", True), (self.agent.socket, False)):
            _, out, err = self.agent.host.run([*local, "env", f"MESHD_HTTP_ADDR={address}",
                                               self.programs.meshctl, "restart", "--status", "--json"])
            expect(json.loads(out)["Main"]["PID"] == pid, f"{address}: {out}")
            expect(("warning: 'restart' ignores MESHD_HTTP_ADDR" in err) == warns, f"{address}: {err}")
        return "meshctl restart warns that it ignores an HTTPS address, and acts on the local host"

    def main_process_dies(self):
        self.drain_streams(self.agent)
        self.agent.kill()
        self.streams.expect_cut()
        self.expect_drained()
        self.expect_failure(self.agent, "systemctl restart", exit_status=5)
        return "a draining process closes its connections"

    def main_process_hangs(self):
        self.drain_streams(self.agent)
        self.agent.daemon.process.send_signal(signal.SIGSTOP)
        try:
            self.streams.expect_cut()
        finally:
            self.agent.daemon.process.send_signal(signal.SIGCONT)
        self.expect_drained()
        return "a draining process closes its connections"

    def intention(self):
        self.streams.open(["grpc"])
        self.streams.open(["download"])
        self.restart(self.agent)
        self.restart(self.agent)
        self.server.ctl("intentions", "deny", f"node/{self.server.name}", "rpc")
        self.streams.expect_cut("PERMISSION_DENIED")
        self.streams.expect_complete()
        self.server.ctl("intentions", "delete", f"node/{self.server.name}", "rpc")
        return "a draining process closes the denied stream and finishes the allowed one"

    def default_action(self):
        self.drain_streams(self.agent)
        self.server.ctl("intentions", "default", "deny", "--yes")
        self.streams.expect_cut("PERMISSION_DENIED")
        self.server.ctl("intentions", "default", "allow", "--yes")
        return "a draining process closes streams that only the default allowed"

    def failed_export(self):
        """Without a free descriptor, the main process cannot respond to a draining one."""
        self.drain_streams(self.agent)
        limits = resource.prlimit(self.agent.daemon.pid, resource.RLIMIT_NOFILE)
        resource.prlimit(self.agent.daemon.pid, resource.RLIMIT_NOFILE, (3, limits[1]))
        self.server.ctl("intentions", "default", "deny", "--yes")
        time.sleep(1)  # ten polls
        resource.prlimit(self.agent.daemon.pid, resource.RLIMIT_NOFILE, limits)
        self.streams.expect_cut("PERMISSION_DENIED")
        self.server.ctl("intentions", "default", "allow", "--yes")
        return "a draining process follows policy again after a poll got no response"

    def revoked_certificate(self):
        self.streams.wait_until_reachable()
        self.streams.open(["grpc"])
        self.streams.open(["download"])
        for host in self.hosts:
            self.restart(host)
        for certificate in self.server.ctl_json("certificates", "list", "--service", "rpc")["Certificates"]:
            self.server.ctl("certificates", "revoke", certificate["SerialNumber"])
        self.streams.expect_cut()
        self.streams.expect_complete()
        return "between two draining processes, only the stream with the revoked certificate closes"

    def revoked_root(self):
        self.drain_streams(self.agent)
        self.restart(self.server)
        old = self.server.http.json("/v1/connect/ca/roots")["ActiveRootID"]
        self.server.ctl("ca", "rotate", timeout=60)
        wait_until("the revocation", lambda: self.server.ctl("ca", "revoke", old, check=False), 60, 0.5)
        self.streams.expect_cut()
        self.expect_drained()
        return "streams between two draining processes close when their root is revoked"

    def removed_node(self):
        self.drain_streams(self.server)
        self.agent.daemon.allow_exit(4)
        self.agent.http.put("/v1/agent/leave")
        self.streams.expect_cut()
        self.expect_drained()
        self.agent.daemon.process.wait(30)
        return "a draining server closes its streams to a node that left the mesh"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build")
    parser.add_argument("part", choices=["traffic", "failures", "policy"])
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    become_subreaper()
    run_steps("restart", 2, lambda network, programs: Restarts(network, programs, options))


main()
