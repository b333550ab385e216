#!/usr/bin/env python3
"""Runs the README's transcript as printed, on two hosts with a real PostgreSQL.

The hosts have no systemd, so the test starts the daemons where `cluster init` and `join` would start their
units. nspawn_quickstart_test.py runs those commands with the packages.

    readme_test.py BUILD-FOLDER
"""

import os
import pathlib

from control_groups import Slice, cgroup_root
from harness import expect, wait_until
from mesh import MeshHost, run_steps
from programs import PostgreSQL, find
from transcript import ROOT, read_commands

# `ip netns exec` gives a program a new /sys, without control groups.
WITH_GROUPS = ["sh", "-c", 'mount -t cgroup2 cgroup2 /sys/fs/cgroup && exec "$@"', "sh"]
# The machine's /run would show its systemd, if it has one.
WITH_EMPTY_RUN = ["sh", "-c", 'mount -t tmpfs none /run && exec "$@"', "sh"]


class Readme:
    def __init__(self, network, programs, units):
        self.a, self.b = self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.units = units
        self.path = ":".join([os.path.dirname(programs.meshctl),
                              os.path.dirname(find("initdb", "/usr/lib/postgresql/*/bin")), "/usr/bin:/bin"])
        self.commands = read_commands(ROOT / "README.md")
        self.last_output = ""

    def steps(self):
        return [self.two_hosts, self.the_unit_is_completed, self.transcript]

    def two_hosts(self):
        for member in self.hosts:
            member.host.give_own_etc()
            etc = pathlib.Path(member.host.own_etc)
            (etc / "meshd").symlink_to(member.host.path("etc"))
            (etc / "resolv.conf").write_text("nameserver 127.0.0.1\n")
        database = PostgreSQL(self.b)
        unit = self.units.group("postgresql@15-main.service")
        # Debian's PostgreSQL listens only on localhost.
        server = self.b.host.start([*database.command(), "-c", "listen_addresses=127.0.0.1"], "postgres",
                                   user=database.user, stop_signal=database.stop_signal)
        wait_until("PostgreSQL", lambda: self.execute(self.b, "pg_isready -h 127.0.0.1")[0] == 0, 30)
        pathlib.Path(unit.folder, "cgroup.procs").write_text(str(server.pid))

    def the_unit_is_completed(self):
        for words in ("adopt", "capture on"):
            offered = self.execute(self.b, f"meshctl __complete {words} postgresql@15-m")[1].split()
            expect(offered == ["postgresql@15-main.service"], f"'{words}' offers {offered}")

    def execute(self, member, text):
        pasted = self.last_output if "# paste" in text else ""
        status, output, _ = member.host.run(
            [*WITH_GROUPS, *WITH_EMPTY_RUN, "env", f"PATH={self.path}", f"MESHD_HTTP_ADDR={member.socket}",
             "bash", "-c", f'exec 2>&1 <<<"$1"; {text}', "bash", pasted], check=False)
        return status, output

    @staticmethod
    def start_units(member, verb):
        member.start_steer()
        member.start_daemon(verb, through=WITH_GROUPS)
        member.ctl("wait")

    def transcript(self):
        hosts = {member.name: member for member in self.hosts}
        expect({command.host for command in self.commands} == set(hosts), "the page does not use both hosts")
        for command in self.commands:
            member = hosts[command.host]
            self.last_output = command.check(lambda text: self.execute(member, text))
            if command.text.startswith("meshctl cluster init"):
                self.start_units(member, "server")
            elif command.text.startswith("meshctl join"):
                self.start_units(member, "agent")
            elif command.text.startswith("meshctl adopt"):
                # Otherwise the first call could fail for lack of an instance, and not by policy.
                wait_until("db is healthy", lambda: self.a.dig("db.service.mesh", server="127.128.0.53"), 30)
        wait_until("the denial in db's log", lambda: "DENIED_BY_DEFAULT" in self.b.daemon.log_text(), 10)
        return f"{len(self.commands)} commands"


with Slice(cgroup_root(), "readme") as slice_of_units:
    run_steps("host", 2, lambda network, programs: Readme(network, programs, slice_of_units))
