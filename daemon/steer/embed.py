#!/usr/bin/env python3
"""embed.py INPUT OUTPUT NAME: a C++ file that holds the bytes of INPUT as mesh::steer::NAME()."""
import sys

with open(sys.argv[1], "rb") as source, open(sys.argv[2], "w") as out:
    data = source.read()
    out.write('#include "daemon/steer/bpf/built_in.h"\n\nnamespace mesh::steer {\n\nnamespace {\n\n')
    out.write(f"alignas(8) constexpr unsigned char {sys.argv[3]}_bytes[] = {{\n")
    for at in range(0, len(data), 20):
        out.write("    " + ", ".join(str(byte) for byte in data[at:at + 20]) + ",\n")
    out.write("};\n\n}  // namespace\n\n")
    out.write(f"std::span<const unsigned char> {sys.argv[3]}() {{ return {sys.argv[3]}_bytes; }}\n\n}}  // namespace mesh::steer\n")
