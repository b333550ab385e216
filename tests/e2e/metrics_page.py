"""docs/reference/metrics.md is what a server's /metrics says: each metric with its kind and help text."""

import os
import re

from harness import Failed

DOCS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "docs", "reference")
PAGE = os.path.join(DOCS, "metrics.md")
HEAD = """# Metrics

`GET /metrics` returns the Prometheus text format, or OpenMetrics if the client accepts `application/openmetrics-text`. In OpenMetrics, each bucket of meshd_proxy_http_request_seconds has its latest trace as an exemplar. Servers export every metric below, and agents a subset. [Limits](limits.md) names the metric for each limit.

A proxy series with a service label expires after one to three hours without traffic, and restarts at 0.

With `recursors` configured, the agent also exports meshd_dns_forwards_total, meshd_dns_forwards_shared_total, meshd_dns_forwards_cached_total, meshd_dns_forward_loops_total, meshd_dns_forward_failures_total and meshd_dns_forward_seconds.

This page is generated from a running server by `MESH_WRITE_METRICS=1 tests/e2e/members_test.py BUILD-FOLDER`.

| Metric | Type | Description |
| --- | --- | --- |
"""


def page_of(answer):
    helps, kinds = {}, {}
    for line in answer.split("\n"):
        words = line.split(" ", 3)
        if line.startswith("# HELP "):
            helps[words[2]] = words[3].replace("|", "\\|")
        elif line.startswith("# TYPE "):
            kinds[words[2]] = words[3]
    return HEAD + "".join(f"| {name} | {kinds[name]} | {helps[name]} |\n" for name in sorted(kinds))


def check_page(answer):
    wanted = page_of(answer)
    if os.environ.get("MESH_WRITE_METRICS"):
        with open(PAGE, "w", encoding="utf-8") as page:
            page.write(wanted)
    with open(PAGE, encoding="utf-8") as page:
        found = page.read()
    rows = wanted.split("\n"), found.split("\n")
    if found != wanted:
        missing = [row for row in rows[0] if row not in rows[1]]
        stale = [row for row in rows[1] if row not in rows[0]]
        raise Failed(f"docs/reference/metrics.md lacks {missing}, and has {stale}: MESH_WRITE_METRICS=1 makes it anew")
    with open(os.path.join(DOCS, "limits.md"), encoding="utf-8") as limits:
        unknown = {name for name in re.findall(r"\bmeshd_\w+[^_\W]\b(?!\*)", limits.read()) if name not in found}
    if unknown:
        raise Failed(f"docs/reference/limits.md names metrics that are not there: {sorted(unknown)}")
    return f"docs/reference/metrics.md has all {len(rows[0]) - HEAD.count(chr(10)) - 1} metrics"
