"""A meshctl that goes on while rows run."""

import json
import os
import pathlib
import shlex
import signal
import subprocess

from cases import MESHCTL, Case, soon
from processes import Process

PRINT_SECONDS = 20


class Background:
    """Each method returns a row. What still runs is ended with the suite, and so are its children."""

    def __init__(self, suite, words):
        self.suite, self.words, self.process = suite, words, None
        self.out, self.err = pathlib.Path(suite.log_path()), pathlib.Path(suite.log_path())

    def starts(self):
        def start(agent):
            with self.out.open("w") as out, self.err.open("w") as err:
                self.process = Process([MESHCTL, *shlex.split(self.words)], stdin=subprocess.DEVNULL, stdout=out, stderr=err, start_new_session=True,
                                       env={**os.environ, "MESHD_HTTP_ADDR": agent.http.address})
            self.suite.callback(end_group, self.process)
        return Case(f"meshctl {self.words}", start)

    def prints(self, want):
        return soon(Case("it prints", lambda agent: agent.require(want, self.out.read_text(), "its output")), PRINT_SECONDS)

    def tells(self, *want):
        """These lines of JSON, from its start."""
        return soon(Case("it tells", lambda agent: agent.require(list(want), [json.loads(line) for line in self.out.read_text().split("\n")[:-1]], "its output")), PRINT_SECONDS)

    def complains(self, want):
        return soon(Case("it complains", lambda agent: agent.require(want, self.err.read_text(), "its complaint")), PRINT_SECONDS)

    def runs(self):
        return Case("it goes on", lambda agent: agent.require(None, self.process.poll(), "its exit status"))

    def ends(self, status, seconds=30):
        return soon(Case("it ends", lambda agent: agent.require(status, self.process.poll(), "its exit status")), seconds)

    def is_stopped(self):
        """As by systemd; it has to have run until now."""
        def stop(agent):
            self.runs()(agent)
            self.process.terminate()
            return soon(Case("it ends", lambda _: agent.require(int, self.process.poll(), "its exit status")))(agent)
        return Case("it is stopped", stop)


def end_group(process):
    if process.poll() is None:
        process.allow_exit(-signal.SIGKILL)
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()
