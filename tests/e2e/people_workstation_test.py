#!/usr/bin/env python3
"""`meshctl forward` as a user meets it: saved settings, commands, signals, messages and SSH.

    people_workstation_test.py BUILD-FOLDER
"""

import hashlib
import json
import os
import pty
import signal
import subprocess
import types
from pathlib import Path

from harness import PYTHON, expect, waiter
from mesh import run_steps
from people_site import USER, PeopleSite
from programs import Sshd

ALICE = "person/alice@example.com"
ECHO_PORT, SINK_PORT, WEB_PORT, API_PORT, RELAY_PORT, TUNNEL_PORT = 5432, 5433, 8080, 8501, 15432, 15433
QUIET_PORT, DEAF_PORT = 5434, 5435
SIZE = 8 << 20

# The sink pauses first, so that an upload is still in flight when its client exits.
APPLICATION = rf"""
import contextlib, hashlib, socketserver, sys, threading, time
class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        port = self.server.server_address[1]
        with contextlib.suppress(OSError):
            if port == {SINK_PORT}:
                self.wfile.write(b"go\n")
                time.sleep(1)
                print(hashlib.sha256(self.rfile.read()).hexdigest(), file=sys.stderr, flush=True)
            elif port == {QUIET_PORT}:
                sys.stderr.write(self.rfile.read().decode())
            elif port == {DEAF_PORT}:
                for _ in range(200):
                    self.wfile.write(b"busy\n")
                    time.sleep(0.1)
            elif port == {WEB_PORT}:
                while self.rfile.readline().strip():
                    pass
                self.wfile.write(b"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n" + bytes({SIZE}))
            else:
                self.wfile.writelines(self.rfile)
socketserver.ThreadingTCPServer.daemon_threads = True
socketserver.ThreadingTCPServer.request_queue_size = 256
for port in {ECHO_PORT, SINK_PORT, QUIET_PORT, DEAF_PORT, WEB_PORT}:
    threading.Thread(target=socketserver.ThreadingTCPServer(("", port), Handler).serve_forever).start()
print("ready", flush=True)
"""
# Exits before meshctl has accepted its connections. A child holds them, so that their owner stays known.
QUEUE = """
import os, signal, socket, sys
meshctl, (exited, running) = os.getppid(), os.pipe()
os.kill(meshctl, signal.SIGSTOP)
clients = [socket.create_connection(("127.0.0.1", int(sys.argv[1]))) for _ in range(200)]
for client in clients:
    client.sendall(b"queued\\n")
    client.shutdown(socket.SHUT_WR)
if os.fork() == 0:
    os.close(running)
    os.read(exited, 1)
    os.kill(meshctl, signal.SIGCONT)
    for client in clients:
        client.recv(1)
"""
# Writes until every buffer on the way is full.
FILL = """
import contextlib, socket, sys
with socket.create_connection(("127.0.0.1", int(sys.argv[1])), 1) as sink, contextlib.suppress(TimeoutError):
    while True:
        sink.sendall(bytes(1 << 20))
"""
CONNECT = "exec 3<>/dev/tcp/{host}/{port}; "
PING = 'echo ping >&3; read -r reply <&3; echo "got $reply"; '

eventually = waiter(30)


def echoes(connection):
    try:
        connection.sendall(b"ping\n")
        return connection.recv(5) == b"ping\n"
    except ConnectionError:
        return False


class UserSshd(Sshd):
    """Also has the account alice, with the workstation user's UID."""

    def command(self):
        self.write("passwd", Path("/etc/passwd").read_text() + f"alice:*:{USER}:{USER}::/:/bin/sh\n")
        return ["sh", "-c", 'mount --bind "$0" /etc/passwd && exec "$@"', f"{self.folder}/passwd",
                *super().command()]


