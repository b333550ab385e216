"""Rule "docs": links resolve, cited pages exist, the index is complete, and the overview names only
Consul clients that are tested."""
import posixpath
import re
from collections import Counter
from pathlib import PurePosixPath
from urllib.parse import unquote

from tree import Finding, line_of

INDEX = "docs/README.md"
# These files name pages that need not exist.
TEST_DATA = re.compile(r"tests/lint/test_lint\.py|tests/fuzz/corpus/.*")
CLIENT_LIST = "tests/clients/clients_test.py"
# The part of a page that names Consul's clients.
CLIENT_CLAIMS = {"README.md": r"Compatible with Consul\.\*\*(.+?) use its HTTP API"}

_FENCED_CODE = re.compile(r"^ *(```+|~~~+).*?^ *\1", re.M | re.S)
_INLINE_CODE = re.compile(r"(`+).+?\1")
_HEADING = re.compile(r"^#{1,6} +(.+?) *$", re.M)
_LINK = re.compile(r"(?:\]\(|^\[[^\]^\n]+\]: +)([^)\s]+)\)?", re.M)
_URL = re.compile(r"(?:[a-z]+://|mailto:)\S+")
_CITATION = re.compile(r"(?<![\w-])(docs/[\w/-]+\.md)(?:#([\w-]+))?")


def _without(pattern, text):
    """Removes the matches but preserves line numbers."""
    return pattern.sub(lambda match: "\n" * match.group().count("\n"), text)


def _anchors(text):
    """Yields the anchors that GitHub generates for a page's headings."""
    seen = Counter()
    for heading in _HEADING.findall(_without(_FENCED_CODE, text)):
        slug = re.sub(r"[^\w -]", "", _without(_LINK, heading).lower()).replace(" ", "-")
        yield f"{slug}-{seen[slug]}" if seen[slug] else slug
        seen[slug] += 1


def _links(path, text):
    """Yields (line, path from the root, anchor) for each relative link of a Markdown file."""
    prose = _without(_INLINE_CODE, _without(_FENCED_CODE, text))
    for match in _LINK.finditer(prose):
        if _URL.match(match.group(1)):
            continue
        name, _, anchor = unquote(match.group(1)).partition("#")
        target = posixpath.normpath(posixpath.join(posixpath.dirname(path), name)) if name else path
        yield line_of(prose, match.start()), target, anchor


def _citations(text):
    """Yields (line, path from the root, anchor) for each page of the manual that the text names."""
    text = _without(_URL, text)
    for match in _CITATION.finditer(text):
        yield line_of(text, match.start()), match.group(1), match.group(2) or ""


def _untested_claims(tree):
    if CLIENT_LIST not in tree:
        return
    tested = re.findall(r'^    "([\w-]+)": "', tree[CLIENT_LIST], re.M)
    for path, pattern in CLIENT_CLAIMS.items():
        match = re.search(pattern, tree.get(path, ""))
        if not match:
            yield Finding(path, 0, "docs", "the list of Consul clients was not found; update CLIENT_CLAIMS")
            continue
        for claim in re.split(r",? and |, ", _without(_LINK, match[1]).replace("[", "").strip()):
            if claim.lower() not in tested:
                line = line_of(tree[path], match.start())
                yield Finding(path, line, "docs", f"scripts/clients does not test {claim!r}")


def _unlisted_pages(tree):
    if INDEX not in tree:
        return
    listed = {INDEX} | {target for _, target, _ in _links(INDEX, tree[INDEX])}
    for path in sorted(set(tree) - listed):
        if re.fullmatch(r"docs/(reference/)?[^/]+\.md", path):
            yield Finding(INDEX, 0, "docs", f"the index does not link to {path}")


def check(tree):
    existing = set(tree) | {str(folder) for path in tree for folder in PurePosixPath(path).parents}
    anchors = {path: set(_anchors(text)) for path, text in tree.items() if path.endswith(".md")}
    findings = list(_untested_claims(tree))
    for path, text in sorted(tree.items()):
        if TEST_DATA.fullmatch(path):
            continue
        references = set(_citations(text))
        if path.endswith(".md"):
            references.update(_links(path, text))
        for line, target, anchor in sorted(references):
            if target not in existing:
                findings.append(Finding(path, line, "docs", f"{target} does not exist"))
            elif anchor and anchor not in anchors.get(target, ()):
                findings.append(Finding(path, line, "docs", f"{target} has no heading #{anchor}"))
    return findings + list(_unlisted_pages(tree))
