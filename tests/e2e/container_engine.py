"""Podman and Docker on a test host, with private storage, API socket, bridges and cgroups.

No image is downloaded. An engine sees its own /run, /etc and /var/lib, and the test host's name servers.
"""

import glob
import json
import os
import shutil
import signal
from pathlib import Path

from harness import Daemon, expect, run, wait_until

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
ETC = "passwd group nsswitch.conf hosts protocols services ld.so.cache alternatives containers".split()

# Arguments: the private /etc, the host's resolv.conf, the engine's /usr and where to keep that visible.
# The engines write to /opt, which may also hold Python and GCC's libraries.
SANDBOX = """set -e
mount --bind "$1" "$0/resolv.conf"
mount --rbind "$0" /etc
mount --bind "$2" "$3"
for folder in /run /var/lib; do mount -t tmpfs -o mode=755 none $folder; done
cd /opt
mount -t tmpfs -o mode=755 none /opt
for name in *; do
  case $name in cni | containerd | meshd-nomad) continue ;; esac
  if [ -d "$name" ]; then mkdir "/opt/$name" && mount --no-canonicalize --rbind "$name" "/opt/$name"; fi
done
cd "$OLDPWD"
mount --make-shared /run
echo ready
exec sleep infinity
"""

# Arguments: Docker's /usr, then dockerd's flags. dockerd raises two machine-wide limits.
DOCKERD = """set -e
for name in root_maxkeys root_maxbytes; do
  cat /proc/sys/kernel/keys/$name >/run/$name
  mount --bind /run/$name /proc/sys/kernel/keys/$name
done
mount -t sysfs none /sys
mount -t cgroup2 none /sys/fs/cgroup
mkdir /sys/fs/cgroup/daemon
echo 1 >/sys/fs/cgroup/daemon/cgroup.procs
mount --bind "$0" /usr
exec busybox sh -c 'dockerd "$@" & wait' sh "$@"
"""


def make_cgroup(name):
    unified = run(["findmnt", "--types=cgroup2", "--noheadings", "--output=TARGET"])[1].split()[0]
    os.mkdir(f"{unified}/{name}")
    return f"{unified}/{name}"


def in_cgroup(path):
    return ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', path]


class Engine:
    """Subclasses set command, run_flags and default_image."""

    def __init__(self, host, usr="/usr"):
        self.host = host
        self.folder = Path(host.path("engine"))
        self.socket = str(self.folder / "api.sock")
        self.rootfs = self.folder / "rootfs"
        self.service = None
        (self.rootfs / "bin").mkdir(parents=True)
        shutil.copy(shutil.which("busybox"), self.rootfs / "bin")
        for applet in ("sh", "httpd", "wget", "nc", "cat", "sleep", "test"):
            (self.rootfs / "bin" / applet).symlink_to("busybox")
        (self.rootfs / "index.html").write_text("hello\n")
        self.archive = shutil.make_archive(str(self.folder / "image"), "tar", self.rootfs)
        etc = self.folder / "etc"
        etc.mkdir()
        self.usr = str(self.folder / "usr")
        os.mkdir(self.usr)
        (etc / "resolv.conf").touch()
        run(["cp", "-a", *filter(os.path.exists, (f"/etc/{name}" for name in ETC)), str(etc)])
        self.sandbox = Daemon(["nsenter", f"--net=/run/netns/{host.namespace}", "unshare", "--mount", "sh",
                               "-c", SANDBOX, str(etc), f"{host.etc}/resolv.conf", usr, self.usr],
                              host.path("engine.log"))
        self.sandbox.read_ready_line()
        # Starts a command beside the engine. An inherited DOCKER_HOST would select another engine.
        self.enter = ["nsenter", f"--target={self.sandbox.pid}", "--net", "--mount", "env", "-i",
                      f"HOME={self.folder}", "PATH=/usr/sbin:/usr/bin:/sbin:/bin"]

    def __call__(self, *words):
        return run([*self.command, *words], timeout=180)[1].strip()

    def run(self, labels, command, options, image=None):
        flags = [f"--label=mesh.{key}={value}" for key, value in labels.items()]
        return self("run", "--pull=never", "--stop-timeout=0", *self.run_flags, *flags, *options,
                    *([image] if image else self.default_image), *command.split())

    def start(self, name, labels, command="sleep 3600", options=("--dns=127.128.0.53",), image=None):
        self.run(labels, command, ["--detach", f"--name={name}", *options], image)

    def import_image(self, name, label):
        self("import", "--change", f"LABEL {label}", self.archive, name)

    def inside(self, name):
        return [*self.command, "exec", "--interactive", name]

    def address(self, name):
        networks = json.loads(self("inspect", name))[0]["NetworkSettings"]["Networks"]
        return next(iter(networks.values()))["IPAddress"]

    def close(self):
        if self.service:
            self.service.stop(self.service.stop_signal)
        self.sandbox.stop(signal.SIGKILL)
        wait_until("the engine's cgroups are empty", self.remove_cgroups, 30, 0.2)

    def remove_cgroups(self):
        name = self.host.namespace
        roots = glob.glob(f"/sys/fs/cgroup/{name}") + glob.glob(f"/sys/fs/cgroup/*/{name}")
        for root in roots:
            run(["find", root, "-type", "d", "-delete"], check=False)
        return not roots


