#!/usr/bin/env python3
"""Runs the standard linters on the files added since release 0.1.0. Older files are exempt, even if moved."""
import argparse
import collections
import concurrent.futures
import contextlib
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

RELEASE = "3111cf2a"
SKIPPED = 77
PROGRAMS = {"clang-format": "clang-format-19", "clang-tidy": "clang-tidy-22"}
TIDY_UNITS = ["tests/fuzz/", "tests/", "bench/", "packaging/"]  # everything else is one more unit
CXX_FLAGS = ["-std=c++23", "-w", "-D_FILE_OFFSET_BITS=64", "-include", "base/pch/pch.h"]


def git(root, *words):
    command = ["git", "-c", "safe.directory=*", "-c", "core.quotePath=false", *words]
    return subprocess.run(command, cwd=root, capture_output=True, text=True, check=True).stdout.splitlines()


def new_files(root, release):
    exempt = set(git(root, "ls-tree", "-r", "--name-only", release))
    renames = ["--find-renames", "-l0", "--diff-filter=R", "--name-status"]
    moves = git(root, "log", "--reverse", "--format=", *renames, f"{release}..HEAD")
    for move in filter(None, moves + git(root, "diff", *renames, "HEAD")):
        _, old, new = move.split("\t")
        if old in exempt:
            exempt = exempt - {old} | {new}
    listed = git(root, "ls-files", "--cached", "--others", "--exclude-standard")
    return sorted(path for path in set(listed) - exempt if (root / path).is_file())


def changed_files(root):
    """Those that differ from the upstream branch or, without a remote, from the last commit."""
    for branch in ("@{upstream}", "origin/HEAD", "origin/main", "HEAD"):
        with contextlib.suppress(subprocess.CalledProcessError):
            [base] = git(root, "merge-base", "HEAD", branch)
            break
    return git(root, "diff", "--name-only", base) + git(root, "ls-files", "--others", "--exclude-standard")


def language(path):
    if path.suffix in (".h", ".cc", ".c"):
        return "c++"
    with path.open("rb") as file:
        first_line = file.readline(100)
    if path.suffix == ".py" or re.match(rb"#!.*\bpython", first_line):
        return "python"
    if path.suffix == ".sh" or re.match(rb"#!.*\b(ba)?sh\b", first_line):
        return "shell"
    return None


def tidy_units(files):
    """Most of a run's time goes to shared headers, so the files are checked in a few large units.

    As in a unity build, file-local names must be unique in their namespace.
    """
    units = collections.defaultdict(list)
    for path in files:
        if path.endswith((".c", ".bpf.h")):
            continue
        units[next((folder for folder in TIDY_UNITS if path.startswith(folder)), "")].append(path)
    return list(units.values())


def build_defines(build):
    targets = json.loads((build / "meson-info/intro-targets.json").read_text()) if build else []
    return sorted({word for target in targets for part in target["target_sources"]
                   if part.get("language") == "cpp" for word in part["parameters"] if word.startswith("-D")})


def include_in_unit(number, path):
    """Renames the entry points, since a unit can hold several programs."""
    return (f"#define main(...) main{number}(__VA_ARGS__)\n#define LLVMFuzzerTestOneInput fuzz{number}\n"
            f'#include "{path}"\n#undef main\n#undef LLVMFuzzerTestOneInput\n')


def mbedtls_flags(build):
    """Empty if the build uses the system's mbedTLS."""
    headers = build and build.resolve() / "net/mbedtls/source/include"
    if not headers or not headers.exists():
        return []
    return [f"-isystem{headers}", "-DMBEDTLS_CONFIG_FILE=<net/mbedtls/config.h>"]


def clang_tidy(root, files, build, scratch):
    only_new = json.dumps([{"name": f"/{path}"} for path in files])
    gcc = Path(subprocess.check_output(["g++", "-print-libgcc-file-name"], text=True)).parent
    for number, unit in enumerate(tidy_units(files)):
        source = scratch / f"unit{number}.cc"
        source.write_text("".join(include_in_unit(*each) for each in enumerate(unit)))
        yield [PROGRAMS["clang-tidy"], "--quiet", "--config-file=.clang-tidy", f"--line-filter={only_new}",
               source, "--", f"-I{root}", f"--gcc-install-dir={gcc}", *mbedtls_flags(build), *CXX_FLAGS,
               *build_defines(build)]


def mypy(root, files, build, scratch):
    # One file per run, because scripts without a suffix all have the module name __main__.
    return [["mypy", f"--cache-dir={scratch}", path] for path in files if not path.startswith("tests/")]


def over_files(*command):
    return lambda root, files, build, scratch: [[*command, *files]]


LINTERS = {
    "clang-format": ("c++", over_files(PROGRAMS["clang-format"], "--dry-run", "--Werror")),
    "clang-tidy": ("c++", clang_tidy),
    "flake8": ("python", over_files("flake8")),
    "mypy": ("python", mypy),
    "shellcheck": ("shell", over_files("shellcheck")),
}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--root", type=Path, default=Path(__file__).resolve().parents[2])
    parser.add_argument("--release", default=RELEASE, help="the commit whose files are exempt")
    parser.add_argument("--build", type=Path, help="a meson build folder, for clang-tidy")
    parser.add_argument("--changed", action="store_true", help="only files with unpushed changes")
    parser.add_argument("linters", nargs="+", choices=LINTERS)
    options = parser.parse_args()
    programs = [PROGRAMS.get(name, name) for name in ["git", *options.linters]]
    if missing := [name for name in programs if not shutil.which(name)]:
        print(f"skipped: this test needs {', '.join(missing)}")
        return SKIPPED
    try:
        added = new_files(options.root, options.release)
    except subprocess.CalledProcessError:
        print(f"skipped: this test needs the git history back to {options.release}")
        return SKIPPED
    if options.changed:
        added = sorted(set(added) & set(changed_files(options.root)))
    failed = False
    for name in options.linters:
        wanted, commands = LINTERS[name]
        files = [path for path in added if language(options.root / path) == wanted]
        with tempfile.TemporaryDirectory() as scratch:
            runs = commands(options.root, files, options.build, Path(scratch)) if files else []
            workers = len(os.sched_getaffinity(0)) if name == "clang-tidy" else 1
            with concurrent.futures.ThreadPoolExecutor(workers) as pool:
                failed |= any(list(pool.map(lambda run: subprocess.call(run, cwd=options.root), runs)))
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
