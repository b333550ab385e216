"""Copies built programs. Packaged ones load their libraries from ../lib/meshd, so those are copied too."""

import shutil
from pathlib import Path


def bundled_libraries(program):
    """The folder exists only for a packaged program."""
    return Path(program).resolve().parents[1] / "lib" / "meshd"


def copy_program(program, folder):
    """Returns the path of the copy. The folder's parent must also belong to the test."""
    Path(folder).mkdir(parents=True, exist_ok=True)
    copy = shutil.copy(program, folder)
    if bundled_libraries(program).is_dir() and not bundled_libraries(copy).exists():
        shutil.copytree(bundled_libraries(program), bundled_libraries(copy))
    return copy