class Podman(Engine):
    def __init__(self, host):
        super().__init__(host)
        (self.folder / "containers.conf").write_text(CONFIG.format(folder=self.folder))
        (self.folder / "storage.conf").write_text(STORAGE.format(folder=self.folder))
        self.command = [*self.enter, f"CONTAINERS_CONF={self.folder}/containers.conf",
                        f"CONTAINERS_STORAGE_CONF={self.folder}/storage.conf", "podman"]
        self.run_flags = [f"--cgroup-parent=/{host.namespace}"]
        self.default_image = ["--rootfs", str(self.rootfs)]

    def serve(self):
        Path(self.socket).unlink(missing_ok=True)
        self.service = Daemon([*self.command, "system", "service", "--time=0", f"unix://{self.socket}"],
                              self.host.path("engine.log"))
        wait_until("the engine listens", lambda: os.path.exists(self.socket), 60)

    def check_health(self, name):
        """Podman leaves this to a systemd timer."""
        run([*self.command, "healthcheck", "run", name], timeout=60, check=False)

    def close(self):
        try:
            # Newest first: `rm --all` can skip a container whose network another one shares.
            for container in reversed(self("ps", "--all", "--quiet", "--sort=created").split()):
                self("rm", "--force", "--ignore", "--depend", "--time=0", container)
        finally:
            super().close()


class Docker(Engine):
    """Debian's Docker in its own PID and cgroup namespaces. Newer suites use the containerd store."""

    def __init__(self, host, suite):
        tree = run([str(Path(__file__).with_name("unpack_docker")), suite], timeout=900)[1].strip()
        super().__init__(host, f"{tree}/usr")
        self.flags = ["--storage-driver=vfs"]
        if suite != "bookworm":
            self.flags = ["--feature=containerd-snapshotter", "--storage-driver=native"]
        self.command = [*self.enter, "unshare", "--mount", "sh", "-c", 'mount --bind "$0" /usr && exec "$@"',
                        self.usr, "/usr/bin/docker", f"--host=unix://{self.socket}"]
        self.run_flags = ["--ulimit=nofile=1024:1024"]
        self.default_image = ["busybox"]

    def serve(self):
        cgroup = make_cgroup(self.host.namespace)
        self.service = Daemon(
            [*in_cgroup(cgroup), *self.enter,
             "unshare", "--mount", "--propagation=unchanged", "--pid", "--cgroup", "--fork", "--kill-child",
             "--mount-proc", "sh", "-c", DOCKERD, self.usr, f"--host=unix://{self.socket}",
             "--exec-opt=native.cgroupdriver=cgroupfs", *self.flags], self.host.path("engine.log"))
        self.service.stop_signal = signal.SIGKILL  # which ends every process in the namespace

        def responds():
            expect(self.service.process.poll() is None, f"dockerd exited: {self.service.log_tail()}")
            return run([*self.command, "version"], timeout=60, check=False)[0] == 0
        wait_until("the engine responds", responds, 120, 0.5)
        self("import", self.archive, "busybox")

    def check_health(self, name):
        """Docker runs the check itself."""

    def build(self, name, *instructions):
        context = self.folder / "context"
        context.mkdir(exist_ok=True)
        shutil.copy(self.archive, context)
        (context / "Dockerfile").write_text("\n".join(["FROM scratch", "ADD image.tar /", *instructions]))
        self("build", "--tag", name, str(context))
