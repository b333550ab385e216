"""A host of hosts.py that runs a systemd of its own: systemd-nspawn on an overlay over a Debian tree, without meshd.

The container has the host's network namespace; the Debian tree below is never written to. Commands reach it by nsenter,
since it is registered nowhere.
"""

import os
import shutil
import signal
import subprocess
import time
import uuid

from harness import expect, run, wait_until

BOOT_SECONDS_MAX = 120.0  # a hung agent can delay nss-lookup.target, and then multi-user.target, by 30 s each
REBOOT = 133  # systemd-nspawn's exit status with --keep-unit


def own_cgroups(name):
    """A control group of that name in each hierarchy that a systemd uses: two of them in one would see each other's units."""
    with open("/proc/mounts") as mounts:
        rows = [line.split() for line in mounts if " /sys/fs/cgroup" in line]  # not another test's temporary mount
    groups = [os.path.join(where, name) for _, where, kind, options, *_ in rows
              if kind == "cgroup2" or kind == "cgroup" and "name=systemd" in options]
    for group in groups:
        os.makedirs(group, exist_ok=True)
    return groups


def enter(groups):
    for group in groups:
        with open(os.path.join(group, "cgroup.procs"), "w") as out:
            out.write("0")


class SystemdHost:
    """tree: a folder, or several with ":" between them, the uppermost first."""

    def __init__(self, host, tree):
        self.host = host
        self.name = host.name
        self.root = host.path("root")
        for folder in ("root", "upper", "work"):
            os.makedirs(host.path(folder))
        run(["mount", "-t", "overlay", "overlay", "-o",
             f"lowerdir={tree},upperdir={host.path('upper')},workdir={host.path('work')}", self.root])
        self.write("/etc/hostname", f"{self.name}\n")
        self.write("/etc/machine-id", f"{uuid.uuid4().hex}\n")
        self.write("/etc/hosts", f"127.0.0.1 localhost {self.name}\n")
        self.process = None
        self.groups = own_cgroups(self.host.namespace)
        self.log = None
        self.options = ()

    def path(self, name):
        return self.root + name

    def proc_path(self, name):
        """The same while it runs, with what is mounted there."""
        return f"/proc/{self.leader()}/root{name}"

    def write(self, name, text):
        os.makedirs(os.path.dirname(self.path(name)), exist_ok=True)
        with open(self.path(name), "w") as out:
            out.write(text)

    def install(self, packages):
        """As people do it: apt and the files of packages. What they depend on is in the tree."""
        inside = "/var/cache/packages"
        os.makedirs(self.path(inside))
        names = [shutil.copy(package, self.path(inside)).removeprefix(self.root) for package in packages]
        self.run(["env", "DEBIAN_FRONTEND=noninteractive", "apt-get", "install", "-y", "--no-install-recommends", *names], timeout=120)
        shutil.rmtree(self.path(inside))

    def files(self):
        """Every file and folder but those of /proc, /sys and /dev, and what systemd notes until the next boot."""
        return set(self.run(["find", "/", "/run", "/tmp", "-xdev", "-not", "-path", "/run/systemd/*"], check=False)[1].splitlines())

    def boot(self, *options):
        """Boots; the options are systemd-nspawn's. Returns systemd's own word for how it went."""
        self.options = options
        self.log = open(self.host.path("console.log"), "ab")
        self.process = subprocess.Popen(
            ["systemd-nspawn", "-D", self.root, f"--machine={self.host.namespace}", "--register=no", "--keep-unit", "--quiet",
             "--resolv-conf=off", "--timezone=off", f"--network-namespace-path=/run/netns/{self.host.namespace}",
             *options, "-b"],
            stdin=subprocess.DEVNULL, stdout=self.log, stderr=self.log, start_new_session=True,
            preexec_fn=lambda: enter(self.groups))
        return wait_until(f"{self.name} boots", self.booted, BOOT_SECONDS_MAX, 0.2)

    def bpf_options(self):
        """Options for boot() that let meshd-steer use BPF, as on a real machine."""
        return ["--capability=CAP_NET_ADMIN,CAP_BPF,CAP_NET_RAW", "--system-call-filter=bpf",
                f"--bind={self.host.path('bpf')}:/sys/fs/bpf"]

    def booted(self):
        expect(self.process.poll() is None, f"systemd-nspawn ended with {self.process.poll()}: {self.console()}")
        if self.leader() is None:
            return None
        state = self.run(["systemctl", "is-system-running"], check=False)[1].strip()
        if state == "starting" and self.run(["systemctl", "is-active", "multi-user.target"], check=False)[0] == 0:
            return "started"  # a unit that keeps restarting can keep the job queue from ever emptying
        return state if state in ("running", "degraded") else None

    def leader(self):
        """The pid of the container's init."""
        children = run(["pgrep", "-P", str(self.process.pid)], check=False)[1].split()
        for pid in children:
            try:
                if os.readlink(f"/proc/{pid}/exe").endswith("/systemd"):
                    return int(pid)
            except OSError:
                continue  # still starting
        return None

    def run(self, command, check=True, timeout=30.0, stdin=None):
        """Runs a command inside; (exit status, stdout, stderr)."""
        leader = self.leader()
        expect(leader is not None, f"{self.name} is not up")
        whole = ["nsenter", "-t", str(leader), "-a", "env", "-i", "PATH=/usr/sbin:/usr/bin", *command]
        done = subprocess.run(whole, capture_output=True, text=True, timeout=timeout, check=False, input=stdin)
        expect(not check or done.returncode == 0,
               f"{' '.join(command)} on {self.name} ended with {done.returncode}: {done.stderr.strip() or done.stdout.strip()}")
        return done.returncode, done.stdout, done.stderr

    def unit(self, name):
        """Properties of a unit, as systemctl shows them."""
        return dict(line.split("=", 1) for line in self.run(["systemctl", "show", name])[1].splitlines() if "=" in line)

    def journal(self, unit, *options):
        return self.run(["journalctl", "-u", unit, "--no-pager", *options])[1]

    def power_cycle(self, while_down=lambda: None):
        """Reboots and discards the BPF programs and nftables rules, which would outlive a container."""
        def reset_kernel():
            run(["find", self.host.path("bpf"), "-mindepth", "1", "-not", "-name", "*.debug", "-delete"])
            self.host.run(["nft", "flush", "ruleset"])
            while_down()
        return self.reboot(reset_kernel)

    def reboot(self, while_down=lambda: None):
        """systemd-nspawn ends with REBOOT for whoever started it, and is started again."""
        self.run(["systemctl", "reboot"], check=False)
        wait_until(f"{self.name} goes down", lambda: self.process.poll() is not None, BOOT_SECONDS_MAX, 0.2)
        expect(self.process.returncode == REBOOT, f"systemd-nspawn ended with {self.process.returncode}: {self.console()}")
        self.log.close()
        while_down()
        return self.boot(*self.options)

    def console(self):
        with open(self.host.path("console.log"), errors="replace") as log:
            return "".join(log.readlines()[-20:])

    def stop(self):
        if self.process is not None and self.process.poll() is None:
            leader = self.leader()
            if leader is not None:
                os.kill(leader, signal.SIGRTMIN + 4)  # systemd: power off
            end = time.monotonic() + 90
            while self.process.poll() is None and time.monotonic() < end:
                time.sleep(0.1)
            if self.process.poll() is None:
                self.process.kill()
                self.process.wait()
        if self.log is not None:
            self.log.close()
        for group in self.groups:
            run(["find", group, "-depth", "-type", "d", "-exec", "rmdir", "{}", ";"], check=False)
        run(["umount", "-l", self.root], check=False)
