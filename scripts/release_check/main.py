"""Runs the stages for scripts/release-check. The working directory is the copy of the commit."""
import argparse
import contextlib
import fcntl
import os
import shlex
import signal
import subprocess
import sys
import time
from pathlib import Path

from results import Results
from stage import Stage, select
from stages import STAGES

CLEANUP_SECONDS = 120  # after SIGTERM, to stop daemons and remove namespaces
STAGE_HOURS_MAX = 6
STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
# These variables change what the tests check or which files they read.
DROPPED_PREFIXES = ("MESH_", "E2E_", "GIT_", "PYTHONPATH")
# The stage holds the lock itself, so that after this process is killed, the next run waits for that stage.
LAUNCHER = '. scripts/lib.sh && lock_machine build && exec bash -c "$0" 2>&1'


def environment(journal: Path) -> dict[str, str]:
    kept = {name: value for name, value in os.environ.items() if not name.startswith(DROPPED_PREFIXES)}
    lock = os.environ.get("MESH_LOCK", "")
    if lock == "none":
        lock = str(journal.with_name("stage.lock"))
    # CI turns skipped tests into failures.
    return kept | {"CI": "true", "MESH_LOCK": lock, "JOURNAL": str(journal), "PYTHONUNBUFFERED": "1"}


def modified_files() -> str:
    return " ".join(subprocess.check_output(["git", "status", "--porcelain"], text=True).split())


def stop(process: subprocess.Popen[bytes]) -> None:
    """Returns once its whole process group has exited or been killed."""
    deadline = time.monotonic() + CLEANUP_SECONDS
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGTERM)
        while time.monotonic() < deadline:
            process.poll()
            os.killpg(process.pid, 0)
            time.sleep(0.05)
        os.killpg(process.pid, signal.SIGKILL)


def execute(stage: Stage, log: Path) -> tuple[bool, str]:
    """Returns whether the stage passed, and a summary."""
    with log.open("ab") as output:
        process = subprocess.Popen(["bash", "-c", LAUNCHER, stage.command], stdin=subprocess.DEVNULL,
                                   stdout=output, env=environment(log.with_suffix(".journal")),
                                   start_new_session=True)
    try:
        status = process.wait(STAGE_HOURS_MAX * 3600)
    except subprocess.TimeoutExpired:
        return False, f"stopped after {STAGE_HOURS_MAX} hours"
    finally:
        stop(process)
    if modified := modified_files():
        # Later stages can still run on the restored copy.
        subprocess.run(["git", "stash", "push", "--quiet", "--include-untracked", "--message", log.name])
        return False, f"the copy was modified: {modified} (see its git stash)"
    last_line = log.read_text(errors="replace").rstrip().rpartition("\n")[2]
    passed = stage.has_passed(status, last_line)
    return passed, "" if passed and stage.is_build else last_line


def run_stage(stage: Stage, results: Results) -> None:
    attempt, started = results.start(stage.name), time.monotonic()
    print(f"== {stage.name}: the log is {results.log(stage.name)}", flush=True)
    try:
        passed, summary = execute(stage, results.log(stage.name))
        attempt.outcome, attempt.summary = "passed" if passed else "failed", summary[:200]
    finally:
        attempt.seconds += time.monotonic() - started
        results.save()
    print(f"== {stage.name}: {attempt.outcome}", flush=True)


def interrupt(*_: object) -> None:
    for number in STOP_SIGNALS:
        signal.signal(number, signal.SIG_IGN)  # the stage must finish its cleanup
    raise KeyboardInterrupt


def run_stages(stages: list[Stage], results: Results, again: bool) -> None:
    for number in STOP_SIGNALS:
        if signal.getsignal(number) != signal.SIG_IGN:  # as under nohup
            signal.signal(number, interrupt)
    if again:
        results.reopen(stages)
    for stage in stages:
        if results.unmet_needs(stage) or results.outcome(stage.name) in ("passed", "failed"):
            continue
        if modified := modified_files():
            print(f"== stopped, because {Path.cwd()} differs from the commit: {modified}")
            print("== to continue, first run 'git stash --include-untracked' there")
            return
        run_stage(stage, results)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path)
    parser.add_argument("names", nargs="*")
    for flag in ("--all", "--again", "--status"):
        parser.add_argument(flag, action="store_true")
    options = parser.parse_intermixed_args()
    folder: Path = options.folder
    try:
        selected = select(STAGES, options.names, options.all)
    except ValueError as error:
        parser.exit(2, f"release-check: {error}\n")
    try:
        if not options.status:
            fcntl.flock(os.open(folder, os.O_RDONLY), fcntl.LOCK_EX | fcntl.LOCK_NB)
        results = Results(folder)
    except BlockingIOError:
        sys.exit(f"release-check: commit {folder.name} is already being checked; use --status")
    except (ValueError, TypeError, AttributeError) as error:
        sys.exit(f"release-check: {folder}/results.json is corrupt ({error}); delete {folder} to start again")
    try:
        if not options.status:
            run_stages(selected, results, options.again)
    except KeyboardInterrupt:
        words = ["--commit", folder.name, "--work", str(folder.parent), *["--all"] * options.all]
        print("== interrupted; continue with: scripts/release-check", shlex.join(words + options.names))
    passed = sum(results.outcome(stage.name) == "passed" for stage in selected)
    print(f"\nCommit {folder.name}, in {folder}\n\n{results.table(STAGES)}\n")
    print(f"{passed} passed, {len(selected) - passed} failed")
    return int(passed < len(selected))


if __name__ == "__main__":
    sys.exit(main())
