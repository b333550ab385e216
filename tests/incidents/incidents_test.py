#!/usr/bin/env python3
"""Plants incidents in a mesh with three tiers of services, and checks what the mesh says about them."""

import argparse
import itertools
import json
import math
import re
import time
from pathlib import Path

from incidents import INCIDENTS
from tiers import HERE, SERVICES, Tiers, running_tiers
from wide_incidents import WIDE_INCIDENTS
from wide_mesh import WideMesh
from harness import Failed, Steps, expect, wait_until

PATIENCE_SECONDS = 120
BASELINE_SECONDS = 40  # of healthy traffic, before a service can be called slow or frozen
RECURRENCE_SECONDS = 150
LASTING_SECONDS = 100  # a fault that spans twelve steps takes as long to clear as one that recurs
# A diagnostic command may report a failure (1) or a denial (4), and `timeout` ends one that streams (124).
COMMAND_STATUSES = (0, 1, 4, 124)
COMMANDS_OF_OTHER_TESTS = ["token revoke"]  # tests/e2e/autoscaling_test.py


def summary(problems):
    return " | ".join(f"{problem['Title']}: {problem['Cause']}" for problem in problems) or "no problem"


def is_slowness(problem):
    """Slow calls that wait for a frozen service have the kind "errors"."""
    return problem["Kind"] == "slow" or "stopped responding on its open connections" in problem["Cause"]


def names_causes(problems, causes):
    texts = [f"{problem['Title']} {problem['Cause']}" for problem in problems[:len(causes)]]
    return len(texts) == len(causes) and any(
        all(re.search(pattern, text, re.IGNORECASE)
            for patterns, text in zip(order, texts) for pattern in patterns)
        for order in itertools.permutations(causes))


def every_command_is_required():
    """Compares the commands in the finder's sources with those that the incidents require."""
    sources = "".join(path.read_text() for path in Path(HERE, "../../server/problems").glob("*.cc"))
    verbs = set(re.findall(r'command_action\([^;]*?\."[^;"]*"([a-z][a-z -]*)"', sources))
    required = [command for incident in INCIDENTS + WIDE_INCIDENTS
                for command in incident.commands + incident.afterwards]
    required += COMMANDS_OF_OTHER_TESTS
    missing = [verb for verb in verbs if not any(command.startswith(verb) for command in required)]
    expect(len(verbs) > 10 and not missing, f"no incident requires {missing} of {verbs}")
    return f"{len(verbs)} commands"


