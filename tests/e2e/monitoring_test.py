#!/usr/bin/env python3
"""What packaging/monitoring has for Prometheus and Grafana: each metric is one of docs/reference/metrics.md, the rules are right and fire when they should.

    monitoring_test.py
"""

import json
import os
import re
import subprocess
import sys
import tempfile

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, HERE)
from harness import expect  # noqa: E402
ROOT = os.path.join(HERE, "..", "..")
RULES = os.path.join(ROOT, "packaging", "monitoring", "meshd.rules.yaml")
DASHBOARD = os.path.join(ROOT, "packaging", "monitoring", "meshd.dashboard.json")
METRIC = re.compile(r"\b(?:meshd|process)_[a-z0-9_]+\b")


def read(path):
    with open(path, encoding="utf-8") as file:
        return file.read()


def known_metrics():
    known = set()
    for name, kind in re.findall(r"^\| (\w+) \| (\w+) \|", read(os.path.join(ROOT, "docs", "reference", "metrics.md")), re.MULTILINE):
        known |= {name} if kind != "histogram" else {f"{name}_{part}" for part in ("bucket", "sum", "count")}
    return known


def panels_of(dashboard):
    for panel in dashboard["panels"]:
        yield panel
        yield from panel.get("panels", [])


def queries_of(dashboard):
    """Of panels and variables. A panel without one, or over another, is a mistake."""
    taken, ids = set(), set()
    for panel in panels_of(dashboard):
        at = panel["gridPos"]
        cells = {(x, y) for x in range(at["x"], at["x"] + at["w"]) for y in range(at["y"], at["y"] + at["h"])}
        expect(at["x"] + at["w"] <= 24 and not cells & taken, f"{panel['title']} has no place of its own")
        expect(panel["id"] not in ids, f"{panel['title']} has the id of another panel")
        taken |= cells
        ids.add(panel["id"])
        expect(panel["type"] == "row" or panel["targets"], f"{panel['title']} shows nothing")
        yield from (target["expr"] for target in panel.get("targets", []))
    yield from (variable["query"] for variable in dashboard["templating"]["list"] if variable["type"] == "query")


def promtool(*words):
    done = subprocess.run(["promtool", *words], capture_output=True, text=True, check=False)
    expect(done.returncode == 0, f"promtool {' '.join(words)}:\n{done.stdout}{done.stderr}")


def main():
    queries = list(queries_of(json.loads(read(DASHBOARD))))
    known = known_metrics()
    for place, text in (("the dashboard", "\n".join(queries)), ("the rules", read(RULES))):
        named = set(METRIC.findall(text))
        expect(len(named) > 10, f"{place}: {len(named)} metrics are too few to be all")
        expect(named <= known, f"{place}: docs/reference/metrics.md does not know {sorted(named - known)}")
    promtool("check", "rules", RULES)
    promtool("test", "rules", os.path.join(HERE, "monitoring_rules.yaml"))
    # Grafana puts times in; the rest is PromQL, which promtool reads as rules.
    exprs = [re.sub(r"\$__rate_interval|\$__range", "5m", query) for query in queries if not query.startswith("label_values")]
    with tempfile.NamedTemporaryFile("w", suffix=".json") as rules:  # JSON is YAML, too
        json.dump({"groups": [{"name": "dashboard", "rules": [{"record": f"query:{n}", "expr": expr} for n, expr in enumerate(exprs)]}]}, rules)
        rules.flush()
        promtool("check", "rules", rules.name)
    print(f"{len(queries)} queries and all alerts are right")


if __name__ == "__main__":
    sys.exit(main())
