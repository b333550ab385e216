"""An imperfect link between network namespaces, for kernels with or without netem.

    with Network("mesh", 2) as network, HostLink(network, network.hosts[1]) as link:
        link.set(round_trip=0.03, loss=0.01, mbit=10, forget_after=30)
        with link.gap():
            time.sleep(5)

sites.Wan has such a link between two sites.
"""

import contextlib
import os
import subprocess
from pathlib import Path

from harness import Daemon, expect, run

UNLIMITED_MBIT = 10_000
BOTH_WAYS, OUTWARD, INWARD = (1, 1), (1, 0), (0, 1)  # outward: from the first end to the second


class Link:
    """Joins two new TAP devices, each given as (namespace, name). The seed chooses the lost packets."""

    def __init__(self, folder, one, other, seed=1):
        self.folder, self.ends, self.seed = folder, (one, other), seed
        self.relay = self.settings = None
        self.blocked = (0, 0)

    def __enter__(self):
        program = Path(self.folder, "link_relay")
        if not program.exists():
            run(["gcc", "-O1", "-o", str(program), str(Path(__file__).with_name("link_relay.c"))], 120)
        self.relay = Daemon([program, str(self.seed), *self.ends[0], *self.ends[1]],
                            os.path.join(self.folder, f"link-{self.ends[0][1]}.log"), stdin=subprocess.PIPE)
        self.relay.read_ready_line()
        with contextlib.suppress(PermissionError):  # a busy machine should not add delay
            os.setpriority(os.PRIO_PROCESS, self.relay.pid, -10)
        for namespace, device in self.ends:
            run(["ip", "-n", namespace, "link", "set", device, "txqueuelen", "10000", "up"])
        self.set()
        return self

    def __exit__(self, *_):
        self.relay.process.stdin.close()
        self.relay.stop()

    def set(self, round_trip=0.0, loss=0.0, mbit=UNLIMITED_MBIT, forget_after=0.0):
        """Replaces all conditions. The loss and the bandwidth apply in each direction, which queues 100 ms.

        With `forget_after`, a firewall silently drops TCP connections that were idle for so many seconds.
        """
        self.settings = round_trip, loss, mbit * 1e6, forget_after
        self.send_settings()

    @contextlib.contextmanager
    def gap(self, ways=BOTH_WAYS):
        """Drops every packet until the block ends."""
        self.block(ways)
        try:
            yield
        finally:
            self.block((0, 0))

    def block(self, ways=BOTH_WAYS):
        self.blocked = ways
        self.send_settings()

    def send_settings(self):
        process = self.relay.process
        process.stdin.write((" ".join(map(str, self.settings + self.blocked)) + "\n").encode())
        process.stdin.flush()
        expect(process.stdout.readline() == b"ok\n", f"the link failed: {self.relay.log_tail()}")


class HostLink(Link):
    """Moves a host behind a link, as its second end. All hosts of the network then use CUBIC.

    Create it before a Wan, because a new port can change the address of the bridge.
    """

    def __init__(self, network, host, seed=1):
        self.network, self.number = network, network.hosts.index(host)
        ends = [(network.bridge, f"{side}{self.number}") for side in ("near", "far")]
        super().__init__(network.folder, *ends, seed)

    def __enter__(self):
        super().__enter__()
        bridge = f"behind{self.number}"
        self.network.in_bridge("link", "add", bridge, "up", "type", "bridge")
        for port, master in (("near", "br0"), ("far", bridge), ("v", bridge)):
            self.network.in_bridge("link", "set", f"{port}{self.number}", "master", master)
        for host in self.network.hosts:
            use_cubic(host)
        return self


def use_cubic(host):
    """For the host's own network and loopback. A namespace may not be allowed to make CUBIC its default.

    The kernel also stops caching path metrics, so that a connection learns nothing from earlier ones.
    """
    routes = [f"10.77.0.0/24 dev eth0 src {host.address}",
              *(f"local {to} dev lo table local src 127.0.0.1" for to in ("127.0.0.0/8", "127.0.0.1"))]
    commands = [f"ip route replace {route} congctl cubic" for route in routes]
    host.run(["sh", "-ec", "; ".join([*commands, "echo 1 >/proc/sys/net/ipv4/tcp_no_metrics_save"])])
