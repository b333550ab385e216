"""Searches every packet between the hosts for the callers' messages."""

import ctypes
import queue
import socket
import struct
import threading

from combinations.journal import MESSAGE, Message
from deadlines import scaled
from harness import Failed, expect

ETH_P_ALL, SO_RCVBUFFORCE = 3, 33
SOL_PACKET, PACKET_STATISTICS, PACKET_IGNORE_OUTGOING = 263, 6, 23
BUFFER_BYTES = 64 << 20
CONTROL = b"the capture works"


class Wire:
    def __init__(self, network):
        self.found = queue.SimpleQueue()  # of (message, source, destination); None for the control
        self.packets = 0
        opened = queue.SimpleQueue()
        threading.Thread(target=self.listen, args=(network.bridge, opened), daemon=True).start()
        self.tap = opened.get(timeout=scaled(10))

    def listen(self, bridge, opened):
        with open(f"/run/netns/{bridge}") as namespace:
            expect(ctypes.CDLL(None).setns(namespace.fileno(), 0) == 0, f"cannot enter {bridge}")
        tap = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(ETH_P_ALL))
        tap.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, BUFFER_BYTES)
        tap.setsockopt(SOL_PACKET, PACKET_IGNORE_OUTGOING, 1)
        opened.put(tap)
        while True:
            packet = tap.recv(1 << 17)
            self.packets += 1
            for data in MESSAGE.findall(packet):
                self.found.put((Message.parse(data), *map(socket.inet_ntoa, (packet[12:16], packet[16:20]))))
            if packet.endswith(CONTROL) and packet[9] == socket.IPPROTO_UDP:
                self.found.put(None)

    def plaintext(self, source, destination):
        """The messages since the last call. A datagram between two hosts proves that none was missed."""
        source.run(["bash", "-c", f"printf '{CONTROL.decode()}' >/dev/udp/{destination.address}/9"])
        try:
            found = list(iter(lambda: self.found.get(timeout=scaled(10)), None))
        except queue.Empty:
            raise Failed("the capture does not show a datagram that was sent unencrypted") from None
        _, missed = struct.unpack("II", self.tap.getsockopt(SOL_PACKET, PACKET_STATISTICS, 8))
        expect(missed == 0, f"the capture missed {missed} packets")
        return found
