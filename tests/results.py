"""results.py LOG SELECTED: prints "PASSED FAILED" for a meson test log, and failures and skips on stderr.

SELECTED is the number of tests that should have run. A test without a result counts as failed, and so does a
skipped test if the variable CI is set.
"""
import json
import os
import sys
from pathlib import Path

OUTPUT_LINES = 60

log, selected = Path(sys.argv[1]), int(sys.argv[2])
tests = [json.loads(line) for line in log.read_text().splitlines()] if log.exists() else []
for test in tests:
    if test["result"] != "OK":
        output = (test.get("stdout", "") + test.get("stderr", "")).splitlines()
        shown = [line for line in output if not line.startswith(("ok ", "<6>"))][:OUTPUT_LINES]
        print(f"{test['result']} {test['name']} (log: {log.with_suffix('.txt')})", *shown, sep="\n    ",
              file=sys.stderr)
results = [test["result"] for test in tests]
excused = 0 if os.environ.get("CI") else results.count("SKIP")
print(results.count("OK"), max(selected, len(results), 1) - results.count("OK") - excused)