class Workstation(PeopleSite):
    def steps(self):
        return [self.a_login, self.other_addresses, self.exit_statuses, self.an_upload_outlasts_its_command,
                self.queued_connections_outlast_their_command, self.lost_data_fails_the_command,
                self.a_reset_upload_fails_the_command, self.a_token_from_a_pipe,
                self.an_expired_login_elsewhere, self.a_response_that_ends_with_its_connection,
                self.signals_reach_the_command, self.ctrl_c_leaves_the_port_open, self.a_user_namespace,
                self.through_ssh, self.logout_on_a_host_with_an_agent, self.the_end_of_access_is_explained]

    def log_in(self):
        """Only the login is given the address and the CA."""
        self.alice.variables.update(MESHD_HTTP_ADDR=self.address.url, MESHD_CACERT=self.address.ca_file)
        self.alice.log_in(self.provider, "alice")
        del self.alice.variables["MESHD_HTTP_ADDR"], self.alice.variables["MESHD_CACERT"]

    def expect_failure(self, status, text, *words):
        result = self.alice.ctl("forward", *words, check=False)
        expect(result[0] == status and text in result[2] and not result[1], f"{words}: {result}")

    def a_login(self):
        ports = [{"name": "main", "port": ECHO_PORT}, {"name": "sink", "port": SINK_PORT},
                 {"name": "quiet", "port": QUIET_PORT}, {"name": "deaf", "port": DEAF_PORT}]
        self.back.add_service_file("services", json.dumps({"services": [
            {"name": "db", "ports": ports}, {"name": "web", "port": WEB_PORT, "protocol": "http"}]}))
        self.door.add_service_file("api", json.dumps({"addresses": {"https": "0.0.0.0"},
                                                      "ports": {"https": API_PORT}}))
        self.application = self.back.host.start(["python3", "-c", APPLICATION], "application")
        self.application.read_ready_line(30)
        self.start(reachable=[(self.address.ip, API_PORT)])
        self.alice = self.workstation.session()
        self.log_in()
        self.expect_failure(4, f"meshctl intentions allow {ALICE} db --for", "db")
        self.operator("intentions", "allow", ALICE, "*")
        with self.alice.forward("db", "--json") as db, db.connect() as connection:
            expect(echoes(connection), db.program.log_tail())
            expect(json.loads(db.program.first_line)["Person"] == ALICE, db.program.first_line)

    def other_addresses(self):
        self.alice.home.joinpath("secret").write_text(self.alice.secret)
        flags = ["db", "--secret-file", str(self.alice.home / "secret")]
        self.expect_failure(2, "--address", *flags)
        self.expect_failure(2, "https://", *flags, "--address", f"http://{self.address.ip}:{API_PORT}")
        self.expect_failure(1, "is not a forwarding address", *flags, "--ca-file", self.address.ca_file,
                            "--address", f"https://{self.address.ip}:{API_PORT}")
        self.expect_failure(3, "sink", "db:none")

    def exit_statuses(self):
        self.expect_failure(127, "not found", "db", "--", "/no/such/program")
        self.expect_failure(128 + signal.SIGKILL, "", "db", "--", "sh", "-c", "kill -9 $$")

    def an_upload_outlasts_its_command(self):
        script = CONNECT + f"read -r go <&3; head -c {SIZE} /dev/zero >&3"
        self.alice.ctl("forward", "db:sink", "--", "bash", "-c", script)
        self.application.await_log(hashlib.sha256(bytes(SIZE)).hexdigest())

    def queued_connections_outlast_their_command(self):
        self.alice.ctl("forward", "db:quiet", "--", PYTHON, "-c", QUEUE, "{port}")
        eventually("every message arrives", lambda: self.application.log_text().count("queued") == 200)

    def a_reset_upload_fails_the_command(self):
        """The service does not read, so part of the upload is with meshctl when the client resets."""
        self.expect_failure(1, "did not reach db", "db:deaf", "--", PYTHON, "-c", FILL, "{port}")

    def a_token_from_a_pipe(self):
        words = self.alice.command("forward", "db", "--secret-file", "/dev/stdin", "--address",
                                   self.address.url, "--ca-file", self.address.ca_file,
                                   "--", "bash", "-c", CONNECT + PING)
        script = f'echo {self.alice.secret} | "$@"'
        output = self.workstation.host.run(["sh", "-c", script, "sh", *words], user=USER)[1]
        expect(output == "got ping\n", output)

    def an_expired_login_elsewhere(self):
        [saved] = self.alice.home.glob(".config/meshd/logins/*")
        other = saved.with_name(saved.name.replace(self.address.ip, "retired.invalid"))
        expired = {**json.loads(saved.read_text()), "ExpirationTime": "2020-01-01T00:00:00Z"}
        other.write_text(json.dumps(expired))
        os.chown(other, USER, USER)
        error = self.alice.ctl("forward", "db", "--", "true")[2]
        expect(f"using {self.address.url}" in error, error)
        other.write_text(saved.read_text())
        self.expect_failure(2, "several addresses", "db")
        other.unlink()

    def lost_data_fails_the_command(self):
        """The client closes without reading, and the token is unknown or missing when it connects."""
        secret = self.alice.home / "secret"
        for replacement in ("unknown", ""):
            secret.write_text(self.alice.secret)
            os.chown(secret, USER, USER)
            # Stopping meshctl makes the client finish before its connection is accepted.
            script = (f"printf '{replacement}' > {secret}; kill -STOP $PPID; "
                      "echo data > /dev/tcp/{host}/{port}; kill -CONT $PPID")
            self.expect_failure(1, "did not reach db", "db", "--secret-file", str(secret),
                                "--address", self.address.url, "--ca-file", self.address.ca_file,
                                "--", "bash", "-c", script)

    def a_response_that_ends_with_its_connection(self):
        script = CONNECT + r"printf 'GET / HTTP/1.0\r\nHost: web\r\n\r\n' >&3; sleep 0.5; cat <&3"
        _, out, error = self.alice.ctl("forward", "web", "--", "bash", "-c", script)
        expect(out.count("\0") == SIZE and not error, f"{len(out)} bytes: {error}")

    def signals_reach_the_command(self):
        for number in (signal.SIGTERM, signal.SIGINT):
            script = CONNECT + f"trap '{PING}exit 7' TERM INT; echo ready; while :; do sleep 0.05; done"
            process = subprocess.Popen(self.command("forward", "db", "--", "bash", "-c", script),
                                       stdout=subprocess.PIPE, text=True, start_new_session=True)
            expect(process.stdout.readline() == "ready\n", "the command did not start")
            process.send_signal(number)
            out = process.communicate(timeout=30)[0]
            expect((process.returncode, out) == (7, "got ping\n"), f"{number}: {process.returncode} {out}")

    def command(self, *words):
        return self.workstation.host.inside([str(word) for word in self.alice.command(*words)], USER)

    def ctrl_c_leaves_the_port_open(self):
        script = f"trap 'echo interrupted' INT; echo ready; read -r line; {CONNECT}{PING}"
        terminal, device = pty.openpty()
        command = ["setsid", "-cw", *self.command("forward", "db", "--", "bash", "-c", script)]
        process = subprocess.Popen(command, stdin=device, stdout=subprocess.PIPE, text=True)
        expect(process.stdout.readline() == "ready\n", "the command did not start")
        os.write(terminal, b"\x03\n")
        out = process.communicate(timeout=30)[0]
        os.close(terminal)
        os.close(device)
        expect((process.returncode, out) == (0, "interrupted\ngot ping\n"), f"{process.returncode}: {out}")

    def a_user_namespace(self):
        """Where no user is mapped, they all look the same."""
        words = self.alice.command("forward", "db", "--", "true")
        status, _, error = self.workstation.host.run(["unshare", "--user", *words], check=False, user=USER)
        if error.startswith("unshare:"):
            return print(f"      skipped: {error.strip()}")
        expect(status == 1 and "user namespace" in error, f"{status}: {error}")
        self.workstation.host.run(["unshare", "--map-root-user", *self.alice.command(
            "forward", "db", "--", "bash", "-ec", CONNECT + PING)], user=USER)

    def through_ssh(self):
        host = self.workstation.host
        sshd = UserSshd(types.SimpleNamespace(host=host)).start()
        with self.alice.forward("db", "--listen", str(RELAY_PORT)) as db:
            for account, port in (("alice", TUNNEL_PORT), ("root", TUNNEL_PORT + 1)):
                ssh = host.start(["ssh", "-N", "-F", "none", "-i", sshd.key, "-p", str(sshd.port),
                                  "-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile=/dev/null",
                                  "-L", f"127.0.0.1:{port}:127.0.0.1:{RELAY_PORT}", f"{account}@127.0.0.1"],
                                 "ssh")
                eventually("ssh listens", lambda port=port: f":{port} " in host.run(["ss", "-Hltn"])[1])
                with self.workstation.connect(("127.0.0.1", port), USER + 1) as connection:
                    expect(echoes(connection) == (account == "alice"), f"{account}: {db.program.log_tail()}")
                ssh.stop(signal.SIGTERM)
            db.program.await_log("rejected a connection from UID 0")

    def logout_on_a_host_with_an_agent(self):
        def on_door(*words):
            return self.door.host.run(self.alice.command(*words), user=USER)[1]
        expect(self.door.name in on_door("members"), "the local agent is not the default")
        expect(on_door("logout") == "signed out\n", "logout did not find the login")
        self.log_in()

    def the_end_of_access_is_explained(self):
        with self.alice.forward("db") as db:
            with db.connect() as connection:
                expect(echoes(connection), db.program.log_tail())
                self.operator("intentions", "deny", ALICE, "db")
                db.program.await_log(f"was terminated: {ALICE} may not connect to db")
            self.operator("intentions", "delete", ALICE, "db")
            with db.connect() as connection:
                expect(echoes(connection), db.program.log_tail())
                self.operator("people", "logout", ALICE)
                db.program.await_log(f"run 'meshctl login --address {self.address.url} --ca-file /")
            self.alice.log_in(self.provider, "alice")  # with the saved address and CA
            with db.connect() as connection:
                expect(echoes(connection), f"the new login is not used: {db.program.log_tail()}")
                expect(self.alice.ctl("logout")[1] == "signed out\n", "logout did not find the login")
                db.program.await_log("you are not signed in")
        self.expect_failure(2, "meshctl login --address", "db")


run_steps("workstation", PeopleSite.HOSTS, Workstation, independent=True)
