#!/usr/bin/env python3
"""Checks that the differential test finds two known faults of release 0.2.0 (root).

    released_test.py BUILD-FOLDER-OF-0.2.0
"""

import re
import sys

from differential_test import run_jobs

FAULTS = {
    "a long key is rejected": r"PUT /v1/kv status: 200 \| 400 key: \d+ bytes",
    "listing absent keys is denied": r"GET /v1/kv status: 404 \| 403 Permission denied",
}


def main(build):
    [result] = run_jobs([build, "--survey", "--domains", "kv", "--sequences", "10"])
    missed = [fault for fault, pattern in FAULTS.items()
              if not any(re.match(pattern, signature) for signature in result["unlisted"])]
    for fault in FAULTS:
        print(f"{'FAIL' if fault in missed else 'ok  '}  the test reports that {fault}")
    print(f"{len(FAULTS) - len(missed)} passed, {len(missed)} failed")
    return 1 if missed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]) if len(sys.argv) == 2 else __doc__)
