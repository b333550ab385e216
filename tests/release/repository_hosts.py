"""Small signed releases, a web server for their repository, and hosts that install from it.

The tests need root on Debian, and run in a network namespace that has only loopback. Each host has a private
/etc, /run, /var and home. The packages contain no files, so nothing else is written.
"""

import functools
import http.server
import os
import shutil
import sys
import tempfile
import threading
import unittest
from pathlib import Path

from samples import PACKAGES, run

ROOT = Path(__file__).resolve().parents[2]
PACKAGING = ROOT / "packaging"
ARCHITECTURES = {"amd64": "x86_64", "arm64": "aarch64"}
ISOLATE = """
mount --bind etc /etc
mount --bind var /var
mount -t tmpfs none /run
case $(rpm --eval %_dbpath) in "$HOME"/* | /var/*) exec "$@" ;; esac
echo "the rpm database is not private" && exit 1
"""
SPEC = "Name: meshctl\nVersion: 1.0\nRelease: {}\nSummary: sample\nLicense: MIT\n%description\n%files\n"
SUBPACKAGE = "%package -n {0}\nSummary: sample\nRequires: {1} = 1.0-{2}\n%description -n {0}\n%files -n {0}\n"


def new_folder():
    folder = Path(tempfile.mkdtemp(dir=os.environ["GNUPGHOME"]))
    folder.chmod(0o755)
    return folder


@functools.cache
def key(name):
    """Returns the file with the public key."""
    run("gpg", "--batch", "--passphrase=", "--quick-generate-key", name, "rsa2048", "sign", "1y")
    path = new_folder() / "key.asc"
    run("gpg", "--output", path, "--armor", "--export", name)
    return path


@functools.cache
def release(revision, architectures=tuple(ARCHITECTURES)):
    """Returns a folder like the output of packaging/release --key."""
    folder, work = new_folder() / "my dist", new_folder()
    folder.mkdir()
    (work / "deb/DEBIAN").mkdir(parents=True)
    (work / "spec").write_text(SPEC.format(revision) + "".join(
        SUBPACKAGE.format(name, needs, revision) for name, needs in PACKAGES.items() if needs))
    for arch in architectures:
        run("rpmbuild", "-bb", "--target", f"{ARCHITECTURES[arch]}-linux", "-D", f"_topdir {work}",
            "-D", f"_dbpath {work}/db", "-D", "__spec_install_post %{nil}", work / "spec")
        for name, needs in PACKAGES.items():
            (work / "deb/DEBIAN/control").write_text(
                f"Package: {name}\nVersion: 1.0-{revision}\nArchitecture: {arch}\nMaintainer: test\n"
                + (f"Depends: {needs} (= 1.0-{revision})\n" if needs else "") + "Description: sample\n")
            run("dpkg-deb", "-Zgzip", "--root-owner-group", "--build", work / "deb", folder)
    run("cp", *work.glob("RPMS/*/*.rpm"), folder)
    (folder / "meshd.tar.gz").write_text("archive")
    run("sh", "-c", "sha256sum mesh* >SHA256SUMS", cwd=folder)
    key("publisher")
    run(PACKAGING / "sign", "publisher", folder)
    return folder


@functools.cache
def first_repository():
    folder = new_folder() / "repository"
    run(PACKAGING / "repository", "publisher", release(1), folder)
    return folder


class Files(http.server.SimpleHTTPRequestHandler):
    def do_GET(self):
        del self.headers["If-Modified-Since"]  # a test may publish twice in one second
        super().do_GET()

    def log_message(self, *arguments):
        pass


class Host:
    def __init__(self, *folders):
        self.home = new_folder()
        for name in ("bin", "etc", "var/tmp", *folders):
            (self.home / name).mkdir(parents=True)
        run("cp", "-a", "/etc/passwd", "/etc/group", "/etc/alternatives", self.home / "etc")

    def write(self, path, text):
        file = self.home / path.lstrip("/")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)

    def fake(self, program):
        """The program only prints its command line."""
        self.write(f"bin/{program}", f'#!/bin/sh\necho {program} "$@"\n')
        (self.home / "bin" / program).chmod(0o755)

    def run(self, *command, fails=False):
        environment = {"HOME": self.home, "LC_ALL": "C.UTF-8",
                       "PATH": f"{self.home}/bin:/usr/bin:/bin:/usr/sbin:/sbin",
                       "ANSIBLE_PIPELINING": "1", "ANSIBLE_REMOTE_TMP": self.home / "tmp"}
        return run("unshare", "--mount", "sh", "-ec", ISOLATE, "sh", *command, fails=fails, cwd=self.home,
                   env=environment)


