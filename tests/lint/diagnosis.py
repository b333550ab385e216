"""Rule "diagnosis": the leader's rules name only checks that agents report, and the manual lists every rule.

The compiler rejects a name that its table lacks. It cannot tell that a finding never reaches the leader.
"""
import re
from typing import Iterator

from tree import Finding, Tree, line_of

CHECKS = "model/telemetry/checks.h"
RULES = "model/problems/problem_names.h"
PAGE = "docs/reference/problems.md"
FINDER = "server/problems/"

_CHECK_USE = re.compile(r'\bcheck(?: [=!]= "[^"]*"|\.in\(\{[^}]*\})|CheckName\("[^"]*"')


def _unreported_checks(tree: Tree) -> Iterator[Finding]:
    reported = re.findall(r'\.name = "([^"]+)",\s+\.reported = Reported::(?!Never)', tree[CHECKS])
    for path, text in tree.items():
        for use in _CHECK_USE.finditer(text if path.startswith(FINDER) else ""):
            for name in re.findall(r'"([^"]*)"', use[0]):
                if name not in reported:
                    yield Finding(path, line_of(text, use.start()), "diagnosis",
                                  f"agents do not report the check {name}; see {CHECKS}")


def _undocumented_rules(tree: Tree) -> Iterator[Finding]:
    table = tree[RULES].partition("kProblemRules[]")[2].partition("};")[0]
    first_cells = " ".join(re.findall(r"(?m)^\|[^|]*", tree[PAGE]))
    for name in re.findall(r'\.name = "([^"]+)"', table):
        if f"`{name}`" not in first_cells:
            yield Finding(PAGE, 0, "diagnosis", f"add a row for the rule {name}")


def check(tree: Tree) -> list[Finding]:
    return [*_unreported_checks(tree), *_undocumented_rules(tree)]
