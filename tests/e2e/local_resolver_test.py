#!/usr/bin/env python3
"""`meshctl dns enable` on a dual-stack host that runs dnsmasq, which also finds the agent in resolv.conf.

    local_resolver_test.py BUILD-FOLDER
"""

import signal
from pathlib import Path

from control_groups import Slice, cgroup_root
from harness import Daemon, expect, wait_until
from mesh import MeshHost, run_steps

DNSMASQ = ["dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null", "--pid-file=", "--no-hosts",
           "--bind-interfaces", "--cache-size=0", "--log-facility=-", "--group=nogroup"]
SITE = {"shop.example": "192.0.2.1", "wiki.example": "192.0.2.2"}
LOCAL = {"db.corp": "192.0.2.3", "wiki.example": "192.0.2.4"}  # a zone and an override
IPV6 = "fd77::12"


def records(names):
    return [f"--host-record={name},{address}" for name, address in names.items()]


class LocalResolver:
    def __init__(self, network, programs):
        self.site, self.host = network.hosts[0], MeshHost(network.hosts[1], programs)
        self.hosts = [self.host]
        self.host.host.give_own_etc()
        self.resolv_conf = Path(self.host.host.own_etc, "resolv.conf")
        self.resolver = None

    def start_resolver(self, *options, group=None):
        if self.resolver:
            self.resolver.stop(signal.SIGTERM)
        command = [*DNSMASQ, "--listen-address=127.0.0.1", *records(LOCAL), *options]
        command = self.host.host.inside(command)
        self.resolver = Daemon(group.inside(command) if group else command, self.host.host.path("local.log"))
        self.resolver.stop_signal = signal.SIGTERM
        self.host.host.programs.append(self.resolver)
        wait_until("dnsmasq", lambda: self.host.dig("db.corp", server="127.0.0.1"))

    def expect_names(self):
        for name, address in (SITE | LOCAL).items():
            expect(self.host.dig(name) == [address], f"dig {name}: {self.host.dig(name)}")
            for command in ("dig +short +tcp", "dig +short @127.0.0.1", "getent ahostsv4"):
                found = self.host.host.run([*command.split(), name])[1]
                expect(found.split()[:1] == [address], f"{command} {name}: {found}")

    def before(self):
        self.site.start([*DNSMASQ, "--no-resolv", f"--listen-address={self.site.address}", "--local=/#/",
                         *records(SITE)], "site-dns")
        wait_until("the site's server", lambda: self.host.dig("shop.example", server=self.site.address))
        self.resolv_conf.write_text(f"nameserver 127.0.0.1\nnameserver {self.site.address}\n")
        self.start_resolver()
        self.host.host.run(["ip", "address", "add", f"{IPV6}/64", "dev", "eth0", "nodad"])
        self.host.add_service_file("net", f"advertise_ipv6: '{IPV6}'\n"
                                          "services: [{name: db, port: 5432, address: db.corp}]\n")
        self.host.be_first()
        wait_until("the node's name", lambda: self.host.dig("db.service.mesh", server="127.128.0.53"))
        self.expect_names()

    def enable(self):
        self.host.ctl("dns", "enable", "--yes")
        wait_until("the agent follows the file", lambda: self.host.dig("db.corp"))
        self.expect_names()
        expect(self.host.dig("db.service.mesh") == ["db.corp.", LOCAL["db.corp"]], "the alias has no address")

    def dual_stack(self):
        name = f"{self.host.name}.node.mesh"
        found = self.host.dig(name) + self.host.dig(name, "AAAA")
        expect(found == [self.host.host.address, IPV6], found)
        expect(self.host.ctl_json("dns", "status")["Resolves"], "'dns status' does not accept both")

    def no_loop(self):
        """dnsmasq queries the agent at its start, and with strict-order always."""
        self.start_resolver()
        self.expect_names()
        self.start_resolver("--strict-order", "--user=root")  # only the repeated question gives it away
        expect(self.host.dig("shop.example") == [SITE["shop.example"]], "the query has looped")
        with Slice(cgroup_root(), "resolver") as units:
            unit = units.group("dnsmasq.service")
            for option in ("--strict-order", "--user=root"):
                self.start_resolver(option, group=unit)
                self.expect_names()
            self.resolver.stop(signal.SIGTERM)
        self.resolver = None
        shared = [line for line in self.host.http.call("GET", "/metrics")[2].decode().splitlines()
                  if line.startswith(("meshd_dns_forwards_shared_total", "meshd_dns_forward_loops_total"))]
        expect([line.split()[1] for line in shared] == ["0", "0"], shared)

    def resolver_is_down(self):
        expect(self.host.dig("shop.example") == [SITE["shop.example"]], "the next server is not used")

    def only_resolver(self):
        self.start_resolver("--no-resolv", f"--server={self.site.address}")
        self.resolv_conf.write_text("nameserver 127.128.0.53\nnameserver 127.0.0.1\n")
        wait_until("the agent follows the file", lambda: "stopped forwarding" in self.host.daemon.log_text())
        self.expect_names()

    def steps(self):
        return [self.before, self.enable, self.dual_stack, self.no_loop, self.resolver_is_down,
                self.only_resolver]


run_steps("resolver", 2, LocalResolver)
