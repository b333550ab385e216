"""The service manager of a test: a daemon that is started anew leaves its sockets and connections to the next process."""

import contextlib
import ctypes
import fcntl
import os
import signal
import socket
import threading

from harness import expect, wait_until
from processes import Adopted  # noqa: F401 (used together with become_subreaper)

PR_SET_CHILD_SUBREAPER = 36


def become_subreaper():
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)


class Manager:
    """What systemd does with the descriptors that a service leaves (sd_notify(3)): it keeps them, and closes a barrier's."""

    def __init__(self, host):
        self.host = host
        self.path = host.host.path("run", "notify")
        host.environment = {**os.environ, "NOTIFY_SOCKET": self.path}
        self.kept = []  # pairs of a name and a descriptor, newest first
        self.updates_left = None  # a number: later store messages are lost, as if the daemon had crashed
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(self.path)
        os.chmod(self.path, 0o666)
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self):
        while True:
            text, descriptors, _, _ = socket.recv_fds(self.socket, 4096, 16)
            words = text.decode().split("\n")
            name = next((word.removeprefix("FDNAME=") for word in words if word.startswith("FDNAME=")), None)
            if name and self.updates_left != 0:
                if "FDSTOREREMOVE=1" in words:
                    self.drop(name)
                else:
                    self.kept = [(name, descriptors.pop()), *self.kept]
                self.updates_left = self.updates_left and self.updates_left - 1
            for descriptor in descriptors:
                os.close(descriptor)

    def drop(self, name=None):
        dropped = [entry for entry in self.kept if name in (None, entry[0])]
        self.kept = [entry for entry in self.kept if entry not in dropped]
        for _, descriptor in dropped:
            os.close(descriptor)

    def catch_up(self):
        """Waits until the messages that were sent so far have been handled."""
        barrier, other_end = socket.socketpair()
        with barrier, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
            sender.connect(self.path)
            with other_end:
                socket.send_fds(sender, [b"BARRIER=1"], [other_end.fileno()])
            barrier.recv(1)

    @contextlib.contextmanager
    def passing(self):
        """Yields a command prefix that passes the stored descriptors on, and the descriptors for it."""
        self.catch_up()
        self.updates_left = None
        names = ":".join(name for name, _ in self.kept)
        copies = [fcntl.fcntl(descriptor, fcntl.F_DUPFD_CLOEXEC, 100) for _, descriptor in self.kept]
        moves = " ".join(f"{number}<&{copy} {copy}<&-" for number, copy in enumerate(copies, 3))
        script = f'exec {moves}; LISTEN_FDS={len(copies)} LISTEN_FDNAMES={names} LISTEN_PID=$$ exec "$@"'
        try:
            yield ["bash", "-c", script, "bash"] if copies else [], copies
        finally:
            for copy in copies:
                os.close(copy)

    def replace(self, inside=lambda words: words, meanwhile=lambda: None):
        """systemctl restart: the next process starts when the last one has ended, and meanwhile() has been called. inside: puts it into
        a control group."""
        host = self.host
        wait_until("it has left its sockets for a crash", lambda: self.kept, 5)
        host.daemon.process.send_signal(signal.SIGUSR2)
        host.daemon.process.send_signal(signal.SIGTERM)  # what comes after ExecStop=
        status = host.daemon.process.wait(20)
        # SIGTERM ends a process that is done and at its very end; for systemd that is in order, too.
        expect(status in (0, -signal.SIGTERM), f"{host.name}'s daemon ended with {status}: {host.daemon.log_tail()}")
        expect([name for name, _ in self.kept] == ["successor"], f"{host.name}'s daemon left {self.kept}")
        meanwhile()
        self.start(inside)

    def crash(self, meanwhile):
        wait_until("it has left its sockets for a crash", lambda: self.kept, 5)
        self.host.daemon.stop(signal.SIGKILL)
        meanwhile()
        self.start()

    def start(self, inside=lambda words: words):
        host = self.host
        with self.passing() as (through, kept):
            expect(kept, f"{host.name}'s daemon left no descriptor: {host.daemon.log_tail()}")
            host.start_daemon(host.verb, inside(through), pass_fds=kept)
