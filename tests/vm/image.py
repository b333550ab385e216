"""Builds the guest's initramfs and disk from this host's systemd, a kernel package and a build folder."""

import lzma
import re
import shutil
import subprocess
from pathlib import Path

from harness import run

# Those that a kernel has built in are skipped.
MODULES = """crc32c_generic virtio_pci virtio_blk ext4 veth tcp_diag udp_diag nft_chain_nat nft_nat nft_redir
nft_ct nft_hash nft_counter nft_objref nft_socket nft_fib_inet nft_reject_inet nft_reject_ipv4""".split()
TOOLS = "busybox ip nft nsenter perl setpriv systemctl".split()

SYSTEM = {
    "etc/os-release": "ID=debian\n",
    "etc/machine-id": "0123456789abcdef0123456789abcdef\n",
    "etc/hostname": "guest\n",
    "etc/passwd": "root:x:0:0::/:/bin/sh\nmeshd:x:900:900::/:/bin/false\nshop:x:1001:1001::/:/bin/false\n",
    "etc/group": "root:x:0:\nmeshd:x:900:\nmesh:x:901:\nshop:x:1001:\n",
    "etc/protocols": "tcp 6 TCP\nudp 17 UDP\n",
    "etc/resolv.conf": "nameserver 127.128.0.53\n",
    "usr/bin/serial-shell": """#!/bin/sh
exec <>/dev/ttyS1 >&0 2>&0
stty raw -echo
while echo "@@$?" && read -r line; do eval "$line" </dev/null; done
""",
    "srv/index.html": "hello\n",
}
UNITS = {
    "sysinit.target": "[Unit]\nDefaultDependencies=no\n",
    "basic.target": "[Unit]\nRequires=sysinit.target\nAfter=sysinit.target\n",
    "multi-user.target": "[Unit]\nRequires=basic.target\nWants=shell.service\nAllowIsolate=yes\n",
    "shell.service": "[Unit]\nDefaultDependencies=no\nAfter=multi-user.target\n[Service]\n"
                     "ExecStart=/usr/bin/serial-shell\n",
    # There is no journal, and emulation is too slow for the usual timeouts.
    "service.d/guest.conf": "[Service]\nStandardOutput=append:/run/units.log\nTimeoutStartSec=10min\n"
                            "WatchdogSec=0\nEnvironment=LC_ALL=C\n",
}


def write(root, path, data, mode=0o644):
    target = root / path.lstrip("/")
    target.parent.mkdir(parents=True, exist_ok=True)
    target.write_bytes(data.encode() if isinstance(data, str) else data)
    target.chmod(mode)


def install(root, program, folder):
    """Copies a program and its shared libraries."""
    write(root, f"{folder}/{Path(program).name}", Path(program).read_bytes(), 0o755)
    libraries = run(["ldd", str(Path(program).resolve())], timeout=60, check=False)[1]
    for library in re.findall(r"(/\S+) \(0x", libraries):
        if "/lib/meshd/" in library:  # bundled with a packaged program
            write(root, f"usr/lib/meshd/{Path(library).name}", Path(library).read_bytes(), 0o755)
        elif not library.startswith(("/lib", "/usr/lib")):  # the guest does not search a compiler's folder
            write(root, f"usr/lib/{Path(library).name}", Path(library).read_bytes(), 0o755)
        elif not (root / library[1:]).exists():
            write(root, library, Path(library).read_bytes(), 0o755)


def make_initramfs(kernel, folder):
    root = folder / "initramfs"
    files = {path.name.split(".")[0].replace("-", "_"): path for path in kernel.rglob("*.ko*")}
    ordered = []

    def add(name):
        if path := files.pop(name.replace("-", "_"), None):
            data = lzma.decompress(path.read_bytes()) if path.suffix == ".xz" else path.read_bytes()
            for dependency in re.search(rb"depends=([^\0]*)", data)[1].decode().split(","):
                add(dependency)
            ordered.append((name, data))

    for name in MODULES:
        add(name)
    for number, (name, data) in enumerate(ordered):
        write(root, f"modules/{number:02}-{name}.ko", data)
    install(root, shutil.which("busybox"), "bin")
    write(root, "init", Path(__file__).with_name("init").read_bytes(), 0o755)
    subprocess.run("find . | cpio --quiet -o -H newc >../initrd", shell=True, cwd=root, check=True)
    return folder / "initrd"


def install_units(root, packaging):
    """Fills in the templates as packaging/meson.build does."""
    common = (packaging / "common.service.in").read_text()
    for pattern, folder, mode in (("meshd*.service.in", "system", 0o644),
                                  ("*-generator.in", "system-generators", 0o755)):
        for template in packaging.glob(pattern):
            text = template.read_text().replace("@common@", common)
            text = text.replace("@sbindir@", "/usr/sbin").replace("@bindir@", "/usr/bin")
            write(root, f"lib/systemd/{folder}/{template.stem}", text, mode)


def make_disk(programs, packaging, files, folder):
    root = folder / "root"
    for name in "proc sys dev run tmp var/tmp var/lib usr/bin usr/sbin usr/lib".split():
        (root / name).mkdir(parents=True)
    for link, target in (("bin", "usr/bin"), ("sbin", "usr/sbin"), ("lib", "usr/lib"), ("var/run", "../run")):
        (root / link).symlink_to(target)
    for tool in TOOLS:
        install(root, shutil.which(tool), "usr/sbin" if tool == "nft" else "usr/bin")
    for applet in set(run(["busybox", "--list"])[1].split()) - set(TOOLS):
        (root / "usr/bin" / applet).symlink_to("busybox")
    for program in ("/lib/systemd/systemd", "/lib/systemd/systemd-executor"):
        if Path(program).exists():
            install(root, program, "lib/systemd")
    for program in (programs.meshd, programs.server, programs.steer, programs.netns):
        install(root, program, "usr/sbin")
    install(root, programs.meshctl, "usr/bin")
    install_units(root, packaging)
    for name, text in UNITS.items():
        write(root, f"lib/systemd/system/{name}", text)
    for path, text in {**SYSTEM, **files}.items():
        write(root, path, text, 0o755 if text.startswith("#!") else 0o644)
    run(["mke2fs", "-q", "-t", "ext4", "-d", str(root), str(folder / "disk"), "4G"], timeout=300)
    return folder / "disk"
