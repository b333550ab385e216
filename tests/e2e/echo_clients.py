"""Clients of the echo service in mesh.py, for tests of authorization."""

import os
import subprocess

from harness import expect, waiter

CLIENT = """
import socket, sys
connection = socket.create_connection((sys.argv[1], int(sys.argv[2])), 20)
while True:
    connection.sendall(b"ping")
    print(connection.recv(16).decode(), flush=True)
    if len(sys.argv) < 4 or not sys.stdin.readline():
        break
"""


eventually = waiter(60)


def connects(host, service, port, user=None):
    """Whether a new connection gets its echo."""
    command = ["python3", "-c", CLIENT, f"{service}.mesh", str(port)]
    return host.host.run(command, check=False, user=user)[1] == "ping\n"


def rejected(host, *words):
    """Runs a meshctl command that must fail, with no terminal. Returns its error output."""
    command = ["sh", "-c", 'exec "$@" </dev/null', "sh", host.programs.meshctl, *words]
    status, out, error = host.host.run([*command, "--address", host.socket], check=False)
    expect(status != 0, f"meshctl {' '.join(words)} succeeded: {out}")
    return error


class OpenConnection:
    """A connection that stays open until the mesh closes it."""

    def __init__(self, host, service, port, user=None):
        command = ["python3", "-c", CLIENT, f"{service}.mesh", str(port), "stay"]
        self.process = host.host.start(command, f"open-{service}", user=user, stdin=subprocess.PIPE).process
        expect(self.process.stdout.readline() == b"ping\n", f"cannot connect to {service}")

    def works(self):
        try:
            os.write(self.process.stdin.fileno(), b"\n")
        except BrokenPipeError:
            return False
        return self.process.stdout.readline() == b"ping\n"
