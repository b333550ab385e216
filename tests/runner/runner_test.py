#!/usr/bin/env python3
"""Runs the runner on a small meson project."""
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import line_coverage
import suite
from running import STEADY_NICENESS, RunningTest
from schedule import Schedule, read_costs

PROJECT = """project('sample', 'c')
sh = find_program('sh')
test('compiled', executable('program', 'program.c'))
test('script', sh, args: files('tests/script_test.py'), suite: 'e2e')
test('fails', sh, args: ['-c', 'echo the cause; exit 3'])
test('skips', sh, args: ['-c', 'echo "skipped: this test needs root"; exit 77'])
test('hangs', sh, args: ['-c', 'trap "exit 0" TERM; sleep 100 & wait'], timeout: 1, suite: 'full')
test('orphans', sh, args: files('orphans.sh'), suite: 'full')
"""
# Leaves behind a process in another session, which has used 0.3 s of CPU time.
ORPHANS = """setsid -f python3 -c '
import os, time
while time.process_time() < 0.3: pass
print(os.getpid(), flush=True)
time.sleep(100)' | head -n 1 >orphan.pid
"""
MAY_RAISE_PRIORITY = subprocess.getoutput("nice -n -40 nice") == "-20"


class RunnerTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.root = Path(tempfile.mkdtemp()).resolve()
        cls.addClassCleanup(shutil.rmtree, cls.root)
        (cls.root / "tests").mkdir()
        (cls.root / "meson.build").write_text(PROJECT)
        (cls.root / "program.c").write_text("int main(void) { return 0; }\n")
        (cls.root / "tests/script_test.py").touch()
        (cls.root / "orphans.sh").write_text(ORPHANS)
        subprocess.check_output(["meson", "setup", "build"], cwd=cls.root)

    def run_tests(self, *words, ci=""):
        subprocess.check_output(["ninja", "-C", "build"], cwd=self.root)
        command = [sys.executable, "-B", Path(__file__).resolve().with_name("main.py"), "--tally=-"]
        return subprocess.run([*command, "build", *words], cwd=self.root, capture_output=True, text=True,
                              env={**os.environ, "CI": ci, "MESH_TEST_TIME_SCALE": "1"})

    def test_each_outcome_is_counted(self):
        output = self.run_tests("--full").stdout
        self.assertEqual(output.splitlines().count("passed"), 3)
        for text in ("the cause\nfailed: fails (status 3, CPU pressure ", "\nskipped: needs root",
                     "\nfailed: hangs"):
            self.assertIn(text, output)

    def test_a_skip_fails_in_ci(self):
        self.assertIn("failed: skips", self.run_tests("skips", ci="true").stdout)

    def test_selection(self):
        self.assertIn("4 to run", self.run_tests().stdout)
        self.assertIn("2 to run", self.run_tests("e2e", "comp*").stdout)
        unknown = self.run_tests("script", "compield")
        self.assertEqual((unknown.returncode, unknown.stdout), (2, ""))
        self.assertIn("try compiled", unknown.stderr)

    def test_only_a_brief_default_run_leaves_out_costly_tests(self):
        self.assertEqual(set(suite.COSTLY) - set(read_costs()), set())
        cheap, costly = (suite.Test(name, [], {}, {"e2e"}, 1, False, []) for name in ("a", suite.COSTLY[0]))
        self.assertEqual(suite.select([cheap, costly], [], full=False, brief=True), [cheap])
        for patterns, full, brief in (([], False, False), ([], True, True), (["e2e"], False, True)):
            self.assertEqual(suite.select([cheap, costly], patterns, full, brief), [cheap, costly])

    def test_resume_repeats_what_failed_or_changed(self):
        self.run_tests()
        for changed, repeated in (("README", []), ("program.c", ["compiled"]), ("tests/other_test.py", []),
                                  ("tests/script_test.py", ["script"]), ("tests/module.py", ["script"]),
                                  ("tests/data", ["compiled", "script"])):
            with (self.root / changed).open("a") as file:
                file.write("int added;\n" if changed == "program.c" else "\n")
            lines = self.run_tests("--resume").stdout.splitlines()
            ran = [line.split()[2] for line in lines if line.startswith("[")]
            self.assertCountEqual(ran, ["fails", "skips", *repeated], changed)
            self.assertEqual(lines.count("passed"), 2)

    def test_a_journal_keeps_failures_instead_of_repeating_them(self):
        self.run_tests("fails", "script", "--journal=journal")
        output = self.run_tests("--journal=journal").stdout
        self.assertIn("2 to run, 2 ran earlier", output)
        self.assertIn("\nfailed: fails", output)
        self.assertNotIn("the cause", output)

    def test_other_programs_replace_the_built_ones(self):
        program = self.root / "some/packaged/program"
        program.parent.mkdir(parents=True)
        program.write_text("#!/bin/sh\nexit 9\n")
        program.chmod(0o755)
        output = self.run_tests("compiled", "script", "--programs=some/packaged").stdout
        self.assertIn("failed: compiled (status 9", output)
        self.assertIn("ok   script", output)

    @unittest.skipUnless(Path("/proc/thread-self/children").exists(), "the kernel does not list children")
    def test_orphans_are_counted_and_stopped(self):
        self.run_tests("orphans")
        results = json.loads((self.root / "build/test-results.json").read_text())
        self.assertGreaterEqual(results["orphans"]["cpu"], 0.3)
        self.assertFalse(Path("/proc", (self.root / "build/orphan.pid").read_text().strip()).exists())

    @unittest.skipUnless(MAY_RAISE_PRIORITY, "needs the right to raise a priority")
    def test_only_a_steady_test_gets_priority(self):
        for suites, niceness in (({"steady"}, STEADY_NICENESS), ({"e2e"}, os.nice(0))):
            test = suite.Test("waits", ["sleep", "100"], {}, suites, 100, False, [])
            running = RunningTest(test, self.root, self.root / "logs")
            self.addCleanup(running.process.wait)
            self.addCleanup(running.signal_group, signal.SIGKILL)
            self.assertEqual(os.getpriority(os.PRIO_PGRP, running.process.pid), niceness)

    def test_under_pressure_only_one_test_runs(self):
        tests = [suite.Test(name, [], {}, set(), 1, False, []) for name in "ab"]
        schedule = Schedule(tests, {}, cores=8)
        self.assertEqual(schedule.take([], pressure=0.9), tests[0])
        self.assertIsNone(schedule.take(tests[:1], pressure=0.9))
        self.assertEqual(schedule.take(tests[:1], pressure=0.1), tests[1])

    def test_beside_many_tests_others_start_one_at_a_time(self):
        tests = [suite.Test(name, [], {}, set(), 1, False, []) for name in "abcde"]
        schedule = Schedule(tests, {}, cores=1, slowdown=0.1)
        for number in range(3):
            self.assertEqual(schedule.take(tests[:number], now=10), tests[number])
        self.assertIsNone(schedule.take(tests[:3], now=10.4))
        self.assertEqual(schedule.take(tests[:3], now=10.5), tests[3])

    def test_coverage_counts_each_line_of_the_product_once(self):
        counts = {"net/loop/a.h": [1, 0, 0], "build/../net/loop/a.h": [0, 5, 0], "net/b.cc": [0],
                  "tests/c.cc": [1], "/usr/include/d.h": [1]}
        trace = []
        for path, lines in counts.items():
            trace += [f"SF:{line_coverage.ROOT / path}", *(f"DA:{n},{c}" for n, c in enumerate(lines, 1))]
        rows = [row.split()[:2] for row in line_coverage.table(line_coverage.read_trace(trace))]
        self.assertEqual(rows, [["net", "50.0%"], ["net/loop", "66.7%"], ["total", "50.0%"]])

    def test_the_longest_tests_that_fit_start_first(self):
        costs = {"short": (5, 5), "busy": (50, 90), "waits": (99, 1), "half": (10, 5), "alone": (200, 1)}
        tests = [suite.Test(name, [], {}, set(), 1, name == "alone", []) for name in costs]
        schedule = Schedule(tests, costs, cores=2)
        for expected in (["waits", "busy", "half"], ["short"], ["alone"], []):
            running = []
            while test := schedule.take(running):
                running.append(test)
            self.assertEqual([test.name for test in running], expected)


unittest.main()
