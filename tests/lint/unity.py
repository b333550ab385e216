"""Rule "unity": a file-local function must not attract calls from other sources in a unity build.

The compiler rejects a redefinition, but it silently prefers another file's overload if that one matches
better, for example `const std::string&` over `std::string_view`.
"""
import collections
import itertools
import re

from functions import functions
from tree import Finding

CONVERTIBLE = {
    "text": r"string|string_view|char ?\*|Bytes|ByteView",
    "number": r"bool|char|unsigned|long|float|double|s?size_t|u?int(\d+_t)?",
    "sequence": r"(vector|span|initializer_list)<>",
}


def parameter_kinds(function):
    """The parameter types, with those that convert to each other reduced to one name."""
    text = function.head.partition(function.name + "(")[2].rpartition(")")[0]
    while (flat := re.sub(r"<[^<>]*>", "@", text)) != text:
        text = flat
    kinds = []
    for parameter in text.replace("@", "<>").split(","):
        kind = re.sub(r"\bconst\b|\w+::|&|=.*", "", parameter).strip()
        kind = re.sub(r"\s+\w+$", "", kind)
        kinds.append(next((name for name, types in CONVERTIBLE.items() if re.fullmatch(types, kind)), kind))
    return tuple(kinds)


def free_functions(path, text):
    """Yields each function at namespace scope, and whether it is local to the file."""
    lines = text.split("\n")
    for function in functions(path, text):
        if re.fullmatch(r"[a-z_0-9]+", function.name) and not lines[function.line - 1].startswith(" "):
            before = lines[:function.line]
            yield function, before.count("namespace {") > before.count("}  // namespace")


def check(tree):
    overloads = collections.defaultdict(list)
    for path, text in tree.cpp().items():
        namespace = re.search(r"^namespace ([\w:]+) \{$", text, re.M)
        if namespace and not path.startswith(("tests/", "bench/")):
            for function, local in free_functions(path, text):
                overloads[namespace[1], function.name, parameter_kinds(function)].append((function, local))
    return [Finding(first.path, first.line, "unity",
                    f"{first.name}() can take calls meant for the one in {second.path}; rename it")
            for group in overloads.values()
            for (first, local), (second, _) in itertools.permutations(group, 2)
            if local and first.path != second.path]
