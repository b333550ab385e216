#!/usr/bin/env python3
"""The Redis recipes of docs/databases.md, under default deny and with `exposure: mesh`.

    redis_test.py BUILD-FOLDER cluster|cluster-names|sentinel
"""

import os
import signal
import sys
from pathlib import Path

from clustered import CapturingMesh, configure, eventually, expect_closed, instance_name, resolve
from harness import expect
from mesh import run_steps

REDIS, SENTINEL, APP, STRANGER = 4301, 4302, 4303, 4304  # users
KEYS = [f"key{number}" for number in range(40)]


def service(name, user, **more):
    return {"name": name, "process": {"user": str(user)}, **more}


class Server:
    """A redis-server process that keeps its configuration and data across restarts."""

    def __init__(self, host, port, user=REDIS):
        self.host, self.port, self.user = host, port, user
        self.folder = Path(host.host.path(f"redis-{port}"))
        self.process = None

    def configure(self, *lines):
        self.folder.mkdir()
        config = self.folder / "redis.conf"
        config.write_text("\n".join([f"port {self.port}", f"dir {self.folder}", *lines, ""]))
        for path in (self.folder, config):
            os.chown(path, self.user, self.user)

    def start(self):
        mode = ["--sentinel"] if self.user == SENTINEL else []
        command = ["redis-server", str(self.folder / "redis.conf"), *mode, "--logfile", "redis.log"]
        self.process = self.host.host.start(command, f"redis-{self.port}", user=self.user)
        eventually("Redis listens", lambda: self.local("ping") == "PONG")

    def local(self, *words):
        command = ["redis-cli", "-p", str(self.port), *words]
        return self.host.host.run(command, check=False)[1].strip()


class Base(CapturingMesh):
    def __init__(self, network, programs):
        super().__init__(network, programs)
        self.client, *self.members = self.hosts
        configure(self.client, service("app", APP, port=9000))

    def start_mesh(self, *intentions):
        for host in self.hosts:
            self.start_host(host)
        for source, destination in intentions:
            self.server.ctl("intentions", "allow", source, destination)

    def cli(self, address, port, *words, user=APP):
        command = ["timeout", "60", "redis-cli", "-h", address, "-p", str(port), *words]
        return self.client.host.run(command, 70, check=False, user=user)[1].strip()

    def stop_redis(self):
        """Otherwise each agent would wait for the open connections to drain."""
        for server in self.servers():
            server.process.stop(signal.SIGKILL)

    def expect_no_bypass(self, name, *ports):
        for host in self.members:
            for port in ports:
                expect_closed(self.client, host, port)
        expect(self.cli(name, ports[0], "ping") == "PONG", f"the application cannot reach {name}")
        expect(self.cli(name, ports[0], "ping", user=STRANGER) == "", f"another user reached {name}")


