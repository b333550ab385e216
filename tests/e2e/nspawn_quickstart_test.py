"""Runs the two-host quickstart as printed, with the packages under systemd. A part of scripts/nspawn."""

import shutil

from harness import expect
from nspawn_fleet import run_part
from transcript import QUICKSTART, read_commands


def boot(fleet):
    for host in fleet.hosts:
        for package in fleet.packages(host):
            shutil.copy(package, host.path("/srv"))
        fleet.boot(host)
    fleet.agents[0].run(["systemctl", "start", "nginx"])


def two_hosts(fleet):
    hosts = {host.name: host for host in fleet.hosts}
    commands = [command for command in read_commands(QUICKSTART) if command.host]
    expect({command.host for command in commands} == set(hosts), "the page does not use both hosts")
    previous_output = ""
    for command in commands:
        def execute(text):
            pasted = previous_output if "# paste" in text else ""
            status, output, errors = hosts[command.host].run(["env", "--chdir=/srv", "bash", "-c", text],
                                                             check=False, timeout=120, stdin=pasted)
            return status, output + (errors if status else "")
        previous_output = command.check(execute)
    return f"{len(commands)} commands"


run_part("host", [None, "legacy"], [boot, two_hosts])
