"""A part of scripts/platforms. Arguments: the release, a conda prefix with glibc 2.34, an arm64 kernel."""

import contextlib
import json
import shutil
import sys
import tempfile
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "e2e"))
from arm64_guest import run_in_guest  # noqa: E402
from harness import Steps, expect, run, wait_until  # noqa: E402
from hosts import Network  # noqa: E402

ROOT = Path(__file__).resolve().parents[2]
DIST, CONDA, ARM64 = map(Path, sys.argv[1:])
RELEASED = [DIST / line.split()[1] for line in (DIST / "SHA256SUMS").read_text().splitlines()]
SERVICES = {"services": [{"name": "api", "port": 8080, "protocol": "http"},
                         {"name": "web", "upstreams": [{"name": "api", "bind": "127.0.0.1:9080"}]}]}


def released(suffix):
    return [str(path) for path in RELEASED if path.name.endswith(suffix)]


@contextlib.contextmanager
def unpacked_rpms(cpu):
    with tempfile.TemporaryDirectory() as tree:
        for package in released(f".{cpu}.rpm"):
            run(["sh", "-c", 'rpm2cpio "$0" | cpio -idm --quiet -D "$1"', package, tree], timeout=60)
        Path(tree, "services.yaml").write_text(json.dumps(SERVICES))
        yield Path(tree)


def check_image(path, arch, packages):
    """Its programs are those of the packages, and run with nothing but the image's libraries."""
    with tempfile.TemporaryDirectory() as folder:
        run(["tar", "-xf", path, "-C", folder], timeout=60)
        manifest, = json.loads(Path(folder, "manifest.json").read_text())
        expect(json.loads(Path(folder, manifest["Config"]).read_text())["architecture"] == arch, manifest)
        tree = Path(folder, "tree")
        tree.mkdir()
        run(["tar", "-xf", f"{folder}/{manifest['Layers'][0]}", "-C", str(tree)], timeout=60)
        for name in ("usr/bin/meshctl", "usr/sbin/meshd", "usr/sbin/meshd-netns"):
            run(["cmp", str(tree / name), str(packages / name)], timeout=60)
        for command in (["/usr/sbin/meshd-netns", "version"], ["/usr/sbin/nft", "--version"]):
            if arch == "amd64":
                run(["chroot", str(tree), *command], timeout=60)


def contents(arch, cpu):
    run(["env", f"--chdir={DIST}", "sha256sum", "--check", "SHA256SUMS"], timeout=60)
    expect(len(released(f"_{arch}.deb")) == len(released(f".{cpu}.rpm")) == 3, f"incomplete: {RELEASED}")
    with unpacked_rpms(cpu) as rpms, tempfile.TemporaryDirectory() as tar:
        run(["tar", "-xf", *released(f"{arch}.tar.gz"), "-C", tar, "--strip-components=1"], timeout=60)
        run(["diff", "-r", "--exclude=services.yaml", str(rpms), tar], timeout=60)
        check_image(*released(f"{arch}.oci.tar"), arch, rpms)
        docs = rpms / "usr/share/doc/meshctl"
        components = json.loads((docs / "sbom.cdx.json").read_text())["components"]
        expect({"mbedtls", "nettle", "rocksdb", "preact"} <= {c["name"] for c in components}, components)
        notices = (docs / "NOTICES").read_text()
        expect(all(f"{c['name']} {c['version']}" in notices for c in components), "a notice is missing")
        return f"{len(components)} components"


def carry_a_request(launcher):
    """Returns the version. `launcher` runs a program in the unpacked packages."""
    with Network("release", 1) as network:
        host, server = network.hosts[0], "/usr/sbin/meshd-server"

        def get(url):
            return host.run(["curl", "-s", "--compressed", url], check=False)[1]
        host.start([sys.executable, str(ROOT / "examples/app.py"), "api", "8080"], "api")
        host.start([*launcher, server, "dev", "--services", "/services.yaml"], "meshd")
        wait_until("a proxied response", lambda: "hello from api" in get("127.0.0.1:9080"), 90, 0.2)
        expect("<script" in get("127.0.0.1:8500/ui/"), "the web UI is missing")
        host.run([*launcher, "/usr/bin/meshctl", "intentions", "deny", "web", "api"], timeout=60)
        wait_until("a denial", lambda: "DENIED_BY_INTENTION" in get("127.0.0.1:9080"), 30, 0.2)
        for program in ("meshd-steer", "meshd"):
            version = host.run([*launcher, f"/usr/sbin/{program}", "version"], timeout=60)[1].strip()
        expect("commit " in version and "mbedTLS 3.6" in version, version)
        return version


def oldest_glibc():
    with unpacked_rpms("x86_64") as tree:
        for folder in ("lib64", "proc", "dev", "tmp"):
            (tree / folder).mkdir()
        for name in ("ld-linux-x86-64.so.2", "libc.so.6", "libm.so.6", "libresolv.so.2"):
            shutil.copy(CONDA / "x86_64-conda-linux-gnu/sysroot/lib64" / name, tree / "lib64")
        shutil.copy(CONDA / "lib/libgcc_s.so.1", tree / "lib64")
        enter = ('mount -t proc proc "$0/proc" && touch "$0/dev/null" && '
                 'mount --bind /dev/null "$0/dev/null" && exec chroot "$0" "$@"')
        launcher = ["unshare", "--mount", "sh", "-c", enter, str(tree)]
        banner = run([*launcher, "/lib64/libc.so.6"])[1]
        expect("version 2.34" in banner, banner)
        return carry_a_request(launcher)


ARM64_REQUESTS = """
expect() {
  for _ in $(seq 120); do
    wget -qS -O- --header 'Accept-Encoding: gzip' "http://127.0.0.1:$2" 2>&1 | grep -a "$1" && return
    sleep 1
  done
  false
}
echo 'hello from api' >/tmp/index.html
httpd -p 127.0.0.1:8080 -h /tmp
meshd-server dev --services /services.yaml &
expect 'hello from api' 9080/
expect text/html 8500/ui/
meshctl intentions deny web api
expect '403 Forbidden' 9080/
meshd version | grep 'mbedTLS 3.6'
"""


def arm64():
    with unpacked_rpms("aarch64") as tree:
        expect(*run_in_guest(ARM64, tree, ARM64_REQUESTS))
        return "allowed, then denied"


def quickstart():
    test = str(ROOT / "tests/e2e/quickstart_test.py")
    return run([sys.executable, "-B", test, *released("amd64.tar.gz")], timeout=600)[1].splitlines()[-1]


steps = Steps()
steps.step("amd64 packages", lambda: contents("amd64", "x86_64"))
steps.step("arm64 packages", lambda: contents("arm64", "aarch64"))
steps.step("the quickstart from the tar archive", quickstart)
steps.step("a request on glibc 2.34", oldest_glibc)
steps.step("a request on arm64", arm64)
steps.finish()