class Cluster(Base):
    """Three primaries and three replicas, which announce their hosts' addresses and are captured."""

    def __init__(self, network, programs):
        super().__init__(network, programs)
        self.nodes = [Server(host, port) for port in (7000, 7001) for host in self.members]
        self.failed = None

    def steps(self):
        return [self.mesh, self.create, self.ports_are_closed, self.redirects, self.failover, self.redirects,
                self.recovery, self.stop_redis]

    def servers(self):
        return self.nodes

    def name(self, node):
        return instance_name("cache", node.host, f"cache-{node.port}")

    def address(self, node):
        return node.host.host.address

    def endpoint(self, node):
        """The host in redirects to the node."""
        return self.address(node)

    def announcements(self, node):
        return [f"cluster-announce-ip {self.address(node)}"]

    def mesh(self):
        for host in self.members:
            configure(host, *(service("cache", REDIS, id=f"cache-{port}", exposure="mesh",
                                      ports=[{"name": "main", "port": port},
                                             {"name": "bus", "port": port + 10000}],
                                      check={"tcp": f"127.0.0.1:{port}", "interval": "1s"})
                              for port in (7000, 7001)))
        self.start_mesh(("app", "cache"), ("cache", "cache"))
        for node in self.nodes:
            resolve(self.client, self.name(node))
        self.enable_addressing()

    def enable_addressing(self):
        self.apply(kind="service-defaults", name="cache", transparent_proxy={"dialed_directly": True})
        self.capture(self.client, APP)
        for host in self.members:
            self.capture(host, REDIS)

    def create(self):
        for node in self.nodes:
            node.configure("cluster-enabled yes", "cluster-node-timeout 5000", "repl-diskless-sync-delay 0",
                           *self.announcements(node))
            node.start()
        for node in self.nodes:
            own_id = node.local("cluster", "myid")
            for host, user in ((self.client, APP), *((member, REDIS) for member in self.members)):
                command = ["redis-cli", "-h", self.address(node), "-p", str(node.port), "cluster", "myid"]
                eventually(f"{host.name} reaches {self.name(node)}",
                           lambda: host.host.run(command, check=False, user=user)[1].strip() == own_id)
        nodes = [f"{self.address(node)}:{node.port}" for node in self.nodes]
        command = ["redis-cli", "--cluster", "create", *nodes, "--cluster-replicas", "1", "--cluster-yes"]
        self.client.host.run(command, 120, user=APP)
        self.await_cluster(self.nodes)
        for key in KEYS:
            expect(self.cli("cache.mesh", 7000, "-c", "set", key, key.upper()) == "OK", f"cannot set {key}")
        eventually("every key has a replica",
                   lambda: sum(int(node.local("dbsize")) for node in self.nodes) == 2 * len(KEYS))

    @staticmethod
    def await_cluster(nodes):
        eventually("the cluster is complete",
                   lambda: all("cluster_state:ok" in node.local("cluster", "info") for node in nodes))

    def ports_are_closed(self):
        self.expect_no_bypass(self.name(self.nodes[0]), 7000, 7001, 17000, 17001)

    def redirects(self):
        """A redirect that reached another node would be answered with another redirect."""
        live = [node for node in self.nodes if node.process.process.poll() is None]
        targets = {f"{self.endpoint(node)}:{node.port}": node for node in live}
        followed = 0
        for number, key in enumerate(KEYS):
            first = live[number % len(live)]
            reply = self.cli(self.name(first), first.port, "get", key)
            replies = {reply}
            if reply.startswith("MOVED"):
                node = targets[reply.split()[2]]
                addresses = (self.address(node), self.name(node))
                replies = {self.cli(address, node.port, "get", key) for address in addresses}
                followed += 1
            expect(replies == {key.upper()}, f"{key}: {reply}, then {replies}")
        expect(followed > len(KEYS) // 2, f"only {followed} redirects")
        return f"{followed} of {followed} reached their node, by address and by name"

    def failover(self):
        self.failed = next(node for node in self.nodes if node.local("role").startswith("master"))
        self.failed.process.stop(signal.SIGKILL)
        live = [node for node in self.nodes if node is not self.failed]
        eventually("a replica is promoted",
                   lambda: sum(node.local("role").startswith("master") for node in live) == 3)
        eventually("all nodes know the new primary",
                   lambda: all(self.owners(node) == 3 for node in live))
        self.await_cluster(live)

    @staticmethod
    def owners(node):
        """The number of connected nodes that have slots, in this node's view."""
        rows = [line.split() for line in node.local("cluster", "nodes").splitlines()]
        return sum(len(row) > 8 and row[7] == "connected" and "fail" not in row[2] for row in rows)

    def recovery(self):
        self.failed.start()
        eventually("the old primary replicates",
                   lambda: "master_link_status:up" in self.failed.local("info", "replication"))


class ClusterByNames(Cluster):
    """Without capture: nodes announce their mesh addresses to each other and their names to clients."""

    def address(self, node):
        return resolve(node.host, self.name(node))

    def endpoint(self, node):
        return self.name(node)

    def announcements(self, node):
        return [*super().announcements(node), f"cluster-announce-hostname {self.name(node)}",
                "cluster-preferred-endpoint-type hostname"]

    def enable_addressing(self):
        for host in self.members:
            for node in self.nodes:
                resolve(host, self.name(node))


class Sentinel(Base):
    def __init__(self, network, programs):
        super().__init__(network, programs)
        self.nodes = {instance_name("redis", host): Server(host, 6379) for host in self.members}
        self.sentinels = [Server(host, 26379, SENTINEL) for host in self.members]
        self.first = next(iter(self.nodes))

    def steps(self):
        return [self.mesh, self.replication, self.ports_are_closed, self.failover, self.recovery,
                self.stop_redis]

    def servers(self):
        return [*self.nodes.values(), *self.sentinels]

    def mesh(self):
        for host in self.members:
            configure(host, service("redis", REDIS, port=6379, exposure="mesh",
                                    check={"tcp": "127.0.0.1:6379", "interval": "1s"}),
                      service("sentinel", SENTINEL, port=26379, exposure="mesh"))
        self.start_mesh(("redis", "redis"), ("sentinel", "redis"), ("sentinel", "sentinel"), ("app", "redis"),
                        ("app", "sentinel"))
        for host in self.hosts:
            for member in self.members:
                for name in ("redis", "sentinel"):
                    resolve(host, instance_name(name, member))

    def replication(self):
        for name, node in self.nodes.items():
            follow = [] if name == self.first else [f"replicaof {self.first} 6379"]
            node.configure(f"replica-announce-ip {name}", "repl-diskless-sync-delay 0", *follow)
            node.start()
        eventually("a write", lambda: self.cli(self.first, 6379, "set", "key", "before") == "OK")
        self.await_replicas("before")
        for sentinel in self.sentinels:
            sentinel.configure("sentinel resolve-hostnames yes", "sentinel announce-hostnames yes",
                               f"sentinel announce-ip {instance_name('sentinel', sentinel.host)}",
                               f"sentinel monitor main {self.first} 6379 2",
                               "sentinel down-after-milliseconds main 5000",
                               "sentinel failover-timeout main 10000")
            sentinel.start()
        eventually("the sentinels know all members",
                   lambda: all("slaves=2,sentinels=3" in each.local("info") for each in self.sentinels))
        expect(self.primary() == self.first, self.primary())

    def await_replicas(self, value):
        eventually(f"every node has {value!r}",
                   lambda: all(node.local("get", "key") == value for node in self.nodes.values()))

    def primary(self):
        return self.cli("sentinel.mesh", 26379, "sentinel", "get-master-addr-by-name", "main").split("\n")[0]

    def ports_are_closed(self):
        self.expect_no_bypass(self.first, 6379, 26379)

    def failover(self):
        self.nodes[self.first].process.stop(signal.SIGKILL)
        promoted = eventually("a new primary", lambda: (name := self.primary()) != self.first and name)
        expect(promoted in self.nodes, f"Sentinel announces {promoted}")
        expect(self.cli(promoted, 6379, "set", "key", "after", "get") == "before", "the key was lost")
        return promoted

    def recovery(self):
        self.nodes[self.first].start()
        self.await_replicas("after")


if __name__ == "__main__":
    RECIPES = {"cluster": Cluster, "cluster-names": ClusterByNames, "sentinel": Sentinel}
    run_steps("redis", 4, RECIPES[sys.argv[2]])
