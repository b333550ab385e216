#!/usr/bin/env python3
"""Unattended joins: readiness, repetition, token revocation and server discovery.

    join_test.py BUILD-FOLDER
"""

import os
import shutil
import sys

from harness import expect, wait_until
from lifecycle import LifecycleHost
from mesh import run_steps

SITE_DNS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "site_dns.py")
SERVER_NAME = "servers.example.test"
PROVIDER = "provider=test secret=hunter2;$(false)"


class Joining:
    def __init__(self, network, programs):
        self.server, self.b, self.c, self.d = self.hosts = [LifecycleHost(h, programs) for h in network.hosts]
        self.dns = None
        os.environ["PATH"] = f"{self.d.host.folder}:{os.environ['PATH']}"
        script = f"""#!/bin/sh
[ "$*" = '-q addrs {PROVIDER}' ] && cat {self.server.host.path("addresses")}
"""
        os.chmod(self.d.write("discover", script), 0o755)

    def publish_server_address(self):
        self.server.write("addresses", f"{self.server.host.address}\n")
        if self.dns:
            self.dns.stop()
        command = [sys.executable, SITE_DNS, "127.0.0.1", SERVER_NAME, self.server.host.address]
        self.dns = self.b.host.start(command, "dns")
        self.dns.read_ready_line()
        self.b.host.set_resolver("127.0.0.1")

    def move_server(self, address):
        """Neither side knows the other's address afterwards, so gossip cannot reconnect them."""
        self.server.kill()
        shutil.rmtree(self.server.host.path("data", "cache"), ignore_errors=True)
        self.server.renumber(address)
        self.server.start("server")

    def usable_after_wait(self):
        self.server.init("allow")
        self.server.start("server")
        web = self.b.host.start([sys.executable, "-um", "http.server", "8080", "-b", "127.0.0.1",
                                 "-d", self.b.conf_dir], "web")
        web.read_ready_line()
        self.b.add_service_file("web", "services: [{name: web, port: 8080}]\n")
        self.used = self.server.token()
        self.first = self.b.join(self.used)
        self.b.fails(["wait", "--timeout", "200ms"], 6, "not ready")
        self.b.start("agent")
        self.b.curl("http://web.mesh:8080/")
        return "the first request after 'meshctl wait' succeeds"

    def repeated_join(self):
        again = self.b.join(self.used)
        expect(self.first["Changed"] and again == {**self.first, "Changed": False}, f"{self.first}, {again}")
        self.b.fails(self.b.join_words(self.server.token("--server")), 1, "has the role agent")
        self.c.init()
        self.c.fails(self.c.join_words(self.used), 1, "but the token is for cluster")
        output = self.c.fails(self.c.join_words(self.used, "--json"), 1, '"Code":"conflict"')
        expect("[code" not in output, output)
        self.c.ctl(*self.c.local("leave", "--force"))
        self.leave_with_another_server_on_8500()
        return "nothing changes; another role or cluster is an error"

    def leave_with_another_server_on_8500(self):
        """An empty /run hides the default socket, so meshctl falls back to the port that Consul uses."""
        self.c.init()
        other = self.c.host.start([sys.executable, "-um", "http.server", "8500", "-b", "127.0.0.1",
                                   "-d", self.c.conf_dir], "other")
        other.read_ready_line()
        leave = ["unshare", "--mount", "sh", "-c", 'mount -t tmpfs tmpfs /run && exec "$@"', "-",
                 "env", "-u", "MESHD_HTTP_ADDR", self.c.programs.meshctl, "leave", "--no-start",
                 *self.c.place]
        status, _, error = self.c.host.run(leave, check=False)
        expect(status == 5 and "is not meshd" in error, f"exit status {status}: {error}")
        self.c.host.run([*leave, "--force"])
        expect(not os.path.exists(self.c.host.path("data", "node.json")), "the state was not deleted")
        expect("/v1/agent/leave" not in other.log_text(), other.log_text())
        other.stop()
        status, _, error = self.c.host.run([*leave, "--capture-file", self.c.conf_dir], check=False)
        expect(status == 5 and "has already left" in error, f"exit status {status}: {error}")
        expect("cannot list captured applications" in error, error)

    def list_and_revoke(self):
        def listed(*flags):
            return {token["ID"]: token for token in self.server.ctl_json("token", "list", *flags)["Tokens"]}
        created = self.server.ctl_json("token", "join", "--uses", "3", "--description", "leaked")
        text, token_id = created["Text"], created["Token"]["ID"]
        self.c.join(text)
        self.c.start("agent")
        expect(listed()[token_id]["UsesLeft"] == 2 and "Secret" not in str(listed()), listed())
        expect(len(listed("--all")) == len(listed()) + 1, "--all does not add the used token")
        expect("leaked" in self.server.ctl("token", "list"), "the table lacks the description")
        self.b.fails(["token", "list"], 4, "acl")
        self.b.fails(["token", "revoke", token_id], 4, "acl")
        expect(text not in self.server.fails(["token", "revoke", text], 2, "--token-file"), "secret echoed")
        revoked = self.server.ctl_json("token", "revoke", "--token-file", self.server.write("leak", text))
        expect(revoked == {"Revoked": token_id, "Hosts": [self.c.name]}, revoked)
        expect(token_id not in listed("--all"), "the token is still listed")
        self.d.fails(self.d.join_words(text), 1, "join token")
        self.d.fails(self.d.join_words(text, "--json"), 1, '"Code":"denied"')
        self.d.fails(self.d.join_words("garbage", "--json"), 2, '"Code":"invalid"')
        self.server.fails(["token", "revoke", token_id], 3, token_id)
        for host in (self.b, self.c):
            host.kill()
            self.server.ctl("cluster", "remove", host.name)
            host.fails(host.join_words(self.used), 1, "was removed from the cluster")
            host.ctl(*host.local("leave", "--force"))
        return "a revoked token admits no host, and its hosts are named"

    def no_command_in_a_token(self):
        for entry in ("exec=true", "provider=test", "a b", "name:0", "10.1"):
            self.server.fails(["token", "join", "--server-address", entry], 2, "not a DNS name")
        return "rejected"

    def join_by_discovery(self):
        named, plain = self.server.token("--server-address", SERVER_NAME), self.server.token("--uses", "2")
        self.move_server("10.77.0.101")
        self.publish_server_address()
        self.c.configure("join", ["exec=echo denied >&2; exit 7", "exec=echo '<html>'", "exec=sleep 60"])
        output = self.c.fails(self.c.join_words(plain, "--timeout", "500ms"), 1, "exit status 7 denied")
        expect("unexpected output" in output and "exec=sleep: " in output, output)
        self.c.fails(self.c.join_words(plain, "--timeout", "200ms", "--json"), 1, '"Code":"unavailable"')
        self.c.configure("join", [f"exec=echo 'warning!' >&2; cat {self.server.host.path('addresses')}"])
        self.d.configure("join", [PROVIDER])
        for host, token in ((self.b, named), (self.c, plain), (self.d, plain)):
            host.join(token)
            host.start("agent")
        return "by DNS name, exec= and provider=, with a stale address in the token"

    def discovery_is_repeated(self):
        os.remove(self.server.host.path("addresses"))
        for number, host in enumerate(self.hosts[1:]):
            host.kill()
            host.renumber(f"10.77.0.{111 + number}")
        self.move_server("10.77.0.102")
        for host in self.hosts[1:]:
            host.start_daemon("agent")
        wait_until("a failure", lambda: "provider=test: exit status" in self.d.daemon.log_text(), 30, 0.1)
        expect("hunter2" not in self.d.daemon.log_text(), "the log has the provider's credentials")
        expect("exit status 1" in self.d.problems("discovery"), "doctor does not report the failure")
        self.publish_server_address()
        for host in self.hosts[1:]:
            host.wait()
        return "all agents find a server after every address has changed"

    def steps(self):
        return [self.usable_after_wait, self.repeated_join, self.list_and_revoke, self.no_command_in_a_token,
                self.join_by_discovery, self.discovery_is_repeated]


run_steps("join", 4, Joining)
