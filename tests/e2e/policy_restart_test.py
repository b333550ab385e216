#!/usr/bin/env python3
"""A host that has enforced a deny keeps enforcing it after any restart, without a server or free disk space.

    policy_restart_test.py BUILD-FOLDER [server | BUILD-FOLDER-OF-0.2.0]

With `server`, the host is a server. With a second folder, the test covers graceful replacement from and to
that release instead.
"""

import contextlib
import copy
import os
import signal
import sys
from pathlib import Path

from echo_clients import connects, eventually, rejected
from harness import expect, run
from manager import Adopted, become_subreaper
from mesh import ECHO, MeshHost, Programs, run_steps

HTTP_PORT, TCP_PORT = 8080, 7000
WEB_SERVICES = ["open", "killed", "replaced", "rebooted", "partial", "overflow"]
BLOCK = """add table inet cut
add chain inet cut out {type filter hook output priority 0;}
add rule inet cut out tcp dport 8300 reject
add rule inet cut out tcp sport 8300 drop"""


class PolicyRestart:
    verb, join_options, disk_mib = "agent", [], 8

    def __init__(self, network, programs):
        self.server, self.agent = self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.new = programs
        self.old = Programs(sys.argv[2]) if sys.argv[2:] not in ([], ["server"]) else None
        self.data = Path(self.agent.host.path("data"))
        self.denied = []

    def steps(self):
        if self.old:
            return [self.mesh, self.upgrade_on_a_full_disk, self.rollback_on_a_full_disk, self.clean_up]
        return [self.mesh, self.kill_after_a_deny, self.graceful_restart_on_a_full_disk,
                self.reboot_on_a_full_disk, self.partial_catalog, self.more_than_the_reserve, self.clean_up]

    def install(self, programs):
        link = Path(self.agent.host.path("meshd"))
        link.unlink(missing_ok=True)
        link.symlink_to(programs.meshd)
        self.agent.programs = copy.copy(self.new)
        self.agent.programs.meshd = str(link)

    def fill_disk(self):
        """The daemon may free space meanwhile, by replacing a file or abandoning a write."""
        def fill():
            with open(self.data / "filler", "ab", buffering=0) as filler, contextlib.suppress(OSError):
                for _ in range(self.disk_mib * 256):
                    filler.write(bytes(4096))
            return os.statvfs(self.data).f_bavail == 0
        eventually("a full disk", fill)

    def free_disk(self):
        (self.data / "filler").unlink()

    def status(self, service):
        options = ["--output", "/dev/null", "--write-out", "%{http_code}"]
        return self.server.curl(f"http://{service}.mesh/", *options, check=False)[1]

    def status_at_the_agent(self, service):
        """The caller's own agent may deny a call first, so this one comes from the service's host."""
        options = ["--output", "/dev/null", "--write-out", "%{http_code}"]
        return self.agent.curl(f"http://{service}.mesh/", *options, check=False)[1]

    def write_large_entry(self, name):
        meta = {f"key-{number}": "x" * 500 for number in range(60)}
        self.server.http.put("/v1/config", {"Kind": "service-defaults", "Name": name, "Meta": meta})

    def deny(self, service):
        expect(self.status_at_the_agent(service) == "200", f"{service} was not served before the deny")
        # This uses up the cache's next write, and on a full disk the rest of the journal's last block.
        self.write_large_entry(f"before-{service}")
        self.server.ctl("intentions", "deny", "node/*", service)
        eventually("the deny", lambda: self.status_at_the_agent(service) == "403")
        self.denied.append(service)

    def expect_policy(self):
        eventually("a call", lambda: self.status("open") == self.status_at_the_agent("open") == "200")
        for service in self.denied:
            statuses = self.status(service), self.status_at_the_agent(service)
            expect(statuses == ("403", "403"), f"the denied calls to {service} got {statuses}")

    @contextlib.contextmanager
    def without_servers(self):
        self.agent.host.run(["nft", BLOCK])
        yield
        self.agent.host.run(["nft", "delete table inet cut"])

    def restart(self):
        process = self.agent.daemon.process
        pid = self.agent.ctl_json("restart")["Main"]["PID"]
        self.agent.daemon.process = Adopted(pid, process.stdout)

    def crash(self):
        self.agent.kill()
        self.agent.start_daemon(self.verb)

    def mesh(self):
        run(["mount", "-t", "tmpfs", "-o", f"size={self.disk_mib}m,mode=0750", "data", str(self.data)])
        self.install(self.old or self.new)
        self.server.be_first("allow")
        services = [f"{{name: {name}, port: {HTTP_PORT}, protocol: http}}" for name in WEB_SERVICES]
        services.append(f"{{name: echo, port: {TCP_PORT}}}")
        self.agent.add_service_file("all", f"services: [{', '.join(services)}]")
        web = ["python3", "-m", "http.server", "--directory", self.agent.conf_dir, "--bind", "127.0.0.1"]
        self.agent.host.start([*web, str(HTTP_PORT)], "web")
        self.agent.host.start(["python3", "-c", ECHO, "127.0.0.1", str(TCP_PORT)], "echo")
        self.agent.join(self.server.ctl("token", "join", *self.join_options).strip())
        self.agent.start_steer()
        self.agent.start_daemon(self.verb)
        for service in WEB_SERVICES:
            eventually(service, lambda: self.status(service) == "200")
        eventually("echo", lambda: connects(self.agent, "echo", TCP_PORT))
        self.restart()  # saves the catalog
        self.expect_policy()
        return "the agent's data directory is on a small file system"

    def kill_after_a_deny(self):
        self.deny("killed")
        with self.without_servers():
            self.crash()
            self.expect_policy()
        return "the deny holds, and other calls are served"

    def graceful_restart_on_a_full_disk(self):
        self.fill_disk()
        self.server.ctl("intentions", "deny", "node/*", "echo")
        self.deny("replaced")
        with self.without_servers():
            for restart in (self.restart, self.crash):
                restart()
                self.expect_policy()
                expect(not connects(self.agent, "echo", TCP_PORT), "the denied TCP connection was served")
        return "HTTP and TCP stay denied, also after a SIGKILL of the successor"

    def reboot_on_a_full_disk(self):
        self.deny("rebooted")
        self.fill_disk()
        self.agent.http.put("/v1/agent/service/register", {"Name": "job", "Port": TCP_PORT})
        self.reboot()
        expect("job" in self.agent.http.json("/v1/agent/services"), "the registration was lost")
        return "the host starts from the reserved space alone"

    def reboot(self):
        with self.without_servers():
            self.agent.daemon.stop(signal.SIGTERM, 40)
            os.remove(self.agent.host.path("run", "policy"))
            os.remove(self.data / "agent.lock")
            self.fill_disk()
            self.agent.start_daemon(self.verb)
            self.expect_policy()

    def partial_catalog(self):
        self.free_disk()
        self.server.use_subscriptions()
        self.expect_policy()
        expect(self.status_at_the_agent("partial") == "200", "the service is not loaded")
        eventually("the saved subscription", lambda: self.is_cached(b"spartial"))
        self.fill_disk()
        self.deny("partial")
        with self.without_servers():
            self.crash()
            self.expect_policy()
        return "the deny holds after a SIGKILL on a full disk"

    def is_cached(self, text):
        with contextlib.suppress(FileNotFoundError):
            return any(text in path.read_bytes() for path in self.data.glob("cache/catalog*"))

    def more_than_the_reserve(self):
        for number in range(20):
            self.write_large_entry(f"large-{number}")
        self.deny("overflow")
        with self.without_servers():
            self.restart()
            self.expect_policy()
            self.crash()
            eventually("the warning", lambda: "lacks policy that this host" in self.agent.daemon.log_text())
            expect(self.status("open") != "200", "a call was served without the enforced policy")
        self.expect_policy()
        return "a successor gets the policy; after a crash the host serves nothing until a server is back"

    def upgrade_on_a_full_disk(self):
        self.fill_disk()
        self.deny("replaced")
        self.install(self.new)
        with self.without_servers():
            for restart in (self.restart, self.crash):
                restart()
                self.expect_policy()
        return "the successor enforces the release's policy, also after a SIGKILL"

    def rollback_on_a_full_disk(self):
        self.install(self.old)
        with self.without_servers():
            error = rejected(self.agent, "restart")
            expect("free some disk space" in error, error)
            pid = self.agent.ctl_json("restart", "--status")["Main"]["PID"]
            self.agent.daemon.process = Adopted(pid, self.agent.daemon.process.stdout)
            self.expect_policy()
            self.free_disk()
            self.restart()
            version = self.agent.ctl_json("restart", "--status")["Main"]["Version"]
            expect(version.startswith("0.2."), f"the agent runs {version}")
            self.expect_policy()
        return "it is refused until there is space; the release then reads the policy from the cache"

    def clean_up(self):
        self.agent.daemon.stop(signal.SIGTERM, 40)
        run(["umount", str(self.data)])
        return "the file system is unmounted"


class ServerPolicyRestart(PolicyRestart):
    """The host is a second server, which has no leader while it is cut off."""

    verb, join_options, disk_mib = "server", ["--server"], 160

    def steps(self):
        return [self.mesh, self.kill_after_a_deny, self.graceful_restart_on_a_full_disk,
                self.reboot_on_a_full_disk, self.reboot_on_a_full_disk_again, self.clean_up]

    def reboot_on_a_full_disk_again(self):
        self.reboot()
        return "the database's reserve was restored"


if __name__ == "__main__":
    if "E2E_OWN_MOUNTS" not in os.environ:
        os.environ["E2E_OWN_MOUNTS"] = "1"
        os.execvp("unshare", ["unshare", "--mount", sys.executable, *sys.argv])
    become_subreaper()
    run_steps("deny", 2, ServerPolicyRestart if sys.argv[2:] == ["server"] else PolicyRestart)
