#!/usr/bin/env python3
"""combine.py OUTPUT NAME_fuzz.cc...: writes one C++ source that holds all fuzz targets, for replay_main.cc.

The targets share most of their headers, so they compile much faster together. Each gets its own namespace.
Their includes are repeated at the top, which turns them into no-ops inside the namespaces.
"""
import re
import sys
from pathlib import Path

output, *sources = map(Path, sys.argv[1:])
names = [source.name.removesuffix("_fuzz.cc") for source in sources]
includes = {line for source in sources for line in re.findall(r"^#include \S+", source.read_text(), re.M)}
lines = ['#include "tests/fuzz/replay.h"', *sorted(includes)]
for name in names:
    lines += [f"namespace {name}_target {{", f"#define LLVMFuzzerTestOneInput replay_{name}",
              f"#define LLVMFuzzerCustomMutator mutate_{name}", f'#include "tests/fuzz/{name}_fuzz.cc"',
              "#undef LLVMFuzzerTestOneInput", "#undef LLVMFuzzerCustomMutator", "}"]
lines.append("FuzzTarget find_fuzz_target(std::string_view name) {")
lines += [f'  if (name == "{name}") return {name}_target::replay_{name};' for name in names]
output.write_text("\n".join([*lines, "  return nullptr;", "}", ""]))