class AptHost(Host):
    manager = "apt"
    key_file, source_file = "/etc/apt/keyrings/meshd.asc", "/etc/apt/sources.list.d/meshd.sources"

    def __init__(self):
        super().__init__("etc/apt/apt.conf.d", "etc/apt/preferences.d", "etc/apt/sources.list.d",
                         "var/cache/apt/archives/partial", "var/lib/apt/lists/partial", "var/log/apt")
        self.write("/etc/debian_version", "12\n")
        self.write("/etc/dpkg/dpkg.cfg", "no-debsig\nforce-unsafe-io\n")  # Debian sets the first by default
        self.write("/var/lib/dpkg/status", "")

    def use_architecture(self, arch):
        self.write("/etc/apt/apt.conf", f'APT::Architecture "{arch}";\n')
        self.run("dpkg", "--add-architecture", arch)

    def install(self, *names, version=None, fails=False):
        names = [f"{name}={version}" if version else name for name in names]
        return self.run("sh", "-c", 'apt-get update && apt-get install --yes "$@"', "sh", *names, fails=fails)

    def upgrade(self):
        self.run("sh", "-c", "apt-get update && apt-get upgrade --yes")

    def installed(self):
        return self.run("dpkg-query", "--show", "--showformat=${Package}-${Version}.${Architecture} ").split()


class DnfHost(Host):
    manager = "dnf"
    key_file, source_file = "/etc/pki/rpm-gpg/meshd.asc", "/etc/yum.repos.d/meshd.repo"

    def __init__(self):
        super().__init__("etc/yum.repos.d")
        self.write("/etc/dnf/dnf.conf", "[main]\n")
        self.write("/etc/dnf/vars/releasever", "9\n")
        self.dnf = ["dnf", "--assumeyes", "--refresh"]

    def use_architecture(self, arch):
        self.dnf.append(f"--forcearch={ARCHITECTURES[arch]}")

    def install(self, *names, version=None, fails=False):
        return self.run(*self.dnf, "install", *(f"{name}-{version}" if version else name for name in names),
                        fails=fails)

    def upgrade(self):
        self.run(*self.dnf, "upgrade")

    def installed(self):
        """Uses Debian's names for the architectures."""
        text = self.run("rpm", "-qa", "--queryformat=%{NAME}-%{VERSION}-%{RELEASE}.%{ARCH} ", "mesh*")
        for debian, rpm in ARCHITECTURES.items():
            text = text.replace(rpm, debian)
        return text.split()


class RepositoryCase(unittest.TestCase):
    """Each test has a repository with revision 1."""

    def setUp(self):
        self.repository = shutil.copytree(first_repository(), new_folder() / "my repository")
        handler = functools.partial(Files, directory=self.repository)
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler)
        threading.Thread(target=server.serve_forever, args=[0.02]).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        self.url = f"http://127.0.0.1:{server.server_port}"

    def publish(self, folder, signer="publisher", fails=False):
        return run(PACKAGING / "repository", signer, folder, self.repository.name, cwd=self.repository.parent,
                   fails=fails)

    def expect_installed(self, host, revision, names=("meshctl", "meshd"), arch=None):
        arch = arch or run("dpkg", "--print-architecture").strip()
        self.assertCountEqual(host.installed(), [f"{name}-1.0-{revision}.{arch}" for name in names])


def main():
    if not os.path.exists("/etc/debian_version"):
        print("skipped: needs Debian's apt and rpm")
        sys.exit(77)
    if sys.argv[1:2] != ["--isolated"]:
        os.execlp("unshare", "unshare", "--net", sys.executable, sys.argv[0], "--isolated", *sys.argv[1:])
    del sys.argv[1]
    run("ip", "link", "set", "lo", "up")
    os.umask(0o022)
    with tempfile.TemporaryDirectory(dir="/tmp") as work:
        os.environ["GNUPGHOME"] = work
        try:
            unittest.main()
        finally:
            run("gpgconf", "--kill", "gpg-agent")  # the agent of this GNUPGHOME
