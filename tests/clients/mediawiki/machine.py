"""A host on which commands run as a guide prints them: with the default paths, and with systemd's unit names.

It adds mount, cgroup and UTS namespaces to a network namespace. /etc, /run, /var/{cache,lib,log} and the
cgroup tree are private, so several hosts can each have an apache2.service and a /run/meshd.
"""

import os
import shutil
import signal
from pathlib import Path

from family import SECONDS_MAX, becomes
from harness import Daemon, Http, expect, run
from unit_privileges import AS_UNIT

USERS = {"root": 0, "www-data": 33, "meshd": 4301, "mysql": 4306, "memcache": 4311, "nobody": 65534}
SHARED_ETC = ("alternatives", "apache2", "ld.so.cache", "mime.types", "nsswitch.conf", "php")
# Arguments: the host's name, and its private folders. The process then keeps the namespaces alive.
BOOT = """
set -e
hostname "$1"
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mount -t bpf bpf /sys/fs/bpf
mount --bind /var/lib/mediawiki "$2/var/lib/mediawiki"
for folder in /var/cache /var/lib /var/log /run /etc; do mount -n --rbind "$2$folder" $folder; done
echo booted
exec sleep infinity
"""


class Machine:
    def __init__(self, name, host, parent, programs):
        self.name, self.host, self.address, self.programs = name, host, host.address, programs
        self.cgroup = parent.group(f"{name}.slice")
        self.system = self.cgroup.below("system.slice")
        self.session = self.cgroup.below("user.slice").below("session-1.scope")
        self.env = {"PATH": f"{os.path.dirname(programs.meshctl)}:/usr/sbin:/usr/bin", "LC_ALL": "C.UTF-8"}
        self.units = {}  # name: (command, user)
        self.active = {}  # name: (process, cgroup)
        self.daemon = None

    def path(self, absolute):
        """Where the test finds one of the host's private files."""
        return Path(self.host.path("root") + absolute)

    def make_folder(self, absolute, user="root", mode=0o755):
        self.path(absolute).mkdir(parents=True, exist_ok=True)
        self.path(absolute).chmod(mode)
        os.chown(self.path(absolute), USERS[user], USERS[user])

    def write(self, absolute, text):
        self.path(absolute).parent.mkdir(parents=True, exist_ok=True)
        self.path(absolute).write_text(text)
        return absolute

    def boot(self, addresses):
        for folder in ("/etc/meshd/conf.d", "/run", "/var/cache", "/var/lib/mediawiki", "/var/log"):
            self.make_folder(folder)
        self.make_folder("/run/meshd", "meshd", 0o775)
        run(["cp", "-a", *(f"/etc/{name}" for name in SHARED_ETC), str(self.path("/etc"))], SECONDS_MAX)
        shutil.copy(os.path.join(self.host.etc, "resolv.conf"), self.path("/etc"))
        self.write("/etc/passwd", "".join(f"{user}:x:{n}:{n}::/:/bin/sh\n" for user, n in USERS.items()))
        self.write("/etc/group", "".join(f"{user}:x:{n}:\n" for user, n in USERS.items()))
        hosts = {"localhost": "127.0.0.1", **addresses}
        self.write("/etc/hosts", "".join(f"{address} {name}\n" for name, address in hosts.items()))
        command = ["unshare", "--mount", "--cgroup", "--uts", "sh", "-c", BOOT, "-", self.name]
        self.init = self.host.start(self.cgroup.inside([*command, str(self.path(""))]), "init")
        self.init.read_ready_line()

    def inside(self, cgroup, command, user):
        namespaces = ["nsenter", f"--target={self.init.pid}", "--mount", "--cgroup", "--uts"]
        login = [] if user == "root" else ["setpriv", f"--reuid={user}", f"--regid={user}", "--clear-groups"]
        return self.host.inside(cgroup.inside([*namespaces, *login, *command]))

    def run(self, *command, user="root", check=True):
        """Runs a command in a login session. Returns its exit status, standard output and standard error."""
        return run(self.inside(self.session, command, user), 2 * SECONDS_MAX, check, self.env)

    def add_unit(self, unit, command, user="root"):
        self.units[unit] = command, user
        return self.start(unit)

    def start(self, unit):
        """Like systemd, it creates a new cgroup for each start."""
        command, user = self.units[unit]
        cgroup = self.system.below(f"{unit}.service")
        inside = self.inside(cgroup, ["setsid", "sh", "-c", 'exec "$@" >&2', "-", *command], user)
        process = Daemon(inside, self.host.path(f"{unit}.log"), self.env)
        self.host.programs.append(process)
        self.active[unit] = process, cgroup
        return process

    def stop(self, unit, how=signal.SIGTERM):
        process, cgroup = self.active.pop(unit)
        process.stop(how, SECONDS_MAX)
        cgroup.remove()

    def check_units(self):
        for unit, (process, _) in self.active.items():
            status = process.process.poll()
            expect(status is None, f"{unit} on {self.name} exited with {status}:\n{process.log_tail()}")

    def start_meshd(self, verb):
        """Starts the units of the packages, with their users and capabilities."""
        privileges = [*AS_UNIT, "--regid=meshd", "--clear-groups"]
        self.add_unit("meshd-steer", [*privileges, self.programs.steer, "serve"])
        unit = "meshd-server" if verb == "server" else "meshd"
        self.daemon = self.add_unit(unit, [self.programs.meshd, verb], "meshd")
        self.http = Http(f"unix:{self.path('/run/meshd/agent.sock')}")
        becomes(f"the agent on {self.name}", lambda: bool(self.http.json("/v1/status/leader")), True)
