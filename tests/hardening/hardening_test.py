#!/usr/bin/env python3
"""Memory errors abort, and the report leads to their line: hardening_test.py PLANTED_CRASH lines|no-lines"""
import os
import resource
import signal
import subprocess
import sys
import unittest
from pathlib import Path

from reports import build_id, source_lines

PROGRAM, HAS_LINES = os.path.abspath(sys.argv.pop(1)), sys.argv.pop(1) == "lines"
SOURCE = Path(__file__).with_name("planted_crash.cc")


class HardeningTest(unittest.TestCase):
    def crash(self, error, expected):
        done = subprocess.run([PROGRAM, error], capture_output=True, text=True,
                              env={"ASAN_OPTIONS": "handle_segv=0", "TSAN_OPTIONS": "handle_segv=0"})
        if done.returncode == 77:
            self.skipTest("this build has no free lists")
        self.assertEqual(done.returncode, -expected, done.stderr)
        self.assertIn(f"Build ID: {build_id(PROGRAM)}\n", done.stderr)
        if HAS_LINES:
            number = next(number for number, line in enumerate(SOURCE.read_text().splitlines(), 1)
                          if line.endswith(f"// {error}"))
            lines = [Path(line).name for line in source_lines(done.stderr, PROGRAM, PROGRAM)]
            self.assertIn(f"{SOURCE.name}:{number}", lines)
        return done.stderr

    def test_library_assertions_catch_what_the_sanitizers_miss(self):
        for error in ("view", "span", "optional"):
            with self.subTest(error):
                report = self.crash(error, signal.SIGABRT)
                self.assertRegex(report, "Assertion '.*' failed")
                self.assertNotIn("Address:", report)

    def test_a_corrupt_free_list_aborts(self):
        self.assertRegex(self.crash("free-list", signal.SIGABRT), "Message: .*free list")

    def test_a_fault_reports_its_address(self):
        self.assertIn("Address: 0x100\n", self.crash("address", signal.SIGSEGV))


resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
unittest.main()
