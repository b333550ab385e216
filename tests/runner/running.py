"""One test's process: its log, its deadline and its outcome."""
import contextlib
import os
import signal
import subprocess
import sys
import time
from pathlib import Path

import pressure

REAPER = Path(__file__).resolve().with_name("reaper.py")
VENV = REAPER.parents[2] / "build/venv"  # see python_packages in scripts/host.sh
EXIT_SKIPPED = 77
CLEANUP_SECONDS = 60  # after SIGTERM, to stop daemons and remove namespaces
STEADY_NICENESS = -10
TIME_SCALE = os.environ.get("MESH_TEST_TIME_SCALE") or "3"


def raise_priority(leader):
    """Needs root. With autogroups, the kernel divides the processors among sessions before processes."""
    with contextlib.suppress(OSError):
        os.setpriority(os.PRIO_PGRP, leader, STEADY_NICENESS)
        Path(f"/proc/{leader}/autogroup").write_text(str(STEADY_NICENESS))


class RunningTest:
    def __init__(self, test, build, logs):
        self.test = test
        self.log = logs / f"{test.name}.log"
        self.log.parent.mkdir(exist_ok=True)
        self.started = time.monotonic()
        self.deadline = self.started + test.timeout * (1 + float(TIME_SCALE))
        self.stopped = False
        self.pressures = []
        environment = {"MALLOC_PERTURB_": "165", "MESH_TEST_TMPFS": "1", **os.environ,
                       "MESH_TEST_TIME_SCALE": TIME_SCALE, **test.environment}
        environment["PATH"] = os.pathsep.join([str(VENV / "bin"), *os.get_exec_path()])
        command = [sys.executable, "-BIS", REAPER, *test.command]
        with self.log.open("wb") as log:
            self.process = subprocess.Popen(command, cwd=build, env=environment, stdout=log, stderr=log,
                                            stdin=subprocess.DEVNULL, start_new_session=True)
        if "steady" in test.suites:
            raise_priority(self.process.pid)

    @property
    def seconds(self):
        return time.monotonic() - self.started

    def signal_group(self, number):
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(self.process.pid, number)

    def stop(self):
        self.signal_group(signal.SIGKILL if self.stopped else signal.SIGTERM)
        self.stopped = True
        self.deadline = time.monotonic() + CLEANUP_SECONDS

    def poll(self):
        """None while it runs. Then its outcome, wall time, CPU time and CPU pressure."""
        pid, status, usage = os.wait4(self.process.pid, os.WNOHANG)
        if pid == 0:
            if time.monotonic() > self.deadline:
                self.stop()
            return None
        self.process.returncode = os.waitstatus_to_exitcode(status)
        self.signal_group(signal.SIGKILL)
        outcome = {0: "ok", EXIT_SKIPPED: "skip"}.get(self.process.returncode, "FAIL")
        return {"outcome": "TIMEOUT" if self.stopped else outcome, "seconds": self.seconds,
                "cpu": usage.ru_utime + usage.ru_stime, "pressure": pressure.describe(self.pressures)}
