"""A link with delay and loss between two network namespaces. Not every kernel has netem.

    wan_link.py NAMESPACE NAMESPACE

Creates the TUN device "wan" in both. Each line on standard input sets "ROUND_TRIP_SECONDS LOSS" and is
acknowledged with a line. Exits at the end of the input.
"""

import collections
import contextlib
import ctypes
import fcntl
import os
import random
import select
import struct
import sys
import time

TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x0001, 0x1000
BYTES_PER_SECOND = 200e6 / 8
QUEUE_SECONDS = 0.1  # packets that would wait longer for the link are dropped


def open_device(namespace):
    with open(f"/run/netns/{namespace}") as file:
        assert ctypes.CDLL(None).setns(file.fileno(), 0) == 0
    device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"wan", IFF_TUN | IFF_NO_PI))
    return device


class Direction:
    def __init__(self, source, destination):
        self.source, self.destination = source, destination
        self.packets = collections.deque()
        self.busy_until = 0.0
        self.random = random.Random(source)

    def receive(self, now, delay, loss):
        with contextlib.suppress(BlockingIOError):
            for _ in range(256):
                packet = os.read(self.source, 65536)
                if self.random.random() >= loss and self.busy_until < now + QUEUE_SECONDS:
                    self.busy_until = max(self.busy_until, now) + len(packet) / BYTES_PER_SECOND
                    self.packets.append((self.busy_until + delay, packet))

    def deliver(self, now):
        while self.packets and self.packets[0][0] <= now:
            with contextlib.suppress(OSError):  # the device is down
                os.write(self.destination, self.packets.popleft()[1])


def main():
    one, other = map(open_device, sys.argv[1:])
    directions = Direction(one, other), Direction(other, one)
    round_trip = loss = 0.0
    print("ready", flush=True)
    while True:
        due = [max(d.packets[0][0] - time.monotonic(), 0) for d in directions if d.packets]
        readable = select.select([one, other, sys.stdin], [], [], min(due, default=None))[0]
        if sys.stdin in readable:
            line = sys.stdin.readline()
            if not line:
                return
            round_trip, loss = map(float, line.split())
            print("ok", flush=True)
        now = time.monotonic()
        for direction in directions:
            if direction.source in readable:
                direction.receive(now, round_trip / 2, loss)
            direction.deliver(now)


if __name__ == "__main__":
    main()