class Investigation:
    def __init__(self, mesh, verbose):
        self.mesh, self.verbose, self.prompt = mesh, verbose, 0
        self.repaired = -math.inf

    def await_calm(self, seconds=2 * PATIENCE_SECONDS):
        def calm():
            found = self.mesh.problems()
            statuses = set(self.mesh.statuses().values())
            return not found["Problems"] and not found["Stale"] and statuses == {"passing"}

        def slowness_recurs():
            """A busy machine can delay calls at any time, which makes the planted fault a recurrence."""
            problems = self.mesh.problems()["Problems"]
            return problems and all(is_slowness(one) and "lasted or recurred" in str(one["Evidence"])
                                    for one in problems)
        try:
            wait_until("calm", lambda: calm() or slowness_recurs(), seconds, 1)
            wait_until("calm", calm, max(seconds, RECURRENCE_SECONDS), 1)
        except Failed:
            raise Failed(f"the list does not clear: {json.dumps(self.mesh.problems())}") from None

    def await_baseline(self, incident):
        """A fault that follows another too closely is a recurrence, which takes longer to clear."""
        seconds = BASELINE_SECONDS if re.search("slow|frozen|flood", incident.name) else 0
        if incident.clears < RECURRENCE_SECONDS:
            seconds = max(seconds, self.repaired + RECURRENCE_SECONDS - time.monotonic())
        time.sleep(seconds)

    def await_diagnosis(self, incident):
        began = time.monotonic()
        while True:
            problems, statuses = self.mesh.problems()["Problems"], self.mesh.statuses()
            healthy = [name for name in incident.affected.split() if statuses[name] == "passing"]
            took = time.monotonic() - began
            if names_causes(problems, incident.causes) and not healthy:
                return problems, took
            if took > PATIENCE_SECONDS:
                self.show()
                raise Failed(f"{summary(problems)}; shown as healthy: {healthy}")
            time.sleep(1)

    def show(self):
        if self.verbose:
            print(self.mesh.shell("meshctl problems", 30)[1], flush=True)

    def run_commands(self, problems, incident):
        """Changes run last, because they end the incident."""
        commands = {action["Command"] for problem in problems for action in problem["Actions"]
                    if "Command" in action}
        for beginning in incident.commands:
            expect(any(command.startswith(f"meshctl {beginning}") for command in commands),
                   f"`meshctl {beginning}` is not among {commands}")
        for command in sorted(commands, key=lambda text: bool(re.search(" (undo|allow) ", text))):
            status, output = self.mesh.shell(command, 3 if " tap " in command else 60)
            if incident.cut_off and "run the command on that host" in output:
                status, output = self.mesh.shell(command, 60, incident.cut_off)
            if self.verbose:
                print(f"$ {command}\n{output}", flush=True)
            expect(status in COMMAND_STATUSES and not re.search(r"(?m)^meshctl: ", output),
                   f"`{command}` ended with {status}: {output}")

    def investigate(self, incident):
        began = time.monotonic()
        try:
            incident.plant(self.mesh)
            problems, took = self.await_diagnosis(incident)
            self.prompt += took <= incident.seconds
            self.show()
            expect(problems[0]["Actions"], f"no action for {summary(problems)}")
            listing = self.mesh.shell("meshctl problems", 30)[1]
            expect(problems[0].get("Service", "") in listing, f"meshctl shows something else: {listing}")
            self.run_commands(problems[:len(incident.causes)], incident)
            for command in incident.afterwards:
                wait_until(f"`meshctl {command}` is advised",
                           lambda: f"meshctl {command}" in self.mesh.shell("meshctl problems", 30)[1])
                status, output = self.mesh.shell(f"meshctl {command}", 60)
                expect(status in COMMAND_STATUSES, f"`{command}` ended with {status}: {output}")
        finally:
            self.mesh.repair()
            self.repaired = time.monotonic()
            lasted = self.repaired - began > LASTING_SECONDS
            self.await_calm(max(incident.clears, RECURRENCE_SECONDS if lasted else 0))
        return f"{took:.0f} s, {summary(problems)}"

    def mostly_prompt(self, count):
        expect(self.prompt >= 0.9 * count, f"only {self.prompt} of {count} causes were named in time")
        return f"{self.prompt} of {count}"

    def stay_calm(self, seconds):
        for _ in range(seconds):
            problems = self.mesh.problems()["Problems"]
            expect(not problems, f"a false alarm: {json.dumps(problems)}")
            time.sleep(1)

    def rolling_restarts(self, minutes):
        """Restarts each instance that has a sibling, and the agent of a host that has only such instances."""
        instances = [f"{name}-{letter}" for name, (_, letters, *_) in SERVICES.items() if len(letters) > 1
                     for letter in letters]
        end, count = time.monotonic() + 60 * minutes, 0
        for count, target in enumerate(itertools.cycle([*instances, "c"]), 1):
            if target in instances:
                self.mesh.misbehave(target, down=True)
                self.stay_calm(5)
                self.mesh.repair()
            else:
                self.mesh.restart_agent(target)
            self.stay_calm(10)
            if time.monotonic() > end:
                return f"{count} restarts"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build")
    parser.add_argument("--wide", action="store_true", help="use the wide mesh and its incidents")
    parser.add_argument("--part", default="1/1", help="I/N runs every Nth incident, from the Ith")
    parser.add_argument("--only", default="", help="a regular expression for the names of incidents")
    parser.add_argument("--timed", action="store_true", help="require 90%% of causes within 30 s")
    parser.add_argument("--healthy-minutes", type=float, help="run rolling restarts instead")
    parser.add_argument("--verbose", action="store_true", help="print problems and command output")
    options = parser.parse_args()
    first, stride = map(int, options.part.split("/"))
    kind, planned = (WideMesh, WIDE_INCIDENTS) if options.wide else (Tiers, INCIDENTS)
    incidents = [each for each in planned if re.search(options.only, each.name)][first - 1::stride]
    steps = Steps()
    steps.step("each command that the finder prints is run", every_command_is_required)
    with running_tiers(options.build, kind) as mesh:
        test = Investigation(mesh, options.verbose)
        calm = steps.step("a healthy mesh has no problem", test.await_calm)
        if calm and options.healthy_minutes:
            steps.step("rolling restarts raise no problem",
                       lambda: test.rolling_restarts(options.healthy_minutes))
        elif calm:
            for incident in incidents:
                test.await_baseline(incident)
                steps.step(incident.name, lambda: test.investigate(incident))
            if options.timed:
                steps.step("causes are named promptly", lambda: test.mostly_prompt(len(incidents)))
    steps.finish()


if __name__ == "__main__":
    main()
