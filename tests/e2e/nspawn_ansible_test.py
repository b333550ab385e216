"""The Ansible role, over SSH, on three servers and two agents. A part of scripts/nspawn."""

import json
import os
import pathlib
import re

from harness import DEBIAN_PYTHON, expect, run, wait_until
from nspawn_fleet import SERVER, run_part

PLAYBOOKS = pathlib.Path(__file__).parents[2] / "packaging/ansible"


def play(fleet, playbook, fails_with=None, **variables):
    """Returns the number of changed tasks on each host."""
    folder = fleet.network.folder
    status, out, err = fleet.server.host.run(
        ["env", "LC_ALL=C.UTF-8", f"ANSIBLE_HOME={folder}/ansible", "ANSIBLE_PIPELINING=1",
         f"ANSIBLE_SSH_CONTROL_PATH_DIR={folder}", "ansible-playbook", "-i", f"{folder}/inventory.json",
         "-e", json.dumps(variables), str(PLAYBOOKS / playbook)], timeout=900, check=False)
    expect(status != 0 and fails_with in out if fails_with else status == 0,
           f"exit status {status}: {out[-5000:]}{err}")
    return [int(count) for count in re.findall(r": ok=\d+ +changed=(\d+)", out)]


def packages(fleet, revision):
    return os.path.abspath(f"{fleet.options.packages}/{revision}")


def expect_revisions(fleet, *wanted):
    found = tuple(host.run(["dpkg-query", "-W", "-f", "${Version}", "meshd"])[1].split("-")[-1]
                  for host in fleet.hosts)
    expect(found == wanted, f"the hosts have package revisions {found}, not {wanted}")
    return f"revisions {', '.join(found)}"


def setup(fleet):
    folder = pathlib.Path(fleet.network.folder)
    run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", f"{folder}/key"])
    for host in fleet.hosts:
        host.write("/root/.ssh/authorized_keys", (folder / "key.pub").read_text())
        host.write("/etc/apt/sources.list", "")
        fleet.boot(host)

    def group(hosts):
        return {"hosts": {host.name: {"ansible_host": host.host.address} for host in hosts}}

    variables = {"ansible_user": "root", "ansible_ssh_private_key_file": f"{folder}/key",
                 "ansible_python_interpreter": DEBIAN_PYTHON,
                 "ansible_ssh_common_args": "-F none -o IdentitiesOnly=yes "
                                            "-o StrictHostKeyChecking=accept-new "
                                            f"-o UserKnownHostsFile={folder}/known_hosts",
                 "meshd_package_dir": packages(fleet, 1), "meshd_soak_seconds": 1}
    groups = {"meshd_servers": group(fleet.hosts[:3]), "meshd_agents": group(fleet.hosts[3:])}
    (folder / "inventory.json").write_text(json.dumps({"all": {"vars": variables, "children": groups}}))
    return f"{len(fleet.hosts)} hosts with SSH and without meshd"


def first_run(fleet):
    play(fleet, "site.yml", fails_with="Set meshd_bootstrap=true")
    play(fleet, "site.yml", meshd_bootstrap=True)
    cluster = json.loads(fleet.server.run(["meshctl", "cluster", "status", "--json"])[1])
    expect(len(cluster["Voters"]) == 3, cluster)
    for host in fleet.hosts:
        host.run(["getent", "hosts", f"{fleet.server.name}.node.mesh"])
    secret = fleet.server.run(["sh", "-c", "find ~root -name meshd-bootstrap.json -perm 600 | xargs cat"])[1]
    expect("ManagementToken" in secret, "the management token was not saved with mode 0600")
    return "three voters; every host resolves mesh names"


def second_run(fleet):
    def pids():
        return [host.run(["pgrep", "meshd"])[1] for host in fleet.hosts]

    before = pids()
    changed = play(fleet, "site.yml", meshd_bootstrap=True)
    expect(changed == [0] * 5 and pids() == before, f"changed tasks: {changed}")
    return "changes nothing and restarts nothing"


