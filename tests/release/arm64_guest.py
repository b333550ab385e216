"""Runs programs on an emulated arm64 kernel, because qemu's user mode lacks sock_diag and other calls.

usage: arm64_guest.py KERNEL-FOLDER LIBRARY-FOLDER SOURCE-FILTER UNIT-TEST...
"""

import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

MACHINE = "-M virt -cpu neoverse-n1 -m 2048 -nic none -display none -serial stdio -no-reboot".split()
INIT = """#!/bin/busybox sh
/bin/busybox --install -s /bin
export PATH=/bin:/usr/bin:/usr/sbin
mkdir -p /proc /dev /sys /tmp /etc
echo root:x:0:0::/:/bin/sh >/etc/passwd
mount -t proc proc /proc
mount -t devtmpfs dev /dev
mount -t sysfs sys /sys
mount -t cgroup2 cgroup /sys/fs/cgroup
insmod /inet_diag.ko
insmod /tcp_diag.ko
insmod /udp_diag.ko
insmod /unix_diag.ko
hostname guest
ip link set lo up
sh -e /script
echo "script status: $?"
poweroff -f
"""


def run_in_guest(kernel, tree, script):
    """Boots `tree`, with busybox and glibc added. Returns whether the script succeeded, and its output."""
    shutil.copytree(kernel / "bin", tree / "bin")
    (tree / "lib").mkdir(exist_ok=True)
    for name in ("ld-linux-aarch64.so.1", "libc.so.6", "libm.so.6", "libresolv.so.2", "libgcc_s.so.1"):
        shutil.copy(f"/usr/aarch64-linux-gnu/lib/{name}", tree / "lib")
    for module in kernel.glob("lib/modules/*/kernel/net/*/*_diag.ko"):
        shutil.copy(module, tree)
    (tree / "script").write_text(script)
    (tree / "init").write_text(INIT)
    for path in (tree, tree / "init"):
        path.chmod(0o755)
    subprocess.run("find . ! -name initrd | cpio --quiet -oH newc >initrd", shell=True, cwd=tree, check=True)
    command = ["qemu-system-aarch64", *MACHINE, "-kernel", next(kernel.glob("boot/vmlinuz-*")),
               "-initrd", tree / "initrd", "-append", "quiet panic=-1"]
    output = subprocess.check_output(command, stdin=subprocess.DEVNULL, errors="replace", timeout=900)
    return "script status: 0" in output, output


def run_unit_tests(kernel, libraries, sources, *programs):
    with tempfile.TemporaryDirectory() as folder:
        tree = Path(folder)
        (tree / "lib").mkdir()
        for library in Path(libraries).glob("*.so*"):
            shutil.copy(library, tree / "lib", follow_symlinks=False)
        for program in programs:
            shutil.copy(program, tree)
        script = "".join(f"/{Path(program).name} -nc '-sf={sources}'\n" for program in programs)
        passed, output = run_in_guest(Path(kernel), tree, script)
    print(output)
    return passed


if __name__ == "__main__":
    sys.exit(0 if run_unit_tests(*sys.argv[1:]) else 1)
