#!/usr/bin/env python3
"""Checks that the programs in an unpacked release are hardened and run on any host with glibc 2.34."""
import argparse
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

NEWEST_VERSIONS = {"GLIBC": (2, 34), "GCC": (11, 0)}
SYSTEM_LIBRARY = re.compile(r"(libc|libm|libresolv|libgcc_s|ld-linux-[\w-]+)\.so\.\d")
HARDENING = {
    "position-independent code": r"\(FLAGS_1\).* PIE",
    "immediate binding": r"\(FLAGS_1\).* NOW",
    "read-only relocations": r"GNU_RELRO",
    "a non-executable stack": r"GNU_STACK.* RW ",
    "the stack protector": r"__stack_chk_fail",
}


def problems(path: Path, bundled: set[str]) -> Iterator[str]:
    text = subprocess.check_output(["readelf", "--wide", "-ldV", "--dyn-syms", path], text=True,
                                   env=os.environ | {"LC_ALL": "C"})
    for library in re.findall(r"\(NEEDED\).*\[(.*)\]", text):
        if library not in bundled and not SYSTEM_LIBRARY.fullmatch(library):
            yield f"needs {library}, which is not bundled"
    for family, version in re.findall(r"Name: (GLIBC|GCC)_(\S+)", text):
        if not version[0].isdigit() or tuple(map(int, version.split(".")[:2])) > NEWEST_VERSIONS[family]:
            symbols = ", ".join(re.findall(rf"(\w+)@{family}_{version}\b", text))
            yield f"needs {family}_{version} for {symbols}"
    if path.name in bundled:
        return
    search_path = re.findall(r"\((RPATH|RUNPATH)\).*\[(.*)\]", text)
    if search_path != [("RPATH", "$ORIGIN/../lib/meshd")]:
        yield f"has the library search path {search_path}"
    yield from (f"lacks {name}" for name, pattern in HARDENING.items() if not re.search(pattern, text))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tree", type=Path)
    tree = parser.parse_args().tree
    programs, libraries = sorted(tree.glob("usr/*bin/*")), sorted(tree.glob("usr/lib/meshd/*.so.*"))
    if not programs:
        parser.error(f"{tree} contains no programs")
    bundled = {path.name for path in libraries}
    found = [f"{path.name} {problem}" for path in programs + libraries for problem in problems(path, bundled)]
    print("\n".join(found))
    return int(bool(found))


if __name__ == "__main__":
    sys.exit(main())