def configuration_change(fleet):
    play(fleet, "site.yml", fails_with="servces", meshd_config={"servces": []})
    play(fleet, "site.yml", meshd_config={"meta": {"rack": "r7"}})
    nodes = ["curl", "-sS", "http://127.0.0.1:8500/v1/catalog/nodes?node-meta=rack:r7"]
    wait_until("the new metadata", lambda: len(json.loads(fleet.server.run(nodes)[1])) == 5, 30, 0.2)
    return "a typo is rejected; a valid change is reloaded on every host"


def allowed_services_change(fleet):
    def lists():
        rows = json.loads(fleet.server.run(["meshctl", "cluster", "allowed-services", "--json"])[1])
        return [row["Services"] for row in rows]

    config = {"meta": {"rack": "r7"}}
    play(fleet, "site.yml", meshd_config=config, meshd_allowed_services=["web"])
    play(fleet, "site.yml", meshd_config=config)
    expect(lists() == [["web"]] * 5, lists())
    play(fleet, "site.yml", meshd_config=config, meshd_allowed_services=["*"])
    expect(lists() == [["*"]] * 5, lists())
    return "a changed list is applied in place, and an empty one widens nothing"


def upgrade_stops_for_a_dead_server(fleet):
    fleet.hosts[2].run(["systemctl", "stop", SERVER], timeout=90)
    status = ["meshctl", "cluster", "status"]
    wait_until("failure detection", lambda: "no contact" in fleet.server.run(status, check=False)[1], 30, 0.5)
    play(fleet, "upgrade.yml", fails_with="healthy voter (1 retries left)",
         meshd_package_dir=packages(fleet, 2), meshd_health_retries=1)
    fleet.hosts[2].run(["systemctl", "start", SERVER], timeout=90)
    return expect_revisions(fleet, "1", "1", "1", "1", "1")


def upgrade_stops_for_a_broken_package(fleet):
    broken = pathlib.Path(fleet.network.folder) / "broken"
    broken.mkdir()
    for package in fleet.packages(fleet.server):
        name, version, _ = os.path.basename(package).split("_")
        run(["dpkg-deb", "--raw-extract", package, str(broken / name)], timeout=60)
        control = broken / name / "DEBIAN/control"
        control.write_text(control.read_text().replace(version, f"{version}broken"))
        if name == "meshd-server":
            (broken / name / "usr/sbin/meshd-server").write_text("#!/bin/sh\nexit 1\n")
        run(["dpkg-deb", "-Znone", "--build", str(broken / name), str(broken)], timeout=60)
    play(fleet, "upgrade.yml", fails_with="NO MORE HOSTS LEFT", meshd_package_dir=str(broken))
    return expect_revisions(fleet, "1broken", "1", "1", "1", "1")


def upgrade_stops_for_a_failed_check(fleet):
    play(fleet, "upgrade.yml", fails_with="NO MORE HOSTS LEFT", meshd_package_dir=packages(fleet, 2),
         meshd_precheck=False, meshd_health_command="test -x /usr/sbin/meshd-server",
         meshd_health_retries="{{ 30 if meshd_server else 1 }}")
    return expect_revisions(fleet, "2", "2", "2", "2", "1")


def upgrade_resumes(fleet):
    changed = play(fleet, "upgrade.yml", meshd_package_dir=packages(fleet, 2))
    expect(changed == [0, 0, 0, 0, 1], f"changed tasks: {changed}")
    return expect_revisions(fleet, "2", "2", "2", "2", "2")


run_part("ansible", ["managed"] * 5,
         [setup, first_run, second_run, configuration_change, allowed_services_change,
          upgrade_stops_for_a_dead_server, upgrade_stops_for_a_broken_package,
          upgrade_stops_for_a_failed_check, upgrade_resumes])
