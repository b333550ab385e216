#!/usr/bin/env python3
"""Installs small rpms with the Ansible role and the cloud-init example. Needs root on Debian.

dnf runs without a network, and with a private /etc, /run, /var and home, where Debian keeps the rpm database.
"""

import json
import os
import shutil
import sys
import tempfile
import textwrap
import unittest
from pathlib import Path

from samples import run, write_rpms

PACKAGING = Path(__file__).resolve().parents[2] / "packaging"
ISOLATE = """
mount --bind etc /etc
mount --bind var /var
mount -t tmpfs none /run
case $(rpm --eval %_dbpath) in "$HOME"/* | /var/*) exec "$@" ;; esac
echo "the rpm database is not private" && exit 1
"""


class Dnf(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory(dir="/tmp")
        self.addCleanup(folder.cleanup)
        self.home = Path(folder.name)
        for name in ("bin", "etc/dnf/vars", "etc/yum.repos.d", "var/tmp", "repository"):
            (self.home / name).mkdir(parents=True)
        run("cp", "-a", "/etc/passwd", "/etc/group", "/etc/alternatives", self.home / "etc")
        shutil.copytree(PACKAGING / "ansible/roles", self.home / "roles")
        (self.home / "etc/dnf/dnf.conf").write_text("[main]\n")
        (self.home / "etc/dnf/vars/releasever").write_text("9\n")
        (self.home / "etc/yum.repos.d/test.repo").write_text(
            f"[test]\nname=test\nbaseurl=file://{self.home}/repository\ngpgcheck=0\n")
        run("createrepo_c", self.home / "repository")
        for revision in (1, 2):
            write_rpms(self.home / str(revision), revision)

    def on_host(self, *command, fails=False):
        environment = {"HOME": self.home, "LC_ALL": "C.UTF-8", "PATH": f"{self.home}/bin:/usr/bin:/bin",
                       "ANSIBLE_PIPELINING": "1", "ANSIBLE_REMOTE_TMP": self.home / "tmp"}
        return run("unshare", "--mount", "--net", "sh", "-ec", ISOLATE, "sh", *command, fails=fails,
                   cwd=self.home, env=environment)

    def play(self, fails=False, **variables):
        tasks = [{"import_role": {"name": "meshd", "tasks_from": name}} for name in ("platform", "install")]
        tasks.append({"command": {"argv": "{{ meshd_formats[meshd_format].query + meshd_packages }}"},
                      "register": "query", "changed_when": False,
                      "failed_when": "query.stdout.split() != ['installed'] * meshd_packages | length"})
        variables["ansible_facts"] = {"pkg_mgr": "dnf"}
        play = {"hosts": "localhost", "gather_facts": False, "vars": variables, "tasks": tasks}
        (self.home / "play.yml").write_text(json.dumps([play]))
        return self.on_host("ansible-playbook", "play.yml", fails=fails)

    def expect_installed(self, *packages):
        self.assertCountEqual(self.on_host("rpm", "-qa", "--qf", "%{NAME}-%{RELEASE} ").split(), packages)

    def test_role_with_package_files(self):
        self.assertIn("changed=1", self.play(meshd_package_dir=f"{self.home}/1"))
        self.expect_installed("meshctl-1", "meshd-1")
        for changed in ("changed=1", "changed=0"):
            self.assertIn(changed, self.play(meshd_package_dir=f"{self.home}/2", meshd_server=True))
        self.assertIn("is newer", self.play(meshd_package_dir=f"{self.home}/1", fails=True))
        self.expect_installed("meshctl-2", "meshd-2", "meshd-server-2")

    def test_role_with_a_repository(self):
        run("sh", "-c", "mv 1 2 repository && createrepo_c repository", cwd=self.home)
        self.play(meshd_version="1.0-1")
        self.expect_installed("meshctl-1", "meshd-1")
        self.play()
        self.expect_installed("meshctl-2", "meshd-2")

    def test_cloud_init_commands(self):
        script = textwrap.dedent((PACKAGING / "cloud-init/user-data.yaml").read_text().split("  - |\n")[1])
        script = script.replace("PACKAGE_URL", f"file://{self.home}/1").replace("PACKAGE_VERSION", "1.0-1")
        (self.home / "bin/meshctl").symlink_to("/bin/echo")
        self.assertIn("join --token-file", self.on_host("sh", "-c", script))
        self.expect_installed("meshctl-1", "meshd-1")


if not os.path.exists("/etc/debian_version"):
    print("skipped: needs Debian's rpm")
    sys.exit(77)
unittest.main()
