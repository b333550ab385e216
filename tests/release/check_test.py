#!/usr/bin/env python3
"""Plants each fault that packaging/portable/check.py must find in a small program."""

import subprocess
import tempfile
import unittest
from pathlib import Path

CHECK = Path(__file__).resolve().parents[2] / "packaging/portable/check.py"
GOOD = ["-fstack-protector-all", "-Wl,-z,relro,-z,now,--disable-new-dtags,-rpath,$ORIGIN/../lib/meshd"]


def check(*flags, call="rand"):
    with tempfile.TemporaryDirectory() as tree:
        Path(tree, "usr/bin").mkdir(parents=True)
        subprocess.run(["gcc", "-xc", "-", "-o", f"{tree}/usr/bin/program", *GOOD, *flags], check=True,
                       input=f"int {call}(void); int main(void) {{ return {call}(); }}".encode())
        done = subprocess.run([CHECK, tree], capture_output=True, text=True)
        return done.returncode, done.stdout.strip()


class Check(unittest.TestCase):
    def test_accepts_a_portable_program(self):
        self.assertEqual(check(), (0, ""))

    def test_names_a_symbol_of_a_newer_glibc(self):
        self.assertEqual(check(call="arc4random"), (1, "program needs GLIBC_2.36 for arc4random"))

    def test_rejects_each_fault(self):
        for flag, text in {"-no-pie": "position-independent", "-Wl,-z,lazy": "immediate binding",
                           "-Wl,-z,norelro": "relocations", "-Wl,-z,execstack": "non-executable",
                           "-fno-stack-protector": "protector", "-Wl,-rpath,/tmp": "search path",
                           "-Wl,--no-as-needed,-lz": "libz.so.1"}.items():
            with self.subTest(flag):
                status, output = check(flag)
                self.assertEqual(status, 1)
                self.assertIn(text, output)


unittest.main()
