"""Installs the rpm and tar packages under systemd. A part of scripts/nspawn."""

import glob
import platform
import shutil

from harness import expect
from nspawn_fleet import ARCH, SERVER, STEER, run_part


def copy_to(fleet, host, pattern):
    found = glob.glob(f"{fleet.options.packages}/{pattern}")
    expect(found, f"there is no package {pattern}")
    return [shutil.copy(path, host.path("/srv")).removeprefix(host.root) for path in found]


def install_revision(fleet, revision):
    # Debian's rpm database does not know glibc or systemd.
    packages = copy_to(fleet, fleet.server, f"{revision}/*.{platform.machine()}.rpm")
    errors = fleet.server.run(["rpm", "--upgrade", "--nodeps", *packages], timeout=120)[2]
    expect("failed" not in errors.lower(), errors)


def rpm_creates_a_cluster(fleet):
    fleet.boot(fleet.server)
    install_revision(fleet, 1)
    fleet.server.run(["meshctl", "cluster", "init", "--default", "allow"], timeout=90)
    fleet.wait_until_serving(fleet.server)


def tar_joins(fleet):
    host = fleet.agents[0]
    fleet.boot(host)
    host.run(["tar", "-C", "/", "--strip-components=1", "--no-overwrite-dir", "-xf",
              *copy_to(fleet, host, f"1/*-{ARCH}.tar.gz")], timeout=60)
    host.run(["sh", "-c", "systemd-sysusers && systemctl daemon-reload"])
    host.run(["meshctl", "join", "--token-file", "-"], stdin=fleet.join_token(), timeout=90)
    fleet.wait_until_serving(host)


def rpm_upgrade_is_graceful(fleet):
    before = fleet.server.unit(SERVER)
    install_revision(fleet, 2)
    after = fleet.server.unit(SERVER)
    expect(after["MainPID"] != before["MainPID"], "the old process still serves")
    expect(after["InvocationID"] == before["InvocationID"], "the unit was restarted")
    fleet.wait_until_serving(fleet.server)


def rpm_removal_keeps_the_data(fleet):
    host = fleet.server
    host.run(["rpm", "--erase", "meshd-server", "meshd", "meshctl"], timeout=120)
    expect(all(host.unit(unit)["MainPID"] == "0" for unit in (SERVER, STEER)), "a daemon still runs")
    host.run(["test", "-f", "/var/lib/meshd/server.json", "-a", "!", "-e", "/usr/lib/meshd"])


run_part("formats", ["rpm", None],
         [rpm_creates_a_cluster, tar_joins, rpm_upgrade_is_graceful, rpm_removal_keeps_the_data])
