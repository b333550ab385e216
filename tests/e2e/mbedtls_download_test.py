#!/usr/bin/env python3
"""The mbedTLS version that net/mbedtls selects or rejects. apt's results are scripted."""
import functools
import hashlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from harness import Steps, expect, run

SCRIPTS = Path(__file__).resolve().parents[2] / "net/mbedtls"
APT = """#!/bin/sh
case $3 in
  update) exit "$UPDATE_STATUS" ;;
  showsrc) printf 'Version: %s\\n' $OFFERED ;;
esac
"""


class Cache:
    def __init__(self, parent, scripts=SCRIPTS):
        self.scripts = scripts
        self.folder = Path(tempfile.mkdtemp(dir=parent))
        for name in ("apt-get", "apt-cache"):
            (self.folder / name).write_text(APT)
            (self.folder / name).chmod(0o755)

    def store(self, *versions, age_days=8):
        """The link points to the last version."""
        for version in versions:
            (self.folder / "mbedtls" / version).mkdir(parents=True)
        link = self.folder / "mbedtls/newest"
        link.symlink_to(versions[-1])
        checked = link.lstat().st_mtime - age_days * 24 * 3600
        os.utime(link, (checked, checked), follow_symlinks=False)
        return self

    def expect(self, offered, selected, message="", skipped=False, arguments=("newest",)):
        """`selected` is None if the download must fail. Without `message`, it must be silent."""
        environment = {
            "PATH": f"{self.folder}:{os.environ['PATH']}",
            "MESHD_CACHE_DIR": str(self.folder),
            "OFFERED": offered,
            "UPDATE_STATUS": "100" if skipped else "0",
        }
        command = [sys.executable, "-B", self.scripts / "download.py", *arguments]
        result = subprocess.run(command, env=environment, capture_output=True, text=True)
        folder = Path(result.stdout.strip())
        expect((folder.name if result.returncode == 0 else None) == selected, result)
        expect(not selected or folder.exists(), result)
        expect(message in result.stderr if message else not result.stderr, result)


def selects_the_newest_version(folder):
    Cache(folder).expect("3.6.6-1 3.6.10-1 3.6.7-1 4.1.1-1", "3.6.10-1")
    Cache(folder).store("3.6.7-1").expect("3.6.6-1 3.6.8-1", "3.6.8-1")
    Cache(folder).store("3.6.7-1", age_days=1).expect("3.6.8-1", "3.6.7-1")


def warns_about_a_skipped_suite(folder):
    Cache(folder).expect("3.6.7-1", "3.6.7-1", "skipped a suite", skipped=True)
    cache = Cache(folder).store("3.6.8-1")
    cache.expect("3.6.7-1", "3.6.8-1", "skipped a suite", skipped=True)
    cache.expect("3.6.7-1", None, "skipped a suite", skipped=True, arguments=("newest", "--refresh"))


def never_downgrades(folder):
    """The suites are reachable, but Debian testing has moved to mbedTLS 4."""
    for cached, offered in (("3.6.7-3", "3.6.6-1 4.1.1-1"), ("3.6.8-1", "3.6.7-1"), ("3.6.7-3", "4.1.1-1")):
        for arguments in (("newest",), ("newest", "--refresh")):
            Cache(folder).store(cached).expect(offered, cached, "no longer updates", arguments=arguments)
    Cache(folder).store("3.6.8-1", "3.6.7-1", age_days=1).expect("3.6.7-1", "3.6.8-1")


def rejects_an_old_package(folder):
    required = "3.6.7 or a later 3.6 release is required; found 3.6.6-1"
    for choice in ("newest", "debian13"):
        Cache(folder).expect("3.6.6-1", None, required, arguments=(choice,))
    Cache(folder).expect("3.6.6-1", None, "skipped a suite", skipped=True)
    cache = Cache(folder).store("3.6.6-1", age_days=1)
    cache.expect("3.6.6-1", None, required)
    cache.expect("3.6.6-1 3.6.7-1", "3.6.7-1")


def checks_the_pin_for_updates(folder):
    scripts = Path(shutil.copytree(SCRIPTS, f"{folder}/net/mbedtls"))
    pin = {"version": "3.6.8", "size": 0, "sha256": hashlib.sha256().hexdigest(), "urls": ["data:,"],
           "reviewed_debian_versions": ["3.6.8-3"]}
    (scripts / "pin.json").write_text(json.dumps(pin))
    check = functools.partial(Cache(folder, scripts).expect, arguments=["--refresh"])
    check("3.6.7-1 3.6.8-3", "mbedtls-3.6.8.tar.bz2")
    check("3.6.7-1 4.1.1-1", "mbedtls-3.6.8.tar.bz2", "no longer updates")
    check("3.6.8-3", None, "skipped a suite", skipped=True)
    for update in ("3.6.10-1", "3.6.8-4", "3.6.8-0+deb13u2"):
        check(f"3.6.8-3 {update}", None, f"Debian has mbedTLS {update},")


def rejects_an_old_tarball(folder):
    header = Path(folder, "mbedtls/include/mbedtls/build_info.h")
    header.parent.mkdir(parents=True)
    for version, message in (("3.6.6", "3.6.6 lacks security fixes"), ("4.1.0", "is not mbedTLS 3.6")):
        header.write_text(f'#define MBEDTLS_VERSION_STRING "{version}"\n')
        run(["tar", "-cf", f"{folder}/source.tar", "-C", folder, "mbedtls"])
        options = [f"--source={folder}/source.tar", f"--output={folder}/build"]
        status, _, error = run([sys.executable, SCRIPTS / "prepare.py", *options], check=False)
        expect(status == 1 and message in error and "use 3.6.7" in error, error)


def main():
    steps = Steps()
    with tempfile.TemporaryDirectory() as folder:
        for step in (selects_the_newest_version, warns_about_a_skipped_suite, never_downgrades,
                     rejects_an_old_package, checks_the_pin_for_updates, rejects_an_old_tarball):
            steps.step(step.__name__.replace("_", " "), lambda: step(folder))
    steps.finish()


if __name__ == "__main__":
    main()
