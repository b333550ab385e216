"""Redis Sentinel and Redis Cluster in mesh pods on two nodes, without announce settings.

Both take their members' addresses from getpeername() and getsockname(). The cluster bus uses a port that
the pods do not declare.
"""

import json
from pathlib import Path

from family import SECONDS_MAX, becomes, find, has, same
from harness import run
from kubernetes_site import container, pod, resource

IMAGE = "docker.io/library/redis:7"
SENTINEL_PORT = 26379
SENTINEL = """sentinel monitor main {master} 6379 2
sentinel down-after-milliseconds main 5000
sentinel failover-timeout main 15000
"""


class RedisPods:
    """The pods share one identity, which may call itself. Commands come from another pod in the mesh."""

    def __init__(self, site, client, outsider):
        self.site, self.client, self.outsider = site, client, outsider
        self.started = 0
        site.import_program(IMAGE, Path(find("redis-server")))
        site.apply(resource("ServiceAccount", "shop/redis"))
        for source in ("shop--redis", "shop--client"):
            site.server.ctl("intentions", "allow", source, "shop--redis")

    def remove(self):
        self.site.kubectl("-n", "shop", "delete", "pod", "--selector=app=redis")

    def logs(self):
        return self.site.kubectl("-n", "shop", "logs", "--selector=app=redis", "-c", "app", "--prefix",
                                 "--tail=8", check=False)

    def start(self, names, *options, port=6379, configuration=""):
        """Starts the pods on alternating nodes, and returns their addresses."""
        mounts = [{"name": "data", "mountPath": "/data"}]
        write = {**container(f"echo '{configuration}' >/data/conf", volumeMounts=mounts), "name": "init"}
        app = {"name": "app", "image": IMAGE, "workingDir": "/data", "volumeMounts": mounts,
               "command": ["redis-server", "/data/conf", *options, "--protected-mode", "no"],
               "ports": [{"containerPort": port}]}
        for name in names:
            self.started += 1
            self.site.apply(pod(f"shop/{name}", app, {"labels": {"app": "redis"}}, account="redis",
                                node=self.site.nodes[self.started % 2], initContainers=[write],
                                volumes=[{"name": "data", "emptyDir": {}}]))
        self.site.await_pods("shop", *names)
        addresses = [self.site.get("pod", f"shop/{name}")["status"]["podIP"] for name in names]
        for address in addresses:
            becomes(f"{address} responds", lambda: self.command(address, "-p", str(port), "ping"), "PONG")
        return addresses

    def command(self, address, *words, inside=None):
        done = run([*(inside or self.client), "redis-cli", "-h", address, *words], SECONDS_MAX, check=False)
        return "".join(done[1:]).strip()

    def known(self, sentinel, kind):
        """The addresses of the members that this Sentinel can reach."""
        text = self.command(sentinel, "-p", str(SENTINEL_PORT), "--json", "sentinel", kind, "main")
        rows = json.loads(text) if text.startswith(("[", "{")) else []
        return sorted(row["ip"] for row in ([rows] if isinstance(rows, dict) else rows)
                      if "down" not in row["flags"] and "disconnected" not in row["flags"])

    def sentinel(self):
        master, = self.start(["master"])
        replica, = self.start(["replica"], "--replicaof", master, "6379")
        sentinels = self.start([f"sentinel-{number}" for number in range(3)], "--sentinel",
                               port=SENTINEL_PORT, configuration=SENTINEL.format(master=master))
        for sentinel in sentinels:
            becomes("its replicas", lambda: self.known(sentinel, "replicas"), [replica])
            becomes("its peers", lambda: self.known(sentinel, "sentinels"), sorted({*sentinels} - {sentinel}))
        same(self.command(master, "set", "before", "1"), "OK")
        becomes("the replicated key", lambda: self.command(replica, "get", "before"), "1")
        has(self.command(master, "ping", inside=self.outsider), "refused")
        self.site.kubectl("-n", "shop", "delete", "pod", "master")
        for sentinel in sentinels:
            becomes("the new master", lambda: self.known(sentinel, "master"), [replica])
        same(self.command(replica, "incr", "before"), "2")
        return "three Sentinels found each other and the replica, and promoted it"

    def cluster(self):
        members = self.start([f"shard-{number}" for number in range(3)], "--cluster-enabled", "yes")
        run([*self.client, "redis-cli", "--cluster", "create", *(f"{member}:6379" for member in members),
             "--cluster-yes"], SECONDS_MAX)
        for member in members:
            becomes("its state", lambda: self.command(member, "cluster", "info").split()[0],
                    "cluster_state:ok")
            same(sorted(line.split()[1] for line in self.command(member, "cluster", "nodes").splitlines()),
                 sorted(f"{other}:6379@16379" for other in members))
        for key in "abc":  # one in each shard
            same(self.command(members[0], "-c", "set", key, key), "OK")
            same(self.command(members[1], "-c", "get", key), key)
        same([self.command(member, "dbsize") for member in members], ["1"] * 3)
        has(self.command(members[0], "-p", "16379", "ping", inside=self.outsider), "refused")
        return "three shards formed a cluster, and a client followed their redirects"
