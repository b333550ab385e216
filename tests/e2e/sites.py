"""Two sites that use the same address range, each behind a NAT router.

    with Network("east", 2) as east, Network("west", 2) as west, Wan(east, west) as wan:
        address = wan.forward(east.hosts[0])    # west can now reach this host's gateway port
        wan.set(round_trip=0.1, loss=0.01)

Nothing can connect to the second site. Each network's bridge namespace is its router.
"""

from pathlib import Path

from harness import run, wait_until
from link import Link

GATEWAY_PORT = 8304
ROUTER = "10.77.0.1"
PUBLIC = ("203.0.113.1", "203.0.113.2")
BRIDGE_FILTER = "/proc/sys/net/bridge/bridge-nf-call-iptables"
NAT = """table ip wan {
  chain inbound { type nat hook prerouting priority -100; }
  chain outbound { type nat hook postrouting priority 100; oifname "wan" masquerade; }
}"""


def on_router(network, *command):
    run(["ip", "netns", "exec", network.bridge, *command])


class Wan:
    """Without `emulated`, the link is a veth pair, which has no delay and uses little CPU.

    The hosts use `congestion` control between the sites. CUBIC is the usual default, and is slow under loss.
    """

    def __init__(self, reachable, hidden, emulated=True, congestion="cubic", seed=1):
        self.congestion, self.seed = congestion, seed
        self.networks = reachable, hidden
        self.emulated = emulated
        self.link = None
        self.next_port = GATEWAY_PORT

    def __enter__(self):
        reachable, hidden = self.networks
        if self.emulated:
            ends = [(network.bridge, "wan") for network in (hidden, reachable)]
            self.link = Link(reachable.folder, *ends, self.seed).__enter__()
            self.set()
        else:
            reachable.in_bridge("link", "add", "wan", "type", "veth", "peer", "name", "wan",
                                "netns", hidden.bridge)
        for network, address in zip(self.networks, PUBLIC):
            network.in_bridge("addr", "add", f"{ROUTER}/24", "dev", "br0")
            network.in_bridge("addr", "add", f"{address}/24", "dev", "wan")
            network.in_bridge("link", "set", "wan", "txqueuelen", "10000", "up")
            on_router(network, "sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward")
            # With br_netfilter loaded, the NAT would also track traffic inside the site.
            on_router(network, "sh", "-c", f"test ! -e {BRIDGE_FILTER} || echo 0 >{BRIDGE_FILTER}")
            on_router(network, "nft", NAT)
            for host in network.hosts:
                network.ip("-n", host.namespace, "route", "add", "203.0.113.0/24", "via", ROUTER,
                           "congctl", self.congestion)
        return self

    def __exit__(self, *_):
        if self.link:
            self.link.__exit__()

    def forward(self, host, port=GATEWAY_PORT):
        """Opens a port of a host in the first site to the second. Returns the public HOST:PORT."""
        public, self.next_port = self.next_port, self.next_port + 1
        on_router(self.networks[0], "nft",
                  f'add rule ip wan inbound iifname "wan" tcp dport {public} dnat to {host.address}:{port}')
        return f"{PUBLIC[0]}:{public}"

    def move_hidden_site(self, address):
        """Gives the second site another public address."""
        self.networks[1].in_bridge("addr", "flush", "dev", "wan")
        self.networks[1].in_bridge("addr", "add", f"{address}/24", "dev", "wan")

    def set(self, round_trip=0.0, loss=0.0):
        """At 200 Mbit/s. A loss of 1 makes the link a black hole. `link` offers further conditions."""
        self.link.set(round_trip, loss, mbit=200)


def peering_state(host, name):
    """None if the host lacks the peering, as the cached catalog may just after a crash."""
    return {row["Name"]: row["State"] for row in host.http.json("/v1/peerings", stale="")}.get(name)


def await_active(east, west):
    for host, name in ((east, "west"), (west, "east")):
        wait_until(f"{name} is ACTIVE", lambda: peering_state(host, name) == "ACTIVE", 60, pause=0.05)


def peer(east, west, addresses, *options):
    """Runs the two commands on two MeshHosts. Their clusters then call each other east and west."""
    flags = [word for address in addresses for word in ("--external-address", address)]
    token = Path(west.host.path("peering-token"))
    token.write_text(east.ctl("peer", "token", "west", *flags, *options))
    west.ctl("peer", "join", "east", "--token-file", str(token), *options, timeout=60)
    await_active(east, west)
