"""Debian's two Python clients. Both are the module `consul`, so the second is unpacked apart."""

import base64
import concurrent.futures
import importlib
import sys

from family import NODE, SECONDS_MAX, Family, becomes, fetched, raises, same, serve_page
from harness import expect

BYTES = bytes(range(256))


class PythonConsul(Family):
    chained = False
    payload = b"v2"

    def version(self):
        self.library = importlib.import_module("consul")
        self.client = self.library.Consul()
        return self.library.__version__

    def ids(self, service, **how):
        return [row["Service"]["ID"] for row in self.client.health.service(service, **how)[1]]

    def keys(self):
        kv = self.client.kv
        same(kv.get("shop/a b")[1], None)
        same([kv.put("shop/a b", BYTES, flags=2**64 - 1), kv.put("shop/empty", ""), kv.put("shop/deep/er", "1", cas=0)], [True] * 3)
        entry = kv.get("shop/a b", consistency="consistent")[1]
        same((entry["Value"], entry["Flags"], kv.get("shop/empty")[1]["Value"]), (BYTES, 2**64 - 1, None))
        same(kv.get("shop/", keys=True, separator="/")[1], ["shop/a b", "shop/deep/", "shop/empty"])
        same([kv.put("shop/a b", "new", cas=entry["ModifyIndex"]) for _ in range(2)], [True, False])
        same([kv.delete("shop/a b", cas=entry["ModifyIndex"]), kv.delete("shop/", recurse=True)], [False, True])
        same(kv.get("shop/", recurse=True)[1], None)
        return "any bytes, flags, folders, compare and set"

    def blocking_query(self):
        self.client.kv.put("watched", "old")
        index = self.client.kv.get("watched")[0]
        same(self.client.kv.get("watched", index=index, wait="50ms")[0], index)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            waiting = pool.submit(self.library.Consul().kv.get, "watched", index=index, wait=f"{SECONDS_MAX}s")
            self.client.kv.put("another", "key")
            self.client.kv.put("watched", "new")
            same(waiting.result()[1]["Value"], b"new")
        return "it ends at its time or with the change of its own key"

    def sessions(self):
        session, kv = self.client.session, self.client.kv
        first, second = session.create("first", behavior="delete", lock_delay=0, ttl=600), session.create("second")
        same([kv.put("lock", "x", acquire=first), kv.put("lock", "y", acquire=second), kv.put("lock", "y", release=second)], [True, False, False])
        same((session.renew(first)["Name"], session.info(second)[1]["Node"], len(session.node(NODE)[1])), ("first", NODE, 2))
        session.destroy(first)
        same((kv.get("lock")[1], [row["ID"] for row in session.list()[1]]), (None, [second]))
        raises(self.library.NotFound, session.renew, first)
        return "one holds the lock, and takes the key along"

    def services(self):
        service = self.client.agent.service
        serve_page("", "127.0.0.1", 8081)
        for number in (1, 2):
            check = self.library.Check.http(f"http://127.0.0.1:808{number}/", "1s", timeout="10s", deregister="10m")
            same(service.register("web", f"web-{number}", port=8080 + number, tags=[f"v{number}"], check=check), True)
        becomes("the healthy instances", lambda: (self.ids("web", passing=True), self.ids("web", tag="v2")), (["web-1"], ["web-2"]))
        same((sorted(self.client.catalog.services()[1]["web"]), self.client.agent.services()["web-2"]["Port"]), (["v1", "v2"], 8082))
        same([check["ServiceID"] for check in self.client.health.state("critical")[1]], ["web-2"])
        service.maintenance("web-1", "true", "painting")
        becomes("the healthy instances", lambda: self.ids("web", passing=True), [])
        return "registered with checks, found by health and tag, in maintenance"

    def new_tags(self):
        for tag in ("replica", "master"):
            self.client.agent.service.register("pg", tags=[tag], enable_tag_override=True)
            becomes("the tags", lambda: self.client.catalog.services()[1].get("pg"), [tag])
        return "a service whose tags others may change can still change them itself"

    def reports(self):
        """Before 1.0, the library sends these changes as GET requests, which Consul rejects."""
        self.register("job", 1, 8080)
        if not self.library.__version__.startswith("0."):
            same(self.client.agent.check.ttl_fail("service:job-1"), True)
            same(self.client.agent.checks()["service:job-1"]["Status"], "critical")
            same(self.client.agent.service.deregister("job-1"), True)
            return "a TTL check fails, and its service is deregistered"
        same([self.client.agent.check.ttl_fail("service:job-1"), self.client.agent.service.deregister("job-1")], [False, False])
        same(self.client.agent.checks()["service:job-1"]["Status"], "passing")
        return "changes by GET are refused and do nothing, as with Consul"

    def catalog(self):
        catalog = self.client.catalog
        catalog.register("far", "192.0.2.1", service={"Service": "db", "ID": "db-1", "Port": 5432})
        becomes("the entry", lambda: [(row["Address"], row["ServicePort"]) for row in catalog.service("db")[1]], [("192.0.2.1", 5432)])
        same(list(catalog.node("far")[1]["Services"]), ["db-1"])
        catalog.deregister("far")
        becomes("the nodes", lambda: [node["Node"] for node in catalog.nodes()[1]], [NODE])
        return "a node without an agent comes and goes"

    def queries_and_events(self):
        self.register("cart", 1, 8080)
        query = self.client.query.create("cart", name="carts", onlypassing=True)["ID"]
        becomes("the query's result", lambda: [row["Service"]["ID"] for row in self.client.query.execute("carts")["Nodes"]], ["cart-1"])
        same(self.client.query.delete(query), True)
        self.client.event.fire("deploy", "v2")
        becomes("the events", lambda: [event["Payload"] for event in self.client.event.list("deploy")[1]], [self.payload])
        return "a prepared query finds its instance, an event arrives"

    def cluster(self):
        client = self.client
        same((client.status.peers(), client.catalog.datacenters()), ([client.status.leader()], ["dc1"]))
        same((client.agent.self()["Config"]["NodeName"], [member["Name"] for member in client.agent.members()]), (NODE, [NODE]))
        same([(server["Node"], server["Leader"]) for server in client.operator.raft_config()["Servers"]], [(NODE, True)])
        return "leader, peers, members"

    def tokens(self):
        self.deny_by_default()
        kv = self.library.Consul(token=self.token("shop", 'key_prefix "shop/" { policy = "write" }')).kv
        same(kv.put("shop/sale", "on"), True)
        raises(self.library.ACLPermissionDenied, kv.put, "bank/sale", "on")
        raises(self.library.ACLPermissionDenied, self.client.kv.put, "shop/sale", "off")
        return "a token may what its rules say"

    def steps(self):
        return [self.keys, self.blocking_query, self.sessions, self.services, self.new_tags, self.reports, self.catalog,
                self.queries_and_events, self.cluster, self.tokens]


