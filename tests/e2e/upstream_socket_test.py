#!/usr/bin/env python3
"""Mode, user and group of an upstream's unix socket, set by an agent without privilege.

    upstream_socket_test.py BUILD-FOLDER
"""

import os
import pwd
import sys

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import expect, wait_until  # noqa: E402
from mesh import ECHO, MeshHost, run_steps  # noqa: E402

AGENT, NAMED = pwd.getpwnam("nobody"), pwd.getpwnam("daemon")
CALLERS = {"user": (NAMED.pw_uid, 4001), "member": (4002, NAMED.pw_gid), "agents_group": (4003, AGENT.pw_gid), "other": (4004, 4004)}

# Prints the callers that get an answer. Any failure but a lack of permission ends it.
CALL = f"""
import os, socket, sys
os.setgroups([])
for name, (user, group) in {CALLERS}.items():
    os.seteuid(0), os.setegid(group), os.seteuid(user)
    with socket.socket(socket.AF_UNIX) as s:
        try:
            s.connect(sys.argv[1])
        except PermissionError:
            continue
        s.sendall(b"ping")
        assert s.recv(4) == b"ping"
        print(name)
print("end")
"""


class Test:
    def __init__(self, network, programs):
        self.a = MeshHost(network.hosts[0], programs, user=AGENT.pw_name)
        self.hosts = [self.a]
        self.path = self.a.host.path("run", "db.sock")

    def steps(self):
        return [self.a_user_by_name, self.changes_keep_the_socket, self.an_unknown_group_admits_nobody,
                self.the_api_cannot_bind_among_the_daemons_files, self.a_path_is_checked_again_when_it_is_opened]

    def declare(self, socket):
        upstream = f"{{name: db, bind: {self.path}, socket: {{{socket}}}}}"
        self.a.add_service_file("all", f"services: [{{name: db, port: 5432}}, {{name: web, port: 80, upstreams: [{upstream}]}}]\n")

    def wait_admitted(self, *names):
        def admitted():
            return self.a.host.run(["python3", "-c", CALL, self.path], check=False)[1].split()
        wait_until(f"the socket admits exactly {names}", lambda: admitted() == [*names, "end"], 30)

    def change(self, socket, *admitted):
        self.declare(socket)
        self.a.reload()
        self.wait_admitted(*admitted)

    def a_user_by_name(self):
        self.declare("user: daemon")
        self.a.host.start(["python3", "-c", ECHO, "127.0.0.1", "5432"], "db")
        run_dir = self.a.host.path("run")
        self.a.add_service_file("paths", f"log: {{audit_to: 'unix:{run_dir}/audit.sock'}}\nsnapshots: {{dir: {run_dir}/saved/daily/}}\n")
        self.a.be_first("allow")
        self.wait_admitted("user")

    def changes_keep_the_socket(self):
        held = os.open(self.path, os.O_PATH)
        self.change("group: daemon", "member")
        self.change(f"user: {NAMED.pw_uid}, group: {NAMED.pw_gid}", "user", "member")
        self.change("mode: 0660", "agents_group")
        self.change("", *CALLERS)
        expect(os.fstat(held).st_nlink == 1, "the socket was replaced")
        os.close(held)

    def an_unknown_group_admits_nobody(self):
        self.change("group: no-such-group")
        wait_until("the warning", lambda: "service web: this host has no group no-such-group" in self.a.daemon.log_text(), 30)

    def register(self, path, sidecar=False):
        proxy = {"Upstreams": [{"DestinationName": "db", "LocalBindSocketPath": path}]}
        body = {"Connect": {"SidecarService": {"Proxy": proxy}}} if sidecar else {"Upstreams": [{"Name": "db", "Bind": path}]}
        status, _, text = self.a.http.call("PUT", "/v1/agent/service/register", {"Name": "ant", "Port": 81, **body})
        return status, text

    def wait_reported(self, text):
        wait_until(f"doctor reports: {text}", lambda: text in self.a.ctl("doctor", "--json", check=False), 30)

    def the_api_cannot_bind_among_the_daemons_files(self):
        path = self.a.host.path
        os.symlink(path("data", "cache"), path("link"))
        reserved = [path("data", "ca.key"), path("data", "new", "new"), path("link", "..", "node.key"), path("link", "new"),
                    "/proc/self/root" + path("data", "new"), path("etc", "conf.d", "new.yaml"), path("run", ".", "netns.sock"),
                    path("run", "audit.sock"), path("run", "saved"), *(path("run", name) for name in os.listdir(path("run")) if name != "db.sock")]
        for one in reserved:
            for sidecar in (False, True):
                status, text = self.register(one, sidecar)
                expect(status == 400 and b"reserved for meshd" in text, f"{one}: {status} {text}")
        self.path = path("run", "ant.sock")
        expect(self.register(self.path)[0] == 200, "a free name in run_dir is rejected")
        self.wait_admitted(*CALLERS)

    def a_path_is_checked_again_when_it_is_opened(self):
        path = self.a.host.path
        self.a.host.run(["touch", path("run", "file")])
        self.register(path("run", "file"))
        self.wait_reported("exists and is not a socket")
        expect(self.register(path("later", "new"))[0] == 200, "a missing directory is rejected")
        self.a.daemon.stop()
        os.symlink(path("data"), path("later"))
        self.a.start_daemon("server")
        wait_until("the warning", lambda: "reserved for meshd" in self.a.daemon.complaints(), 30)
        self.wait_reported("reserved for meshd")
        expect(os.path.isfile(path("run", "file")) and not os.path.exists(path("data", "new")), "a socket was created")


run_steps("socket", 1, Test)
