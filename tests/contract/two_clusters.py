"""Two real clusters on loopback, east and west. Both call their datacenter dc1."""

from cases import get, on, post, put, soon, story
from loopback_site import Host
from patterns import Keep

CONVERGENCE_SECONDS = 30


class TwoClusters:
    """`east` and `west` send requests with the management tokens, which cases know as @east and @west."""

    def __init__(self, suite, default="deny"):
        self.suite = suite
        self.east_server, self.west_server = Host(suite, "e1", 1), Host(suite, "w1", 2)
        for name, server in (("east", self.east_server), ("west", self.west_server)):
            server.be_first(default)
            suite.kept[name] = suite.kept.pop("root")
        self.east, self.west = self.east_server.holding("@east"), self.west_server.holding("@west")

    def add_partial_agent(self):
        """Joins a host to east that holds only the services it uses, and returns it."""
        put("", "operator/replication", {"Replication": "subscriptions"})(self.east)
        return Host(self.suite, "e2", 3).join(self.east_server)

    def peer(self, **settings):
        """A case that peers the clusters, with the same settings on both sides, such as Mode="sibling"."""
        token = post("", "peering/token", {"PeerName": "east", **settings}, {"PeeringToken": Keep("peering")})
        join = post("", "peering/establish", {"PeerName": "west", "PeeringToken": "@peering", **settings})
        return story("the clusters peer", on(self.west, token), on(self.east, join), self.active())

    def active(self):
        want = {"State": "ACTIVE", "Reachable": True}
        return story("both sides are ACTIVE",
                     on(self.east, soon(get("", "peering/west", want), CONVERGENCE_SECONDS)),
                     on(self.west, soon(get("", "peering/east", want), CONVERGENCE_SECONDS)))

    def export(self, *names):
        """A case that replaces the list of services that west exports to east."""
        services = [{"Name": name, "Consumers": [{"Peer": "east"}]} for name in names]
        entry = {"Kind": "exported-services", "Name": "default", "Services": services}
        return on(self.west, put(f"west exports {names}", "config", entry, True))
