#!/usr/bin/env python3
"""The list of accepted differences in differences/*.toml, and the manual's page that is generated from it.

    listed.py           checks that the page is current
    listed.py --write   updates the page
"""

import functools
import pathlib
import re
import sys
import tomllib

HERE = pathlib.Path(__file__).resolve().parent
PAGE = HERE.parents[1] / "docs/reference/consul-differences.md"
KINDS = {"changed": "Changed in a later Consul.", "secure": "Security.",
         "promised": "Kept from meshd {version}."}
REQUIRED, OPTIONAL = {"request", "where", "consul", "meshd"}, {"body", "token", "status", "state"}
INTRODUCTION = """# Differences from Consul 1.8.7

<!-- Generated from tests/consul/differences by tests/consul/listed.py --write. -->

A [differential test](../../tests/consul/README.md) sends the same generated requests to Consul 1.8.7 and
meshd. It compares statuses, bodies, headers and which blocking queries wake, and fails on any difference that
is not on this page. [Consul API compatibility](compatibility.md) lists the supported endpoints.

Both run with default deny and the same policies for the anonymous token. Generated IDs, times and the values
of Raft indexes are not compared. Error messages must share only the phrases that clients search for, such as
`ACL not found`.

A difference remains for one of three reasons: a later Consul behaves as meshd does, meshd is deliberately
more secure, or users of a released meshd may depend on it.
"""


class Entry:
    def __init__(self, file, summary, kind, reason, match, version=None):
        self.name = f"{file}: {summary}"
        if kind not in KINDS or (version is None) == (kind == "promised"):
            raise ValueError(f"{self.name}: kind must be secure, changed, or promised with a version")
        for matcher in match:
            if not REQUIRED <= set(matcher) <= REQUIRED | OPTIONAL:
                raise ValueError(f"{self.name}: a matcher needs {REQUIRED} and may have {OPTIONAL}")
        self.row = " ".join(f"| {summary} | {KINDS[kind].format(version=version)} {reason} |".split())
        self.matchers = [{key: re.compile(value, re.S) for key, value in one.items()} for one in match]


@functools.cache
def sections():
    """{title: entries}, with the common differences first."""
    result = {}
    for file in sorted(HERE.glob("differences/*.toml"), key=lambda file: (file.stem != "common", file)):
        data = tomllib.loads(file.read_text())
        result[data["title"]] = [Entry(file.name, **entry) for entry in data.get("difference", [])]
    return result


def entries():
    return [entry for section in sections().values() for entry in section]


@functools.cache
def matchers_at(where):
    return [(entry, matcher) for entry in entries() for matcher in entry.matchers
            if where != "missed-wake" and matcher["where"].fullmatch(where)]


def find(difference):
    """The names of the entries that list this difference."""
    op = difference.op
    return {entry.name for entry, matcher in matchers_at(difference.where)
            if matcher["request"].fullmatch(op.request) and matcher["consul"].fullmatch(difference.consul)
            and matcher["meshd"].fullmatch(difference.meshd)
            and ("token" not in matcher or matcher["token"].fullmatch(op.token_name))
            and ("status" not in matcher or matcher["status"].fullmatch(str(difference.status)))
            and ("state" not in matcher or matcher["state"].fullmatch(difference.state))
            and ("body" not in matcher or matcher["body"].search((op.body or b"").decode("latin-1")))}


def page():
    lines = [INTRODUCTION]
    for title, section in sections().items():
        if section:
            lines += [f"## {title}\n", "| In meshd | Reason |", "| --- | --- |"]
            lines += [entry.row for entry in section] + [""]
    return "\n".join(lines)


if __name__ == "__main__":
    if sys.argv[1:] == ["--write"]:
        PAGE.write_text(page())
    elif sys.argv[1:]:
        sys.exit(__doc__)
    elif PAGE.read_text() != page():
        sys.exit(f"{PAGE.name} is stale: run tests/consul/listed.py --write")
