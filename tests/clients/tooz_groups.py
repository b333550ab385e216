"""OpenStack's tooz: locks and groups of two members."""

import concurrent.futures
import importlib

from family import AGENT, NODE, SECONDS_MAX, Family, raises, same
from python_libraries import prefer_consul2

ROUNDS = 5


class Tooz(Family):
    def version(self):
        return self.package_version("python3-tooz")

    def members_start(self):
        prefer_consul2()  # python3-consul lacks arguments that tooz gives
        self.coordination = importlib.import_module("tooz.coordination")
        self.a, self.b = [self.coordination.get_coordinator(f"consul://{AGENT}?ttl=600", name) for name in (b"a", b"b")]
        for member in (self.a, self.b):
            member.start()
            member.heartbeat()
        same(sorted(session["Name"] for session in self.api("GET", f"/v1/session/node/{NODE}")), ["a", "b"])
        return "each registers the agent's own node anew and has a session"

    def count(self, member):
        for _ in range(ROUNDS):
            with member.get_lock(b"counter")(SECONDS_MAX):
                self.api("PUT", "/v1/kv/counter", str((self.api("GET", "/v1/kv/counter?raw") or 0) + 1).encode())

    def locks(self):
        first, second = self.a.get_lock(b"job"), self.b.get_lock(b"job")
        same([first.acquire(), second.acquire(blocking=False), first.release(), second.acquire(blocking=False)], [True, False, True, True])
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(self.count, (self.a, self.b)))
        same(self.api("GET", "/v1/kv/counter?raw"), 2 * ROUNDS)
        return "one holds it at a time; no count is lost"

    def groups(self):
        self.a.create_group(b"workers").get()
        raises(self.coordination.GroupAlreadyExist, self.b.create_group(b"workers").get)
        self.a.join_group(b"workers", {"cores": 2}).get()
        self.b.join_group(b"workers").get()
        same((self.b.get_groups().get(), self.b.get_members(b"workers").get()), ([b"workers"], {b"a", b"b"}))
        same(self.b.get_member_capabilities(b"workers", b"a").get(), {"cores": 2})
        raises(self.coordination.GroupNotEmpty, self.a.delete_group(b"workers").get)
        return "made once, joined by both, who see each other"

    def members_stop(self):
        self.b.stop()
        same(self.a.get_members(b"workers").get(), {b"a"})
        same(self.api("GET", "/v1/kv/tooz/locks/job")[0].get("Session"), None)
        self.a.stop()
        same(self.api("GET", "/v1/session/list"), [])
        return "one that stops leaves its group and its lock"

    def steps(self):
        return [self.members_start, self.locks, self.groups, self.members_stop]
