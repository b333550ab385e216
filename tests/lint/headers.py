"""Rule "headers": each header compiles where it stands alone.

What the precompiled header (base/pch/pch.h) brings is told by its names: who uses one includes it, or something that does. The
rest is told by the compiler, which sees each header twice in a row behind nothing but the precompiled one; those that their
own source includes first were seen so already. Good results are remembered in a cache folder under a hash of the header, all
it includes of ours, the compiler and the flags.
"""
import concurrent.futures
import hashlib
import os
import re
import shlex
import subprocess
import tempfile
from pathlib import Path

from tree import Finding, code_with_directives, includes, line_of

PRECOMPILED = "base/pch/pch.h"
# What each header in it is needed for.
NAMES = {
    "<fmt/core.h>": r"\bfmt::",
    "<algorithm>": r"\bstd::(sort|find_if|any_of|all_of|none_of|copy|fill|equal|lower_bound|upper_bound|ranges::\w+)\b",
    "<array>": r"\bstd::array\b",
    "<chrono>": r"\bstd::chrono\b",
    "<cstdint>": r"\bstd::u?int\d+_t\b",
    "<cstring>": r"\bstd::(memcpy|memcmp|memset|memmove|strlen|strcmp)\b",
    "<functional>": r"\bstd::(function|less|hash|reference_wrapper|ref)\b",
    "<map>": r"\bstd::(multi)?map\b",
    "<memory>": r"\bstd::(unique_ptr|shared_ptr|weak_ptr|make_unique|make_shared|enable_shared_from_this)\b",
    "<optional>": r"\bstd::(optional|nullopt)\b",
    "<span>": r"\bstd::span\b",
    "<string>": r"\bstd::(string|to_string)\b",
    "<string_view>": r"\bstd::string_view\b",
    "<unordered_map>": r"\bstd::unordered_map\b",
    "<utility>": r"\bstd::(move|exchange|pair|swap|forward)\b",
    "<variant>": r"\bstd::(variant|get_if|holds_alternative|monostate|visit)\b",
    "<vector>": r"\bstd::vector\b",
    "base/bytes.h": r"\b(Bytes|ByteView)\b",
    "base/check.h": r"\bD?CHECK\(",
    "base/function.h": r"\bUniqueFunction\b",
    "base/telemetry/log.h": r"\bLOG_[A-Z]+\(",
    "base/schema/message.h": r"\bMESH_(MESSAGE|ENUM)(_TABLE)?\(",
    "base/telemetry/metrics.h": r"\b(Counter|Gauge|Histogram|CounterFamily|GaugeFamily|HistogramFamily)\b",
    "base/result.h": r"\b(Result<|MESH_TRY)",
    "base/time.h": r"\b(Duration|MonoTime|WallTime)\b",
}

PACKAGES = ["fmt", "libuv", "libnghttp2", "RapidJSON", "yaml-cpp", "libxxhash", "rocksdb"]
FLAGS = ["-std=c++23", "-Wall", "-Wextra", "-Wconversion", "-Wno-sign-conversion", "-Wshadow", "-Werror", "-D_FILE_OFFSET_BITS=64"]


def _package_flags():
    flags = []
    for package in PACKAGES:
        found = subprocess.run(["pkg-config", "--cflags", package], capture_output=True, text=True)
        if found.returncode == 0:
            flags += [re.sub(r"^-I", "-isystem", flag) for flag in shlex.split(found.stdout)]
    return flags


def _closure(tree, header):
    """The header and every file of ours that it includes, directly or not."""
    seen, waiting = set(), [header]
    while waiting:
        path = waiting.pop()
        if path in seen or path not in tree:
            continue
        seen.add(path)
        waiting += [name for _, quoted, name in includes(tree[path]) if quoted]
    return sorted(seen)


def _key(tree, header, command):
    digest = hashlib.sha256("\0".join(command + [header]).encode())
    for path in _closure(tree, header):
        digest.update(f"\0{path}\0{tree[path]}".encode("utf-8", "surrogateescape"))
    return digest.hexdigest()


def _precompiled(tree):
    return [name if quoted else f"<{name}>" for _, quoted, name in includes(tree.get(PRECOMPILED, ""))]


def _leaning(tree, header):
    """Uses a name whose header comes with the precompiled one only."""
    if header == PRECOMPILED:
        return [Finding(header, 0, "headers", f"{name} has no line in NAMES of tests/lint/headers.py")
                for name in _precompiled(tree) if name not in NAMES]
    there = set(_closure(tree, header))
    there |= {f"<{name}>" for path in list(there) if path in tree for _, quoted, name in includes(tree[path]) if not quoted}
    text = code_with_directives(tree[header])
    uses = ((name, re.search(pattern, text)) for name, pattern in NAMES.items() if name not in there)
    return [Finding(header, line_of(text, use.start()), "headers", f"uses {use.group()} without {name}") for name, use in uses if use]


def _compile(root, header, command):
    source = f'#include "{header}"\n#include "{header}"\n'
    done = subprocess.run([*command, "-x", "c++", "-fsyntax-only", "-"], cwd=root, input=source, capture_output=True, text=True)
    errors = [line for line in done.stderr.splitlines() if "error:" in line] or done.stderr.splitlines()
    return None if done.returncode == 0 else (errors[0] if errors else "the compiler failed")


def proven_by_its_source(tree, header):
    source = tree.get(header.removesuffix(".h") + ".cc")
    first = next(iter(includes(source)), None) if source else None
    return first is not None and first[1:] == (True, header)


def _check_one(root, tree, header, command, behind, cache):
    if "#pragma once" not in tree[header]:
        return Finding(header, 0, "headers", "lacks #pragma once or another guard") if "#ifndef" not in tree[header] else None
    if proven_by_its_source(tree, header) or header.endswith(".bpf.h"):  # BPF headers are C
        return None
    mark = Path(cache) / _key(tree, header, command) if cache else None
    if mark and mark.exists():
        return None
    error = _compile(root, header, command + behind)
    if error is None:
        if mark:
            mark.touch()
        return None
    return Finding(header, 0, "headers", f"does not compile alone: {error}")


def _precompile(root, command, folder):
    """The options that make use of it."""
    made = subprocess.run([*command, "-x", "c++-header", str(Path(root) / PRECOMPILED), "-o", f"{folder}/pch.h.gch"], cwd=root, capture_output=True)
    return ["-I", folder, "-include", "pch.h"] if made.returncode == 0 else []


def check(tree, root, cache=None, compiler=None, flags=()):
    compiler = compiler or shlex.split(os.environ.get("CXX", "g++").replace("ccache ", ""))
    version = subprocess.run(compiler + ["-dumpfullversion"], capture_output=True, text=True).stdout.strip()
    command = compiler + [f"-DMESH_LINT_COMPILER=\"{version}\"", f"-I{root}"] + [*flags] + _package_flags() + FLAGS
    if cache:
        Path(cache).mkdir(parents=True, exist_ok=True)
    findings = [finding for header in tree.headers() for finding in _leaning(tree, header)]
    with tempfile.TemporaryDirectory() as folder, concurrent.futures.ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        behind = _precompile(root, command, folder)
        findings += filter(None, pool.map(lambda header: _check_one(root, tree, header, command, behind, cache), tree.headers()))
    return findings
