"""Owns the processes that a test starts, and fails the test if one of the product's programs crashed.

Every Process registers itself. audit() stops the remaining daemons, and checks all exit statuses and logs.
It also runs when the interpreter exits, so the verdict does not depend on the test's runner.
"""

import atexit
import contextlib
import os
import re
import signal
import subprocess
import sys
import textwrap
import threading
import time

from deadlines import TIME_SCALE, scaled
from process_log import CRASH_REPORT, DAEMONS, SANITIZER_REPORT, ProcessLog, find_reports

STOP_SECONDS = 40  # longer than a daemon drains its connections
SANITIZER_STATUS = 86  # the default, 1, is also the status of an ordinary error
CRASH_SIGNALS = (signal.SIGABRT, signal.SIGSEGV, signal.SIGBUS, signal.SIGFPE, signal.SIGILL, signal.SIGTRAP)
CRASH_STATUSES = {SANITIZER_STATUS, *(128 + number for number in CRASH_SIGNALS)}  # as a shell reports them
KILL_SIGNALS = (signal.SIGKILL, signal.SIGTERM, signal.SIGINT)

_owned = []
_lock = threading.RLock()


def product_program(words):
    """The name of the product's program that a command runs, possibly through wrappers, or None."""
    for word, following in zip(words, [*words[1:], None]):
        name = os.path.basename(word)
        if name in DAEMONS and os.path.isfile(word):
            return "meshd-server" if following in ("server", "dev") else name
        if re.search(r"\bmeshctl( |$)", word):
            return "meshctl"
    return None


def product_environment(env):
    """Adds the harness's settings, also to an environment that a test built from scratch."""
    merged = dict(os.environ if env is None else env)
    for name in ("ASAN_OPTIONS", "TSAN_OPTIONS", "UBSAN_OPTIONS"):
        options = [os.environ.get(name), env and env.get(name), f"exitcode={SANITIZER_STATUS}"]
        merged[name] = ":".join(filter(None, options))
    merged.setdefault("MESH_TEST_TIME_SCALE", f"{TIME_SCALE:g}")  # test builds scale their election timeout
    if "MESH_TEST_WORKERS" in os.environ:  # the default of limits.proxy_threads in test builds
        merged.setdefault("MESH_TEST_WORKERS", os.environ["MESH_TEST_WORKERS"])
    return merged


class Process(subprocess.Popen):
    """A Popen with scaled timeouts, whose exit status and standard error are audited.

    With log_path, standard error is appended to that file, and a daemon must exit with 0 or an allowed
    status. Otherwise the caller checks the status, and only a crash fails the audit.
    """

    def __init__(self, command, log_path=None, env=None, **options):
        words = list(map(str, command))
        self.program = product_program(words)
        self.is_daemon = bool(log_path) and self.program in DAEMONS
        self.origin = f"log {log_path}" if log_path else " ".join(words)[:300]
        self.pattern = CRASH_REPORT if self.program else SANITIZER_REPORT
        self.allowed_statuses, self.allowed_reports = {0}, []
        self.reports, self.last_lines = [], ""
        self.log = ProcessLog(log_path) if log_path else None
        if self.log:
            options["stderr"] = self.log.file
            with _lock:
                for earlier in _owned:
                    if earlier.log and earlier.log.is_file(self.log.status):
                        earlier.close_log()
        if self.program:
            env = product_environment(env)
        super().__init__(command, env=env, **options)
        with _lock:
            _owned.append(self)

    def allow_exit(self, *statuses):
        """Declares exit statuses that the test provokes. A negative one is a signal."""
        self.allowed_statuses.update(statuses)
        for status in statuses:
            if -status in CRASH_SIGNALS:
                self.allow_report(f"Cause: {signal.Signals(-status).name}")

    def allow_report(self, pattern):
        """Declares reports that the test provokes, by a regular expression for their first line."""
        self.allowed_reports.append(pattern)

    def send_signal(self, number):
        if number in KILL_SIGNALS and self.poll() is None:
            self.allow_exit(-number)
        super().send_signal(number)

    def wait(self, timeout=None):
        return super().wait(scaled(timeout))

    def communicate(self, input=None, timeout=None):
        out, err = super().communicate(input, scaled(timeout))
        self.scan((out if err is None else err) or "")
        with _lock:
            if not self.log and not self.problem() and self in _owned:
                _owned.remove(self)
        return out, err

    def stop(self, how=signal.SIGTERM, seconds=STOP_SECONDS):
        """Returns False if the process had to be killed because it did not exit in time."""
        if how != signal.SIGKILL and self.poll() is None:
            resume([self.pid])
        self.send_signal(how)
        try:
            self.wait(seconds)
        except subprocess.TimeoutExpired:
            self.kill()
            self.wait()
            if self.is_daemon:
                self.reports.append(f"it did not exit within {scaled(seconds):g} s of {how.name}")
            return False
        if not self.daemon_pids():
            self.close_log()
        return True

    def daemon_pids(self):
        log = self.log
        return log.daemon_pids() if log else []

    def stop_descendants(self):
        """Stops the daemons that outlive this process, such as its successor after a hot restart."""
        pids = self.daemon_pids() if self.is_daemon else []
        resume(pids)
        signal_all(pids, signal.SIGTERM)
        deadline = time.monotonic() + scaled(STOP_SECONDS)
        while pids and time.monotonic() < deadline:
            time.sleep(0.05)
            pids = self.daemon_pids()
        if pids:
            self.reports.append(f"its descendants {pids} did not exit after SIGTERM")
            signal_all(pids, signal.SIGKILL)

    def scan(self, output):
        self.reports += find_reports(output, self.pattern)
        tail = output[-2000:]
        self.last_lines = tail.decode(errors="replace") if isinstance(tail, bytes) else tail

    def close_log(self):
        with _lock:
            if self.log:
                self.scan(self.log.read_and_close())
                self.log = None

    def problem(self):
        """Describes the undeclared exit or report of this process, if there is one."""
        reports = [report for report in self.reports
                   if not any(re.search(pattern, report.split("\n")[0]) for pattern in self.allowed_reports)]
        status = self.poll() or 0
        crashed = self.program and (status < 0 or status in CRASH_STATUSES)
        if status not in self.allowed_statuses and (self.is_daemon or crashed):
            event = f"died of {signal.Signals(-status).name}" if status < 0 else f"exited with {status}"
        elif reports:
            event = "or a descendant failed"
        else:
            return None
        details = textwrap.indent("\n".join(reports[:3]) or self.last_lines, " " * 6)
        return f"{self.program or 'a process'} {event} (pid {self.pid}, {self.origin})\n{details}".rstrip()


