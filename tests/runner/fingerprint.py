"""Hashes what a test's result depends on, for --resume."""
import functools
import hashlib
import os
import re
import subprocess
from pathlib import Path

# The folders from which tests read files at run time.
DATA = ("tests", "scripts", "docs", "examples", "packaging", "net/mbedtls")


@functools.cache
def file_hash(path):
    return hashlib.sha1(path.read_bytes()).hexdigest() if path.is_file() else "missing"


def combined(paths):
    return hashlib.sha1(repr([(str(path), file_hash(path)) for path in sorted(paths)]).encode()).hexdigest()


class Fingerprints:
    def __init__(self, source, build):
        self.build = build
        files = [path for folder in DATA for path in (source / folder).rglob("*")
                 if path.is_file() and path.suffix not in (".cc", ".h", ".pyc", ".build")
                 and not path.is_relative_to(source / "tests/runner")]
        scripts = [path for path in files if path.suffix == ".py"]
        imported = {name for path in scripts
                    for name in re.findall(r"^\s*(?:from|import) (\w+_test)\b", path.read_text(), re.M)}
        self.data = combined(set(files) - set(scripts))
        self.modules = combined(path for path in scripts
                                if not path.stem.endswith("_test") or path.stem in imported)

    @functools.cache
    def of_program(self, name):
        """Hashes the objects, except the one that holds the commit ID, so that committing repeats nothing."""
        inputs = subprocess.run(["ninja", "-t", "inputs", name], cwd=self.build, capture_output=True,
                                text=True).stdout.splitlines()
        objects = [path for path in inputs if path.endswith(".o") and "libcommit." not in path]
        return combined(self.build / path for path in objects or [name])

    def of(self, test):
        """None for a linter, which depends on the whole tree and its history, and so always runs."""
        if "lint" in test.suites:
            return None
        named = {Path(os.path.normpath(self.build / word)) for word in test.command}
        files = {path for path in named if os.path.isfile(path) and not path.is_relative_to(self.build)}
        parts = [test.command, test.environment, [*map(self.of_program, test.programs)], self.data,
                 combined(files), files and self.modules]
        return hashlib.sha1(repr(parts).encode()).hexdigest()
