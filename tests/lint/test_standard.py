#!/usr/bin/env python3
"""Each standard linter fails on an error planted in a new file and ignores it in a released file."""
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from standard import git

HERE = Path(__file__).resolve().parent
# linter: (file, content, what the linter reports)
PLANTED = {
    "clang-format": ("spaces.cc", "int  spaces ;\n", "clang-format-violations"),
    "clang-tidy": ("null.cc", "int* pointer = 0;\n", "modernize-use-nullptr"),
    "flake8": ("unused.py", "import os\n", "F401"),
    "mypy": ("untyped", "#!/usr/bin/env python3\ndef untyped(x):\n    return x\n", "no-untyped-def"),
    "shellcheck": ("unquoted", "#!/bin/sh\nls $1\n", "SC2086"),
}


class StandardLinters(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name in (".clang-format", ".clang-tidy", ".flake8", ".mypy.ini", ".shellcheckrc"):
            shutil.copy(HERE.parents[1] / name, self.root)
        (self.root / "base/pch").mkdir(parents=True)
        (self.root / "base/pch/pch.h").touch()
        git(self.root, "init")
        self.before_planting = self.commit()
        for name, content, _ in PLANTED.values():
            (self.root / name).write_text(content)

    def commit(self):
        git(self.root, "add", ".")
        git(self.root, "-c", "user.name=test", "-c", "user.email=test@example.com", "commit", "-m", "test")
        return git(self.root, "rev-parse", "HEAD")[0]

    def lint(self, release, *linters):
        command = [sys.executable, HERE / "standard.py", "--root", self.root, "--release", release, *linters]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        return done.returncode, done.stdout + done.stderr

    def test_an_error_in_a_new_file_fails(self):
        for linter, (_, _, report) in PLANTED.items():
            with self.subTest(linter):
                status, output = self.lint(self.before_planting, linter)
                self.assertIn(report, output)
                self.assertEqual(status, 1)

    def test_released_files_stay_exempt_after_a_move_and_a_rewrite(self):
        release = self.commit()
        (self.root / "moved").mkdir()
        git(self.root, "mv", *(name for name, _, _ in PLANTED.values()), "moved")
        self.assertEqual(self.lint(release, *PLANTED), (0, ""))
        self.commit()
        (self.root / "moved/unused.py").write_text("import json, sys\n")
        self.commit()
        self.assertEqual(self.lint(release, *PLANTED), (0, ""))


if __name__ == "__main__":
    unittest.main()
