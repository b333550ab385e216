"""Finds crash and sanitizer reports in the output of a process and its descendants."""

import contextlib
import os
import re
import stat
from pathlib import Path

DAEMONS = ("meshd", "meshd-server", "meshd-steer", "meshd-netns")
REPORT_LINES = 40
SANITIZER_REPORT = re.compile(
    r"ERROR: \w+Sanitizer|Sanitizer has encountered a fatal error|Sanitizer:? CHECK failed"
    r"|(WARNING|FATAL): ThreadSanitizer|:\d+: runtime error: ")
# A race is shown in full, because its second stack may start after REPORT_LINES.
RACE_REPORT = re.compile(r"WARNING: ThreadSanitizer(?s:.*?)\nSUMMARY: .*")
# The last two cover processes that a daemon reaps itself: a failed successor and a supervised agent.
CRASH_REPORT = re.compile(
    rf"{SANITIZER_REPORT.pattern}|Cause: SIG\w+\nThread: "
    r"|it was killed by signal (?!9\b|15\b)\d+|meshd has exited; starting it again")


def sanitizer_of(program):
    """Returns "address", "thread" or None."""
    image = Path(program).read_bytes()
    return "address" if b"__asan_init" in image else "thread" if b"__tsan_init" in image else None


def find_reports(output, pattern):
    """Returns each matching line, with the lines that follow it."""
    text = output.decode(errors="replace") if isinstance(output, bytes) else output
    starts = sorted({text.rfind("\n", 0, match.start()) + 1 for match in pattern.finditer(text)})
    return [_first_report(text[start:]) for start in starts]


def _first_report(text):
    race = RACE_REPORT.match(text)
    return race[0] if race else "\n".join(text.split("\n", REPORT_LINES)[:REPORT_LINES])


class ProcessLog:
    """What is appended to a file from now on. It stays readable after the file's folder is deleted."""

    def __init__(self, path):
        self.file = open(path, "ab+", buffering=0)
        self.status = os.fstat(self.file.fileno())

    def is_file(self, status):
        return stat.S_ISREG(status.st_mode) and os.path.samestat(status, self.status)

    def daemon_pids(self):
        """The running daemons that have inherited this log as their standard error."""
        pids = []
        for pid in filter(str.isdigit, os.listdir("/proc")):
            with contextlib.suppress(OSError):
                program = Path(os.readlink(f"/proc/{pid}/exe")).name.removesuffix(" (deleted)")
                if program in DAEMONS and self.is_file(os.stat(f"/proc/{pid}/fd/2")):
                    pids.append(int(pid))
        return pids

    def read_and_close(self):
        with self.file:
            descriptor, start = self.file.fileno(), self.status.st_size
            return os.pread(descriptor, max(os.fstat(descriptor).st_size - start, 0), start)
