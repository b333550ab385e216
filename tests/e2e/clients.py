"""What the clients of programs_test.py share: a host to run on, files with known contents, programs that are talked to."""

import hashlib
import os
import select
import subprocess
import time

from deadlines import scaled
from harness import Failed, expect

PATIENCE = 60.0  # seconds; what is waited for takes parts of one, on a busy machine longer


class Dialogue:
    """A program that is told lines and answers with lines; stopped with its host."""

    def __init__(self, host, name, command):
        self.program = host.start(command, name, stdin=subprocess.PIPE)
        self.unread = b""

    def say(self, line):
        self.program.process.stdin.write(line.encode() + b"\n")
        self.program.process.stdin.flush()

    def hear(self, part):
        """The next line with this text in it."""
        end = time.monotonic() + scaled(PATIENCE)
        while True:
            line, newline, rest = self.unread.partition(b"\n")
            if newline:
                self.unread = rest
                if part in line.decode():
                    return line.decode()
                continue
            ready, _, _ = select.select([self.program.process.stdout], [], [], max(end - time.monotonic(), 0))
            chunk = os.read(self.program.process.stdout.fileno(), 65536) if ready else b""
            if not chunk:
                raise Failed(f"no line with {part!r} came, but {self.unread!r}; {self.program.log_tail()}")
            self.unread += chunk

    def end(self):
        """Says no more and waits for its end, which must be good."""
        self.program.process.stdin.close()
        status = self.program.process.wait(PATIENCE)
        expect(status == 0, f"it ended with {status}: {self.program.log_tail()}")


def random_digits(megabytes):
    """Text that no one can compress much."""
    return os.urandom(megabytes << 19).hex().encode()


def sum_of(data):
    return hashlib.sha256(data).hexdigest()


class Client:
    """Runs programs on `at`, which reach others through the mesh. place: for names of its own; megabytes: what is large for this run."""

    def __init__(self, at, place, megabytes):
        self.at, self.host, self.place, self.megabytes = at, at.host, place, megabytes

    def steps(self):
        raise NotImplementedError

    def out(self, *command, timeout=PATIENCE):
        return self.host.run(list(command), timeout=timeout)[1].strip()

    def file(self, name, data):
        """Puts a file on this host; returns its path and checksum."""
        path = self.host.path(f"{name}-{self.place}")
        with open(path, "wb") as out:
            out.write(data)
        return path, sum_of(data)

    def out_sum(self, *command, source=None):
        """The checksum of what a command prints; source: the file that it reads."""
        words = ["bash", "-c", 'set -o pipefail; file=$1; shift; "$@" <"$file" | sha256sum', "--", source or "/dev/null", *command]
        return self.out(*words).split()[0]
