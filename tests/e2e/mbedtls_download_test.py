#!/usr/bin/env python3
"""The version that net/mbedtls/download.py selects when apt skips a suite. apt's results are scripted."""
import os
import subprocess
import sys
import tempfile
from pathlib import Path

from harness import expect

SCRIPT = Path(__file__).resolve().parents[2] / "net/mbedtls/download.py"
APT = """#!/bin/sh
case $3 in
  update) exit "$UPDATE_STATUS" ;;
  showsrc) echo "Version: $OFFERED" ;;
esac
"""


def download(folder, offered, skipped):
    environment = {
        "PATH": f"{folder}:{os.environ['PATH']}",
        "MESHD_CACHE_DIR": folder,
        "OFFERED": offered,
        "UPDATE_STATUS": "100" if skipped else "0",
    }
    result = subprocess.run(
        [sys.executable, SCRIPT, "newest"], env=environment, capture_output=True, text=True, check=True
    )
    os.utime(f"{folder}/mbedtls/newest", (0, 0), follow_symlinks=False)  # the next call checks for updates
    return Path(result.stdout.strip()).name, "skipped a suite" in result.stderr


def main():
    with tempfile.TemporaryDirectory() as folder:
        for name in ("apt-get", "apt-cache"):
            Path(folder, name).write_text(APT)
            Path(folder, name).chmod(0o755)
        for offered, skipped, selected in (
            ("3.6.6-1", True, "3.6.6-1"),
            ("3.6.7-1", False, "3.6.7-1"),
            ("3.6.6-1", True, "3.6.7-1"),
        ):
            result = download(folder, offered, skipped)
            expect(result == (selected, skipped), f"{offered}, skipped={skipped}: {result}")


if __name__ == "__main__":
    main()
