"""Resolvers forward the domain to the agent, by the very lines of docs/dns.md. Those that can validate do, as Debian has them."""

import os
import re

from family import NODE, ROOT, Family, becomes, find, has, same

# The root's key of 2017. No root server can be reached, so a resolver that wants proof for the domain fails.
ROOT_ANCHOR = ". DS 20326 8 2 E06D44B80B8F1D39A95C0B0D7C65D08458E880409BBC683457104237C7F8EC8D"
MANY = 100  # their addresses do not fit into 1,232 bytes


def documented(heading):
    """The blocks of code under this heading."""
    with open(os.path.join(ROOT, "docs", "dns.md")) as page:
        section = page.read().split(f"\n### {heading}\n")[1].split("\n##")[0]
    return re.findall(r"```\n(.*?)```", section, re.S)


class Resolver(Family):
    domain = "mesh"

    def command(self):
        raise NotImplementedError

    def wait_for(self, name, numbers):
        becomes(name, lambda: self.records(name, port=53), sorted(f"127.0.1.{number}" for number in numbers))

    def forwards(self):
        self.register("web", 1, 8081, Tags=["v1"])
        self.register("web", 2, 8082)
        becomes("the agent's own answer", lambda: len(self.records("web.service.mesh")), 2)
        self.start("resolver", self.command())
        self.wait_for("web.service.mesh", [1, 2])
        self.wait_for("v1.web.service.mesh", [1])
        same(self.records(f"{NODE}.node.mesh", port=53), ["127.0.0.1"])
        found = [record.split()[2:] for record in self.records("_web._tcp.service.mesh", "SRV", port=53)]
        same([(port, self.records(target, port=53)) for port, target in found], [("8081", ["127.0.1.1"]), ("8082", ["127.0.1.2"])])
        return "a service, a tag, a node, SRV and its targets"

    def tells_what_is_not_there(self):
        has(self.dig("late.service.mesh", port=53), "status: NXDOMAIN")
        has(self.dig("web.service.mesh", "AAAA", port=53), "status: NOERROR", "ANSWER: 0")
        self.register("late", 3, 8083)
        self.wait_for("late.service.mesh", [3])
        return "no such name, no such type; the name is found once it is there"

    def follows_health(self):
        self.set_health("web-1", "critical")
        self.wait_for("web.service.mesh", [2])
        return "an instance whose check fails is gone"

    def large_answer(self):
        for number in range(1, MANY + 1):
            self.register("many", number, 8080)
        becomes("the agent's own answer", lambda: len(self.records("many.service.mesh")), MANY)
        self.wait_for("many.service.mesh", range(1, MANY + 1))
        return f"{MANY} addresses"

    def short_names(self):
        self.run("mount", "--bind", self.write("resolv.conf", documented("Short names")[0]), "/etc/resolv.conf")
        mesh_address, = self.records("web.mesh")
        same({line.split()[0] for line in self.run("getent", "ahosts", "web").splitlines()}, {mesh_address})
        self.run("getent", "ahosts", "nothing", status=2)
        return "libc finds the mesh address of web by its search list"

    def steps(self):
        return [self.forwards, self.tells_what_is_not_there, self.follows_health, self.large_answer, self.short_names]


class Dnsmasq(Resolver):
    def version(self):
        return self.run(find("dnsmasq"), "--version")

    def command(self):
        own = "no-resolv\nstop-dns-rebind\nlisten-address=127.0.0.1\nbind-interfaces\nlog-facility=-\npid-file=\n"
        return [find("dnsmasq"), "--keep-in-foreground", "--conf-file=" + self.write("dnsmasq.conf", own + documented("dnsmasq")[0])]


class Unbound(Resolver):
    def version(self):
        return self.run(find("unbound"), "-V")

    def command(self):
        own = f'server:\n  username: ""\n  chroot: ""\n  pidfile: ""\n  use-syslog: no\n  do-ip6: no\n  trust-anchor: "{ROOT_ANCHOR}"\n'
        return [find("unbound"), "-d", "-c", self.write("unbound.conf", own + documented("unbound")[0])]


class Bind(Resolver):
    def version(self):
        return self.run(find("named"), "-v")

    def command(self):
        own = f'controls {{}};\noptions {{ directory "{self.folder}"; pid-file none; session-keyfile none; dnssec-validation auto;'
        return [find("named"), "-g", "-4", "-n", "1", "-c", self.write("named.conf", documented("BIND")[0].replace("options {", own))]


class PdnsRecursor(Resolver):
    def version(self):
        return self.package_version("pdns-recursor")

    def command(self):
        settings, lua = documented("pdns-recursor")
        own = f"socket-dir={self.folder}\nlua-config-file={self.write('recursor.lua', lua)}\ndnssec=validate\nsecurity-poll-suffix=\n"
        self.write("recursor.conf", own + settings)
        return [find("pdns_recursor"), f"--config-dir={self.folder}", "--disable-syslog"]
