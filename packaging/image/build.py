#!/usr/bin/env python3
"""Builds the agent's container image, which has no shell and no package manager."""
import argparse
import re
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path

from oci import Link, write_image

AGENT_UID = 65532
PROGRAMS = ("usr/bin/meshctl", "usr/sbin/meshd", "usr/sbin/meshd-netns")
TRIPLETS = {"amd64": "x86_64-linux-gnu", "arm64": "aarch64-linux-gnu"}
# meshd-netns copies this directory to the node, for the CNI plugin.
LIBRARY_DIR = "usr/lib/meshd"


def readelf(path: Path, option: str) -> str:
    return subprocess.check_output(["readelf", "--wide", option, path], text=True, env={"PATH": "/usr/bin"})


def needed_libraries(programs: Iterable[Path], search_path: list[Path]) -> dict[str, Path]:
    found: dict[str, Path] = {}
    pending = list(programs)
    while pending:
        for name in re.findall(r"\(NEEDED\).*\[(.*)\]", readelf(pending.pop(), "--dynamic")):
            if name not in found:
                candidates = [folder / name for folder in search_path if (folder / name).exists()]
                found[name] = candidates[0] if candidates else sys.exit(f"the library {name} was not found")
                pending.append(found[name])
    return found


def package_records(debian: Path, used: Iterable[Path]) -> dict[str, bytes]:
    """The version and license of each Debian package, where image scanners look for them."""
    records = {}
    for package in {path.relative_to(debian).parts[0] for path in used if path.is_relative_to(debian)}:
        records[f"var/lib/dpkg/status.d/{package}"] = (debian / package / "control").read_bytes()
        docs = debian / package / "usr/share/doc" / package
        owner = docs.readlink().name if docs.is_symlink() else package
        notice = (debian / owner / "usr/share/doc" / owner / "copyright").read_bytes()
        records[f"usr/share/doc/{package}/copyright"] = notice
        for name in re.findall(r"usr/share/common-licenses/[\w.-]*\w", notice.decode(errors="replace")):
            if Path("/", name).exists():
                records[name] = Path("/", name).read_bytes()
    return records


def image_files(tree: Path, debian: Path, arch: str,
                more_libraries: list[Path]) -> dict[str, bytes | Link | None]:
    triplet = TRIPLETS[arch]
    search_path = [tree / LIBRARY_DIR, *debian.glob(f"*/lib/{triplet}"), *debian.glob(f"*/usr/lib/{triplet}"),
                   *more_libraries]
    nft = debian / "nftables/usr/sbin/nft"
    ours = needed_libraries((tree / name for name in PROGRAMS), search_path)
    others = {name: path for name, path in needed_libraries([nft], search_path).items() if name not in ours}
    loader = Path(re.findall(r"interpreter: /(.*)\]", readelf(nft, "--program-headers"))[0])
    notices = [path for path in tree.glob("usr/share/doc/meshctl/*") if path.is_file()]
    users = f"root:x:0:0::/:/nonexistent\nmeshd:x:{AGENT_UID}:{AGENT_UID}::/:/nonexistent\n"
    return {
        **{name: (tree / name).read_bytes() for name in PROGRAMS},
        **{f"{LIBRARY_DIR}/{name}": path.read_bytes() for name, path in ours.items()},
        **{f"usr/lib/{name}": path.read_bytes() for name, path in others.items()},
        **{str(path.relative_to(tree)): path.read_bytes() for path in notices},
        **package_records(debian, [nft, *ours.values(), *others.values()]),
        "usr/sbin/nft": nft.read_bytes(),
        str(loader): Link(f"/{LIBRARY_DIR}/{loader.name}"),
        f"lib/{triplet}": Link(f"/{LIBRARY_DIR}"),
        "etc/os-release": b'ID=debian\nVERSION_ID="12"\nNAME="Debian GNU/Linux"\n',
        "etc/passwd": users.encode(),
        "etc/group": f"root:x:0:\nmeshd:x:{AGENT_UID}:\n".encode(),
        "etc/meshd/meshd.yaml": Path(__file__).with_name("meshd.yaml").read_bytes(),
        "etc/meshd/conf.d": None,
        "run": None,
        "var/run": Link("/run"),
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tree", type=Path, help="the installed files")
    parser.add_argument("debian", type=Path, help="the folder that ./unpack filled")
    parser.add_argument("arch", choices=TRIPLETS)
    parser.add_argument("version", help="the image's tag")
    parser.add_argument("out", type=Path)
    parser.add_argument("--libraries", type=Path, action="append", default=[],
                        help="another library directory, for a build that is not portable")
    options = parser.parse_args()
    labels = {"title": "meshd", "version": options.version, "licenses": "Apache-2.0"}
    config = {"Entrypoint": ["/usr/sbin/meshd-netns"], "Env": ["PATH=/usr/sbin:/usr/bin"],
              "Labels": {f"org.opencontainers.image.{key}": value for key, value in labels.items()}}
    files = image_files(options.tree, options.debian, options.arch, options.libraries)
    write_image(options.out, f"localhost/meshd:{options.version}", options.arch, files, config)


if __name__ == "__main__":
    main()
