"""Unattended joins and the cloud-init example. A part of scripts/nspawn.

cloud-init only validates the file, without a network. The test itself runs the file's commands.
"""

import os
import pathlib
import sys

import yaml

from harness import expect, run, wait_until
from nspawn_fleet import run_part

EXAMPLE = pathlib.Path(__file__).parents[2] / "packaging/cloud-init/user-data.yaml"
REQUEST = "curl -fsS -m 20 -o /dev/null http://files.mesh:8000/"


def schema(fleet):
    validator = fleet.hosts[2]
    for text, valid in ((EXAMPLE.read_text(), True), (EXAMPLE.read_text().replace("path:", "pth:"), False)):
        validator.write("/user-data", text)
        status, out, err = run(["unshare", "--net", "chroot", validator.root, "cloud-init", "schema",
                                "--config-file", "/user-data"], timeout=60, check=False)
        expect((status == 0) == valid, f"exit status {status}: {out}{err}")
    return "cloud-init accepts the example, and rejects a misspelled copy"


def setup(fleet):
    server = fleet.server
    folder = os.path.abspath(f"{fleet.options.packages}/1")
    server.host.start([sys.executable, "-m", "http.server", "--directory", folder, "8000"], "files")
    server.write("/etc/meshd/conf.d/files.yaml", "services: [{name: files, port: 8000}]\n")
    fleet.create_server()
    fleet.boot(fleet.agents[0])
    return "a server that also serves the packages"


def cloud_init_commands(fleet):
    host = fleet.agents[0]
    text = EXAMPLE.read_text()
    for name, value in {"PACKAGE_URL": f"http://{fleet.server.host.address}:8000",
                        "PACKAGE_VERSION": fleet.packages(host)[0].split("_")[-2],
                        "JOIN_TOKEN": fleet.join_token("--services", "web")}.items():
        text = text.replace(name, value)
    config = yaml.safe_load(text)
    for file in config["write_files"]:
        host.run(["sh", "-c", 'mkdir -p "${0%/*}" && cat >"$0" && chmod "$1" "$0"', file["path"],
                  file["permissions"]], stdin=file["content"])
    host.run(["sh", "-c", "\n".join([*config["runcmd"], REQUEST])], timeout=400)
    expect(not os.path.exists(host.proc_path("/run/meshd-join-token")), "the token file was left behind")
    wait_until("service web", lambda: "web" in fleet.server.run(["meshctl", "services", "list"])[1], 30, 0.2)
    return "the host is installed and joined, and reaches files.mesh"


def unattended_joins(fleet):
    host = fleet.agents[0]
    for _ in range(fleet.options.rounds):
        host.run(["meshctl", "leave"], timeout=90)
        host.run(["systemctl", "reset-failed"])
        host.run(["sh", "-c", f"meshctl join --token-file - && meshctl dns enable --yes && {REQUEST}"],
                 stdin=fleet.join_token(), timeout=120)
    return f"{fleet.options.rounds} times: join, dns enable and a mesh request, with no sleep or retry"


run_part("provision", [None, None, "cloud-init"], [schema, setup, cloud_init_commands, unattended_joins])
