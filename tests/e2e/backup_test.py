#!/usr/bin/env python3
"""All servers are destroyed under load and restored from one file on new addresses.

usage: backup_test.py BUILD [AGENT_BUILD]

AGENT_BUILD runs the agents on another release. Needs root.
"""

import json
import os
import shutil
import sys
import time
from pathlib import Path

from harness import expect, run, wait_until
from hosts import Load, failures_text
from mesh import MeshHost, Programs, Servers, run_steps

IDENTITY_FILES = ("server.json", "ca.key", "node.json", "node.key", "node.crt", "roots.pem", "gossip.key")


def wipe(host):
    host.kill()
    shutil.rmtree(host.host.path("data"))
    os.mkdir(host.host.path("data"), 0o750)


def join(host, server, role):
    host.join(server.ctl("token", "join", *(["--server"] if role == "server" else [])).strip())
    host.start_daemon(role)


def nodes(host):
    status, _, body = host.http.call("GET", "/v1/catalog/nodes?stale")
    return {node["Node"] for node in json.loads(body)} if status == 200 else set()


class Backup(Servers):
    def __init__(self, network, programs):
        self.network = network
        self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.old, self.new = self.hosts[:3], self.hosts[3:6]
        self.spare, self.late, self.agent, self.web = self.hosts[6:]
        if len(sys.argv) > 2:
            self.agent.programs = self.web.programs = Programs(sys.argv[2])
        self.folder = Path(network.folder)
        self.file = self.folder / "mesh.backup"
        self.passphrase = self.folder / "passphrase"
        self.passphrase.write_text("correct horse battery\n")

    def steps(self):
        return [self.start_a_cluster_under_load, self.save_a_backup, self.mistakes_change_nothing,
                self.a_failed_save_keeps_the_previous_backup, self.a_new_cluster_is_isolated,
                self.restore_on_a_new_address, self.more_hosts_join, self.agents_ignore_the_old_servers,
                self.restore_again_after_key_rotation, self.recover_from_a_snapshot_on_a_new_address,
                self.traffic_never_stopped]

    def backup(self, host, verb, *flags, file=None, passphrase=None, error=None):
        command = [host.programs.meshctl, "backup", verb, str(file or self.file), "--json", *flags,
                   "--passphrase-file", str(passphrase or self.passphrase)]
        command += {"save": host.place, "inspect": [], "restore": [*host.place, "--yes", "--no-start"]}[verb]
        status, out, err = host.host.run(command, timeout=120, check=error is None)
        if error is None:
            return json.loads(out)
        expect(status != 0 and error in out + err, f"expected '{error}', got {status}: {out}{err}")

    def start_restored(self, server):
        """Both agents must receive the new catalog and be able to write to it."""
        started = time.monotonic()
        server.start_daemon("server")
        marker = f"after-{server.name}"
        for agent in (self.agent, self.web):
            agent.http.put("/v1/agent/service/register", {"Name": marker, "Port": 9})

        def reconnected(host):
            status, _, body = host.http.call("GET", f"/v1/health/service/{marker}?stale&passing")
            return status == 200 and len(json.loads(body)) == 2
        wait_until("agents reconnect", lambda: all(map(reconnected, (server, self.agent, self.web))), 60, 0.2)
        expect(server.ctl("kv", "get", "key").strip() == "saved-value", "the key was not restored")
        return f"agents are back after {time.monotonic() - started:.1f} s"

    def start_a_cluster_under_load(self):
        first = self.old[0]
        self.cluster_info = first.be_first()
        for server in self.old[1:]:
            join(server, first, "server")
        Path(self.web.host.path("index.html")).write_text("hello")
        self.web.host.start([sys.executable, "-m", "http.server", "-b", "127.0.0.1", "8080",
                             "-d", self.web.host.folder], "web")
        self.web.add_service_file("web", "services: [{name: web, port: 8080}]\n")
        self.web.enter(first)
        self.agent.enter(first)
        self.voters(3, first)
        first.ctl("intentions", "allow", f"node/{self.agent.name}", "web")
        first.ctl("kv", "put", "key", "saved-value")
        url = "http://web.mesh:8080/"
        wait_until("web responds", lambda: self.agent.curl(url, check=False)[0] == 0, 30, 0.2)
        self.load = Load(self.agent.host, "load", ["http", url, "--threads", "1", "--rate", "20",
                                                   "--per-connection", "1"])

    def save_a_backup(self):
        report = self.backup(self.old[1], "save")
        expect((report["Servers"], report["Agents"]) == (3, 2), report)
        expect(self.backup(self.spare, "inspect") == report, "inspect disagrees with save")
        expect(self.file.stat().st_mode & 0o777 == 0o600, "the backup is readable by other users")
        expect(b"saved-value" not in self.file.read_bytes(), "the backup is not encrypted")
        self.old[0].ctl("kv", "put", "key", "later-value")
        join(self.late, self.old[0], "agent")
        wait_until("agents are ahead of the backup",
                   lambda: self.late.name in nodes(self.agent) & nodes(self.web), 30, 0.1)

    def mistakes_change_nothing(self):
        other = self.folder / "other"
        other.write_text("a different passphrase")
        self.backup(self.spare, "restore", passphrase=other, error="passphrase is wrong")
        other.write_bytes(self.file.read_bytes()[:-1])
        self.backup(self.spare, "restore", file=other, error="truncated or corrupt")
        self.backup(self.spare, "restore", error="still accepts connections")
        self.backup(self.spare, "restore", "--force", "--node", self.web.name, error="another host")
        self.backup(self.late, "restore", error="meshctl leave")
        self.backup(self.late, "save", error="on a server")
        self.backup(self.old[0], "save", file=self.passphrase, error="is the passphrase file")
        expect(not os.listdir(self.spare.host.path("data")), "a rejected restore left files behind")

    def a_failed_save_keeps_the_previous_backup(self):
        """The disk has room for one backup, but not for two."""
        server, disk, previous = self.old[0], self.folder / "disk", self.file.read_bytes()
        disk.mkdir()
        run(["mount", "-t", "tmpfs", "-o", f"size={len(previous)}", "tmpfs", str(disk)])
        try:
            file = Path(shutil.copy(self.file, disk))
            self.backup(server, "save", file=file, error="No space left")
            expect(file.read_bytes() == previous, "the failed save changed the backup")
            expect(os.listdir(disk) == [file.name], f"files were left behind: {os.listdir(disk)}")
            run(["mount", "-o", "remount,size=16m", str(disk)])
            saved = self.backup(server, "save", file=file)
            expect(self.backup(server, "inspect", file=file) == saved, "the backup was not replaced")
        finally:
            run(["umount", str(disk)])

    def a_new_cluster_is_isolated(self):
        copy = self.spare
        copy.host.run(["ip", "neigh", "flush", "all"])
        report = self.backup(copy, "restore", "--as-new-cluster")
        expect(report["ClusterID"] != self.cluster_info["ClusterID"], "the cluster ID was reused")
        marker = copy.host.path("data", "consul-rules")
        expect(os.path.exists(marker), "the restored server counts as upgraded from 0.1.0")
        copy.start_daemon("server")
        wait_until("the copy has only itself", lambda: nodes(copy) == {copy.name}, 30, 0.1)
        expect(len(copy.http.json("/v1/connect/intentions")) == 1, "the intention was not copied")
        for source, expected in ((report, 200), (self.cluster_info, 403)):
            headers = {"X-Consul-Token": source["ManagementToken"]}
            status = copy.http.call("GET", "/v1/kv/key", headers=headers)[0]
            expect(status == expected, f"a management token got {status}, not {expected}")
        join(self.new[2], copy, "agent")
        wait_until("a host joins the copy", lambda: self.new[2].name in nodes(copy), 30, 0.1)
        # Any packet sent to a host leaves a neighbour entry. The previous step contacted the old servers.
        neighbours = copy.host.run(["ip", "-4", "neigh"])[1].split()
        expect(self.new[2].host.address in neighbours, neighbours)
        expect(not {self.agent.host.address, self.web.host.address} & set(neighbours), neighbours)
        wipe(copy)
        wipe(self.new[2])

    def restore_on_a_new_address(self):
        for server in self.old:
            server.kill()
            self.network.partition(server.host, True)
        self.backup(self.new[0], "restore")
        return self.start_restored(self.new[0])

    def more_hosts_join(self):
        for server in self.new[1:]:
            join(server, self.new[0], "server")
        self.voters(3, self.new[0])
        wait_until("the host that joined after the backup logs the remedy",
                   lambda: "meshctl leave --force" in self.late.daemon.log_text(), 60, 0.2)
        expect("is not a member" in self.late.ctl("doctor", *self.late.place, check=False), "doctor omits it")
        expect("reject this host" in self.late.ctl("problems", check=False), "its own problems omit it")
        wait_until("the servers name it",
                   lambda: f"reject {self.late.name}" in self.new[0].ctl("problems", check=False), 60, 0.5)
        self.late.kill()
        self.late.ctl("leave", "--force", "--no-start", *self.late.place)
        join(self.late, self.new[1], "agent")
        wait_until("it has joined again", lambda: self.late.name in nodes(self.agent), 30, 0.1)

    def agents_ignore_the_old_servers(self):
        for server in self.old:
            self.network.partition(server.host, False)
            server.start_daemon("server")

        def sees_late_host(server):
            # The host has rejoined, so its name is also listed with its former, failed identity.
            members = server.http.json("/v1/agent/members")
            return any(member["Name"] == self.late.name and member["Status"] == 1 for member in members)

        wait_until("the old servers gossip again", lambda: all(map(sees_late_host, self.old)), 30, 0.2)
        self.late.kill()
        self.late.start_daemon("agent")
        wait_until("the agent has heard of them", lambda: self.old[0].name in self.late.members(), 30, 0.1)
        self.new[0].http.put("/v1/catalog/register", {"Node": "external", "Address": "10.77.0.200"})
        wait_until("it follows the new servers", lambda: "external" in nodes(self.late), 30, 0.1)
        expect(set(self.roles(self.late)) == {server.name for server in self.new}, self.roles(self.late))
        for server in self.old:
            wipe(server)

    def restore_again_after_key_rotation(self):
        self.new[0].ctl("keyring", "rotate", timeout=120)
        for host in (*self.new, self.late):
            wipe(host)
        key_file = self.spare.host.path("copied.key")
        with open(self.web.host.path("data", "gossip.key")) as original:
            with open(key_file, "w", encoding="utf-8-sig", newline="\r\n") as copy:
                copy.write(original.read())
        self.backup(self.spare, "restore", "--force", "--gossip-key-file", key_file)
        return self.start_restored(self.spare)

    def recover_from_a_snapshot_on_a_new_address(self):
        snapshot = str(self.folder / "mesh.snapshot")
        self.spare.ctl("snapshot", "save", snapshot)
        for name in IDENTITY_FILES:
            shutil.copy(self.spare.host.path("data", name), self.late.host.path("data"))
        wipe(self.spare)
        self.late.ctl("cluster", "recover", "--snapshot", snapshot, "--yes", "--no-start", *self.late.place)
        # Without this, an agent's probe of the host that had this address could connect the pools by chance.
        self.late.host.run(["ip", "addr", "add", "10.77.0.99/24", "dev", "eth0"])
        config = Path(self.late.config)
        config.write_text(config.read_text().replace(self.late.host.address, "10.77.0.99"))
        return self.start_restored(self.late)

    def traffic_never_stopped(self):
        result = self.load.stop()
        expect(result["failed"] == 0, f"{result['failed']} requests failed: {failures_text(result)}")
        return f"{result['requests']} requests, none failed"


if __name__ == "__main__":
    run_steps("bak", 10, Backup)
