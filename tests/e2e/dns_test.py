#!/usr/bin/env python3
"""A host that nobody prepared: its resolver is wired to the mesh by one command, and taken back without a trace.

    dns_test.py BUILD-FOLDER
"""

import os
import pty
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import expect, wait_until  # noqa: E402
from mesh import MeshHost, run_steps  # noqa: E402
from processes import run_process  # noqa: E402

SITE_DNS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "site_dns.py")
SHOP = "192.0.2.7"


def trace_of(folder):
    """Everything that a change would show: of each file its number, mode, owner, time, and what is in it."""
    found = {}
    for at, _, names in os.walk(folder):
        for path in [at, *(os.path.join(at, name) for name in names)]:
            info = os.lstat(path)
            content = os.readlink(path) if os.path.islink(path) else open(path, "rb").read() if os.path.isfile(path) else None
            found[path] = (info.st_ino, info.st_mode, info.st_uid, info.st_gid, None if content is None else info.st_mtime_ns, content)
    return found


class LegacyHost:
    def __init__(self, network, programs):
        self.a, self.b = self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.b.host.give_own_etc()
        self.resolv_conf = os.path.join(self.b.host.own_etc, "resolv.conf")

    def find(self, name):
        """What a program of the host gets, by the C library."""
        _, out, _ = self.b.host.run(["getent", "ahostsv4", name], check=False)
        return out.split()[0] if out else None

    def asked(self, name):
        """How often the site's server was asked for it."""
        return self.site.log_text().split("\n").count(name)

    def before(self):
        self.site = self.a.host.start(["python3", SITE_DNS, self.a.host.address, "shop.example", SHOP], "site-dns")
        self.site.read_ready_line()
        with open(self.resolv_conf, "w") as out:
            out.write(f"# of this site, since 2009\nsearch site.example\nnameserver {self.a.host.address}\noptions timeout:1 attempts:2")
        os.chmod(self.resolv_conf, 0o640)
        os.chown(self.resolv_conf, 0, 4)
        self.a.init(default="allow")
        self.a.start_steer()
        self.a.start_daemon("server")
        wait_until("a leader", lambda: self.a.ctl_json("cluster", "status")["Leader"])
        self.b.join(self.a.ctl("token", "join").strip())
        self.b.add_service_file("web", "services: [{name: web, port: 8080, protocol: http}]\n")
        with open(self.b.config, "a") as out:
            out.write("client: 0.0.0.0\n")
        self.b.start_steer()
        self.b.start_daemon("agent")
        wait_until("web in the agent's DNS", lambda: self.b.dig("web.mesh", server="127.128.0.53"))
        self.trace = trace_of(self.b.host.own_etc)
        expect(self.find("shop.example") == SHOP, "the site's own name does not resolve")
        expect(self.find("web.mesh") is None, "the mesh's names resolve before they should")
        status, out, _ = self.b.host.run([self.b.programs.meshctl, "dns", "status", "--address", self.b.socket], check=False)
        expect(status == 1 and "meshctl dns enable" in out, f"'dns status' gave {status}: {out}")
        return f"{self.b.name} finds shop.example, not web.mesh; status 1: " + " | ".join(out.split("\n")[:-1])

    def asks(self):
        command = [self.b.programs.meshctl, "dns", "enable", "--address", self.b.socket]
        done = run_process(self.b.host.inside(command), stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=30)
        expect(done.returncode == 2 and "--yes" in done.stderr, f"without a terminal: {done.returncode}: {done.stderr}")
        ours, its = pty.openpty()
        os.write(ours, b"n\n")
        done = run_process(self.b.host.inside(command), stdin=its, capture_output=True, text=True, timeout=30)
        os.close(ours)
        os.close(its)
        expect(done.returncode == 1 and "nothing was changed" in done.stderr, f"after a no: {done.returncode}: {done.stderr}")
        expect("+ nameserver 127.128.0.53" in done.stderr and "[y/N]" in done.stderr, f"it asked {done.stderr!r}")
        expect(trace_of(self.b.host.own_etc) == self.trace, "something was changed all the same")
        return "it shows what it would write, and leaves all as it is without a yes"

    def in_vain(self):
        """A host whose programs ask no DNS at all."""
        path = os.path.join(self.b.host.own_etc, "nsswitch.conf")
        with open(path, "r+") as switch:
            former = switch.read()
            switch.seek(0)
            switch.write("hosts: files\n".ljust(len(former)))
        trace = trace_of(self.b.host.own_etc)
        status, _, err = self.b.host.run([self.b.programs.meshctl, "dns", "enable", "--yes", "--address", self.b.socket], check=False)
        expect(status == 1 and "was restored" in err, f"'dns enable' gave {status}: {err}")
        expect(trace_of(self.b.host.own_etc) == trace, "it is not as it was")
        with open(path, "w") as switch:
            switch.write(former)
        self.trace = trace_of(self.b.host.own_etc)
        return err.strip()

    def enable(self):
        told = self.b.ctl("dns", "enable", "--yes").strip()
        address = self.find("web.mesh")
        expect(address and address.startswith("127.128."), f"web.mesh is {address}")
        expect(self.b.ctl_json("dns", "status")["Resolves"], "'dns status' does not see it")
        expect("nothing to do" in self.b.ctl("dns", "enable", "--yes"), "a second 'dns enable' does something")
        expect("ok       dns" in self.b.ctl("doctor", check=False), "'doctor' finds a fault in DNS")
        return f"{told}; web.mesh is {address}"

    def other_names(self):
        wait_until("the agent forwards", lambda: self.b.dig("shop.example", server="127.128.0.53") == [SHOP], seconds=10)
        expect(self.find("shop.example") == SHOP, "the site's own name is lost")
        self.b.daemon.stop()
        expect(self.find("shop.example") == SHOP, "the site's own name is lost with the agent")
        self.b.start_daemon("agent")
        wait_until("web.mesh is back", lambda: self.find("web.mesh"), seconds=10)
        return f"the agent asks the site's server for shop.example; without the agent the host does; asked {self.asked('shop.example')} times, for web.mesh {self.asked('web.mesh')}"

    def reverse_names(self):
        """The site's name for a member wins, also if the host's other server is on loopback."""
        def name_of(address):
            return self.b.host.run(["getent", "hosts", address], check=False)[1].split()[1:2]

        def forwards():
            return self.b.dig("shop.example", server="127.128.0.53") == [SHOP]

        member, resolv_conf = self.a.host.address, Path(self.resolv_conf)
        wait_until("the agent forwards", forwards)
        expect(name_of(member) == ["host.site.example"], f"{member} is {name_of(member)}")
        expect(name_of(self.find("web.mesh")) == ["web.mesh"], "a mesh address has lost its name")
        local = self.b.host.start(["python3", SITE_DNS, "127.0.0.2", "shop.example", SHOP], "local-dns")
        local.read_ready_line()
        original = resolv_conf.read_text()
        resolv_conf.write_text(original.replace(member, "127.0.0.2"))
        wait_until("the agent uses the local resolver", lambda: forwards() and "shop.example" in local.log_text())
        expect(name_of(member) == ["host.site.example"], f"with a local resolver, {member} is {name_of(member)}")
        local.stop()
        expect(name_of(member) == [f"{self.a.name}.node.dc1.mesh"], f"without it, {member} is {name_of(member)}")
        resolv_conf.write_text(original)
        wait_until("the agent forwards again", forwards)

    def edited_in_place(self):
        """As by `cp -p`: the inode, size and modification time stay the same."""
        before, line = os.stat(self.resolv_conf), f"nameserver {self.a.host.address}"
        disabled = "#" + line[1:]
        for old, new, forwards in ((line, disabled, False), (disabled, line, True)):
            with open(self.resolv_conf, "r+") as file:
                text = file.read()
                file.seek(0)
                file.write(text.replace(old, new))
            os.utime(self.resolv_conf, ns=(before.st_atime_ns, before.st_mtime_ns))
            wait_until("the agent follows the edit",
                       lambda: (self.b.dig("shop.example", server="127.128.0.53") == [SHOP]) == forwards, 10)
        return "the agent stops and resumes forwarding"

    def others(self):
        """Other hosts may ask this agent for the mesh's names; the servers of the host's own file are not for them."""
        asked = self.asked("shop.example")
        answers = [self.a.host.run(["dig", f"@{self.b.host.address}", "-p", "8600", "+tries=1", *how, name])[1]
                   for how in ([], ["+tcp"]) for name in ("web.mesh", "shop.example")]
        for mesh, other in (answers[:2], answers[2:]):
            expect("status: NOERROR" in mesh and "127.128." in mesh, mesh)
            expect("status: REFUSED" in other, other)
        expect(self.asked("shop.example") == asked, "the site's server was asked")
        return f"{self.a.name} gets web.mesh of {self.b.name}'s agent, and REFUSED for shop.example"

    def disable(self):
        told = self.b.ctl("dns", "disable", "--yes").strip()
        now = trace_of(self.b.host.own_etc)
        expect(now == self.trace, f"left behind: {[path for path in now.keys() | self.trace.keys() if now.get(path) != self.trace.get(path)]}")
        expect(self.find("shop.example") == SHOP and self.find("web.mesh") is None, "the host does not resolve as before")
        return f"{told}; the same file with the same bytes, mode, owner and time, and nothing beside it"

    def alt_domains(self):
        """With systemd-resolved, the plan routes every domain that the running agent serves."""
        self.b.add_service_file("domains", "dns: {alt_domains: [consul, site.test]}\n")
        self.b.ctl("reload")
        wait_until("the domains are reported",
                   lambda: "alt_domains" in self.b.http.json("/v1/agent/self")["Stats"]["mesh"], seconds=10)
        with open(self.resolv_conf) as file:
            original = file.read()
        with open(self.resolv_conf, "w") as file:
            file.write("nameserver 127.0.0.53\n")
        command = self.b.host.inside([self.b.programs.meshctl, "dns", "enable", "--address", self.b.socket])
        text = run_process(command, input="n\n", capture_output=True, text=True, timeout=30).stderr
        with open(self.resolv_conf, "w") as file:
            file.write(original)
        self.trace = trace_of(self.b.host.own_etc)
        expect("Domains=~mesh ~consul ~site.test" in text, text)

    def leave(self):
        self.b.ctl("dns", "enable", "--yes")
        self.b.daemon.stop()
        policy_log = self.b.host.path("run", "policy")
        expect(os.path.exists(policy_log), "the agent wrote no policy log")
        self.b.ctl("leave", "--force", "--no-start", *self.b.place)
        expect(not os.path.exists(policy_log), "'meshctl leave' keeps the policy log")
        expect(trace_of(self.b.host.own_etc) == self.trace, "'meshctl leave' leaves the resolver wired")
        status, out, _ = self.b.host.run([self.b.programs.meshctl, "dns", "status", "--address", self.b.socket], check=False)
        expect(status == 5 and "enabled    no" in out, f"'dns status' without an agent gave {status}: {out}")
        return "'meshctl leave' takes it back, too"

    def steps(self):
        return [self.before, self.asks, self.in_vain, self.enable, self.other_names, self.reverse_names,
                self.edited_in_place, self.others, self.disable, self.alt_domains, self.leave]


run_steps("dns", 2, LegacyHost)
