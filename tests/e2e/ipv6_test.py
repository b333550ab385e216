#!/usr/bin/env python3
"""ipv6_test.py BUILD-FOLDER: a mesh of hosts that have no IPv4 address."""

import json
import re
from pathlib import Path

from exposure_test import wait_until
from harness import PYTHON, expect
from mesh import MeshHost, run_steps

RESOLVE = """
from socket import *
for flags in (0, AI_ADDRCONFIG, AI_ADDRCONFIG | AI_V4MAPPED):
    family, kind, _, _, address = getaddrinfo("web.mesh", 8000, type=SOCK_STREAM, flags=flags)[0]
    client = socket(family, kind)
    client.connect(address)
    client.sendall(b"GET / HTTP/1.0\\r\\n\\r\\n")
    print(client.makefile().read().split()[-1])
"""


def start_nginx(host, listen, action):
    config = Path(host.path("nginx.conf"))
    config.write_text(f"daemon off; master_process off; pid {host.path('nginx.pid')}; events {{}}\n"
                      f"http {{ access_log off; server {{ listen {listen}; location / {{ {action}; }} }} }}")
    return host.start(["nginx", "-e", "stderr", "-c", str(config)], "nginx")


class Test:
    def __init__(self, network, programs):
        for number, host in enumerate(network.hosts):
            host.address = f"fd88::5{number}"
            host.run(["ip", "-4", "address", "flush", "dev", "eth0"])
            host.run(["ip", "address", "add", f"{host.address}/64", "dev", "eth0", "nodad"])
            host.run(["ip", "-6", "route", "add", "default", "dev", "eth0"])
        self.hosts = self.a, self.b = [MeshHost(host, programs) for host in network.hosts]
        config = Path(self.b.config)  # this host detects its address
        config.write_text(re.sub(r"bind: .*\n", "", config.read_text()) + "addresses: {dns: '::'}\n")

    def steps(self):
        return [self.join, self.getaddrinfo, self.nginx_upstream, self.brackets, self.doctor,
                self.queried_address, self.address_follows_ipv4, self.removal]

    def has_loopback_address(self):
        return "127.128.0.0/32" in self.b.host.run(["ip", "address", "show", "dev", "lo"])[1]

    def join(self):
        self.a.add_service_file("web", "services: [{name: web, port: 8000}]\n")
        start_nginx(self.a.host, "[::]:8000 ipv6only=off", "return 200 hello")
        self.a.be_first(default="allow")
        self.b.enter(self.a)
        wait_until("a response", lambda: self.b.curl("http://web.mesh:8000", check=False)[1] == "hello")

    def getaddrinfo(self):
        output = self.b.host.run([PYTHON, "-c", RESOLVE])[1]
        expect(output.split() == ["hello"] * 3, output)

    def nginx_upstream(self):
        nginx = start_nginx(self.b.host, "[::]:80", "proxy_pass http://web.mesh:8000")

        def responds():
            expect(nginx.process.poll() is None, nginx.log_tail())
            return self.a.curl(f"http://[{self.b.host.address}]", check=False)[1] == "hello"
        wait_until("nginx proxies the request", responds)

    def brackets(self):
        wait_until("both members", lambda: "[fd88::51]:8301" in self.a.ctl("members"))
        commands = ("members", "cluster status", "doctor", "explain web web", "connections")
        texts = [host.ctl(*command.split(), check=False) for host in self.hosts for command in commands]
        expect(all(texts), f"a command printed nothing: {texts}")
        texts += [str(self.b.http.json(f"/v1/{path}")) for path in
                  ("status/leader", "status/peers", "agent/self", "operator/raft/configuration")]
        texts += [host.daemon.log_text() for host in self.hosts]
        bare = re.findall(r".{0,40}fd88:[0:]+5\d:\d+", "\n".join(texts))
        expect(not bare, bare)

    def doctor(self):
        for host in self.hosts:
            findings = json.loads(host.ctl("doctor", "--json", check=False))["Findings"]
            expect([f["Level"] for f in findings if f["Check"] == "dns"] == ["ok"], findings)

    def queried_address(self):
        """A listener on :: responds from each of the host's addresses."""
        for host, address in ((self.a, "fe80::a"), (self.b, "fe80::b"), (self.b, "fd88::99")):
            host.host.run(["ip", "address", "add", f"{address}/64", "dev", "eth0", "nodad",
                           "preferred_lft", "0"])
        for address in (self.b.host.address, "fd88::99", "fe80::b%eth0"):
            dig = ["dig", f"@{address}", "-p", "8600", "+short", f"{self.a.name}.node.mesh", "AAAA"]
            expect(self.a.host.run(dig)[1].split() == [self.a.host.address], address)

    def address_follows_ipv4(self):
        self.b.host.run(["ip", "address", "add", "10.77.0.12/24", "dev", "eth0"])
        wait_until("the address is removed from lo", lambda: not self.has_loopback_address())
        self.b.host.run(["ip", "-4", "address", "flush", "dev", "eth0"])
        wait_until("the address is back on lo", self.has_loopback_address)

    def removal(self):
        self.b.steer.stop()
        self.getaddrinfo()
        self.b.host.run([self.b.programs.steer, "remove", *self.b.steer_place[:4]])
        expect(not self.has_loopback_address(), "the address is still on lo")


if __name__ == "__main__":
    run_steps("ipv6", 2, Test)
