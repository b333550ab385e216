"""Gives each staged host its own control groups, pressure files and disks, in a hybrid cgroup layout."""

import contextlib
import os
import signal
from pathlib import Path

from harness import expect, run, wait_until

ROOT = Path("/sys/fs/cgroup")
CONTROLLERS = ("cpu", "cpuacct", "memory", "pids", "freezer", "blkio")
HIERARCHIES = ("unified", *CONTROLLERS)


class ControlGroup:
    """The same path in every hierarchy."""

    def __init__(self, path):
        expect((ROOT / "unified").is_dir(), f"staging needs cgroup v1, and v2 at {ROOT}/unified")
        self.path = path
        for hierarchy in HIERARCHIES:
            (ROOT / hierarchy / path).mkdir(parents=True, exist_ok=True)

    def below(self, name):
        return ControlGroup(f"{self.path}/{name}")

    def set(self, name, value):
        (ROOT / name.split(".")[0] / self.path / name).write_text(str(value))

    def limit_cpu(self, cores, period=0.1):
        period = min(1, max(period, 0.001 / cores))  # the kernel's least quota is 1 ms
        self.set("cpu.cfs_period_us", round(period * 1e6))
        self.set("cpu.cfs_quota_us", max(1000, round(cores * period * 1e6)))

    def cpu_seconds(self):
        return int((ROOT / "cpuacct" / self.path / "cpuacct.usage").read_text()) / 1e9

    def tasks(self):
        return int((ROOT / "pids" / self.path / "pids.current").read_text())

    def inside(self, command):
        """It also works within `ip netns exec`, which hides /sys/fs/cgroup."""
        return ["sh", "-ec", join(f"/proc/{os.getpid()}/root{ROOT}", self.path) + 'exec "$@"', "sh", *command]

    def pids(self):
        files = (ROOT / "unified" / self.path).rglob("cgroup.procs")
        return [int(pid) for file in files for pid in file.read_text().split()]

    def signal(self, number):
        pids = self.pids()
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)
        return pids

    def lift_cpu_limits(self):
        for file in (ROOT / "cpu" / self.path).rglob("cpu.cfs_quota_us"):
            file.write_text("-1")

    def kill(self):
        wait_until(f"{self.path} is empty", lambda: not self.signal(signal.SIGKILL), 60, 0.05)

    def remove(self):
        self.lift_cpu_limits()
        self.kill()
        for hierarchy in HIERARCHIES:
            for folder, _, _ in os.walk(ROOT / hierarchy / self.path, topdown=False):
                wait_until(f"{folder} is removed", lambda: os.rmdir(folder) is None, 10, 0.05, OSError)


def join(root, path):
    return "".join(f"echo $$ > {root}/{hierarchy}/{path}/cgroup.procs; " for hierarchy in HIERARCHIES)


def agent_wrapper(group, foreign_disks):
    """The words before an agent's command that make it see `group` as the whole machine."""
    unit = "system.slice/meshd.service"
    group.below(unit)
    lines = [f"mount -t tmpfs cgroups {ROOT}", f"cd {ROOT}", "mkdir " + " ".join(HIERARCHIES),
             "mount -t cgroup2 cgroup2 unified",
             *(f"mount -t cgroup -o {name} cgroup {name}" for name in CONTROLLERS),
             *(f"mount --bind unified/{name}.pressure /proc/pressure/{name}"
               for name in ("cpu", "memory", "io")),
             *(f"umount {disk}" for disk in foreign_disks), "cd /"]
    script = "; ".join(lines) + "; " + join(ROOT, unit) + 'exec "$@"'
    return group.inside(["unshare", "--cgroup", "--mount", "sh", "-ec", script, "sh"])


@contextlib.contextmanager
def small_disk(folder, mebibytes):
    os.makedirs(folder)
    run(["mount", "-t", "tmpfs", "-o", f"size={mebibytes}m", "disk", folder])
    try:
        yield folder
    finally:
        run(["umount", "--lazy", folder])
