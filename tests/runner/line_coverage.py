"""Summarizes an lcov trace on standard input by folder: line_coverage.py UNCOVERED_LINES_FILE"""
import collections
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
NOT_PRODUCT = ("bench", "build", "tests")
DIVIDED = ("agent", "daemon", "model", "net", "server")  # these also get a row for each subfolder


def read_trace(lines):
    """Maps each of the product's files to whether each of its lines ran."""
    files = collections.defaultdict(dict)
    for line in lines:
        key, _, value = line.strip().partition(":")
        if key == "SF":
            covered = files[Path(value).resolve()]
        elif key == "DA":
            number, count = map(int, value.split(",")[:2])
            covered[number] = covered.get(number) or count != 0
    ours = {path.relative_to(ROOT): covered for path, covered in files.items() if path.is_relative_to(ROOT)}
    return {path: covered for path, covered in sorted(ours.items())
            if covered and path.parts[0] not in NOT_PRODUCT}


def table(files):
    folders = collections.defaultdict(list)
    for path, covered in files.items():
        folders["total"] += covered.values()
        for folder in path.parents[-3 if path.parts[0] in DIVIDED else -2:-1]:
            folders[str(folder)] += covered.values()
    return [f"{name:24}{sum(lines) / len(lines):7.1%} of {len(lines):,} lines"
            for name, lines in sorted(folders.items())]


def uncovered_lines(files):
    for path, covered in files.items():
        for number, text in enumerate((ROOT / path).read_text().split("\n"), 1):
            if covered.get(number) is False:
                yield f"{path}:{number}:{text}\n"


if __name__ == "__main__":
    measured = read_trace(sys.stdin)
    if not measured:
        sys.exit("the trace has none of the product's files")
    Path(sys.argv[1]).write_text("".join(uncovered_lines(measured)))
    print(*table(measured), f"The lines that did not run are in {sys.argv[1]}.", sep="\n")
