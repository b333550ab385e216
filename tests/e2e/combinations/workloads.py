"""Runs the callers and applications of a host."""

import signal
from pathlib import Path

from harness import PYTHON, expect

E2E = Path(__file__).resolve().parents[1]


class Workloads:
    """A subclass has `lab`, `host`, `callers`, the folder `sockets` and the list `workloads`."""

    def start_workload(self, module, name, user, kinds, *words):
        lab = self.lab
        command = ["env", f"PYTHONPATH={E2E}", "RES_OPTIONS=timeout:30", PYTHON, "-m",
                   f"combinations.{module}", str(lab.journal), name, self.sockets, *words,
                   *(kind.name for kind in kinds)]
        self.workloads.append(self.host.start(command, f"{module}-{user}", user, stop_signal=signal.SIGKILL,
                                              pass_fds=[lab.journal]))
        self.workloads[-1].read_ready_line(30)

    def start_callers(self):
        for caller in self.callers:
            if kinds := list(filter(caller.sends, self.lab.kinds)):
                self.start_workload("caller", caller.name, caller.user, kinds, self.lab.address_file)

    def check_workloads(self):
        for workload in self.workloads:
            expect("Traceback" not in workload.log_text(), workload.log_tail())

    def stop_workloads(self):
        while self.workloads:
            self.workloads.pop().stop(signal.SIGKILL)
