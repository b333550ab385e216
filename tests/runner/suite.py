"""The tests that a meson build folder defines, and selection among them."""
import difflib
import fnmatch
import json
import os
from dataclasses import dataclass
from pathlib import Path

STAGES = {"quick": "quick linters", "e2e": "end-to-end tests", "other": "unit tests, simulator and linters"}
COSTLY = [line for line in Path(__file__).with_name("costly.txt").read_text().splitlines() if line[:1] != "#"]


@dataclass(eq=False)
class Test:
    name: str
    command: list
    environment: dict
    suites: set
    timeout: int
    alone: bool
    programs: list  # built files, relative to the build folder

    @property
    def stage(self):
        return next((stage for stage in STAGES if stage in self.suites), "other")

    def use_programs(self, build, folder):
        """Runs the programs in `folder`, which has the layout of `build`. Relative paths need no change."""
        for number, word in enumerate(self.command):
            path = Path(os.path.normpath(word))  # meson names a source as BUILD/../FILE
            if path.is_relative_to(build):
                self.command[number] = str(folder / path.relative_to(build))

    def matches(self, pattern):
        return pattern in self.suites or fnmatch.fnmatchcase(self.name, pattern)


def introspect(build, name):
    return json.loads((build / "meson-info" / f"{name}.json").read_text())


def load(build):
    files = {target["id"]: target["filename"][0].removeprefix(f"{build}/")
             for target in introspect(build, "intro-targets")}
    return [Test(name=test["name"], command=test["cmd"], environment=test["env"],
                 suites={suite.partition(":")[2] for suite in test["suite"]} - {""},
                 timeout=test["timeout"], alone=not test["is_parallel"],
                 programs=sorted(files[target] for target in test["depends"]))
            for test in introspect(build, "intro-tests")]


def select(tests, patterns, full, brief):
    """Raises ValueError for a pattern that matches nothing."""
    for pattern in patterns:
        if not any(test.matches(pattern) for test in tests):
            names = [test.name for test in tests]
            similar = [name for name in names if pattern in name] or difflib.get_close_matches(pattern, names)
            raise ValueError(f"no test matches {pattern!r}; try {', '.join(similar[:8]) or '--full --list'}")
    if patterns:
        return [test for test in tests if any(map(test.matches, patterns))]
    if full:
        return tests
    return [test for test in tests if "full" not in test.suites and not (brief and test.name in COSTLY)]
