#!/usr/bin/env python3
"""Converts between a corpus pack (one base64 input per line, sorted) and a libFuzzer corpus folder."""
import argparse
import base64
import hashlib
import re
from pathlib import Path


def pack(file, folder):
    """Packs the inputs that libFuzzer named by their hash. Named inputs stay plain files."""
    generated = [path for path in folder.iterdir() if re.fullmatch("[0-9a-f]{8,40}", path.name)]
    file.write_bytes(b"".join(sorted({base64.b64encode(path.read_bytes()) + b"\n" for path in generated})))


def unpack(file, folder):
    folder.mkdir(parents=True, exist_ok=True)
    for line in file.read_bytes().splitlines() if file.exists() else []:
        data = base64.b64decode(line, validate=True)
        (folder / hashlib.sha1(data).hexdigest()).write_bytes(data)


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("action", choices=["pack", "unpack"])
parser.add_argument("file", type=Path)
parser.add_argument("folder", type=Path)
options = parser.parse_args()
(pack if options.action == "pack" else unpack)(options.file, options.folder)
