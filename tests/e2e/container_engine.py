"""Podman on a test host, with private storage, API socket, bridge and cgroups. Nothing is downloaded."""

import glob
import json
import os
import shutil
from pathlib import Path

from harness import Daemon, run, wait_until

CONFIG = """[containers]
default_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]
log_driver = "k8s-file"
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
lock_type = "file"
tmp_dir = "{folder}/tmp"
[network]
network_backend = "netavark"
network_config_dir = "{folder}/networks"
"""
STORAGE = '[storage]\ndriver = "vfs"\ngraphroot = "{folder}/storage"\nrunroot = "{folder}/run"\n'


class Podman:
    def __init__(self, host):
        self.host = host
        self.folder = Path(host.path("engine"))
        self.socket = str(self.folder / "api.sock")
        self.rootfs = self.folder / "rootfs"
        self.service = None
        (self.rootfs / "bin").mkdir(parents=True)
        shutil.copy(shutil.which("busybox"), self.rootfs / "bin")
        for applet in ("sh", "httpd", "wget", "nc", "cat", "sleep"):
            (self.rootfs / "bin" / applet).symlink_to("busybox")
        (self.rootfs / "index.html").write_text("hello\n")
        (self.folder / "containers.conf").write_text(CONFIG.format(folder=self.folder))
        (self.folder / "storage.conf").write_text(STORAGE.format(folder=self.folder))
        # An inherited CONTAINER_HOST would select another engine. `ip netns exec` would hide the cgroups.
        self.command = ["nsenter", f"--net=/run/netns/{host.namespace}", "env", "-i", f"HOME={self.folder}",
                        "PATH=/usr/sbin:/usr/bin:/sbin:/bin",
                        f"CONTAINERS_CONF={self.folder}/containers.conf",
                        f"CONTAINERS_STORAGE_CONF={self.folder}/storage.conf", "podman"]

    def __call__(self, *words):
        return run([*self.command, *words], timeout=180)[1].strip()

    def serve(self):
        Path(self.socket).unlink(missing_ok=True)
        self.service = Daemon([*self.command, "system", "service", "--time=0", f"unix://{self.socket}"],
                              self.host.path("engine.log"))
        wait_until("the engine listens", lambda: os.path.exists(self.socket), 60)

    def start(self, name, labels, command="sleep 3600", options=("--dns=127.128.0.53",), image=None):
        flags = [f"--label=mesh.{key}={value}" for key, value in labels.items()]
        source = [image] if image else ["--rootfs", str(self.rootfs)]
        self("run", "--detach", "--pull=never", "--stop-timeout=0", f"--cgroup-parent=/{self.host.namespace}",
             f"--name={name}", *flags, *options, *source, *command.split())

    def import_image(self, name, label):
        archive = shutil.make_archive(str(self.folder / "image"), "tar", self.rootfs)
        self("import", "--change", f"LABEL {label}", archive, name)

    def inside(self, name):
        return [*self.command, "exec", "--interactive", name]

    def address(self, name):
        return json.loads(self("inspect", name))[0]["NetworkSettings"]["IPAddress"]

    def close(self):
        try:
            # Newest first: `rm --all` can skip a container whose network another one shares.
            for container in reversed(self("ps", "--all", "--quiet", "--sort=created").split()):
                self("rm", "--force", "--ignore", "--depend", "--time=0", container)
        finally:
            if self.service:
                self.service.stop()
            wait_until("the engine's cgroups are empty", self.remove_cgroups, 30, 0.2)

    def remove_cgroups(self):
        name = self.host.namespace
        roots = glob.glob(f"/sys/fs/cgroup/{name}") + glob.glob(f"/sys/fs/cgroup/*/{name}")
        for root in roots:
            run(["find", root, "-type", "d", "-delete"], check=False)
        return not roots