class Adopted(Process):
    """The successor of the daemon that has this standard output. The test must be a subreaper."""

    def __init__(self, pid, stdout):
        with _lock:
            predecessor = next(process for process in _owned if process.stdout is stdout)
        super().__init__(["true"])
        self.wait()
        self.pid, self.stdout, self.returncode = pid, stdout, None
        self.program, self.origin, self.is_daemon = predecessor.program, predecessor.origin, True
        self.allowed_reports = predecessor.allowed_reports  # they share a log


def run_process(command, input=None, timeout=None, capture_output=False, **options):
    """subprocess.run() with a Process."""
    if capture_output:
        options.update(stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    if input is not None:
        options["stdin"] = subprocess.PIPE
    with Process(command, **options) as process:
        try:
            out, err = process.communicate(input, timeout)
        except BaseException:
            process.kill()
            raise
    return subprocess.CompletedProcess(command, process.returncode, out, err)


def signal_all(pids, number):
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)


def resume(pids):
    """Signals only stopped processes: SIGCONT can cancel the stop that LeakSanitizer is waiting for."""
    for pid in pids:
        with contextlib.suppress(OSError), open(f"/proc/{pid}/status") as status:
            if "State:\tT" in status.read():
                os.kill(pid, signal.SIGCONT)


def stop_daemons(belongs=lambda process: True):
    """Stops daemons gracefully, newest first, because LeakSanitizer runs only at a normal exit."""
    daemons = [process for process in _owned[::-1] if process.is_daemon and belongs(process)]
    for process in daemons:
        if process.poll() is None:
            process.stop()
    for process in daemons:
        process.stop_descendants()
        process.close_log()


def audit():
    """Stops all daemons. Prints and returns the problems of the processes started since the last audit."""
    stop_daemons()
    with _lock:
        processes, _owned[:] = _owned[:], []
    for process in processes:
        process.close_log()
    problems = list(filter(None, map(Process.problem, processes)))
    for problem in problems:
        print(f"FAIL  {problem}", flush=True)
    return problems


@atexit.register
def _audit_at_exit():
    passed = False
    try:
        passed = not audit()
    except BaseException:
        sys.excepthook(*sys.exc_info())
    if not passed:
        os._exit(1)  # an exit handler cannot change the status in any other way


os.register_at_fork(after_in_child=_owned.clear)
# Under nohup or as a background job, programs would inherit ignored signals. A handler is reset by exec.
for _number in (signal.SIGHUP, signal.SIGINT, signal.SIGQUIT):
    if signal.getsignal(_number) == signal.SIG_IGN:
        signal.signal(_number, lambda *_: None)
