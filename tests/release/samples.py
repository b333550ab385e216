"""Small real packages with the names and dependencies of a release."""

import subprocess
import tempfile
from pathlib import Path

PACKAGES = {"meshctl": None, "meshd": "meshctl", "meshd-server": "meshd"}


def run(*command, fails=False, **options):
    """Returns the output, including errors."""
    done = subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True, errors="replace", **options)
    assert bool(done.returncode) == fails, f"{command} exited with {done.returncode}:\n{done.stdout}"
    return done.stdout


def write_rpms(folder, revision=1):
    """They contain no files."""
    with tempfile.TemporaryDirectory() as work:
        for name, needs in PACKAGES.items():
            requires = f"Requires: {needs} = 1.0-{revision}" if needs else ""
            Path(work, "spec").write_text(f"Name: {name}\nVersion: 1.0\nRelease: {revision}\n{requires}\n"
                                          "Summary: sample\nLicense: MIT\n%description\n%files\n")
            run("rpmbuild", "-bb", "-D", f"_topdir {work}", "-D", f"_dbpath {work}/db", f"{work}/spec")
        folder.mkdir(exist_ok=True)
        run("cp", *Path(work).glob("RPMS/*/*.rpm"), folder)


def write_deb(folder):
    with tempfile.TemporaryDirectory() as work:
        Path(work, "DEBIAN").mkdir()
        Path(work, "DEBIAN").chmod(0o755)
        Path(work, "DEBIAN/control").write_text(
            "Package: meshctl\nVersion: 1.0-1\nArchitecture: all\nMaintainer: test\nDescription: sample\n")
        Path(work, "sample").write_text("contents")
        run("dpkg-deb", "-Zgzip", "--root-owner-group", "--build", work, folder)
    return folder / "meshctl_1.0-1_all.deb"
