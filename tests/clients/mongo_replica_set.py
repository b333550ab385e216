"""The MongoDB recipe of docs/databases.md: a replica set on three hosts, and PyMongo on a fourth."""

import json
import os
import signal

import mesh
from clustered import configure, expect_closed, instance_name, resolve
from family import SECONDS_MAX, Family, becomes, find, has, raises, same
from harness import DEBIAN_PYTHON, Failed, run
from hosts import NETNS_ETC, Network

MONGO, APP, STRANGER = 4401, 4402, 4403  # users
PORT = 27017  # in the mesh
OWN_PORT = 27018  # on PORT, mongod would take every loopback address for itself

# Arguments: a URL and an expression, whose value is printed.
EVALUATE = """
import json, pymongo, sys
client = pymongo.MongoClient(sys.argv[1])
print(json.dumps(eval(sys.argv[2])))
"""


class Mongodb(Family):
    def steps(self):
        return [self.replica_set, self.discovery, self.ports_are_closed, self.failover, self.recovery]

    def begin(self):
        self.network, self.hosts, self.servers = None, [], {}
        # Network derives its names from the pid, which repeats in every PID namespace.
        for folder in ("/run/netns", NETNS_ETC):
            os.makedirs(folder, exist_ok=True)
            run(["mount", "-t", "tmpfs", "tmpfs", folder], SECONDS_MAX)
        self.network = Network("mongo", 4).__enter__()
        self.hosts = [mesh.MeshHost(host, mesh.Programs(self.build)) for host in self.network.hosts]
        self.client = self.hosts[0]
        self.members = {f"{instance_name('mongo', host)}:{PORT}": host for host in self.hosts[1:]}
        configure(self.client, {"name": "app", "port": 9000, "process": {"user": str(APP)}})
        self.client.be_first("deny")
        for host in self.members.values():
            configure(host, {"name": "mongo", "ports": [{"port": OWN_PORT, "mesh_port": PORT}],
                             "process": {"user": str(MONGO)}, "exposure": "mesh",
                             "check": {"tcp": f"127.0.0.1:{OWN_PORT}", "interval": "1s"}})
            host.enter(self.client)
        for source in ("app", "mongo"):
            self.client.ctl("intentions", "allow", source, "mongo")
        self.running += [host.daemon for host in self.hosts]
        return self.run(find("mongod"), "--version").splitlines()[0]

    def end(self):
        try:
            for server in self.servers.values():
                server.stop(signal.SIGKILL)
            return mesh.end(self.hosts)
        finally:
            if self.network:
                self.network.__exit__()

    def start_member(self, name):
        host = self.members[name].host
        data = host.path("mongo")
        os.makedirs(data, exist_ok=True)
        os.chown(data, MONGO, MONGO)
        command = [find("mongod"), "--replSet", "rs0", "--port", str(OWN_PORT), "--bind_ip_all",
                   "--nounixsocket", "--dbpath", data, "--logpath", f"{data}/log", "--logappend",
                   "--wiredTigerCacheSizeGB", "0.25"]
        self.servers[name] = host.start(command, "mongod", user=MONGO)
        becomes(f"{name} responds", lambda: self.on_member(name, "client.admin.command('ping')['ok']"), 1)

    def evaluate(self, url, expression, user=APP):
        command = [DEBIAN_PYTHON, "-c", EVALUATE, url, expression]
        return json.loads(self.client.host.run(command, 2 * SECONDS_MAX, user=user)[1])

    def on_member(self, name, expression, user=APP):
        url = f"mongodb://{name}/?directConnection=true&serverSelectionTimeoutMS=5000"
        return self.evaluate(url, expression, user)

    def on_set(self, expression):
        url = f"mongodb://{','.join(self.members)}/?replicaSet=rs0&w=majority&serverSelectionTimeoutMS=90000"
        return self.evaluate(url, expression)

    def await_documents(self, count):
        for name in self.members:
            becomes(f"the documents on {name}",
                    lambda: self.on_member(name, "client.shop.orders.count_documents({})"), count)

    def replica_set(self):
        for name, member in self.members.items():
            for host in self.hosts:
                resolve(host, instance_name("mongo", member))
            self.start_member(name)
        members = [{"_id": number, "host": name} for number, name in enumerate(self.members)]
        config = {"_id": "rs0", "members": members}
        self.on_member(members[0]["host"], f"client.admin.command('replSetInitiate', {config})['ok']")
        same(self.on_set("client.shop.orders.insert_one({'_id': 1}).inserted_id"), 1)
        self.await_documents(1)

    def discovery(self):
        for name in self.members:
            same(self.on_member(name, "client.admin.command('hello')['me']"), name)
        url = f"mongodb://mongo.mesh:{PORT}/?replicaSet=rs0"
        same(self.evaluate(url, "client.shop.orders.find_one()"), {"_id": 1})
        return "each name reaches its member, and mongo.mesh works as the seed"

    def ports_are_closed(self):
        for host in self.members.values():
            expect_closed(self.client, host, OWN_PORT)
        name, host = next(iter(self.members.items()))
        raises(Failed, self.on_member, name, "client.admin.command('ping')['ok']", STRANGER)
        has(host.daemon.log_text(), "DENIED_BY_DEFAULT")

    def primary(self):
        return self.on_set("client.admin.command('hello')['me']")

    def failover(self):
        self.failed = self.primary()
        self.servers[self.failed].stop(signal.SIGKILL)
        same(self.on_set("client.shop.orders.insert_one({'_id': 2}).inserted_id"), 2)
        same(self.on_set("client.shop.orders.count_documents({})"), 2)
        return f"from {self.failed} to {self.primary()}"

    def recovery(self):
        self.start_member(self.failed)
        self.await_documents(2)
