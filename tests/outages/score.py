#!/usr/bin/env python3
"""Replays recorded outages through the problem finder, and prints a verdict for each and the totals."""

import argparse
import collections
import json
import lzma
import subprocess
import sys
import tempfile
from pathlib import Path

from verdicts import NOTICE_SECONDS, judge, seconds, staging_fault

STORED = "verdicts.txt"
TOTALS = {"noticed": f"noticed within {NOTICE_SECONDS} s", "located": "true place first",
          "not_misleading": "not misleading", "kind_named": "kind named", "quiet": "no alarm while healthy"}
COLUMNS = "{:24} {:18} {:>7} {:7} {:10} {:4} {:5}  {}"


def replay(build, recording):
    with tempfile.NamedTemporaryFile() as plain:
        plain.write(lzma.decompress(recording.read_bytes()))
        plain.flush()
        output = subprocess.check_output([Path(build, "tests/outages/replay_problems"), plain.name],
                                         timeout=600)
    return [(seconds(each["Time"]), each["Problems"]) for each in map(json.loads, output.splitlines())]


def brief(problem):
    if not problem:
        return "no problem"
    return " ".join(filter(None, (problem.get(field) for field in ("Service", "Node", "Rule", "Resource"))))


def tally(problems):
    return ", ".join(f"{text} ({count})" for text,
                     count in collections.Counter(map(brief, problems)).most_common())


def print_row(situation, verdict, seen, verbose):
    def word(key, wanted=True):
        return "-" if key not in verdict else "yes" if verdict[key] == wanted else "no"

    firsts = seen.get("firsts", [])
    after = "-" if not situation["places"] else "never" if seen["after"] is None else f"{seen['after']:.0f} s"
    said = tally(firsts) + (f" ALARM: {tally(seen['alarms'])}" if seen["alarms"] else "")
    print(COLUMNS.format(situation["name"], " ".join(situation["places"][:2]) or "harmless", after,
                         word("located"),
                         word("not_misleading", False), word("kind_named"), word("quiet", False),
                         said).rstrip())
    if verbose or not all(verdict.values()):
        for problem in {brief(each): each for each in [*seen["alarms"], *firsts] if each}.values():
            print(f"    [{brief(problem)}] {problem['Title']}: {problem['Cause']}")


def score(options, folder):
    """Returns the verdicts by name."""
    verdicts = {}
    print(f"{folder.name}\n" + COLUMNS.format("situation", "true place", "noticed", "located", "misleading",
                                              "kind",
                                              "alarm", "first problem in the last minute (evaluations)"))
    for path in sorted(folder.glob("*.json")):
        labels, evaluations = json.loads(path.read_text()), replay(options.build, path.with_suffix(".xz"))
        for situation in labels["situations"]:
            if not evaluations or evaluations[-1][0] < situation["end"] - 15:
                sys.exit(f"{path}: the recording ends before {situation['name']} does; record it again")
            if fault := staging_fault(situation):
                print(f"{situation['name']:24} is not scored: {fault}")
                continue
            verdict, seen = judge(situation, labels, evaluations)
            verdicts[situation["name"]] = verdict
            print_row(situation, verdict, seen, options.verbose)
    outages = [verdict for verdict in verdicts.values() if "located" in verdict]
    for key, text in TOTALS.items():
        results = [verdict[key] for verdict in outages if key in verdict]
        print(f"{text}: {sum(results)} of {len(results)}")
    harmless = [verdict["quiet"] for verdict in verdicts.values() if "located" not in verdict]
    print(f"no alarm in a harmless situation: {sum(harmless)} of {len(harmless)}\n")
    return verdicts


def store(folder, verdicts):
    lines = [" ".join([name, *filter(verdict.get, verdict)]) for name, verdict in sorted(verdicts.items())]
    (folder / STORED).write_text("\n".join(lines) + "\n")


def regressions(folder, verdicts):
    stored = {name: held for name, *held in map(str.split, (folder / STORED).read_text().splitlines())}
    return [*(f"{name} has no stored verdict" for name in verdicts.keys() - stored.keys()),
            *(f"{name} has lost '{TOTALS[key]}'" for name, held in stored.items() for key in held
              if not verdicts.get(name, {}).get(key))]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build")
    parser.add_argument("folders", nargs="+", type=Path)
    parser.add_argument("--verbose", action="store_true", help="also quote the problems of correct verdicts")
    parser.add_argument("--check", action="store_true", help=f"fail if a verdict is worse than in {STORED}")
    parser.add_argument("--store", action="store_true", help=f"write {STORED}")
    options = parser.parse_args()
    failures = []
    for folder in options.folders:
        verdicts = score(options, folder)
        if options.check:
            failures += regressions(folder, verdicts)
        if options.store:
            store(folder, verdicts)
    for failure in failures:
        print(f"FAIL  {failure}")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
