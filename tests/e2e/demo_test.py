#!/usr/bin/env python3
"""Runs the demo with --keep, then uses and stops the mesh with the commands that it printed.

Arguments: the build folder, then "unprivileged", "container" (root without capabilities) or "root".
"""

import os
import re
import shutil
import sys
import tempfile

from harness import Http, Steps, as_user, expect, run, wait_until
from mesh import Programs
from program_copies import copy_program
from shared_folders import share, with_shared_folders
from transcript import ROOT


def keep_and_stop(tree, build, user):
    command = [*user, f"{tree}/scripts/demo", "--offline", "--build", build, "--keep"]
    status, output, errors = run(command, timeout=270, check=False)
    print(output, flush=True)
    expect(status == 0, f"exit status {status}: {errors}")
    *hints, stop = re.findall(r"^    (\S.*)", output, re.M)
    folder = re.search(r"Logs are in (\S+)\. ", output)[1]
    try:
        expect(all(len(line) <= 100 for line in output.splitlines() if line.startswith("ok")), "a long line")
        quick = "+quick" in run([Programs(build).meshctl, "version"])[1]
        expect(bool(re.search(r"\d (ms|µs|MiB)\b|\d\.\d+ s\b", output)) != quick,
               "every build except the quick one must print figures")
        used = run([*user, "bash", "-ec", "\n".join(hints)], timeout=60)[1]
        statuses = re.findall(r"-> web +GET / +(200|403) ", used)  # the hosts of web also see denied calls
        expect(len(statuses) == 5 and "200" in statuses, f"tap shows no traffic:\n{used}")
        address = re.search(r"http://(\S+)/ui/", used)[1]
        expect(f"http://{address}/ui/" in output, "the demo does not print the web UI's address")
        expect(b"<title>meshd" in Http(address).call("GET", "/ui/")[2], "the web UI is not reachable")
    finally:
        run([*user, "bash", "-c", stop])
    wait_until("cleanup", lambda: not os.path.exists(folder), 60)
    return output


def unprivileged(build):
    if os.geteuid() == 0 and run([*as_user("nobody"), "true"], check=False)[0] != 0:
        return expect_one_host(keep_and_stop(ROOT, build, []), "root's capabilities")
    with tempfile.TemporaryDirectory() as copy:  # in a container, as_user() cannot share the checkout
        os.chmod(copy, 0o755)
        for folder in ("tests/e2e", "examples", "packaging", "scripts"):
            shutil.copytree(ROOT / folder, f"{copy}/{folder}")
        shutil.copy(ROOT / ".python-version", copy)
        for name, target in vars(Programs(copy)).items():
            copy_program(getattr(Programs(build), name), os.path.dirname(target))
        user = as_user("nobody" if os.geteuid() == 0 else None)
        expect_one_host(keep_and_stop(copy, copy, user), "root")


def container(build):
    share(build)
    user = [*with_shared_folders(owner=0), "setpriv", "--bounding-set=-all", "--inh-caps=-all"]
    output = keep_and_stop(ROOT, build, user)
    expect_one_host(output, "root's capabilities")


def root(build):
    expect(keep_and_stop(ROOT, build, []).endswith(" 0 failed\n"), "the demo skipped parts")


def expect_one_host(output, lacking):
    expect(f"the five-host mesh needs {lacking}\n" in output, "the demo does not say why it skipped parts")
    expect(output.endswith(" 0 failed, 4 skipped\n"), "the last line does not count them")


CASES = {"unprivileged": unprivileged, "container": container, "root": root}
steps = Steps()
steps.step(sys.argv[2], lambda: CASES[sys.argv[2]](os.path.abspath(sys.argv[1])))
steps.finish()
