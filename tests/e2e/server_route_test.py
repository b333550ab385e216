#!/usr/bin/env python3
"""A host without `bind` whose default route does not lead to the servers.

    server_route_test.py BUILD-FOLDER
"""

from functools import partial
from pathlib import Path

from harness import expect, wait_until
from lifecycle import LifecycleHost
from mesh import run_steps

OTHER = "10.88.0.2"


class ServerRoute:
    def __init__(self, network, programs, ipv6):
        self.server, self.agent = self.hosts = [LifecycleHost(h, programs) for h in network.hosts]
        self.ipv6 = ipv6
        self.address = "fd77::12" if ipv6 else self.agent.host.address
        self.wrong = self.agent.host.address if ipv6 else OTHER

    def create_mesh(self):
        if self.ipv6:
            commands = [(self.server, "-4 addr flush dev eth0"),
                        (self.server, "addr add fd77::11/64 dev eth0 nodad"),
                        (self.agent, "addr add fd77::12/64 dev eth0 nodad")]
        else:
            commands = [(self.server, "route del default")]
            commands += [(self.agent, words) for words in (
                "link add out0 type veth peer name out1", "link set out0 up", "link set out1 up",
                f"addr add {OTHER}/24 dev out0", "route replace default dev out0")]
        for host, words in commands:
            host.host.run(["ip", *words.split()])
        self.server.configure("bind", "fd77::11" if self.ipv6 else self.server.host.address)
        self.server.init("allow")
        self.server.start("server")
        return "IPv6 only" if self.ipv6 else "on the agent's second interface"

    def agent_uses_route_to_servers(self):
        self.agent.join(self.server.token())
        self.agent.start("agent")
        wait_until("its address", lambda: self.server.sees(self.agent.name, self.address), 30, 0.1)
        expect(not self.agent.problems("address"), self.agent.problems("address"))
        return self.address

    def upgraded_agent_keeps_address(self):
        self.agent.kill()
        Path(self.agent.host.path("data", "server-route")).unlink()  # as if a release had joined
        self.agent.start_daemon("agent")
        wait_until("the address of the default route", lambda: self.wrong in
                   [node["Address"] for node in self.server.http.json("/v1/catalog/nodes")], 30, 0.1)
        self.agent.fails(["wait", "--timeout", "1s"], 6, "bind")
        finding = self.agent.problems("address")
        expect(f"set bind to {self.address}" in finding, f"doctor reports: {finding}")
        expect("firewall" not in self.agent.problems("peers"), "doctor blames a firewall")
        return "wait and doctor name bind"

    def wrong_advertise_is_not_ready(self):
        self.agent.kill()
        self.agent.configure("bind", self.address)
        self.agent.configure("advertise", self.wrong)
        self.agent.start_daemon("agent")
        wait_until("doctor's advice", lambda: "correct advertise" in self.agent.problems("address"), 30, 0.1)
        self.agent.fails(["wait", "--timeout", "3s"], 6, "advertise")  # its own probes get replies
        return "wait and doctor name advertise"

    def steps(self):
        steps = [self.create_mesh, self.agent_uses_route_to_servers, self.upgraded_agent_keeps_address]
        return steps if self.ipv6 else [*steps, self.wrong_advertise_is_not_ready]


run_steps("route", 2, partial(ServerRoute, ipv6=False), partial(ServerRoute, ipv6=True))
