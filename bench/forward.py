"""A dump through `meshctl forward`, as a ratio to `ssh -L` through the same host to the same service.

Exits with status 1 if a dump arrives damaged or a ratio misses its target.
"""

import argparse
import contextlib
import random
import re
import signal
import statistics
import sys
import time
import zlib
from typing import Any, Iterator

from harness import expect, wait_until
from hosts import Network
from link import HostLink
from mesh import Programs
from people_calls import add_services
from people_site import PeopleSite
from programs import Sshd
from table import print_table

RATIO_MIN = 0.8
DUMP_PORT, SSH_PORT, TUNNEL_PORT = 5432, 2222, 15432
BLOCK_BYTES = 1_000_000

# python3 -c DUMP PORT FILE: reads a number of blocks, then sends each as its number and the rest of the file.
DUMP = """
import socket, sys
server, block = socket.create_server(("0.0.0.0", int(sys.argv[1]))), open(sys.argv[2], "rb")
print("ready", flush=True)
while True:
    with server.accept()[0] as client:
        for number in range(int(client.makefile().readline() or 0)):
            client.sendall(number.to_bytes(8, "big"), socket.MSG_MORE)
            client.sendfile(block, 8)
"""


class Paths:
    """Both paths cross the workstation's link once. Without delay, that link is a plain veth pair."""

    def __init__(self, site: Any, megabytes: int) -> None:
        self.site, self.megabytes = site, megabytes
        block = random.Random(1).randbytes(BLOCK_BYTES)
        self.checksum = 0
        for number in range(megabytes):
            self.checksum = zlib.crc32(block[8:], zlib.crc32(number.to_bytes(8, "big"), self.checksum))
        with open(path := site.back.host.path("block"), "wb") as file:
            file.write(block)
        add_services(site.back, {"name": "db", "port": DUMP_PORT})
        site.back.host.start(["python3", "-c", DUMP, str(DUMP_PORT), path], "dump").read_ready_line()
        site.start(users=None, reachable=[(site.door.host.address, SSH_PORT)])
        self.session = site.issue_token("dave")
        site.operator("intentions", "allow", "person/dave", "db")
        self.sshd = Sshd(site.door, SSH_PORT, bind="0.0.0.0").start()

    def rate(self, address: tuple[str, int]) -> float:
        """MB/s, from opening the local connection to the end of the dump."""
        buffer, size, checksum = memoryview(bytearray(1 << 20)), 0, 0
        began = time.monotonic()
        with self.site.workstation.connect(address) as connection:
            connection.sendall(b"%d\n" % self.megabytes)
            while count := connection.recv_into(buffer):
                size, checksum = size + count, zlib.crc32(buffer[:count], checksum)
        seconds = time.monotonic() - began
        expect((size, checksum) == (self.megabytes * BLOCK_BYTES, self.checksum),
               f"the dump arrived damaged, with {size} bytes")
        return self.megabytes / seconds

    def through_meshctl(self) -> float:
        with self.session.forward("db") as forward:
            return self.rate(forward.address)

    def through_ssh(self) -> float:
        workstation, door, back = self.site.workstation.host, self.site.door.host, self.site.back.host
        command = ["ssh", "-N", "-F", "none", "-i", self.sshd.key, "-p", str(SSH_PORT), "-o", "BatchMode=yes",
                   "-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile=/dev/null",
                   "-L", f"127.0.0.1:{TUNNEL_PORT}:{back.address}:{DUMP_PORT}", f"root@{door.address}"]
        ssh = workstation.start(command, "ssh")
        try:
            wait_until("ssh listens", lambda: f":{TUNNEL_PORT} " in workstation.run(["ss", "-Hltn"])[1], 30)
            return self.rate(("127.0.0.1", TUNNEL_PORT))
        finally:
            ssh.stop(signal.SIGTERM)


@contextlib.contextmanager
def paths_with(options: argparse.Namespace, round_trip: float) -> Iterator[Paths]:
    with Network("forward", PeopleSite.HOSTS) as network, contextlib.ExitStack() as cleanup:
        site = PeopleSite(network, Programs(options.build))
        if round_trip:
            cleanup.enter_context(HostLink(network, site.workstation.host)).set(round_trip=round_trip / 1000)
        yield Paths(site, options.megabytes)


def measure(options: argparse.Namespace, round_trip: float) -> tuple[bool, list[str]]:
    """Alternates the two paths. Returns whether the target is met, and the row."""
    with paths_with(options, round_trip) as paths:
        rounds = [(paths.through_ssh(), paths.through_meshctl()) for _ in range(options.rounds)]
        version = re.split("[ ,]", paths.site.door.host.run(["ssh", "-V"])[2])[0]
    ratios = [mesh / ssh for ssh, mesh in rounds]
    ratio = statistics.median(ratios)
    rates = [f"{statistics.median(side):.1f}" for side in zip(*rounds)]
    spread = f"{ratio:.2f} ({min(ratios):.2f} to {max(ratios):.2f})"
    print(f"{round_trip:g} ms, {version} and meshctl by round:", *(f"{a:.1f}/{b:.1f}" for a, b in rounds),
          file=sys.stderr)
    met = ratio >= RATIO_MIN
    return met, [f"{round_trip:g} ms", *rates, spread, "met" if met else "MISSED"]


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", help="the build folder")
    parser.add_argument("--megabytes", type=int, default=1000, help="the size of the dump (default: 1000)")
    parser.add_argument("--rtt", nargs="+", type=float, default=(0, 30),
                        help="the workstation's round-trip times in ms (default: 0 30)")
    parser.add_argument("--rounds", type=int, default=3, help="default: 3")
    options = parser.parse_args()
    met, rows = zip(*(measure(options, round_trip) for round_trip in options.rtt))
    print_table(f"A dump of {options.megabytes} MB, MB/s; target: at least {RATIO_MIN}",
                ["round trip", "ssh -L", "meshctl forward", "ratio (range)", "target"], rows)
    sys.exit(0 if all(met) else 1)


if __name__ == "__main__":
    main()
