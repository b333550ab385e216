#!/usr/bin/env python3
"""udp_capture_test.py BUILD

Captured UDP sockets that poll several instances, select a network interface or connect twice. The first host
steers with BPF, and the second with nftables.
"""

import json
import signal

from control_groups import own_group
from harness import Failed, expect, waiter
from mesh import Capture, MeshHost, run_steps

eventually = waiter(60, tolerate=(Failed,))
POLLER = 4411  # a user
# Replies with its name.
SERVER = """
import socket, sys
one = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
one.bind(("0.0.0.0", 161))
print("ready", flush=True)
while True:
    one.sendto(sys.argv[1].encode(), one.recvfrom(999)[1])
"""
# Sends to all addresses before it reads, and prints each reply as SOURCE=TEXT.
POLL = """
import socket, sys
for _ in range(10):
    one = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    one.settimeout(10)
    for address in sys.argv[1:]:
        one.sendto(b"secret-poll", (address, 161))
    for _ in sys.argv[1:]:
        text, (source, _) = one.recvfrom(999)
        print(f"{source}={text.decode()}")
"""
# Prints the outcome of each way to select eth0.
BOUND = """
import errno, socket, struct, sys
to, index = (sys.argv[1], 161), socket.if_nametoindex("eth0")
device = (socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"eth0")
unicast = (socket.IPPROTO_IP, 50, socket.htonl(index))  # IP_UNICAST_IF
info = (socket.IPPROTO_IP, 8, struct.pack("i8x", index))  # IP_PKTINFO
for option, control, connects in ((device, [], False), (device, [], True), (unicast, [], False),
                                  (None, [info], False)):
    one = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    if option:
        one.setsockopt(*option)
    try:
        if connects:
            one.connect(to)
        one.sendmsg([b"secret-bound"], control, 0, *([] if connects else [to]))
        print("sent")
    except OSError as error:
        print(errno.errorcode[error.errno])
"""
RECONNECT = """
import ctypes, errno, socket, sys
one = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
one.connect((sys.argv[1], 161))
print(errno.errorcode.get(one.connect_ex((sys.argv[1], 9)), "connected"))
ctypes.CDLL(None).connect(one.fileno(), bytes(16), 16)  # AF_UNSPEC
print(errno.errorcode.get(one.connect_ex((sys.argv[1], 9)), "connected"))
"""


class UdpCapture:
    def __init__(self, network, programs, cgroup):
        self.network, self.cgroup = network, cgroup
        self.hosts = self.a, self.b = [MeshHost(host, programs) for host in network.hosts]
        self.a_ip, self.b_ip = (host.host.address for host in self.hosts)

    def steps(self):
        return [self.start, self.before_the_agent, self.several_peers, self.second_connect, self.interfaces,
                self.failover]

    def run(self, host, script, *words):
        return host.host.run(["python3", "-c", script, *words], 60, user=POLLER)[1].split()

    def start(self):
        for host, name in zip(self.hosts, "ab"):
            host.add_service_file("snmp", json.dumps({"services": [{"name": "snmp", "udp_ports": [161]}]}))
            command = ["python3", "-c", SERVER, name]
            host.host.start(command, "snmp", stop_signal=signal.SIGKILL).read_ready_line()
        for host, router in ((self.a, self.b_ip), (self.b, self.a_ip)):
            host.host.run(["ip", "route", "replace", "default", "via", router])
        self.a.init()
        self.a.start_steer("--cgroup-dir", self.cgroup)
        self.a.steer.read_ready_line()
        self.a.host.run([self.a.programs.meshctl, "capture", "on", f"user:{POLLER}", *self.a.steer_place,
                         "--cgroup-dir", self.cgroup])

    def expect_refused(self, host, address):
        outcomes = self.run(host, BOUND, address)
        expect(outcomes == ["EPERM"] * 4, outcomes)

    def before_the_agent(self):
        self.expect_refused(self.a, "127.128.1.1")

    def polls(self, *expected):
        replies = set(self.run(self.a, POLL, self.a_ip, self.b_ip))
        expect(replies == set(expected), replies)
        return True

    def several_peers(self):
        self.a.start_daemon("server")
        eventually("a leader", lambda: self.a.ctl_json("cluster", "status")["Leader"])
        self.a.ctl("intentions", "allow", "node/*", "snmp")
        self.b.join(self.a.ctl("token", "join").strip())
        self.b.start_steer("--mode", "nftables")
        self.b.start_daemon("agent")
        eventually("the second host steers", lambda: self.b.dig("snmp.mesh"))
        eventually("both addresses are captured",
                   lambda: self.run(self.a, RECONNECT, self.b_ip)[0] != "connected")
        eventually("both instances reply", lambda: self.polls(f"{self.a_ip}=a", f"{self.b_ip}=b"))

    def second_connect(self):
        """As the manual describes it."""
        outcomes = self.run(self.a, RECONNECT, self.b_ip)
        expect(outcomes == ["EINVAL", "connected"], outcomes)

    def interfaces(self):
        def warns(host):
            report = json.loads(host.ctl("doctor", "--json", check=False, timeout=60))["Findings"]
            return any(row["Level"] == "warning" and "selects a network" in row["What"] for row in report)
        expect(not warns(self.b), "a warning without a cause")
        wire = Capture(self.network)
        self.expect_refused(self.a, self.b_ip)
        self.expect_refused(self.b, "127.128.1.1")
        self.polls(f"{self.a_ip}=a", f"{self.b_ip}=b")
        self.a.host.run(["logger", "-d", "-n", self.b_ip, "-P", "9", "control-direct"])
        eventually("a direct datagram is visible on the wire", lambda: b"control-direct" in wire.data)
        expect(b"secret-" not in wire.stop(), "a payload crossed the network unencrypted")
        for host in self.hosts:
            eventually("doctor warns", lambda: warns(host))

    def failover(self):
        self.b.ctl("maint", "--enable", "--service", "snmp")
        eventually("the other instance replies", lambda: self.polls(f"{self.a_ip}=a", f"{self.b_ip}=a"))


if __name__ == "__main__":
    with own_group("udp_capture") as group:
        run_steps("udp_capture", 2, lambda network, programs: UdpCapture(network, programs, group))
