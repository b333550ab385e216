"""The service manager of a test: a daemon that is started anew leaves its sockets and connections to the next process."""

import ctypes
import os
import signal
import socket
import subprocess
import threading

from harness import expect, wait_until

PR_SET_CHILD_SUBREAPER = 36


def become_subreaper():
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)


class Adopted(subprocess.Popen):
    """A successor. It is a child of this test, which is a subreaper as systemd is."""

    def __init__(self, pid, stdout):
        super().__init__(["true"])
        self.wait()
        self.pid, self.stdout, self.returncode = pid, stdout, None


class Manager:
    """What systemd does with the descriptors that a service leaves (sd_notify(3)): it keeps them, and closes a barrier's."""

    def __init__(self, host):
        self.host = host
        self.path = host.host.path("run", "notify")
        host.environment = {**os.environ, "NOTIFY_SOCKET": self.path}
        self.kept = []
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(self.path)
        os.chmod(self.path, 0o666)
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self):
        while True:
            text, descriptors, _, _ = socket.recv_fds(self.socket, 4096, 16)
            words = text.decode().split("\n")
            if "FDSTORE=1" in words:
                self.kept += descriptors
            else:
                for descriptor in descriptors:
                    os.close(descriptor)
            if "FDSTOREREMOVE=1" in words:
                self.drop()

    def drop(self):
        for descriptor in self.kept:
            os.close(descriptor)
        self.kept = []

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
        meanwhile()
        self.start(inside)

    def freeze(self):
        """Stops the daemon while its sockets are stored. It replaces them with two messages."""
        pid = self.host.daemon.pid

        def stored():
            os.kill(pid, signal.SIGSTOP)
            os.waitid(os.P_PID, pid, os.WSTOPPED)
            barrier, other_end = socket.socketpair()
            with barrier, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
                sender.connect(self.path)
                with other_end:
                    socket.send_fds(sender, [b"BARRIER=1"], [other_end.fileno()])
                barrier.recv(1)
            if not self.kept:
                os.kill(pid, signal.SIGCONT)
            return self.kept
        wait_until("it has left its sockets for a crash", stored, 30)

    def crash(self, meanwhile):
        self.freeze()
        self.host.daemon.stop(signal.SIGKILL)
        meanwhile()
        self.start()

    def start(self, inside=lambda words: words):
        host = self.host
        expect(len(self.kept) == 1, f"{host.name}'s daemon left {len(self.kept)} descriptors: {host.daemon.log_tail()}")
        kept = os.dup(self.kept[0])
        through = ["bash", "-c", f'exec 3<&{kept}; LISTEN_FDS=1 LISTEN_PID=$$ exec "$@"', "bash"]
        host.start_daemon(host.verb, inside(through), pass_fds=(kept,))
        os.close(kept)
