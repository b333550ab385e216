"""Uses apt with a signed repository, as docs/install.md describes. A part of scripts/nspawn."""

import glob
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

from harness import expect, run, wait_until
from long_streams import SERVICES, Streams
from nspawn_fleet import ARCH, run_part

ROOT = Path(__file__).resolve().parents[2]
PORT = 8800
APT = ["env", "DEBIAN_FRONTEND=noninteractive", "apt-get", "--yes"]


def version_of(package):
    return run(["dpkg-deb", "--field", package, "Version"])[1].strip()


def installed_version(host):
    return host.run(["dpkg-query", "--show", "--showformat=${Version}", "meshd"], check=False)[1]


def publish(fleet):
    work = Path(fleet.server.host.path("publisher"))
    release = shutil.copytree(f"{fleet.options.packages}/1", work / "release")
    fleet.repository, keyring = work / "repository", work / "gnupg"
    keyring.mkdir(mode=0o700)

    def with_keyring(*command):
        done = subprocess.run(command, env={**os.environ, "GNUPGHOME": str(keyring)}, text=True, timeout=300,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        expect(done.returncode == 0, f"{command} ended with {done.returncode}: {done.stdout}")
    try:
        with_keyring("gpg", "--batch", "--passphrase=", "--quick-generate-key", "publisher", "rsa2048")
        with_keyring(ROOT / "packaging/sign", "publisher", release)
        with_keyring(ROOT / "packaging/repository", "publisher", release, fleet.repository)
    finally:
        with_keyring("gpgconf", "--kill", "gpg-agent")
    host = fleet.server.host
    host.start([sys.executable, "-m", "http.server", "--directory", str(fleet.repository), str(PORT)], "web")
    fleet.url = f"http://{host.address}:{PORT}"
    wait_until("the web server responds", lambda: host.run(["curl", "-fsS", fleet.url], check=False)[0] == 0)
    fleet.version = version_of(fleet.packages(fleet.server)[0])


def add_repository(fleet, host):
    """It replaces Debian's sources, which the hosts cannot reach."""
    key_file = "/etc/apt/keyrings/meshd.asc"
    blocks = re.findall(r"^```\w+\n(.*?)^```", (ROOT / "docs/install.md").read_text(), re.M | re.S)
    [source] = [block for block in blocks if key_file in block]
    host.write("/etc/apt/sources.list", "")
    host.write("/etc/apt/sources.list.d/meshd.sources",
               source.replace("https://packages.example.com/meshd", fleet.url))
    host.write(key_file, (fleet.repository / "meshd-key.asc").read_text())
    host.run([*APT, "--error-on=any", "update"])


def join(fleet, host):
    host.run(["meshctl", "join", "--token-file", "-"], stdin=fleet.join_token(), timeout=90)
    fleet.wait_until_serving(host)


def mesh_of_the_last_release(fleet):
    server, agent = fleet.hosts[:2]
    agent.write("/etc/meshd/conf.d/streams.yaml", SERVICES)
    for host, names in (server, ["meshctl", "meshd", "meshd-server"]), (agent, ["meshctl", "meshd"]):
        fleet.boot(host)
        host.install([glob.glob(f"{fleet.options.previous}/{name}_*_{ARCH}.deb")[0] for name in names])
    server.run(["meshctl", "cluster", "init", "--default", "allow"], timeout=90)
    fleet.wait_until_serving(server)
    join(fleet, agent)
    server.run(["meshctl", "kv", "put", "written/before", "the upgrade"])
    expect(installed_version(server) != fleet.version, f"the hosts already have {fleet.version}")
    return installed_version(server)


def apt_upgrades_it_under_traffic(fleet):
    def upgrade(host):
        add_repository(fleet, host)
        host.run([*APT, "upgrade"], timeout=120)
        fleet.wait_until_serving(host)
        expect(installed_version(host) == fleet.version, f"{host.name} has {installed_version(host)}")
        pid = host.unit(fleet.unit_of(host))["MainPID"]
        program = host.run(["readlink", f"/proc/{pid}/exe"])[1]
        expect("deleted" not in program, f"{host.name} still runs the old program: {program}")
    server, agent = fleet.hosts[:2]
    result = Streams(server.host, agent.host).survive([lambda: upgrade(server), lambda: upgrade(agent)])
    value = agent.run(["meshctl", "kv", "get", "written/before"])[1].strip()
    expect(value == "the upgrade", f"the stored value is now {value!r}")
    return result


def apt_rejects_an_altered_package(fleet):
    host = fleet.hosts[2]
    fleet.boot(host)
    add_repository(fleet, host)
    [package] = fleet.repository.glob(f"apt/pool/meshd_*_{ARCH}.deb")
    intact = package.read_bytes()
    altered = bytearray(intact)
    altered[len(altered) // 2] ^= 1
    package.write_bytes(altered)
    status, output, errors = host.run([*APT, "install", "meshd"], check=False, timeout=120)
    package.write_bytes(intact)
    expect(status != 0 and "Hash Sum mismatch" in output + errors, f"apt ended with {status}: {errors}")
    expect(not installed_version(host), "meshd is installed")


def apt_installs_a_new_host(fleet):
    host = fleet.hosts[2]
    host.run([*APT, "install", "meshd"], timeout=120)
    expect(installed_version(host) == fleet.version, f"{host.name} has {installed_version(host)}")
    join(fleet, host)
    return fleet.version


run_part("repo", [None] * 3, [publish, mesh_of_the_last_release, apt_upgrades_it_under_traffic,
                              apt_rejects_an_altered_package, apt_installs_a_new_host])
