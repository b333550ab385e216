#!/usr/bin/env python3
"""Downloads the source of mbedTLS 3.6 into the user's cache and prints its path. Needs no root.

By default, that is the tarball in pin.json, verified by its hash. The other choices are Debian's current
source packages, verified by apt.
"""
import argparse
import fcntl
import hashlib
import http.client
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
import urllib.request
from dataclasses import dataclass
from pathlib import Path

from prepare import OLDEST_PATCH_LEVEL

OLDEST_VERSION = f"3.6.{OLDEST_PATCH_LEVEL}"
SUITES = {"debian13": ["trixie", "trixie-security"], "newest": ["trixie", "trixie-security", "testing"]}
KEYRING = Path("/usr/share/keyrings/debian-archive-keyring.gpg")
CACHE_SECONDS = 7 * 24 * 3600
TIMEOUTS_PER_DOWNLOAD = 15
PIN_FILE = Path(__file__).resolve().with_name("pin.json")


class DownloadError(Exception):
    pass


@dataclass
class Pin:
    version: str
    size: int
    sha256: str
    urls: list[str]
    reviewed_debian_versions: list[str]

    @property
    def debian_name(self) -> str:
        return f"mbedtls_{self.version}.orig.tar.bz2"

    def verify(self, data: bytes) -> None:
        if len(data) > self.size:
            raise DownloadError(f"larger than the expected {self.size} bytes")
        if len(data) < self.size:
            raise DownloadError(f"truncated after {len(data)} of {self.size} bytes")
        if (found := hashlib.sha256(data).hexdigest()) != self.sha256:
            raise DownloadError(f"SHA-256 is {found}, expected {self.sha256}")