def prefer_consul2():
    sys.path.insert(0, fetched("python3-consul2", "usr", "lib", "python3", "dist-packages"))


class PythonConsul2(PythonConsul):
    payload = "djI="  # it does not decode that of an event

    def version(self):
        prefer_consul2()
        return super().version()

    def reports(self):
        check = self.client.agent.check
        self.client.agent.service.register("job", check=self.library.Check.ttl("1h"), meta={"team": "shop"})
        for report, status in ((check.ttl_pass, "passing"), (check.ttl_warn, "warning"), (check.ttl_fail, "critical")):
            same(report("service:job", "it says so"), True)
            becomes("the check", lambda: [(c["Status"], c["Output"]) for c in self.client.health.checks("job")[1]], [(status, "it says so")])
        same(self.client.agent.service.deregister("job"), True)
        becomes("the instances", lambda: self.ids("job"), [])
        return "a program tells how it is, and that it goes"

    def transactions(self):
        write = {"KV": {"Verb": "set", "Key": "both/a", "Value": base64.b64encode(b"1").decode()}}
        raises(self.library.ConsulException, self.client.txn.put, [write, {"KV": {"Verb": "get", "Key": "both/missing"}}])
        same(self.client.kv.get("both/a")[1], None)
        same([result["KV"]["Key"] for result in self.client.txn.put([write])["Results"]], ["both/a"])
        return "all or nothing"

    def intentions_and_entries(self):
        intentions, config = self.client.connect.intentions, self.client.config
        made = intentions.create("web", "db", "consul", "deny")["ID"]
        becomes("the decision", lambda: intentions.check("web", "db")["Allowed"], False)
        intentions.delete(made)
        becomes("the decision", lambda: intentions.check("web", "db")["Allowed"], True)
        expect(config.put({"Kind": "service-defaults", "Name": "web", "Protocol": "http"}), "the entry was not written")
        same(config.get("service-defaults", "web")["Protocol"], "http")
        return "an intention decides until it is deleted; an entry is read back"

    def steps(self):
        return [*super().steps()[:-1], self.transactions, self.intentions_and_entries, self.tokens]
