"""Rule "patterns": every path pattern of the other rules matches a file, so a move cannot disable a check."""
import fnmatch

import calls
import layers
import limits
from tree import Finding


def check(tree):
    patterns = {
        "tests/lint/calls.py": calls.CORES + calls.EXCEPT + calls.CLOCKLESS + calls.NAME_INPUTS,
        "tests/lint/limits.py": [path for path, _ in limits.LOWER_MEMBER_LIMITS],
        "tests/lint/layers.py": [place for _, places in layers.WALLS for place in places]
        + [pattern for pattern, _ in layers.EXTRA] + [folder + "*" for folder in layers.WITHIN_LAYER]
        + [f"agent/proxy/{prefix}*" for prefixes in layers.PROXY_LAYERS.values() for prefix in prefixes],
    }
    return [Finding(path, 0, "patterns", f"{pattern} matches no file")
            for path, listed in patterns.items() for pattern in listed if not fnmatch.filter(tree, pattern)]
