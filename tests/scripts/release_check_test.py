#!/usr/bin/env python3
"""Runs scripts/release-check in a small repository that has its own stages."""
import os
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PASSES = "echo 1 passed, 0 failed"


class ReleaseCheckTest(unittest.TestCase):
    def setUp(self):
        self.folder = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.folder)
        self.checkout = self.folder / "checkout"
        shutil.copytree(ROOT / "scripts", self.checkout / "scripts")
        shutil.copy(ROOT / ".gitignore", self.checkout)
        shutil.copy(ROOT / ".python-version", self.checkout)
        (self.checkout / "product").write_text("committed\n")
        self.git("init")

    def git(self, *words):
        subprocess.run(["git", "-c", "user.name=test", "-c", "user.email=test@example.com",
                        "-c", "commit.gpgsign=false", *words],
                       cwd=self.checkout, check=True, capture_output=True)

    def commit(self, *stages):
        rows = [(name, f'echo {name} >>"$OUTSIDE/ran"; {command}', *rest) for name, command, *rest in stages]
        (self.checkout / "scripts/release_check/stages.py").write_text(
            f"from stage import Stage\nSTAGES = [Stage(*row) for row in {rows!r}]\n")
        self.git("add", ".")
        self.git("commit", "--message", "stages")

    def check(self, *words, status=0, runs):
        (self.folder / "ran").write_text("")
        environment = {**os.environ, "OUTSIDE": str(self.folder), "MESH_LOCK": "none", "MESH_UPDATE": "1"}
        done = subprocess.run(["checkout/scripts/release-check", "--work", "work", *words], cwd=self.folder,
                              env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self.assertEqual((done.returncode, (self.folder / "ran").read_text().split()), (status, runs.split()),
                         done.stdout)
        return done.stdout

    def test_only_evidence_of_success_passes(self):
        self.commit(("build-a", "false"), ("blocked", PASSES, ["build-a"]), ("silent", "true"),
                    ("empty", "echo 0 passed, 0 failed"), ("skips", f"{PASSES}, 1 skipped"),
                    ("exits", f"{PASSES}; exit 1"), ("good", f'[[ $CI && ! $MESH_UPDATE ]] && {PASSES}'))
        output = self.check(status=1, runs="build-a silent empty skips exits good")
        self.assertRegex(output, r"blocked +not run +needs build-a")
        self.assertRegex(output, r"good +passed.*\n\n1 passed, 6 failed\n$")

    def test_selection(self):
        self.commit(("build-a", "true"), ("build-b", "true", ["build-a"]), ("one", PASSES, ["build-b"]),
                    ("two", PASSES), ("extra", PASSES, [], True))
        self.assertIn("the stages are build-a", self.check("three", status=2, runs=""))
        self.assertRegex(self.check("one", runs="build-a build-b one"), "two +not run")
        self.check("--status", status=1, runs="")
        self.check(runs="two")
        self.check("--all", runs="extra")

    def test_the_status_of_a_later_commit_names_the_one_that_was_checked(self):
        self.commit(("one", PASSES))
        self.check(runs="one")
        (checked,) = (path.parent.name for path in self.folder.glob("work/*/results.json"))
        self.commit(("two", PASSES))
        self.assertIn(f"use --commit with one of: {checked}\n", self.check("--status", status=1, runs=""))
        self.assertEqual(len(list(self.folder.glob("work/*/source"))), 1)

    def test_a_failure_is_repeated_only_on_request_and_stays_visible(self):
        self.commit(("build-a", "true"), ("flaky", f'[[ $JOURNAL = */flaky.2.journal ]] && {PASSES}'))
        self.check(status=1, runs="build-a flaky")
        self.check(status=1, runs="")
        self.assertRegex(self.check("--again", runs="flaky"), "flaky +passed.*attempt 1 failed")

    def test_it_resumes_after_an_interruption_or_a_kill(self):
        for stop, status in (("kill $PPID; exec sleep 100", 1), ("kill -KILL $PPID", -9)):
            long = f'if [ -e "$JOURNAL" ]; then {PASSES}; else touch "$JOURNAL"; {stop}; fi'
            self.commit(("first", PASSES), ("long", long), ("last", PASSES))
            self.check(status=status, runs="first long")
            self.assertRegex(self.check(runs="long last"), "long +passed.*interruptions: 1")

    def test_a_repetition_resumes_too(self):
        once = '[[ $JOURNAL = *.2.journal ]] && mkdir "$JOURNAL" && kill $PPID && exec sleep 100'
        self.commit(("first", PASSES), ("long", f"{once}; {PASSES}"), ("last", PASSES))
        self.check(runs="first long last")
        self.assertIn("1 passed, 2 failed", self.check("--again", status=1, runs="first long"))
        self.check(runs="long last")

    def test_the_checkout_does_not_affect_it(self):
        self.commit(("deletes", f'rm -rf "$OUTSIDE/checkout" && {PASSES}'),
                    ("reads", f"grep committed product && git log && {PASSES}"))
        (self.checkout / "product").write_text("edited\n")
        self.assertIn("uncommitted changes are not checked", self.check(runs="deletes reads"))

    def test_results_belong_to_one_commit(self):
        self.commit(("one", PASSES))
        self.check(runs="one")
        self.commit(("one", "false"))
        self.check(status=1, runs="one")
        self.check("--commit", "HEAD~", runs="")

    def test_a_modified_copy_proves_nothing(self):
        self.commit(("edits", f"echo >product; touch stray; {PASSES}"),
                    ("next", f"grep committed product && [ ! -e stray ] && {PASSES}"))
        output = self.check(status=1, runs="edits next")
        self.assertRegex(output, r"edits +failed.*modified: M product \?\? stray.*\nnext +passed")
        [product] = self.folder.glob("work/*/source/product")
        product.write_text("edited\n")
        self.assertIn("differs from the commit: M product", self.check("--again", status=1, runs=""))

    def test_unpacked_programs_are_where_a_build_folder_has_them(self):
        layout = {"cli/meshctl": "bin", "cli/meshd-idle": "libexec/meshd", "daemon/meshd": "sbin",
                  "daemon/meshd-server": "sbin", "daemon/steer/meshd-steer": "sbin",
                  "daemon/netns/meshd-netns": "sbin"}
        tree, unpacked = self.folder / "release", self.folder.resolve() / "unpacked"
        for folder in (*layout.values(), "lib/meshd"):
            (tree / "usr" / folder).mkdir(parents=True, exist_ok=True)
        for program, folder in layout.items():
            (tree / "usr" / folder / Path(program).name).write_text(program)
        arch = subprocess.getoutput("dpkg --print-architecture 2>/dev/null")
        name = self.folder / f"meshd-1.0.0-1-linux-{arch}"
        shutil.make_archive(str(name), "gztar", self.folder, "release")
        shutil.make_archive(f"{name}.symbols", "xztar", tree, "usr/lib")
        (self.folder / "SHA256SUMS").write_text(f"0  {name.name}.tar.gz\n")
        for _ in range(2):  # as when a stage resumes
            subprocess.run([ROOT / "tests/release/unpack", self.folder, ROOT, unpacked], check=True)
        for program in layout:
            path = unpacked / program
            self.assertEqual((path.resolve(), path.read_text()), (path, program))
            self.assertTrue((path.parents[1] / "lib/meshd").is_dir(), program)
        self.assertTrue((unpacked / "tests").samefile(ROOT / "tests"))

    def test_the_real_stages_build_first_and_follow_what_they_need(self):
        sys.path.insert(0, str(self.checkout / "scripts/release_check"))
        from stages import STAGES
        self.assertEqual(STAGES, sorted(STAGES, key=lambda stage: not stage.is_build))
        for number, stage in enumerate(STAGES):
            self.assertLessEqual(set(stage.needs), {earlier.name for earlier in STAGES[:number]})
            script = re.search(r"(scripts|packaging)/\S+", stage.command)[0]
            self.assertTrue(os.access(ROOT / script, os.X_OK), stage)


unittest.main()
