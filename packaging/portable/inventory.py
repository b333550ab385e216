#!/usr/bin/env python3
"""Writes the license notices and the CycloneDX SBOM of a portable build."""
import argparse
import json
import re
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote

ROOT = Path(__file__).resolve().parents[2]
SOURCE_FIELDS = "${Package} ${source:Package} ${source:Version}"
# By Debian source package: the license under which we use the library. A new one must be reviewed and added.
LICENSES = {
    "bzip2": "bzip2-1.0.6", "cli11": "BSD-3-Clause", "elfutils": "LGPL-3.0-or-later", "fmtlib": "MIT",
    "gflags": "BSD-3-Clause", "gmp": "LGPL-3.0-or-later",
    "intel-ipsec-mb": "BSD-3-Clause", "libbpf": "BSD-2-Clause", "liburing": "MIT", "libuv1": "MIT",
    "libzstd": "BSD-3-Clause", "lz4": "BSD-2-Clause", "mbedtls": "Apache-2.0", "nettle": "LGPL-3.0-or-later",
    "nghttp2": "MIT", "node-undici": "MIT", "rapidjson": "MIT", "re2": "BSD-3-Clause",
    "rocksdb": "Apache-2.0", "snappy": "BSD-3-Clause", "xxhash": "BSD-2-Clause", "yaml-cpp": "MIT",
    "zlib": "Zlib",
}
INTRODUCTION = """meshd includes the software below. The LGPL libraries are unmodified shared libraries in
/usr/lib/meshd, which you may replace. Each entry says where to get the source of the included version.
"""
GCC_NOTICE = """libstdc++ and libgcc are copyright Free Software Foundation, Inc. They are licensed under
/usr/share/common-licenses/GPL-3, with the GCC Runtime Library Exception, version 3.1:
https://www.gnu.org/licenses/gcc-exception-3.1.html
"""


@dataclass
class Component:
    name: str
    version: str
    license: str
    purl: str
    source: str
    notice: str
    sha256: str = ""

    def sbom_entry(self) -> dict[str, object]:
        return {"type": "library", "bom-ref": self.purl, "name": self.name, "version": self.version,
                "purl": self.purl, "licenses": [{"expression": self.license}],
                "hashes": [{"alg": "SHA-256", "content": self.sha256}] if self.sha256 else [],
                "externalReferences": [{"type": "distribution", "url": self.source}]}


def output(*command: str | Path) -> str:
    return subprocess.check_output(command, text=True, cwd=ROOT).strip()


def from_debian(name: str, version: str, notice: Path, sha256: str = "") -> Component:
    if name not in LICENSES:
        sys.exit(f"the license of {name} is unknown; review {notice} and add it to {__file__}")
    return Component(name, version, LICENSES[name], f"pkg:deb/debian/{name}@{quote(version)}?arch=source",
                     f"https://snapshot.debian.org/package/{name}/{quote(version)}/", notice.read_text(),
                     sha256)


def libraries(folder: Path) -> Iterator[Component]:
    for deb in sorted([*folder.glob("debs/static/*.deb"), *folder.glob("debs/shared/*.deb")]):
        package, name, version = output("dpkg-deb", "--show", "--showformat", SOURCE_FIELDS, deb).split()
        yield from_debian(name, version, folder / "root/usr/share/doc" / package / "copyright")


def standard_library(folder: Path) -> Component:
    version = re.findall(r"^GCC (\S+)$", (folder / "inputs").read_text(), re.MULTILINE)[0]
    return Component("gcc", version, "GPL-3.0-or-later WITH GCC-exception-3.1", f"pkg:generic/gcc@{version}",
                     f"https://ftp.gnu.org/gnu/gcc/gcc-{version}/", GCC_NOTICE)


def mbedtls(build: Path) -> Component:
    source = json.loads((build / "net/mbedtls/source.json").read_text())
    component = from_debian("mbedtls", source.get("debian_version") or source["version"],
                            Path(source["license_file"]), source["sha256"])
    if not source.get("debian_version"):
        component.purl = f"pkg:github/mbed-tls/mbedtls@v{component.version}"
        component.source = "https://github.com/Mbed-TLS/mbedtls/releases"
    return component


def web_ui(build: Path) -> Iterator[Component]:
    text = (build / "agent/ui/ui-licenses.txt").read_text("utf-8")
    entry = re.compile(r"^== (\S+) (\S+) \((.*?)\)\n(.*?)(?=^== |\Z)", re.MULTILINE | re.DOTALL)
    for name, version, expression, notice in entry.findall(text):
        yield Component(name, version, expression, f"pkg:npm/{quote(name)}@{version}",
                        f"https://www.npmjs.com/package/{name}/v/{version}", notice)


def notices(components: list[Component]) -> str:
    sections = [INTRODUCTION]
    sections += [f"{c.name} {c.version} ({c.license})\nSource: {c.source}\n\n{c.notice}" for c in components]
    # Debian's notices refer to license texts that other distributions do not have.
    referenced = set(re.findall(r"/usr/share/common-licenses/[\w.-]*\w", "".join(sections)))
    sections += [f"{path}\n\n{Path(path).read_text()}" for path in sorted(referenced) if Path(path).exists()]
    return f"\n{'=' * 78}\n".join(sections)


def sbom(version: str, components: list[Component]) -> dict[str, object]:
    product = {"type": "application", "bom-ref": "meshd", "name": "meshd", "version": version,
               "licenses": [{"expression": "Apache-2.0"}],
               "pedigree": {"commits": [{"uid": output("git", "rev-parse", "HEAD")}]}}
    return {"bomFormat": "CycloneDX", "specVersion": "1.5", "version": 1, "metadata": {"component": product},
            "components": [component.sbom_entry() for component in components],
            "dependencies": [{"ref": "meshd", "dependsOn": [component.purl for component in components]}]}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("libraries", type=Path, help="the folder that ./libraries filled")
    parser.add_argument("build", type=Path)
    parser.add_argument("version")
    parser.add_argument("out", type=Path)
    options = parser.parse_args()
    found = [*libraries(options.libraries), standard_library(options.libraries), mbedtls(options.build),
             *web_ui(options.build)]
    components = sorted({c.purl: c for c in found}.values(), key=lambda c: c.name)
    (options.out / "NOTICES").write_text(notices(components))
    (options.out / "sbom.cdx.json").write_text(json.dumps(sbom(options.version, components), indent=2) + "\n")


if __name__ == "__main__":
    main()
