#!/usr/bin/env python3
"""Signs small packages with packaging/sign, and verifies them with the tools that users have."""

import os
import tempfile
import unittest
from pathlib import Path

from samples import run, write_deb, write_rpms

PACKAGING = Path(__file__).resolve().parents[2] / "packaging"
SIGN = PACKAGING / "sign"
POLICY = """<?xml version="1.0"?>
<Policy xmlns="https://www.debian.org/debsig/1.0/">
  <Origin Name="test" id="{0}"/>
  <Selection><Required Type="origin" File="key.gpg" id="{0}"/></Selection>
  <Verification><Required Type="origin" File="key.gpg" id="{0}"/></Verification>
</Policy>
"""


class Key:
    def __init__(self, name, algorithm="ed25519", usage="sign", options=()):
        status = run("gpg", "--batch", "--status-fd=1", "--passphrase=", *options, "--quick-generate-key",
                     name, algorithm, usage, "1y")
        self.id = status.split("KEY_CREATED")[1].split()[1]
        self.trust = Path(tempfile.mkdtemp(dir=WORK))
        self.ring = self.trust / self.id / "key.gpg"
        self.ring.parent.mkdir()
        self.ring.with_name("test.pol").write_text(POLICY.format(self.id))
        run("gpg", "--output", self.ring, "--export", self.id)
        run("gpg", "--output", self.trust / "key.asc", "--armor", "--export", self.id)

    def verify(self, dist, fails=False):
        run("gpgv", "--keyring", self.ring, dist / "SHA256SUMS.asc", dist / "SHA256SUMS", fails=fails)
        run("debsig-verify", "--policies-dir", self.trust, "--keyrings-dir", self.trust, *dist.glob("*.deb"),
            fails=fails)
        rpmkeys = ["rpmkeys", "--dbpath", self.trust / "db", "-D", "_pkgverify_level all"]
        run(*rpmkeys, "--import", self.trust / "key.asc")
        for package in dist.glob("*.rpm"):
            run(*rpmkeys, "--checksig", package, fails=fails)


class Sign(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.addClassCleanup(run, "gpgconf", "--kill", "gpg-agent")  # the agent of this GNUPGHOME
        cls.key, cls.other = Key("release one", "rsa2048"), Key("release two")

    def setUp(self):
        self.dist = Path(tempfile.mkdtemp(dir=WORK, prefix="my dist"))
        write_rpms(self.dist)
        self.deb = write_deb(self.dist)
        (self.dist / "meshd.tar.gz").write_text("archive")
        self.write_checksums()

    def write_checksums(self):
        run("sh", "-c", "sha256sum mesh* >SHA256SUMS", cwd=self.dist)

    def expect_rejection(self, key, message):
        before = {path: path.read_bytes() for path in self.dist.iterdir()}
        self.assertIn(message, run(SIGN, key, self.dist, fails=True))
        self.assertEqual({path: path.read_bytes() for path in self.dist.iterdir()}, before)

    def test_signs_and_replaces_signatures(self):
        self.key.verify(self.dist, fails=True)
        for key, other in ((self.key, self.other), (self.other, self.key)):
            run(SIGN, key.id, ".", cwd=self.dist)
            key.verify(self.dist)
            other.verify(self.dist, fails=True)
            self.assertEqual(run("sha256sum", "--check", "SHA256SUMS", cwd=self.dist).count("OK"), 5)
            self.assertIn("./sample", run("dpkg-deb", "--contents", self.deb))

    def test_a_change_breaks_each_signature(self):
        run(SIGN, "release one", self.dist)
        for package in [self.deb, *self.dist.glob("*.rpm")]:
            data = bytearray(package.read_bytes())
            data[data.index(b"_gpgorigin") - 10 if package == self.deb else -10] ^= 1
            package.write_bytes(data)
        self.expect_rejection(self.key.id, "do not match")
        self.write_checksums()
        self.key.verify(self.dist, fails=True)

    def test_a_late_failure_changes_nothing(self):
        (self.dist / "meshz.rpm").write_text("not a package")
        self.write_checksums()
        self.expect_rejection(self.key.id, "cannot sign meshz.rpm")

    def test_rejects_bad_keys(self):
        Key("expired", options=["--faked-system-time=20200101T000000"])
        Key("certifier", usage="cert")
        for key, message in {"unknown": "matches 0", "release": "matches 2", "expired": "cannot sign",
                             "certifier": "cannot sign"}.items():
            self.expect_rejection(key, message)

    @unittest.skipIf(os.getuid() != 0, "packaging/release needs root")
    def test_a_release_checks_its_key_first(self):
        # The output folder is a file, so no build can start even if the check is missing.
        output = run(PACKAGING / "release", "--key", "unknown", "--out", self.deb, fails=True)
        self.assertIn("matches 0 secret keys", output.splitlines()[-1])


with tempfile.TemporaryDirectory() as WORK:
    os.environ["GNUPGHOME"] = WORK
    unittest.main()
