"""Rule "releases": only model/releases.h names releases and defines levels, and the manual agrees with it.

In docs/reference/older-releases.md, a comment such as `<!--kUdpLevel-->` names a feature. It belongs in the
section of the last release without that feature. A table row for which no code checks a level has
`<!--unchecked-->` instead.
"""
import re
from typing import Iterator

from tree import Finding, Tree, code_with_directives, line_of, string_literals

TABLE = "model/releases.h"
PAGE = "docs/reference/older-releases.md"
# The other lists of releases. Each pattern matches a version and, if the list has it, its level.
LISTS = {"docs/upgrades.md": r"(?m)^\| (\d+\.\d+\.\d+) \| (\d+) \|",
         "scripts/lib.sh": r"(?m)^ *\[(\d+\.\d+\.\d+)\]=[0-9a-f]{40}$"}
# These name versions of the CNI specification and of nft.
OTHER_VERSIONS = ["cli/cni/protocol.cc", "daemon/kubernetes/cni_messages.cc",
                  "daemon/steer/nft/nft_capture.cc"]

_VERSION = re.compile(r'(?<![\w.])0\.[1-9]\d*\.(\d+(?!\.?\d)|"$)|([Rr]eleases?|meshd) \d+\.\d')
_FIELD_ROW = re.compile(r"\s*F\(\d")  # its description is documentation, like a comment
_OWN_LEVEL = re.compile(r"uint32_t k\w*Level\w* *[={] *\d"
                        r"|(level_in_force\([\w.()]*\)|(\.|->|_)level) *([<>]=?|[=!]=) *[2-9]\b")


def _check_source(path: str, text: str) -> Iterator[Finding]:
    if path not in OTHER_VERSIONS:
        lines = text.split("\n")
        for literal in string_literals(text):
            if _VERSION.search(literal[0]):
                line = line_of(text, literal.start())
                if not _FIELD_ROW.match(lines[line - 1]):
                    yield Finding(path, line, "releases", f"this names a release; use the queries of {TABLE}")
    if _OWN_LEVEL.search(text):
        code = code_with_directives(text)
        for match in _OWN_LEVEL.finditer(code):
            yield Finding(path, line_of(code, match.start()), "releases", f"give this level a row in {TABLE}")


def _check_page(page: str, sections: dict[str, str]) -> Iterator[Finding]:
    """`sections` maps each feature to the last release without it."""
    section = ""
    for number, line in enumerate(page.splitlines(), 1):
        if line.startswith("## "):
            section = "".join(re.findall(r"\d+\.\d+\.\d+", line))
        names = re.findall(r"<!--(\w+)-->", line)
        if not names and line.startswith("|") and not line.startswith(("| Feature |", "| --- |")):
            yield Finding(PAGE, number, "releases", "name the row's feature, as in <!--kUdpLevel-->")
        for name in names:
            if name in sections and sections[name] != section:
                yield Finding(PAGE, number, "releases", f"{name} belongs in the section of {sections[name]}")
            elif name not in sections and name != "unchecked":
                yield Finding(PAGE, number, "releases", f"by {TABLE}, no release lacks {name}")
    for name, release in sections.items():
        if f"<!--{name}-->" not in page:
            yield Finding(PAGE, 0, "releases", f"describe {name} in the section of {release}")


def check(tree: Tree) -> list[Finding]:
    table = tree.get(TABLE, "")
    releases = re.findall(r'ReleaseRow\{"([\d.]+)", (\d+)\}', table)
    features = re.findall(r"\bF\((k\w+),[\s\\]+(\d+),", table)
    if not releases or not features:
        return [Finding(TABLE, 0, "releases", "cannot read the releases and features")]
    sections = {name: version for name, needed in features
                for version, level in releases if int(level) < int(needed)}
    findings = list(_check_page(tree.get(PAGE, ""), sections))
    for path, pattern in LISTS.items():
        listed = [match.groups() for match in re.finditer(pattern, tree.get(path, ""))]
        if listed != [release[:re.compile(pattern).groups] for release in releases]:
            findings.append(Finding(path, 0, "releases", f"its list of releases differs from {TABLE}"))
    for path, text in tree.cpp().items():
        if path != TABLE and not path.startswith(("tests/", "bench/")):
            findings += _check_source(path, text)
    return findings
