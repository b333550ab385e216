#!/usr/bin/env python3
"""The scripts on hosts that lack something. The argument is a build folder."""
import json
import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BUILD = sys.argv.pop(1)
TOOLS = "bash basename cat cmp cut dirname echo id nproc sed sort true xargs".split()
PACKAGES = """[present]
bash     bash  # a comment
no-such-name|sed  sed
[absent]
bash     bash
no-such-package  no-such-program
no-such-module   python:no_such_module
no-such-port @sparc no-such-program
"""


class HostTest(unittest.TestCase):
    def setUp(self):
        self.tree = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.tree)
        shutil.copytree(ROOT / "scripts", self.tree / "scripts")
        shutil.copy(ROOT / ".python-version", self.tree)
        (self.tree / "tests").mkdir()
        shutil.copy(ROOT / "tests/requires", self.tree / "tests")
        (self.tree / "scripts/packages").write_text(PACKAGES)
        (self.tree / "bin").mkdir()
        for tool in TOOLS:
            (self.tree / "bin" / tool).symlink_to(shutil.which(tool))
        self.bare = {"PATH": str(self.tree / "bin")}

    def shell(self, text, **environment):
        done = subprocess.run(["bash", "-c", f". scripts/lib.sh; {text}"], cwd=self.tree, text=True,
                              env={**os.environ, **environment}, capture_output=True)
        return done.returncode, (done.stdout + done.stderr).strip()

    def test_a_host_without_apt_that_has_everything_needs_nothing(self):
        self.assertEqual(self.shell("packages present", **self.bare), (0, ""))

    def test_a_script_continues_without_what_it_cannot_install(self):
        for prefix, environment, why in (("", self.bare, "no apt-get"), ("offline=true;", {}, "--offline")):
            _, output = self.shell(f"{prefix} packages absent || echo continued", **environment)
            self.assertRegex(output, f"{why}.*: no-such-module no-such-package\ncontinued")

    def test_only_the_tests_that_need_a_missing_package_are_skipped(self):
        for environment in (self.bare, {}):
            self.assertEqual(self.shell("tests/requires '[present]' -- echo ran", **environment), (0, "ran"))
            self.assertEqual(self.shell("tests/requires '[absent]' -- echo ran", **environment),
                             (77, "skipped: this test needs the packages no-such-module no-such-package"))

    def test_the_virtual_environment_follows_its_requirements(self):
        requirements = self.tree / "tests/requirements.txt"
        requirements.write_text("# none\n")
        skipped = (77, "skipped: this test needs Python packages, which scripts/test installs")
        prefix = "tests/requires pip -- python3 -c 'import sys; print(sys.prefix)'"
        self.assertEqual(self.shell(prefix), skipped)
        self.assertEqual(self.shell("umask 077; python_packages", PIP_NO_INDEX="1")[0], 0)
        self.assertEqual(self.shell(prefix), (0, str(self.tree / "build/venv")))
        self.assertEqual((self.tree / "build/venv/bin").stat().st_mode & 0o777, 0o755)
        self.assertEqual(self.shell("offline=true; python_packages"), (0, ""))
        requirements.write_text("no-such-package==1\n")
        self.assertRegex(self.shell("offline=true; python_packages || echo continued")[1],
                         "--offline.*\ncontinued")
        self.assertEqual(self.shell(prefix), skipped)

    def test_a_misspelled_requirement_fails(self):
        self.assertEqual(self.shell("tests/requires rot -- true")[0], 1)

    @unittest.skipUnless(shutil.which("apt-cache"), "needs apt")
    def test_names_are_selected_by_what_apt_offers(self):
        (self.tree / "lists").mkdir()
        (self.tree / "lists/_repository_._Packages").write_text("".join(
            f"Package: {name}\nVersion: 1\nArchitecture: all\nProvides: virtual\n\n"
            for name in ("old", "g++", "other")))
        (self.tree / "sources.list").write_text("deb [trusted=yes] file:/repository ./\n")
        (self.tree / "apt.conf").write_text(
            f'Dir::Etc "{self.tree}"; Dir::State "{self.tree}"; Dir::Cache "{self.tree}";'
            'Dir::State::status "/dev/null";')
        _, output = self.shell("available_packages 'new|old' virtual 'g++|other' absent",
                               APT_CONFIG=str(self.tree / "apt.conf"))
        self.assertEqual(output.split(), ["old", "g++"])

    def test_the_web_ui_is_left_out_without_npm_or_a_network(self):
        choose = 'choose_ui build/x; echo "${meson_options[*]}"'
        self.assertRegex(self.shell(choose, **self.bare)[1], "needs npm and Node.js.*\n-Dui=disabled$")
        self.assertRegex(self.shell(f"build_option --offline; {choose}")[1], "without the web UI.*\n-Dui=dis")
        self.assertEqual(self.shell("build_option --offline; node_packages"), (1, ""))

    def test_options_reach_new_and_existing_build_folders(self):
        (self.tree / "meson.build").write_text("project('sample', 'c', 'cpp')\n")
        shutil.copy(ROOT / "meson_options.txt", self.tree)
        for path in ("/first file", "/second"):
            self.assertEqual(self.shell(f"build_option '-Dmbedtls={path}' && quick build/x"), (0, ""))
            options = json.loads((self.tree / "build/x/meson-info/intro-buildoptions.json").read_text())
            values = {option["name"]: option["value"] for option in options}
            self.assertEqual((values["mbedtls"], values["optimization"], values["debug"]), (path, "0", False))

    def test_builds_wait_for_tests_and_tests_share_the_lock(self):
        def is_free_for(holder, mode):
            probe = f"lock_machine {holder}; bash -c '. scripts/lib.sh; lock_machine build'"  # must not wait
            return self.shell(f"{probe} && flock -n {mode} lock true", MESH_LOCK="lock")[0] == 0
        self.assertTrue(is_free_for("test", "--shared"))
        self.assertFalse(is_free_for("test", "--exclusive"))
        self.assertFalse(is_free_for("build", "--shared"))

    def test_plain_meson_test_leaves_out_the_slow_suites(self):
        def listed(*options):
            return subprocess.check_output(["meson", "test", "-C", BUILD, "--no-rebuild", "--list", *options])
        self.assertRegex(listed(), b"e2e_dns")
        self.assertNotRegex(listed(), b"e2e_attack")
        self.assertRegex(listed("--setup", "full"), b"e2e_attack")


unittest.main()
