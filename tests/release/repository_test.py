#!/usr/bin/env python3
"""Uses the output of packaging/repository with apt and dnf, configured as in docs/install.md."""

import gzip
import re
import shutil

from repository_hosts import ROOT, AptHost, DnfHost, RepositoryCase, key, main, new_folder, release
from samples import PACKAGES, run


def alter(path):
    data = bytearray(path.read_bytes())
    data[-10] ^= 1
    path.write_bytes(data)


def replace(path, old, new):
    text = path.read_text()
    assert old in text, f"{path} lacks {old}"
    path.write_text(text.replace(old, new))


class Clients:
    """The tests that apt and dnf share."""

    def host(self, public_key=None):
        host = self.Host()
        blocks = re.findall(r"^```\w+\n(.*?)^```", (ROOT / "docs/install.md").read_text(), re.M | re.S)
        [source] = [block for block in blocks if host.key_file in block]
        host.write(host.source_file, source.replace("https://packages.example.com/meshd", self.url))
        host.write(host.key_file, (public_key or self.repository / "meshd-key.asc").read_text())
        return host

    def expect_rejection(self, message, public_key=None):
        host = self.host(public_key)
        self.assertRegex(host.install("meshd", fails=True), message)
        self.assertEqual(host.installed(), [])

    def test_installs_upgrades_and_keeps_older_versions(self):
        host = self.host()
        host.use_architecture("amd64")
        host.install("meshd-server")
        self.expect_installed(host, 1, PACKAGES, "amd64")

        self.assertIn("added 6 packages", self.publish(release(2, ("amd64",))))
        host.upgrade()
        self.expect_installed(host, 2, PACKAGES, "amd64")

        for arch, version in (("amd64", "1.0-1"), ("arm64", None)):
            host = self.host()
            host.use_architecture(arch)
            host.install("meshctl", "meshd", version=version)
            self.expect_installed(host, 1, arch=arch)

    def test_rejects_an_altered_package(self):
        for path in self.repository.glob("*/*/meshd[-_]1.0*"):
            alter(path)
        self.expect_rejection(self.WRONG_HASH)

    def test_rejects_an_altered_index(self):
        lists = {path: path.read_bytes() for path in self.repository.glob(self.PACKAGE_LISTS)}
        for path, data in lists.items():
            if data.startswith(b"\x1f\x8b"):
                data = bytearray(data)
                data[4] ^= 1  # the time stamp, so that the file still has its size and can be read
                gzip.decompress(data)
            path.write_bytes(data.replace(b"sample", b"simple"))
        self.expect_rejection(self.WRONG_HASH)

        for path, data in lists.items():
            path.write_bytes(data)
        replace(self.repository / self.SIGNED_INDEX, *self.HARMLESS_CHANGE)
        self.expect_rejection(self.BAD_SIGNATURE)

    def test_rejects_another_key(self):
        self.expect_rejection(self.UNKNOWN_KEY, key("stranger"))


class Apt(Clients, RepositoryCase):
    Host = AptHost
    PACKAGE_LISTS = "apt/dists/stable/main/*/by-hash/*/*"
    SIGNED_INDEX, HARMLESS_CHANGE = "apt/dists/stable/InRelease", ("Label: meshd", "Label: other")
    WRONG_HASH, BAD_SIGNATURE, UNKNOWN_KEY = "Hash Sum mismatch", "is not signed", "NO_PUBKEY|Missing key"


class Dnf(Clients, RepositoryCase):
    Host = DnfHost
    PACKAGE_LISTS = "rpm/repodata/*-primary.xml.gz"
    SIGNED_INDEX, HARMLESS_CHANGE = "rpm/repodata/repomd.xml", ("<revision>", "<revision>1")
    WRONG_HASH = "checksum doesn't match"
    BAD_SIGNATURE = UNKNOWN_KEY = "repomd.xml GPG signature verification error"


class Publishing(RepositoryCase):
    def contents(self):
        return {path: path.read_bytes() for path in self.repository.rglob("*") if path.is_file()}

    def expect_rejection(self, folder, message, signer="publisher"):
        before = self.contents()
        self.assertIn(message, self.publish(folder, signer, fails=True))
        self.assertEqual(self.contents(), before)

    def test_rejects_a_bad_release(self):
        folder = shutil.copytree(release(1), new_folder() / "copy")
        alter(folder / "meshd_1.0-1_amd64.deb")
        self.expect_rejection(folder, "do not match its SHA256SUMS")
        run("sh", "-c", "sha256sum mesh* >SHA256SUMS", cwd=folder)
        self.expect_rejection(folder, "SHA256SUMS is not signed")
        (folder / "SHA256SUMS.asc").unlink()
        self.expect_rejection(folder, "SHA256SUMS.asc does not exist")
        run("gpg", "--local-user", "publisher", "--armor", "--detach-sign", folder / "SHA256SUMS")
        self.expect_rejection(folder, "already has a different meshd_1.0-1_amd64.deb")

    def test_signs_no_change_to_the_repository(self):
        for path in release(2, ("amd64",)).glob("meshctl*"):
            shutil.copy(path, self.repository / ("apt/pool" if path.suffix == ".deb" else "rpm/packages"))
        self.assertIn("added 0 packages", self.publish(release(1)))
        index = self.repository / "apt/dists/stable/main/binary-amd64/Packages"
        self.assertNotIn("1.0-2", index.read_text())
        for path in self.repository.glob("rpm/repodata/*-primary.xml.gz"):
            self.assertNotIn(b"1.0-2", gzip.decompress(path.read_bytes()))

        key("stranger")
        self.expect_rejection(release(1), "CHECKSUMS is not signed", "stranger")
        alter(self.repository / "apt/pool/meshd_1.0-1_arm64.deb")
        self.expect_rejection(release(1), "do not match its CHECKSUMS")
        replace(self.repository / "CHECKSUMS", "meshd_1.0-1_arm64", "meshd_1.0-1_amd64")
        self.expect_rejection(release(1), "CHECKSUMS is not signed")
        (self.repository / "CHECKSUMS").unlink()
        self.expect_rejection(release(1), "no CHECKSUMS")


main()
