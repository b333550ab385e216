#!/usr/bin/env python3
"""Plants faults, checks their diagnosis and applies the printed fixes. See faults/README.md.

    faults_test.py BUILD-FOLDER GROUP [CASE...]
"""

import functools
import sys

from faults import (  # noqa: F401 (register cases)
    applications,
    files,
    gateways,
    membership,
    network,
    policy,
    resources,
)
from faults.lab import CASES, Lab
from mesh import run_steps


class Faults(Lab):
    def steps(self):
        group, names = sys.argv[2], sys.argv[3:]
        cases = [case for case in CASES[group] if not names or case.__name__ in names]
        return [self.start_mesh, *(functools.wraps(c)(functools.partial(self.run_case, c)) for c in cases)]

    def run_case(self, case):
        self.diagnosis = None
        case(self)
        self.expect_healthy()
        return self.diagnosis


if __name__ == "__main__":
    run_steps("flt", 4, Faults)
