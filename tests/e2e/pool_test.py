#!/usr/bin/env python3
"""The gossip pool of four hosts: its keys are changed while it talks, and the whole site loses power.

    pool_test.py BUILD-FOLDER [lagging]
"""

import os
import random
import re
import sys
import time
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import expect, wait_until  # noqa: E402
from mesh import MeshHost, run_steps  # noqa: E402

ALIVE = 1


class Member(MeshHost):
    def start(self):
        """Does not wait: all hosts of a site may start at once."""
        self.daemon = self.host.start([self.programs.meshd, self.verb, *self.place], f"meshd-{time.monotonic():.0f}")

    def metric(self, name):
        found = re.search(rf"^{name} (\S+)$", self.http.call("GET", "/metrics")[2].decode(), re.MULTILINE)
        expect(found, f"{self.name} has no metric {name}")
        return float(found.group(1))

    def key_file(self):
        with open(self.host.path("data", "gossip.key")) as file:
            return file.read()


class Pool:
    def __init__(self, network, programs):
        self.network = network
        self.hosts = [Member(host, programs) for host in network.hosts]
        self.server, *self.agents = self.hosts

    def keyring(self, *words):
        return self.server.ctl_json("keyring", *words)

    def all_alive(self, seconds=20):
        everybody = dict.fromkeys((host.name for host in self.hosts), ALIVE)
        for host in self.hosts:
            wait_until(f"{host.name} sees everybody alive", lambda h=host: h.members() == everybody, seconds)

    def mesh(self):
        self.server.init(default="deny")
        self.server.verb = "server"
        self.server.start_daemon("server")
        token = wait_until("a token", lambda: self.server.ctl("token", "join", "--uses", "3", check=False).strip())
        for agent in self.agents:
            agent.join(token)
            agent.verb = "agent"
            agent.start()
        self.all_alive()
        pool = wait_until("every host has told its key", lambda: not self.keyring("list")["Messages"] and self.keyring("list"), 15)
        expect(list(pool["Keys"].values()) == [4] and list(pool["PrimaryKeys"].values()) == [4], f"the keyring is {pool}")
        return f"key {pool['PrimaryKeyID']} on 4 of 4 hosts"

    def failures(self):
        return sum(host.metric("meshd_gossip_failures_declared_total") for host in self.hosts)

    def rotate_under_traffic(self):
        """Five rotations in a row, each in three steps over all hosts; gossip goes on all the time."""
        before, used = self.failures(), {self.server.key_file()}
        begin = time.monotonic()
        for _ in range(5):
            pool = self.keyring("rotate")
            expect(list(pool["Keys"].values()) == [4] and not pool["Messages"], f"after a rotation: {pool}")
            files = {host.key_file() for host in self.hosts}
            expect(len(files) == 1 and not files & used, "the hosts keep different keys, or an old one")
            used |= files
        took = time.monotonic() - begin
        self.all_alive(1)
        expect(self.failures() == before, "somebody was declared failed during the rotations")
        return f"5 rotations on 4 hosts in {took:.1f} s; nobody failed"

    def one_step_after_the_other(self):
        old = self.keyring("list")["PrimaryKeyID"]
        pool = self.keyring("install")
        new = next(key for key in pool["KeyIDs"].values() if key != old)
        for words, why in ((("remove", old), "primary gossip key"), (("use", "0" * 8), "or the ID"), (("install", "c2hvcnQ="), "32 bytes")):
            refused = self.server.host.run([self.server.programs.meshctl, "keyring", *words, "--address", self.server.socket], check=False)
            expect(refused[0] != 0 and why in refused[2], f"keyring {words} gave {refused}")
        expect(self.keyring("use", new)["PrimaryKeyID"] == new, "the new key is not in use")
        status, _, _ = self.server.host.run(["curl", "-sf", "http://127.0.0.1:8500/v1/operator/keyring"], check=False)
        expect(status != 0, "whoever reaches the API reads the keys")
        consul = self.server.http.json("/v1/operator/keyring")[0]
        expect(consul["Datacenter"] == "dc1" and consul["NumNodes"] == 4 and len(consul["Keys"]) == 2, f"Consul's clients see {consul}")
        pool = self.keyring("remove", old)
        expect(list(pool["KeyIDs"].values()) == [new], f"after the removal: {pool}")
        return f"install, use {new}, remove {old}; what cannot be is refused with the reason"

    def events_and_places(self):
        """An event is told to the hosts that it is meant for; everybody knows how far the others are."""
        begin = time.monotonic()
        self.agents[0].http.put("/v1/event/fire/deploy", b"v2")
        self.agents[0].http.put(f"/v1/event/fire/only?node={self.server.name}", b"")
        for host in self.hosts:
            wait_until(f"{host.name} hears it", lambda h=host: h.http.json("/v1/event/list", name="deploy"))
        took = time.monotonic() - begin
        wait_until("the server hears its own", lambda: self.server.http.json("/v1/event/list", name="only"))
        expect(not self.agents[1].http.json("/v1/event/list", name="only"), "an event for the server was told elsewhere")
        for host in self.hosts:
            wait_until(f"{host.name} places everybody", lambda h=host: len(h.http.json("/v1/coordinate/nodes")) == 4, 40)
        nearest = self.agents[0].http.json("/v1/catalog/nodes", near="_agent")[0]["Node"]
        expect(nearest == self.agents[0].name, f"{nearest} is nearest to {self.agents[0].name}")
        return f"an event is everywhere after {took:.2f} s; distances of 4 nodes on 4"

    def host_that_was_away(self):
        away = self.agents[-1]
        away.kill()
        wait_until("it is known", lambda: self.server.members()[away.name] != ALIVE)
        wait_until("the servers know, too", lambda: "is unreachable" in self.keyring("list")["Messages"].get(away.name, ""))
        old = away.key_file()
        self.keyring("rotate")
        expect(away.key_file() == old != self.server.key_file(), "the file of a dead host changed")
        begin = time.monotonic()
        away.start()
        self.all_alive()
        expect(away.key_file() == self.server.key_file(), "it is back without the new key")
        return f"back after {time.monotonic() - begin:.1f} s, with the new key from a server"

    def power_cut(self):
        """All hosts go at once and come back at once, in any order."""
        for host in self.hosts:
            host.kill()
        random.shuffle(self.hosts)
        begin = time.monotonic()
        for host in self.hosts:
            host.start()
        self.all_alive(30)
        wait_until("writes are taken", lambda: "true" in self.server.ctl("kv", "put", "power", "back", "--json", check=False), 15)
        return f"everybody alive on everybody after {time.monotonic() - begin:.1f} s, {', '.join(h.name for h in self.hosts)} first to last"

    def power_cut_and_another_address(self):
        """The site comes back with its only server at another address: the agents' files name the old one."""
        for host in self.hosts:
            host.kill()
        host, new = self.server.host, "10.77.0.99"
        for words in (["addr", "del", f"{host.address}/24", "dev", "eth0"], ["addr", "add", f"{new}/24", "dev", "eth0"],
                      ["route", "replace", "default", "dev", "eth0"]):
            self.network.ip("-n", host.namespace, *words)
        with open(self.server.config) as file:
            text = file.read()
        with open(self.server.config, "w") as file:
            file.write(text.replace(host.address, new))
        host.address = new
        random.shuffle(self.hosts)
        begin = time.monotonic()
        for each in self.hosts:
            each.start()
        self.all_alive(40)
        for agent in self.agents:
            wait_until(f"{agent.name} reaches the server", lambda a=agent: self.connected(a), 30)
        return f"alive and connected after {time.monotonic() - begin:.1f} s, the server at {new}"

    @staticmethod
    def connected(agent):
        try:
            status, _, body = agent.http.call("GET", "/v1/status/leader")
        except OSError:
            return False
        return status == 200 and b"10.77.0.99" in body

    def steps(self):
        return [self.mesh, self.rotate_under_traffic, self.one_step_after_the_other, self.events_and_places, self.host_that_was_away,
                self.power_cut, self.power_cut_and_another_address]


class LaggingPool(Pool):
    def rotation_waits_for_a_late_host(self):
        """The host gossips but cannot report its keys, as when it has just joined and its first request failed."""
        late, old = self.agents[-1], self.server.key_file()
        late.host.run(["nft", "table inet late { chain input { type filter hook input priority 0; tcp sport 8300 drop; }; }"])
        with ThreadPoolExecutor(1) as background:
            rotation = background.submit(self.server.ctl, "keyring", "rotate", timeout=120)
            wait_until("the new key is installed", lambda: self.server.key_file() != old)
            for _ in range(2):  # each listing waits for the host as long as one request of the rotation does
                expect("lacks key" in self.keyring("list")["Messages"][late.name], "the host is not reported")
            late.host.run(["nft", "delete table inet late"])
            rotation.result()
        expect(list(self.keyring("list")["Keys"].values()) == [4], "not every host has exactly the new key")
        expect(late.key_file() == self.server.key_file() != old, "the late host has another key")

    def steps(self):
        return [self.mesh, self.rotation_waits_for_a_late_host]


if __name__ == "__main__":
    run_steps("pool", 4, LaggingPool if "lagging" in sys.argv[2:] else Pool)
