#!/usr/bin/env python3
"""Another user can read the shared folders below a private directory, and nothing else in it."""

import sys
import tempfile
from pathlib import Path

from harness import PYTHON, Steps, as_user, expect, run
from shared_folders import share


def is_readable(path):
    return run([*as_user("nobody"), "cat", str(path)], check=False)[1] == "text"


def check_access(*private):
    with tempfile.TemporaryDirectory() as home:
        clone = Path(home, "my projects", "clone")
        program, secret = clone / "daemon" / "program", Path(home, "secret")
        program.parent.mkdir(parents=True)
        for path in (program, secret):
            path.write_text("text")
        for folder in private:
            Path(home, folder).chmod(0o700)
        expect(not is_readable(program), "the directory is not private")
        share(clone)
        expect(is_readable(program), "the shared folder is unreachable")
        expect(not is_readable(secret), "a file outside the shared folder is readable")
        expect(secret.exists(), "the mounts are visible outside the command")


def check_absolute_link():
    """Version managers link to their installations like this."""
    with tempfile.TemporaryDirectory() as home:
        Path(home, "installed").mkdir()
        Path(home, "installed", "program").write_text("text")
        Path(home, "alias").symlink_to(Path(home, "installed"))
        share(Path(home, "alias"))
        expect(is_readable(Path(home, "alias", "program")), "the linked folder is unreachable")


def check_python():
    for python in (PYTHON, sys.executable):
        run([*as_user("nobody"), python, "-c", "import ssl"])


steps = Steps()
steps.step("below a private directory", check_access)
steps.step("below two private directories", lambda: check_access("my projects"))
steps.step("a folder that is private itself", lambda: check_access("my projects/clone"))
steps.step("a link below a private directory", check_absolute_link)
steps.step("Python", check_python)
steps.finish()
