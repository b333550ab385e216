#!/usr/bin/env python3
"""A crash of any daemon fails its test, and so does a leak or a race in a sanitized build.

    harness_test.py BUILD
"""

import functools
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

from deadlines import scaled
from harness import Steps, expect, run
from mesh import Programs
from process_log import DAEMONS, sanitizer_of

HERE = Path(__file__).resolve().parent
BUILD = sys.argv[1]


def cases():
    """Yields the arguments of the inner test, and what its failure must say. None means that it passes."""
    sanitizer = sanitizer_of(Programs(BUILD).steer)
    for daemon in DAEMONS:
        yield (daemon, "none"), None
        yield (daemon, "abort"), "died of SIGABRT"
    for program in (*DAEMONS, "meshctl"):
        yield (program, "abort-at-exit"), "died of SIGABRT"
        if sanitizer == "address":
            yield (program, "leak"), "LeakSanitizer: detected memory leaks"
        if sanitizer == "thread":
            yield (program, "race"), "ThreadSanitizer: data race"
    if sanitizer == "thread":
        yield ("meshd-server", "race", "replaced"), "ThreadSanitizer: data race"
    yield ("meshd-server", "declared-abort"), None
    yield ("meshd-steer", "outside-kill"), "died of SIGKILL"
    yield ("meshd-server", "abort", "successor"), "Cause: SIGABRT"
    yield ("meshd-server", "abort-at-exit", "no-runner"), "died of SIGABRT"


def check_verdict(library, arguments, reason):
    # Not run(), which would attribute the inner test's sanitizer reports to this one.
    done = subprocess.run([sys.executable, HERE / "planted_fault.py", BUILD, library, *arguments], text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=scaled(120))
    expect(done.returncode == (1 if reason else 0), f"exit status {done.returncode}:\n{done.stdout}")
    if reason:
        expect(re.search(rf"(?ms)^FAIL  {arguments[0]} .*{reason}", done.stdout), done.stdout)
    return "fails" if reason else "passes"


def time_scale():
    script = "from deadlines import *; print(scaled(scaled(2)), scaled(Fixed(2)), scaled_wait(30))"
    environment = {**os.environ, "PYTHONPATH": str(HERE), "MESH_TEST_TIME_SCALE": "2.5"}
    output = run([sys.executable, "-c", script], env=environment)[1]
    expect(output == "5.0 2.0 55.0\n", output)


def main():
    steps = Steps()
    steps.step("a deadline is scaled once, unless it is fixed", time_scale)
    with tempfile.TemporaryDirectory() as folder:
        library = f"{folder}/planted_fault.so"
        run(["gcc", "-shared", "-fPIC", "-o", library, str(HERE / "planted_fault.c")], 60)
        for arguments, reason in cases():
            steps.step(" ".join(arguments), functools.partial(check_verdict, library, arguments, reason))
    steps.finish()


main()
