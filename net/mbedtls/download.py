#!/usr/bin/env python3
"""Downloads Debian's mbedTLS 3.6 source package into the user's cache and prints the folder.

apt checks the archive's signature. It uses private package lists, so it needs no root.
"""
import argparse
import fcntl
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from prepare import OLDEST_PATCH_LEVEL

OLDEST_VERSION = f"3.6.{OLDEST_PATCH_LEVEL}"
SUITES = {"debian13": ["trixie", "trixie-security"], "newest": ["trixie", "trixie-security", "testing"]}
KEYRING = Path("/usr/share/keyrings/debian-archive-keyring.gpg")
CACHE_SECONDS = 7 * 24 * 3600


class DownloadError(Exception):
    pass


def cache_folder() -> Path:
    if named := os.environ.get("MESHD_CACHE_DIR"):
        candidates = [Path(named)]
    else:
        user = Path(os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache"))
        candidates = [user / "meshd", Path(__file__).resolve().parents[2] / "build" / "cache"]
    for candidate in candidates:
        folder = candidate.resolve() / "mbedtls"
        try:
            folder.mkdir(parents=True, exist_ok=True)
        except OSError:
            continue
        if os.access(folder, os.W_OK):
            return folder
    raise DownloadError(f"cannot write to {candidates[0]}; set MESHD_CACHE_DIR")


def write_apt_config(work: Path, suites: list[str]) -> Path:
    mirror = os.environ.get("MESHD_DEBIAN_MIRROR", "http://deb.debian.org/debian").rstrip("/")
    (work / "lists" / "partial").mkdir(parents=True)
    with open(work / "sources.list", "w") as sources:
        for suite in suites:
            archive = f"{mirror}-security" if suite.endswith("-security") else mirror
            print(f"deb-src [signed-by={KEYRING}] {archive} {suite} main", file=sources)
    config = work / "apt.conf"
    config.write_text(
        f"""
        #clear APT::Update;
        #clear APT::Default-Release;
        Dir::Etc::SourceList "{work}/sources.list";
        Dir::Etc::SourceParts "-";
        Dir::State::Lists "{work}/lists";
        Dir::Cache "{work}";
        Acquire::AllowInsecureRepositories "false";
        APT::Get::AllowUnauthenticated "false";
    """
    )
    return config


def is_newer(version: str, other: str) -> bool:
    return subprocess.run(["dpkg", "--compare-versions", version, "gt", other]).returncode == 0


def newest_acceptable(versions: list[str]) -> str | None:
    newest = None
    for version in versions:
        if not is_newer(newest or OLDEST_VERSION, version):
            newest = version
    return newest


def download(suites: list[str], work: Path, cached_version: str | None) -> str:
    """Returns the version to use. If the cache lacks it, its package is now in work/package."""
    if not shutil.which("apt-get") or not KEYRING.exists():
        raise DownloadError("apt-get and the package debian-archive-keyring are required")
    config = write_apt_config(work, suites)
    package = work / "package"
    package.mkdir()

    def apt(program: str, *arguments: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [program, "-c", str(config), *arguments], cwd=package, capture_output=True, text=True
        )

    # apt skips a suite that it cannot reach or verify. The others may still have the package.
    update = apt("apt-get", "update", "--error-on=any")
    versions = re.findall(
        r"^Version: (3\.6\.\S+)$", apt("apt-cache", "showsrc", "--only-source", "mbedtls").stdout, re.M
    )
    newest = newest_acceptable(versions)
    offered = f"found {', '.join(sorted(set(versions))) or 'no version 3.6'} in {', '.join(suites)}"
    skipped = f", but apt skipped a suite:\n{update.stderr}" if update.returncode != 0 else ""
    if cached_version and (not newest or is_newer(cached_version, newest)):
        if skipped:
            raise DownloadError(offered + skipped)
        print(f"keeping mbedTLS {cached_version}, which Debian no longer updates: {offered}", file=sys.stderr)
        return cached_version
    if not newest:
        raise DownloadError(f"{OLDEST_VERSION} or a later 3.6 release is required; {offered}{skipped}")
    if skipped:
        print(f"mbedTLS {newest} may lack security fixes: {offered}{skipped}", file=sys.stderr)
    source = apt("apt-get", "source", "--download-only", "--only-source", f"mbedtls={newest}")
    if source.returncode != 0:
        raise DownloadError(source.stderr)
    return newest


def cached(choice: str, refresh: bool) -> Path:
    """The cache has one folder per version, which never changes, and one link per choice.

    The link's age is the time since the last check for updates.
    """
    cache = cache_folder()
    link = cache / choice
    with open(cache / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        linked = link.resolve().name if link.exists() else None
        # Another checkout's script may have moved the link to an older version.
        folders = cache.glob("3.6.*") if choice == "newest" else [cache / linked] if linked else []
        version = newest_acceptable([folder.name for folder in folders])
        is_recent = linked and time.time() - link.lstat().st_mtime < CACHE_SECONDS
        if version and is_recent and not refresh:
            return cache / version
        try:
            with tempfile.TemporaryDirectory(dir=cache) as work:
                version = download(SUITES[choice], Path(work), version)
                if not (cache / version).exists():
                    Path(work, "package").rename(cache / version)
            link.unlink(missing_ok=True)
            link.symlink_to(version)
        except DownloadError as error:
            if refresh or not version:
                raise
            print(f"using the cached mbedTLS, because checking for updates failed: {error}", file=sys.stderr)
        return cache / version


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("choice", choices=SUITES)
    parser.add_argument(
        "--refresh", action="store_true", help="check for a newer version even if the cache is recent"
    )
    arguments = parser.parse_args()
    try:
        print(cached(arguments.choice, arguments.refresh))
    except (DownloadError, OSError) as error:
        sys.exit(
            f"cannot download mbedTLS: {error}\n"
            "To use another source, set MBEDTLS_SOURCE or -Dmbedtls to the absolute path of a tarball of "
            f"mbedTLS {OLDEST_VERSION} or a later 3.6 release."
        )


if __name__ == "__main__":
    main()
