"""Control groups for tests: a slice with units in it, as systemd makes them.

    with Slice(cgroup_root(), "name") as units:
        web = units.group("web.service")
        run(web.inside(["true"]))                  the program is in the group from its first instruction on
"""

import contextlib
import os
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from harness import Failed, run


def cgroup_root():
    for folder in ("/sys/fs/cgroup", "/sys/fs/cgroup/unified"):
        if os.path.exists(f"{folder}/cgroup.controllers"):
            return folder
    raise Failed("this needs control groups of version 2")


class Group:
    def __init__(self, folder):
        self.folder = folder
        os.mkdir(folder)

    def inside(self, words):
        return ["sh", "-c", 'echo $$ > "$0/cgroup.procs" && exec "$@"', self.folder, *words]

    def below(self, name):
        return Group(f"{self.folder}/{name}")

    def remove(self):
        """Its programs must have ended; the kernel may take a moment to notice."""
        for _ in range(100):
            try:
                return os.rmdir(self.folder)
            except OSError:
                time.sleep(0.05)
        raise Failed(f"{self.folder} is still in use")


class Slice:
    def __init__(self, root, name):
        self.name = f"{name}{os.getpid()}.slice"
        self.folder = f"{root}/{self.name}"

    def __enter__(self):
        os.mkdir(self.folder)
        return self

    def group(self, name):
        return Group(f"{self.folder}/{name}")

    def __exit__(self, *_):
        for folder, _, _ in sorted(os.walk(self.folder), reverse=True):
            with contextlib.suppress(OSError):
                os.rmdir(folder)


@contextlib.contextmanager
def own_group(name: str) -> Iterator[str]:
    """Moves this process into a new group, and yields a path to it that a host's own /sys does not hide."""
    before = Path("/proc/self/cgroup").read_text().rpartition("0::")[2].strip()
    with contextlib.ExitStack() as cleanup:
        root = tempfile.mkdtemp(prefix=f"{name}-groups-")
        cleanup.callback(os.rmdir, root)
        run(["mount", "-t", "cgroup2", "cgroup2", root])
        cleanup.callback(run, ["umount", root])
        group = cleanup.enter_context(Slice(root + before.rstrip("/"), name))
        Path(group.folder, "cgroup.procs").write_text("0")
        cleanup.callback(Path(root + before, "cgroup.procs").write_text, "0")
        yield group.folder