def cache_candidates() -> list[Path]:
    if named := os.environ.get("MESHD_CACHE_DIR"):
        roots = [Path(named)]
    else:
        user = Path(os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache"))
        roots = [user / "meshd", Path(__file__).resolve().parents[2] / "build" / "cache"]
    return [root.resolve() / "mbedtls" for root in roots]


def cache_folder() -> Path:
    candidates = cache_candidates()
    for folder in candidates:
        try:
            folder.mkdir(parents=True, exist_ok=True)
        except OSError:
            continue
        if os.access(folder, os.W_OK):
            return folder
    raise DownloadError(f"cannot write to {candidates[0]}; set MESHD_CACHE_DIR")


def apt_setting(*command: str) -> list[str]:
    if not shutil.which(command[0]):
        return []
    return subprocess.run(command, capture_output=True, text=True).stdout.split()


def pinned_urls(pin: Pin) -> list[str]:
    if named := os.environ.get("MESHD_DEBIAN_MIRROR"):
        mirrors = [named]
    else:
        configured = apt_setting("apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian")
        mirrors = [url for url in configured if url.startswith(("http:", "https:", "file:"))]
    urls = [f"{mirror.rstrip('/')}/pool/main/m/mbedtls/{pin.debian_name}" for mirror in mirrors]
    return list(dict.fromkeys(urls + pin.urls))


def proxies() -> dict[str, str]:
    """The environment's proxies, or else apt's, which is often a server's only route to a mirror."""
    found = urllib.request.getproxies()
    for scheme in ("http", "https"):
        for line in apt_setting("apt-config", "shell", "proxy", f"Acquire::{scheme}::Proxy"):
            if match := re.fullmatch(r"proxy='(https?://.*)'", line):
                found.setdefault(scheme, match[1])
    return found


def fetch(url: str, size: int, timeout: float) -> bytes:
    """Stops reading once the response exceeds `size`."""
    limit = timeout * TIMEOUTS_PER_DOWNLOAD
    opener = urllib.request.build_opener(urllib.request.ProxyHandler(proxies()))
    deadline, data = time.monotonic() + limit, bytearray()
    with opener.open(url, timeout=timeout) as response:
        while len(data) <= size and (chunk := response.read1(65536)):
            data += chunk
            if time.monotonic() > deadline:
                raise DownloadError(f"not finished after {limit:g} s")
    return bytes(data)


def find_cached(pin: Pin, name: str) -> Path | None:
    """Also searches read-only caches, and Debian's source packages, which contain the same file."""
    for folder in cache_candidates():
        if not os.access(folder, os.R_OK | os.X_OK):
            continue
        for path in [*folder.glob(name), *sorted(folder.glob(f"{pin.version}-*/{pin.debian_name}"))]:
            try:
                pin.verify(path.read_bytes())
                return path
            except (DownloadError, OSError) as error:
                print(f"ignoring the cached {path}: {error}", file=sys.stderr)
    return None


def pinned(pin: Pin, timeout: float) -> Path:
    name = f"mbedtls-{pin.version}.tar.bz2"
    if found := find_cached(pin, name):
        return found
    cache = cache_folder()
    for url in pinned_urls(pin):
        try:
            data = fetch(url, pin.size, timeout)
            pin.verify(data)
        except (DownloadError, OSError, ValueError, http.client.HTTPException) as error:
            print(f"skipping {url}: {error}", file=sys.stderr)
            continue
        # The rename is atomic, so concurrent builds need no lock.
        with tempfile.TemporaryDirectory(dir=cache) as work:
            Path(work, name).write_bytes(data)
            return Path(work, name).replace(cache / name)
    raise DownloadError(f"no source provided {name} with SHA-256 {pin.sha256}")


def write_apt_config(work: Path, suites: list[str]) -> None:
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


def is_newer(version: str, other: str) -> bool:
    return subprocess.run(["dpkg", "--compare-versions", version, "gt", other]).returncode == 0


def newest_acceptable(versions: list[str]) -> str | None:
    newest = None
    for version in versions:
        if not is_newer(newest or OLDEST_VERSION, version):
            newest = version
    return newest


def apt(work: Path, program: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    command = [program, "-c", str(work / "apt.conf"), *arguments]
    return subprocess.run(command, cwd=work / "package", capture_output=True, text=True)


def debian_versions(suites: list[str], work: Path) -> tuple[list[str], str, str]:
    """Returns the 3.6 versions, a description of them, and its continuation if apt skipped a suite."""
    if not shutil.which("apt-get") or not KEYRING.exists():
        raise DownloadError("apt-get and the package debian-archive-keyring are required")
    write_apt_config(work, suites)
    (work / "package").mkdir()
    # apt skips a suite that it cannot reach or verify. The others may still have the package.
    update = apt(work, "apt-get", "update", "--error-on=any")
    records = apt(work, "apt-cache", "showsrc", "--only-source", "mbedtls").stdout
    versions = sorted(set(re.findall(r"^Version: (3\.6\.\S+)$", records, re.M)))
    offered = f"found {', '.join(versions) or 'no version 3.6'} in {', '.join(suites)}"
    skipped = f", but apt skipped a suite:\n{update.stderr}" if update.returncode != 0 else ""
    return versions, offered, skipped


def check_pin(pin: Pin) -> None:
    """Another Debian revision of the pinned version also counts, because it may add a security patch."""
    with tempfile.TemporaryDirectory() as work:
        versions, offered, skipped = debian_versions(SUITES["newest"], Path(work))
    current = [version for version in versions if not is_newer(pin.version, version)]
    if unreviewed := [version for version in current if version not in pin.reviewed_debian_versions]:
        sys.exit(
            f"Debian has mbedTLS {', '.join(unreviewed)}, which may have security fixes that the pinned "
            f"{pin.version} lacks; update {PIN_FILE}"
        )
    if skipped:
        raise DownloadError(offered + skipped)
    if not current:
        print(
            f"warning: Debian no longer updates mbedTLS {pin.version} ({offered}); "
            "check https://github.com/Mbed-TLS/mbedtls/releases for security fixes",
            file=sys.stderr,
        )


def download(suites: list[str], work: Path, cached_version: str | None) -> str:
    """Returns the version to use. If the cache lacks it, its package is now in work/package."""
    versions, offered, skipped = debian_versions(suites, work)
    newest = newest_acceptable(versions)
    if cached_version and (not newest or is_newer(cached_version, newest)):
        if skipped:
            raise DownloadError(offered + skipped)
        print(f"keeping mbedTLS {cached_version}, which Debian no longer updates: {offered}", file=sys.stderr)
        return cached_version
    if not newest:
        raise DownloadError(f"{OLDEST_VERSION} or a later 3.6 release is required; {offered}{skipped}")
    if skipped:
        print(f"mbedTLS {newest} may lack security fixes: {offered}{skipped}", file=sys.stderr)
    source = apt(work, "apt-get", "source", "--download-only", "--only-source", f"mbedtls={newest}")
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
    parser.add_argument("choice", nargs="?", default="pinned", choices=["pinned", *SUITES])
    parser.add_argument(
        "--refresh", action="store_true", help="check Debian for updates now; with pinned, fail if it has one"
    )
    parser.add_argument(
        "--timeout", type=float, default=20, help="seconds without data before the next source is tried"
    )
    arguments = parser.parse_args()
    try:
        if arguments.choice in SUITES:
            print(cached(arguments.choice, arguments.refresh))
            return
        pin = Pin(**json.loads(PIN_FILE.read_text()))
        if arguments.refresh:
            check_pin(pin)
        print(pinned(pin, arguments.timeout))
    except (DownloadError, OSError) as error:
        sys.exit(
            f"cannot download mbedTLS: {error}\n"
            "To use another source, set MBEDTLS_SOURCE or -Dmbedtls to the absolute path of a tarball of "
            f"mbedTLS {OLDEST_VERSION} or a later 3.6 release."
        )


if __name__ == "__main__":
    main()
