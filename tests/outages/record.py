#!/usr/bin/env python3
"""Stages the meshes of a set, and stores each recording with its labels. It needs root."""

import argparse
import importlib
import json
import lzma
import os
import signal
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

os.environ.setdefault("MESH_TEST_TMPFS", "1")
sys.path.insert(1, str(Path(__file__).resolve().parents[1] / "e2e"))
from mesh import Programs  # noqa: E402
from staging import staged_mesh  # noqa: E402
from verdicts import staging_fault  # noqa: E402


def describe(figures):
    return f"{figures['failed']:3}/{figures['requests']:<4} failed, {figures['mean'] * 1000:5.0f} ms"


def record(options, name, situations):
    with staged_mesh(Programs(options.build), situations) as mesh:
        labels = mesh.run(options.healthy, options.faulty)
        time.sleep(1)
        recording = Path(mesh.recording).read_bytes() if os.path.exists(mesh.recording) else b""
    options.folder.mkdir(parents=True, exist_ok=True)
    if recording:
        (options.folder / f"{name}.xz").write_bytes(lzma.compress(recording))
    (options.folder / f"{name}.json").write_text(json.dumps(labels, indent=1) + "\n")
    lines = [f"{name}: {labels['cores']} cores, {len(recording)} bytes recorded"]
    for each in labels["situations"]:
        figures = " | ".join(map(describe, each["users"].values()))
        lines.append(f"  {each['name']:24} {figures}  {staging_fault(each)}")
    print("\n".join(lines), flush=True)
    return bool(recording) and not any(map(staging_fault, labels["situations"]))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build")
    parser.add_argument("set", help="NAME of the module NAME_set.py")
    parser.add_argument("folder", type=Path)
    parser.add_argument("--mesh", action="append", help="stage only this mesh")
    parser.add_argument("--only", action="append", help="stage only this situation, in a mesh named after it")
    parser.add_argument("--jobs", type=int, default=2, help="meshes that run concurrently")
    parser.add_argument("--healthy", type=int, default=140, help="seconds")
    parser.add_argument("--faulty", type=int, default=120, help="seconds")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    meshes = importlib.import_module(f"{options.set}_set").MESHES
    if options.only:
        chosen = [each for situations in meshes.values() for each in situations if each.name in options.only]
        return record(options, options.only[0], chosen)
    names = options.mesh or list(meshes)
    if len(names) == 1:
        return record(options, names[0], meshes[names[0]])
    command = [sys.executable, "-B", __file__, options.build, options.set, options.folder,
               f"--healthy={options.healthy}", f"--faulty={options.faulty}"]
    with ThreadPoolExecutor(options.jobs) as threads:  # a process each: its pid names its namespaces
        return not any(list(threads.map(lambda name: subprocess.call([*command, f"--mesh={name}"]), names)))


if __name__ == "__main__":
    sys.exit(0 if main() else 1)
