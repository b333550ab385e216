#!/usr/bin/env python3
"""Installs from signed apt and dnf repositories with the Ansible role and the cloud-init example."""

import base64
import json
import shutil
import textwrap

from repository_hosts import PACKAGING, AptHost, DnfHost, RepositoryCase, key, main, release
from samples import PACKAGES


class Provisioning:
    """The tests that apt and dnf share."""

    def setUp(self):
        super().setUp()
        self.publish(release(2))
        self.host = self.Host()
        self.host.fake("meshctl")
        self.host.fake("systemctl")
        # The host's private /var may hide the checkout.
        shutil.copytree(PACKAGING / "ansible/roles", self.host.home / "roles")

    def play(self, *options, parts=("platform", "repository", "install"), fails=False, **variables):
        tasks = [{"import_role": {"name": "meshd", "tasks_from": name}} for name in parts]
        variables = {"ansible_facts": {"pkg_mgr": self.host.manager}, "meshd_repository_url": f"{self.url}/",
                     "meshd_repository_key": str(key("publisher")), **variables}
        play = {"hosts": "localhost", "gather_facts": False, "vars": variables, "tasks": tasks}
        self.host.write("play.yml", json.dumps([play]))
        return self.host.run("ansible-playbook", *options, "play.yml", fails=fails)

    def cloud_init(self, fails=False, **values):
        script = textwrap.dedent((PACKAGING / "cloud-init/user-data.yaml").read_text().split("  - |\n")[1])
        for name, value in {"PACKAGE_VERSION": "1.0-1", **values}.items():
            script = script.replace(name, value)
        output = self.host.run("sh", "-c", script, fails=fails)
        self.assertEqual("meshctl join --token-file" in output, not fails, output)
        return output

    def encoded_key(self, name):
        return base64.b64encode(key(name).read_bytes()).decode()

    def test_role_adds_a_repository_only_if_it_has_a_url(self):
        self.assertIn(self.host.source_file, self.play("--check", parts=["main"]))
        output = self.play("--check", parts=["main"], meshd_repository_url="", meshd_repository_key="",
                           meshd_package_dir=str(release(1)))
        self.assertNotIn(self.host.source_file, output)
        self.assertEqual(self.host.installed(), [])

    def test_role_installs_and_upgrades(self):
        self.play(meshd_version="1.0-1", meshd_server=True)
        self.expect_installed(self.host, 1, PACKAGES)
        for changed in ("changed=1", "changed=0"):
            self.assertIn(changed, self.play(meshd_server=True))
            self.expect_installed(self.host, 2, PACKAGES)

    def test_role_requires_the_right_key(self):
        for path in ("", str(self.repository / "CHECKSUMS")):
            self.assertIn("ASCII-armored public key", self.play(meshd_repository_key=path, fails=True))
        self.assertRegex(self.play(meshd_repository_key=str(key("stranger")), fails=True), self.UNKNOWN_KEY)
        self.assertEqual(self.host.installed(), [])

    def test_cloud_init_installs_from_a_repository(self):
        self.cloud_init(REPOSITORY_URL=self.url, REPOSITORY_KEY=self.encoded_key("publisher"))
        self.expect_installed(self.host, 1)

    def test_cloud_init_requires_the_right_key(self):
        self.assertIn("base64: invalid input", self.cloud_init(REPOSITORY_URL=self.url, fails=True))
        output = self.cloud_init(REPOSITORY_URL=self.url, REPOSITORY_KEY=self.encoded_key("stranger"),
                                 fails=True)
        self.assertRegex(output, self.UNKNOWN_KEY)
        self.assertEqual(self.host.installed(), [])

    def test_cloud_init_installs_package_files(self):
        self.cloud_init(PACKAGE_URL=f"{self.url}/{self.PACKAGE_FOLDER}")
        self.expect_installed(self.host, 1)


class Apt(Provisioning, RepositoryCase):
    Host, PACKAGE_FOLDER = AptHost, "apt/pool"
    UNKNOWN_KEY = "is not signed|Failed to update apt cache"


class Dnf(Provisioning, RepositoryCase):
    Host, PACKAGE_FOLDER = DnfHost, "rpm/packages"
    UNKNOWN_KEY = "repomd.xml GPG signature verification error"


main()
