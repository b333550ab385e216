#!/usr/bin/env python3
"""Copies of joined hosts. All hosts have the same machine ID and differ in their MAC addresses.

    clone_test.py BUILD-FOLDER
"""

import os
import shutil
import signal

from harness import expect, wait_until
from lifecycle import LifecycleHost
from mesh import run_steps


class Clones:
    def __init__(self, network, programs):
        self.network = network
        self.hosts = [LifecycleHost(host, programs) for host in network.hosts]
        for host in network.hosts:
            host.give_own_etc()
            with open(os.path.join(host.own_etc, "machine-id"), "w") as file:
                file.write("0123456789abcdef" * 2 + "\n")
        self.server, self.agent, self.clone, self.third = self.hosts
        self.image = self.agent.host.path("image")

    @staticmethod
    def snapshot(host, path):
        host.daemon.process.send_signal(signal.SIGSTOP)
        os.waitpid(host.daemon.pid, os.WUNTRACED)
        shutil.copytree(host.host.path("data"), path)
        host.daemon.process.send_signal(signal.SIGCONT)

    def deploy(self, image):
        shutil.rmtree(self.clone.host.path("data"))
        shutil.copytree(image, self.clone.host.path("data"))

    def start_is_fenced(self, original, verb="agent"):
        command = [self.clone.programs.meshd, verb, *self.clone.place]
        status, _, log = self.clone.host.run(command, check=False)
        for text in (log, self.clone.problems("clone")):
            parts = (f"clone of node {original.name}", original.host.address, "meshctl identity reset")
            expect(status == 4 and all(part in text for part in parts), f"exit status {status}: {text}")

    def loses_to(self, loser, winner):
        loser.daemon.allow_exit(4)
        expect(loser.daemon.process.wait(40) == 4, loser.daemon.log_tail())
        wait_until("the winner", lambda: self.server.sees(self.agent.name, winner.host.address), 40, 0.1)
        winner.wait()

    def node_rows(self):
        return self.server.http.json("/v1/catalog/nodes")

    def create_mesh(self):
        self.server.init("allow")
        self.server.start("server")
        self.token = self.server.token("--uses", "3")
        self.agent.join(self.token)
        self.agent.start("agent")
        self.snapshot(self.agent, self.image)
        return "one server, one agent and an image of the agent"

    def clone_is_fenced(self):
        before = self.node_rows()
        self.deploy(self.image)
        self.start_is_fenced(self.agent)
        self.clone.fails(self.clone.join_words(self.token), 1, "identity reset")
        self.clone.fails(self.clone.local("identity", "claim"), 1, "is running at")
        expect("remains a member" in self.clone.ctl(*self.clone.local("leave")), "leave does not explain")
        expect(self.node_rows() == before, "the catalog changed")
        expect(self.clone.host.address not in self.server.daemon.log_text(), "gossip heard of the clone")
        expect(not self.agent.problems("clone"), "the original has a finding")
        return "no catalog write and no gossip; leave keeps the original"

    def image_without_a_binding(self):
        self.deploy(self.image)
        os.remove(self.clone.host.path("data", "host.json"))
        self.start_is_fenced(self.agent)
        self.agent.kill()
        self.start_is_fenced(self.agent)
        return "fenced, and still fenced while the original is down"

    def reboot_with_a_new_address(self):
        self.agent.renumber("10.77.0.52")
        self.agent.start("agent")
        expect(not self.agent.problems("clone"), self.agent.problems("clone"))
        wait_until("the new address", lambda: self.server.sees(self.agent.name, "10.77.0.52"), 30, 0.1)
        self.deploy(self.image)
        self.start_is_fenced(self.agent)
        return "not a clone; an older image finds the original at its new address"

    def cloned_server(self):
        before = self.node_rows(), self.server.ctl_json("cluster", "status")["Term"]
        self.snapshot(self.server, self.server.host.path("image"))
        self.deploy(self.server.host.path("image"))
        self.start_is_fenced(self.server, "server")
        after = self.node_rows(), self.server.ctl_json("cluster", "status")["Term"]
        expect(after == before, f"{before} became {after}")
        self.server.fails(self.server.local("identity", "reset", "--yes"), 1, "--force")
        return "fenced before Raft starts"

    def reset_and_join(self):
        reset = self.clone.local("identity", "reset", "--yes")
        changed = [self.clone.ctl_json(*reset)["Changed"] for _ in range(2)]
        remaining = os.listdir(self.clone.host.path("data"))
        expect(changed == [True, False] and not remaining, f"{changed}, {remaining}")
        self.clone.join(self.token)
        self.clone.start("agent")
        expect(len(self.node_rows()) == 3, self.node_rows())
        self.clone.fails(reset, 1, "still running")
        self.clone.kill()
        return "the data directory is empty, and the host joins as a new node"

    def clone_boots_without_a_network(self):
        self.deploy(self.image)
        self.network.partition(self.clone.host, True)
        self.clone.start_daemon("agent")
        self.network.partition(self.clone.host, False)
        self.loses_to(self.clone, self.agent)
        return "fenced when the network comes up"

    def clone_boots_first(self):
        self.agent.kill()
        self.deploy(self.image)
        self.clone.start("agent")
        expect("identity claim" in self.clone.problems("clone"), "doctor does not warn")
        self.clone.fails(self.clone.local("leave"), 1, "would evict")
        self.agent.start_daemon("agent")
        self.loses_to(self.clone, self.agent)
        return "it cannot leave, and yields when the original returns"

    def claimed_identity(self):
        self.agent.kill()
        self.clone.ctl(*self.clone.local("identity", "claim"))
        self.clone.start("agent")
        wait_until("no finding", lambda: not self.clone.problems("clone"), 30, 0.5)
        command = [self.agent.programs.meshd, "agent", *self.agent.place]
        self.agent.daemon = self.agent.host.start(command, "old")
        self.loses_to(self.agent, self.clone)
        return "the previous machine is fenced"

    def cloned_voter(self):
        original, image = self.agent, self.agent.host.path("voter-image")
        self.clone.kill()
        self.server.ctl("cluster", "remove", original.name)
        for host in (original, self.third):
            host.ctl(*host.local("identity", "reset", "--yes"))
            host.join(self.server.token("--server"))
            host.start("server")
        wait_until("three voters", lambda: len(self.server.http.json("/v1/status/peers")) == 3, 40, 0.1)
        self.snapshot(original, image)
        self.deploy(image)
        self.start_is_fenced(original, "server")

        def replicates_to(host, key):
            self.server.http.put(f"/v1/kv/{key}", b"x")
            wait_until(key, lambda: host.http.call("GET", f"/v1/kv/{key}?stale")[0] == 200, 40, 0.1)
        original.kill()
        self.deploy(image)
        status, _, log = self.clone.host.run([self.clone.programs.meshd, "server", *self.clone.place],
                                             check=False)
        for text in (log, self.clone.problems("clone")):
            expect(status == 4 and "must not vote" in text, f"exit status {status}: {text}")
        self.clone.fails(self.clone.local("identity", "reset", "--yes"), 1, "--force")
        original.start("server")
        replicates_to(original, "returned")
        original.kill()
        self.deploy(original.host.path("data"))
        self.clone.ctl(*self.clone.local("identity", "claim"))
        self.clone.start("server")
        replicates_to(self.clone, "moved")
        return "it does not start while the original is down either; a claimed move works"

    def steps(self):
        return [self.create_mesh, self.clone_is_fenced, self.image_without_a_binding,
                self.reboot_with_a_new_address, self.cloned_server, self.reset_and_join,
                self.clone_boots_without_a_network, self.clone_boots_first, self.claimed_identity,
                self.cloned_voter]


run_steps("clone", 4, Clones)
