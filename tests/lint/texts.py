"""Rule "texts": a README per folder, and no path of one machine."""
import re

from tree import CPP, Finding, line_of

# Folders that mirror others or hold data: the README of the folder above speaks for them.
NO_README = re.compile(r"base/pch|tests/unit(/.*)?|tests/fuzz/corpus(/.*)?|tests/.*/(data|testdata|transcripts)(/.*)?")

# A path that exists on one person's machine only.
_ONE_MACHINE = re.compile(r"(?<![\w.])/(?:home|root|work|Users)/\w[\w./-]*")


def _folders_of_code(tree):
    return sorted({path.rsplit("/", 1)[0] for path in tree if "/" in path and path.endswith(CPP + (".py", ".sh"))}
                  | {path.rsplit("/", 1)[0] for path in tree if path.startswith("scripts/")})


def check(tree):
    findings = []
    for folder in _folders_of_code(tree):
        if not NO_README.fullmatch(folder) and f"{folder}/README.md" not in tree:
            findings.append(Finding(folder, 0, "texts", "has no README.md"))
    for path, text in sorted(tree.items()):
        findings += [Finding(path, line_of(text, match.start()), "texts", f'"{match.group()}" is a path of one machine')
                     for match in _ONE_MACHINE.finditer(text)]
    return findings
