"""The Debian packages on hosts of nspawn_host.py: installed, upgraded under load, purged."""

import glob
import os
import re
import sys
import time

from harness import expect, run, wait_until
from hosts import Load, failures_text
from nspawn_fleet import ARCH

WEB_PORT, PLAIN_PORT = 8080, 8099
LOADS = {"short": "1", "long": "1000000"}  # calls on each connection
# What a running Debian writes by itself; nothing in it may have our name.
OTHERS = re.compile(r"/(run|tmp|var/tmp|var/backups|var/log|var/cache|var/lib/(systemd|dpkg|apt|private|postgresql))(/.*)?|/etc/(passwd|group|g?shadow|subuid|subgid)-|/etc/\.pwd\.lock")


class Packages:
    def __init__(self, units, folders):
        """folders: the packages as they are first, and in a higher version."""
        self.units = units
        self.folders = folders
        self.names = {}  # host -> names of what is installed there
        self.before = {}  # host -> what it was without

    def of(self, folder, names):
        return [glob.glob(os.path.join(folder, f"{name}_*_{ARCH}.deb"))[0] for name in names]

    @staticmethod
    def state(host):
        """What may not differ between a host without our packages and one that had them."""
        return {"users": host.run(["getent", "passwd"])[1] + host.run(["getent", "group"])[1],
                "listening sockets": sorted(host.run(["ss", "-Hlntu"])[1].splitlines()),
                "units": host.run(["systemctl", "list-units", "--all", "--plain", "--no-legend", "mesh*"])[1]
                         + host.run(["systemctl", "list-unit-files", "--no-legend", "mesh*"], check=False)[1],
                "processes": host.run(["pgrep", "-a", "mesh"], check=False)[1],
                "kernel programs": host.run(["find", "/sys/fs/bpf", "-mindepth", "1"], check=False)[1]}

    def install(self, names):
        self.names = names
        for host, wanted in names.items():
            before = self.state(host)
            self.before[host] = host.files(), before
            host.install(self.of(self.folders[0], wanted))
            after = self.state(host)
            for what in ("listening sockets", "processes", "kernel programs"):
                expect(after[what] == before[what], f"installing changes the {what}: {after[what]}")
            enabled = host.run(["find", "/etc/systemd/system", "-name", "mesh*"])[1]
            expect(not enabled, f"installing enables {enabled}")
            host.write("/etc/meshd/meshd.yaml", f"bind: {host.host.address}\n")
        for program in (*next(iter(names.values())), "meshd-steer"):
            page = f"{program}.1" if program == "meshctl" else f"{program}.8"
            expect(glob.glob(next(iter(names)).path(f"/usr/share/man/man?/{page}.gz")), f"there is no man page {page}")
        for page in ("docs/reference/cli.md", "examples/README.md"):
            expect(glob.glob(next(iter(names)).path(f"/usr/share/doc/meshd/{page}")), f"{page} is not installed")
        return "; ".join(f"{', '.join(wanted)} on {host.name}" for host, wanted in names.items()) + "; nothing runs, listens or is enabled"

    def upgrade(self, units):
        """One host after the other, while a service of the first is called from the last."""
        return "; ".join(self.under_load(units, self.upgrade_host))

    def restarts(self, units, rounds):
        def restart(host, unit):
            for _ in range(rounds):
                before = host.unit(unit)["MainPID"]
                host.run(["systemctl", "reset-failed", unit])  # so many starts in so little time are allowed
                host.run(["systemctl", "restart", unit], timeout=60)
                expect(self.units.wait_for_unit(host, unit)["MainPID"] != before, f"{unit} was not restarted")
            return f"{host.name} restarted {rounds} times"
        return "; ".join(self.under_load(units, restart))

    def under_load(self, units, act):
        """Nobody who calls a service of the first host from the last one may notice; one caller has a connection for each call,
        the others keep theirs all the time."""
        called, caller = list(units)[0], list(units)[-1]
        page = called.host.path("page")
        os.makedirs(page, exist_ok=True)
        with open(os.path.join(page, "index.html"), "w") as out:
            out.write("web\n")
        web = called.host.start([sys.executable, "-m", "http.server", "--protocol", "HTTP/1.1", "--directory", page, str(WEB_PORT)], "web")
        called.write("/etc/meshd/conf.d/web.yaml", f"services:\n  - {{name: web, port: {WEB_PORT}}}\n")
        called.run(["systemctl", "reload", units[called]])
        url = f"http://web.mesh:{WEB_PORT}/"
        wait_until("web answers", lambda: caller.host.run(["curl", "-sS", "-m", "5", url], check=False)[1] == "web\n", 10, 0.1)
        loads = {name: Load(caller.host, f"load-{name}", ("http", url, "--rate", "50", "--per-connection", count)) for name, count in LOADS.items()}
        told = [act(host, unit) for host, unit in units.items()]
        time.sleep(1)  # of load after it all
        for name, load in loads.items():
            result = load.stop()
            expect(result["failed"] == 0 and result["requests"] > 100,
                   f"{result['failed']} of {result['requests']} calls on {name} connections: {failures_text(result)}")
            told.append(f"0 of {result['requests']} calls on {name} connections failed, longest pause {result['gap_seconds']:.2f} s")
        web.stop(web.stop_signal)
        os.remove(called.path("/etc/meshd/conf.d/web.yaml"))
        called.run(["systemctl", "reload", units[called]])
        return told

    def upgrade_host(self, host, unit):
        before = host.unit(unit)["MainPID"]
        host.install(self.of(self.folders[1], self.names[host]))
        after = self.units.wait_for_unit(host, unit)
        program = host.run(["readlink", f"/proc/{after['MainPID']}/exe"])[1].strip()
        expect(after["MainPID"] != before and "deleted" not in program, f"{unit} still runs the old program: {program}")
        version = host.run(["dpkg-query", "-W", "-f", "${Version}", "meshd"])[1]
        return f"{host.name} to {version}"

    @staticmethod
    def unsteered(host):
        """127.0.0.0/8 is all the host's own: a program that listens on every address has mesh addresses, too, unless they are steered."""
        web = host.host.start([sys.executable, "-m", "http.server", str(PLAIN_PORT)], "plain")
        try:
            wait_until("a plain program listens", lambda: host.host.run(["curl", "-sS", f"http://127.0.0.1:{PLAIN_PORT}/"], check=False)[0] == 0, 5, 0.05)
            return host.host.run(["curl", "-sS", "-m", "2", f"http://127.128.0.99:{PLAIN_PORT}/"], check=False)[0] == 0
        finally:
            web.stop(web.stop_signal)

    def purge(self):
        steered = next(iter(self.names))
        expect(not self.unsteered(steered), f"{steered.name} did not steer mesh addresses before")
        counts = []
        for host, names in self.names.items():
            host.run(["apt-get", "purge", "-y", *names], timeout=120)
            files, state = self.before[host]
            now = self.state(host)
            for what, before in state.items():
                expect(now[what] == before, f"{what} of {host.name} before: {before}, now: {now[what]}")
            left = sorted(path for path in host.files() - files if "mesh" in path or not OTHERS.fullmatch(path))
            expect(not left, f"left on {host.name}: {left}")
            gone = sorted(files - host.files())
            expect(not [path for path in gone if not OTHERS.fullmatch(path)], f"gone from {host.name}: {gone}")
            counts.append(f"{host.name} has its {len(files)} files")
        expect(self.unsteered(steered), f"{steered.name} still steers mesh addresses")
        return "; ".join(counts) + "; users, units, listening sockets and the kernel are as before"
