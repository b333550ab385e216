"""Runs one action list. fuzz.py starts this as PID 1 of new PID, mount and network namespaces.

    episode.py BUILD FOLDER PATIENCE thorough|quick

Reads FOLDER/actions and writes FOLDER/result.json. After a finding, FOLDER also has the daemons' logs.
A quick run does not wait for doctor's warnings about past failures to expire.
"""

import collections
import contextlib
import json
import os
import resource
import shutil
import signal
import sys
import tempfile
import time
from pathlib import Path

sys.path += [str(Path(__file__).resolve().parents[1] / folder) for folder in ("e2e", "torture")]
import checks  # noqa: E402
import machines  # noqa: E402
import operations  # noqa: E402
import plans  # noqa: E402
import recovery  # noqa: E402
import teams  # noqa: E402
import traffic  # noqa: E402
import troubles  # noqa: E402, F401
from harness import expect, run  # noqa: E402
from hosts import NETNS_ETC  # noqa: E402
from mesh import Programs  # noqa: E402
from model import Finding, Outcome  # noqa: E402
from processes import audit  # noqa: E402
from shared_site import SharedSite  # noqa: E402
from world import SETUP_SECONDS, Unavailable, World  # noqa: E402

# Leak detection needs free descriptors, and the clock shim is loaded before the sanitizer's runtime.
ASAN_OPTIONS = "abort_on_error=1:detect_leaks=0:verify_asan_link_order=0"


def isolate(scratch):
    expect(os.getpid() == 1, "start this through fuzz.py")
    for folder in (scratch, "/run/netns", NETNS_ETC):
        os.makedirs(folder, exist_ok=True)
        run(["mount", "-t", "tmpfs", "-o", "mode=0755", "operations", folder])
    tempfile.tempdir = scratch
    os.environ["ASAN_OPTIONS"] = f"{os.environ.get('ASAN_OPTIONS', '')}:{ASAN_OPTIONS}".lstrip(":")
    os.environ.pop("E2E_SUBSCRIPTIONS", None)
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))


def perform(world, step):
    """Runs an action and the checks that follow each one. Returns a word for what happened."""
    expected = {call: traffic.expected_response(call) for call in traffic.all_calls(world)}
    try:
        outcome = plans.KINDS[step.kind].function(world, **step.arguments)
    except Unavailable as reason:
        world.last_error = str(reason)
        return "skipped"
    error = world.last_error
    for site in world.sites.values():
        site.policy_changed()
    world.supervise()
    if outcome is Outcome.ACKNOWLEDGED and "site" in step.arguments:
        with contextlib.suppress(Unavailable):
            checks.verify_state(world.sites[step.arguments["site"]])
    affected = [call for call in expected if expected[call] != traffic.expected_response(call)]
    traffic.follow(world, affected, 1.5)
    traffic.probe(world, 0.5)
    world.last_error = error
    return outcome.value if isinstance(outcome, Outcome) else outcome or "done"


def play(world, plan, result, thorough):
    started = time.monotonic()
    print(plan[0], flush=True)
    world.start(**plan[0].arguments)
    for outcome in operations.initial_policy(world):
        expect(outcome is Outcome.ACKNOWLEDGED, f"the initial policy was not accepted: {world.last_error}")
    for site in world.sites.values():
        site.admit(site.servers[1:])  # last, because on a busy machine an election could fail the steps above
    recovery.await_recovery(world, SETUP_SECONDS, fail_servers=False)
    if any(step.kind == "revert_disk" for step in plan):
        for node in world.nodes:
            machines.take_image(node)
    for step in plan[1:]:
        result["ran"] += 1
        print(f"{time.monotonic() - started:5.1f} s  {step}", end="", flush=True)
        word = perform(world, step)
        if word == "skipped":
            result["skipped"].append(result["ran"] - 1)
        result["outcomes"][f"{step.kind} {word}"] += 1
        is_success = word in ("done", "acknowledged", "working")
        print(f": {word}" + ("" if is_success else f" ({world.last_error})"), flush=True)
    print(f"{time.monotonic() - started:5.1f} s  all trouble ends", flush=True)
    if thorough:
        recovery.await_clean_reports(world)
    else:
        recovery.await_recovery(world, world.patience)


def keep_evidence(world, folder):
    for node in world.nodes:
        shutil.copy(node.log_path, folder / f"{node.name}.log")
        _, report = node.request("GET", "/v1/mesh/doctor", timeout=5)
        (folder / f"{node.name}.doctor.json").write_bytes(report)
    for node in world.nodes:
        node.send_signal(signal.SIGKILL)  # the run has failed, and a daemon in trouble is slow to stop


def main():
    build, folder, patience = sys.argv[1], Path(sys.argv[2]), float(sys.argv[3])
    scratch = os.environ["TMPDIR"]
    isolate(scratch)
    plan = plans.parse((folder / "actions").read_text())
    has_teams = any(plans.KINDS[step.kind].family == plans.TEAMS for step in plan[1:])
    world = (SharedSite if has_teams else World)(scratch, Programs(build), patience)
    result = {"ran": 1, "skipped": [], "outcomes": collections.Counter(), "signature": None, "detail": None}
    try:
        try:
            if has_teams:
                teams.play(world, build, plan, result)
            else:
                play(world, plan, result, sys.argv[4] == "thorough")
            world.supervise()
            if problems := audit():
                raise Finding("abort (audit)", problems[0])
        finally:
            world.scan_logs()  # An abort explains any other failure, also during the setup.
    except Finding as finding:
        print(f"\nFAIL  {finding}", flush=True)
        result.update(signature=finding.signature, detail=finding.detail)
        keep_evidence(world, folder)
    except BaseException:
        keep_evidence(world, folder)
        raise
    (folder / "result.json").write_text(json.dumps(result))


if __name__ == "__main__":
    main()
