"""Runs programs with another wall clock."""

import os
from pathlib import Path

from harness import run

SOURCE = Path(__file__).resolve().parent.parent / "e2e" / "late_clock.c"


def clock_variables(folder, seconds_ahead):
    """Returns the environment variables. Builds the preloaded library in `folder` if necessary."""
    library = os.path.join(folder, "late_clock.so")
    if not os.path.exists(library):
        run(["gcc", "-shared", "-fPIC", "-o", library, str(SOURCE)], 60)
    sanitizer = f"{os.environ.get('ASAN_OPTIONS', '')}:verify_asan_link_order=0".lstrip(":")
    return {"LD_PRELOAD": library, "MESH_CLOCK_AHEAD": str(seconds_ahead), "ASAN_OPTIONS": sanitizer}
