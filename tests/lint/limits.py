"""Rule "limits": a file has at most 800 lines, a function at most 70, a product folder at most 45 sources,
and a product class at most 40 data members.

ratchet.txt may grant an older excess: it may shrink, never grow, and an entry that is no longer needed is a finding.
The rule also compares the limits in the manual with the code (documented_limits.py).
"""
import collections

import documented_limits
from functions import functions
from members import classes
from tree import Finding

FILE_LINES_MAX = 800
FUNCTION_LINES_MAX = 70
FOLDER_SOURCES_MAX = 45
CLASS_MEMBERS_MAX = 40
LOWER_MEMBER_LIMITS = {("agent/proxy/http/call/http_call.h", "HttpCall"): 30}
RATCHET = "tests/lint/ratchet.txt"


def line_count(text):
    return text.count("\n") + (0 if text.endswith("\n") or not text else 1)


def all_functions(tree):
    return [f for path, text in tree.cpp().items() for f in functions(path, text)]


def _granted(tree):
    """{(path, name): size}; a line of the file is "PATH LINES", "PATH FUNCTION LINES" or "PATH class NAME MEMBERS"."""
    granted = {}
    for line in tree.get(RATCHET, "").splitlines():
        words = line.split("#")[0].split()
        if words:
            granted[(words[0], " ".join(words[1:-1]))] = int(words[-1])
    return granted


def _sized(tree):
    """(path, name in the ratchet, line, size, maximum, unit)."""
    for path, text in tree.cpp().items():
        yield path, "", 0, line_count(text), FILE_LINES_MAX, "lines"
        for c in [] if path.startswith(("tests/", "bench/")) else classes(path, text):
            maximum = LOWER_MEMBER_LIMITS.get((path, c.name), CLASS_MEMBERS_MAX)
            yield path, f"class {c.name}", c.line, c.members, maximum, "data members"
    for f in all_functions(tree):
        yield f.path, f.name, f.line, f.lines, FUNCTION_LINES_MAX, "lines"


def _crowded_folders(tree):
    counts = collections.Counter(path.rpartition("/")[0] for path in tree.cpp() if not path.startswith("tests/"))
    return [Finding(folder, 0, "limits", f"has {count} sources, {FOLDER_SOURCES_MAX} are allowed")
            for folder, count in counts.items() if count > FOLDER_SOURCES_MAX]


def check(tree):
    findings, granted = _crowded_folders(tree) + documented_limits.check(tree), _granted(tree)
    for path, name, line, size, maximum, unit in _sized(tree):
        if size <= maximum:
            continue
        what = f"{name} " if name.startswith("class ") else f"{name}() " if name else ""
        allowed = granted.pop((path, name), None)
        if allowed is None:
            findings.append(Finding(path, line, "limits", f"{what}has {size} {unit}, {maximum} are allowed"))
        elif size > allowed:
            findings.append(Finding(path, line, "limits", f"{what}grew to {size} {unit}, the ratchet is at {allowed}"))
        elif size < allowed:
            findings.append(Finding(path, line, "limits", f"{what}shrank to {size} {unit}: lower the ratchet from {allowed}"))
    return findings + [Finding(RATCHET, 0, "limits", f"{path} {name} is within the limit: remove its line")
                       for path, name in granted]


def report(tree):
    """Sizes in two lines."""
    files = sorted((line_count(text), path) for path, text in tree.cpp().items())
    sizes = sorted((f.lines, f"{f.path}:{f.line} {f.name}") for f in all_functions(tree))
    if not files or not sizes:
        return "no C++"
    over = sum(1 for lines, _ in sizes if lines > FUNCTION_LINES_MAX)
    return (f"files: {len(files)}, median {files[len(files) // 2][0]} lines, longest {files[-1][0]} ({files[-1][1]})\n"
            f"functions: {len(sizes)}, median {sizes[len(sizes) // 2][0]} lines, longest {sizes[-1][0]} ({sizes[-1][1]}), "
            f"over {FUNCTION_LINES_MAX}: {over}")
