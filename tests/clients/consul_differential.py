"""A short run of the differential test in tests/consul."""

import os

from family import ROOT
from harness import PYTHON, expect, run


class ConsulDifferential:
    chained = True

    def __init__(self, build, folder):
        self.build, self.running = build, []

    def steps(self):
        return [self.generated_sequences]

    def begin(self):
        pass

    def generated_sequences(self):
        test = os.path.join(ROOT, "tests", "consul", "differential_test.py")
        status, out, err = run([PYTHON, "-B", test, self.build], timeout=1200, check=False)
        expect(status == 0, out + err)
        return f"{out.splitlines()[-1].split()[0]} have no unlisted difference"

    def end(self):
        pass
