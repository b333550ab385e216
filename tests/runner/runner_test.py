#!/usr/bin/env python3
"""Runs the runner on a small meson project."""
import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import suite
from schedule import Schedule

PROJECT = """project('sample', 'c')
sh = find_program('sh')
test('compiled', executable('program', 'program.c'))
test('script', sh, args: files('tests/script_test.py'), suite: 'e2e')
test('fails', sh, args: ['-c', 'echo the cause; exit 3'])
test('skips', sh, args: ['-c', 'echo "skipped: this test needs root"; exit 77'])
test('hangs', sh, args: ['-c', 'trap "exit 0" TERM; sleep 100 & wait'], timeout: 1, suite: 'full')
"""


class RunnerTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.root = Path(tempfile.mkdtemp()).resolve()
        cls.addClassCleanup(shutil.rmtree, cls.root)
        (cls.root / "tests").mkdir()
        (cls.root / "meson.build").write_text(PROJECT)
        (cls.root / "program.c").write_text("int main(void) { return 0; }\n")
        (cls.root / "tests/script_test.py").touch()
        subprocess.check_output(["meson", "setup", "build"], cwd=cls.root)

    def run_tests(self, *words, ci=""):
        subprocess.check_output(["ninja", "-C", "build"], cwd=self.root)
        command = [sys.executable, "-B", Path(__file__).resolve().with_name("main.py"), "--tally=-"]
        return subprocess.run([*command, "build", *words], cwd=self.root, capture_output=True, text=True,
                              env={**os.environ, "CI": ci, "MESH_TEST_TIME_SCALE": "1"})

    def test_each_outcome_is_counted(self):
        output = self.run_tests("--full").stdout
        self.assertEqual(output.splitlines().count("passed"), 2)
        for text in ("the cause\nfailed: fails (status 3", "\nskipped: needs root", "\nfailed: hangs"):
            self.assertIn(text, output)

    def test_a_skip_fails_in_ci(self):
        self.assertIn("failed: skips", self.run_tests("skips", ci="true").stdout)

    def test_selection(self):
        self.assertIn("4 to run", self.run_tests().stdout)
        self.assertIn("2 to run", self.run_tests("e2e", "comp*").stdout)
        unknown = self.run_tests("script", "compield")
        self.assertEqual((unknown.returncode, unknown.stdout), (2, ""))
        self.assertIn("try compiled", unknown.stderr)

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
