#!/usr/bin/env python3
"""udp_test.py BUILD

UDP between two hosts, with logger, dig and Python sockets: identity, intentions, encryption, bursts, capture,
restarts, and what the operator sees of dropped datagrams.
"""

import json
import re
import signal
from pathlib import Path

from control_groups import own_group
from harness import Failed, expect, waiter
from mesh import Capture, MeshHost, run_steps

eventually = waiter(60, tolerate=(Failed,))
WEB, STRANGER = 4401, 4402  # users
# Appends the datagrams on port 514 to a file, and echoes those on port 7. On port 5353 it is a name server
# with one address for every name.
SERVER = """
import select, socket, sys
log, echo, dns = sockets = [socket.socket(socket.AF_INET, socket.SOCK_DGRAM) for _ in range(3)]
for one, port in zip(sockets, (514, 7, 5353)):
    one.bind(("0.0.0.0", port))
out = open(sys.argv[1], "ab", 0)
print("ready", flush=True)
while True:
    for one in select.select(sockets, [], [])[0]:
        data, sender = one.recvfrom(65535)
        if one is log:
            out.write(data + b"\\n")
        elif one is echo:
            one.sendto(data, sender)
        else:
            question = data[12:data.index(0, 12) + 5]
            record = bytes.fromhex("c00c000100010000003c0004c0000207")
            one.sendto(data[:2] + bytes.fromhex("81800001000100000000") + question + record, sender)
"""
# Echoes what arrives on eth0: like dnsmasq it checks the interface, or like chronyd it binds to it.
RESTRICTED = """
import socket, sys
port, how = int(sys.argv[1]), sys.argv[2]
one, tcp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM), socket.socket()
one.setsockopt(socket.IPPROTO_IP, 8, 1)  # IP_PKTINFO
for each in (one, tcp):
    if how == "bind":
        each.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"eth0")
    each.bind(("0.0.0.0", port))
tcp.listen()
print("ready", flush=True)
while True:
    data, ((_, _, info),), _, sender = one.recvmsg(65535, 64)
    if int.from_bytes(info[:4], sys.byteorder) == socket.if_nametoindex("eth0"):
        one.sendto(data, sender)
"""
ECHO_CLIENT = """
import socket, sys
to = (socket.gethostbyname(sys.argv[1]), 7)
one = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
one.settimeout(30)
for data in (b"secret-echo", b"", b"x" * 65507):
    one.sendto(data, to)
    assert one.recvfrom(65535) == (data, to)
"""
# Sends numbered datagrams without pausing, from one socket or each from a new one.
BURST = """
import socket, sys
word, count, sockets = sys.argv[1:]
to = (socket.gethostbyname("logs.mesh"), 514)
for number in range(int(count)):
    if number == 0 or sockets == "many":
        one = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    one.sendto(f"{word} {number}".encode(), to)
"""


class Udp:
    def __init__(self, network, programs, cgroup):
        self.network, self.cgroup = network, cgroup
        self.hosts = self.a, self.b = [MeshHost(host, programs) for host in network.hosts]
        self.log = Path(self.b.host.path("received.log"))
        self.server = None

    def steps(self):
        return [self.start, self.denied, self.allowed, self.bursts, self.interfaces, self.captured,
                self.restarts, self.no_listener]

    def start_server(self):
        command = ["python3", "-c", SERVER, str(self.log)]
        self.server = self.b.host.start(command, "server", stop_signal=signal.SIGKILL)
        self.server.read_ready_line()

    def start(self):
        """The sender has a partial catalog, and starts sending before it has loaded the service."""
        self.b.add_service_file("udp", json.dumps({"services": [
            {"name": "logs", "udp_ports": [514, 7], "dialed_directly": True},
            {"name": "filters", "udp_ports": [{"port": 5302, "mesh_port": 7}]},
            {"name": "bound", "address": self.b.host.address, "udp_ports": [{"port": 123, "mesh_port": 7}],
             "checks": [{"listener": f"{scheme}{self.b.host.address}:123", "interval": "1s"}
                        for scheme in ("udp://", "")]},
            {"name": "resolver", "port": 5353, "udp_ports": [{"port": 5353, "mesh_port": 53}]}]}))
        self.a.add_service_file("web", json.dumps({"services": [
            {"name": "web", "process": {"user": str(WEB)}}]}))
        self.start_server()
        self.b.be_first("deny")
        self.b.use_subscriptions()
        self.a.join(self.b.ctl("token", "join").strip())
        self.a.start_steer("--cgroup-dir", self.cgroup)
        self.a.start_daemon("agent")
        eventually("the mesh name", lambda: self.a.dig("logs.mesh"))

    def logger(self, text, user=WEB, server="logs.mesh"):
        self.a.host.run(["logger", "-d", "-n", server, "-P", "514", text], user=user)

    def received(self, text):
        return self.log.read_text().count(text)

    @staticmethod
    def metric(host, name, *labels):
        text = host.host.run(["curl", "-sS", "http://127.0.0.1:8500/metrics"])[1]
        rows = re.findall(rf"^meshd_proxy_{name}\{{(.*)\}} (\S+)$", text, re.MULTILINE)
        return sum(float(value) for row, value in rows if all(label in row for label in labels))

    def dropped(self, *labels):
        return self.metric(self.a, "udp_dropped_total", *labels)

    def denied(self):
        def is_counted():
            self.logger("too-early")
            return self.dropped('source="web"', 'destination="logs"', "DENIED_BY_DEFAULT")
        eventually("the denial is counted", is_counted)
        eventually("a rejected call", lambda: self.metric(self.a, "calls_total", '"logs"', "rejected"))
        explained = self.a.ctl("explain", "web", "logs", check=False)
        expect("udp/514" in explained and "DENIED_BY_DEFAULT" in explained, explained)
        expect(not self.received("too-early"), "a denied datagram arrived")

    def allowed(self):
        for service in ("logs", "resolver"):
            self.b.ctl("intentions", "allow", "web", service)
        eventually("both hosts allow it",
                   lambda: [host.ctl("explain", "web", "resolver") for host in self.hosts])
        self.a.ctl("explain", "web", "logs")
        wire = Capture(self.network)
        self.logger("secret-log")
        self.logger("unwanted", user=STRANGER)
        self.a.host.run(["python3", "-c", ECHO_CLIENT, "logs.mesh"], 60, user=WEB)
        query = ["dig", "+short", "+notcp", "+tries=1", "+time=30", "@resolver.mesh", "secret-name.example"]
        answer = self.a.host.run(query, 60, user=WEB)[1]
        expect(answer.strip() == "192.0.2.7", answer)
        eventually("the message", lambda: self.received("secret-log") == 1)
        eventually("the other user is denied", lambda: self.dropped('source="node/', "DENIED_BY_DEFAULT"))
        self.logger("control-direct", server=self.b.host.address)
        eventually("a direct datagram is visible on the wire", lambda: b"control-direct" in wire.data)
        expect(b"secret-" not in wire.stop(), "a payload crossed the network unencrypted")
        expect(not self.received("unwanted"), "a denied datagram arrived")
        eventually("the flow is listed", lambda: re.search(r"web +logs +udp ", self.b.ctl("flows")))

    def bursts(self):
        """Each is many times the size of the application's receive buffer."""
        tunnels = self.metric(self.b, "accepted_total", "inbound")
        for word, sockets in (("steady", "one"), ("one-shot", "many")):
            self.a.host.run(["python3", "-c", BURST, word, "5000", sockets], user=WEB)
            eventually(f"all {word} datagrams", lambda: self.received(word) == 5000)
        expect(self.metric(self.b, "accepted_total", "inbound") == tunnels, "a flow cost a connection")

        def is_drained():
            sockets = self.a.host.run(["cat", "/proc/net/udp"])[1].splitlines()[1:]
            return all(row.split()[4].endswith(":00000000") for row in sockets)
        eventually("the agent has read its notifications, or it would spin", is_drained)

    def interfaces(self):
        for name, port, how in (("filters", "5302", "check"), ("bound", "123", "bind")):
            command = ["python3", "-c", RESTRICTED, port, how]
            self.b.host.start(command, name, stop_signal=signal.SIGKILL).read_ready_line()
            self.b.ctl("intentions", "allow", "web", name)
            eventually("a healthy instance",
                       lambda: [host.ctl("explain", "web", name) for host in self.hosts])
            self.a.host.run(["python3", "-c", ECHO_CLIENT, f"{name}.mesh"], 60, user=WEB)
        report = json.loads(self.b.ctl("doctor", "--json", check=False, timeout=60))["Findings"]
        checks = {row["Check"] for row in report if "filters" in row["Where"] and row["Level"] == "ok"}
        expect({"services", "exposure", "client addresses"} <= checks, report)

    def captured(self):
        self.a.host.run([self.a.programs.meshctl, "capture", "on", f"user:{WEB}", *self.a.steer_place,
                         "--cgroup-dir", self.cgroup])
        before = self.metric(self.b, "udp_datagrams_total", 'source="web"')

        def is_carried():
            self.a.host.run(["python3", "-c", ECHO_CLIENT, self.b.host.address], 60, user=WEB)
            return self.metric(self.b, "udp_datagrams_total", 'source="web"') > before
        eventually("the mesh carries it", is_carried)

    def restarts(self):
        for host, verb in ((self.a, "agent"), (self.b, "server")):
            host.daemon.stop(signal.SIGTERM, 40)
            host.start_daemon(verb)

            def arrives():
                self.logger(f"after-{verb}")
                return self.received(f"after-{verb}")
            eventually(f"a message after the {verb} has restarted", arrives)

    def no_listener(self):
        self.server.stop(signal.SIGKILL)
        self.logger("lost")
        eventually("the sender's host counts it", lambda: self.dropped("CONNECT_REFUSED"))

        def warns():
            report = json.loads(self.a.ctl("doctor", "--json", check=False, timeout=60))
            return any(row["Level"] == "warning" and "dropped with CONNECT_REFUSED" in row["What"]
                       for row in report["Findings"])
        eventually("doctor warns", warns)

        unknown_port = ["logger", "-d", "-n", "resolver.mesh", "-P", "9", "lost"]
        loop = ["sh", "-c", 'for n in $(seq 600); do "$@"; sleep 0.2; done', "sh", *unknown_port]
        self.a.host.start(loop, "sender", stop_signal=signal.SIGKILL)
        eventually("top shows the failures",
                   lambda: re.search(r"node/\S+ +resolver .*100.0%", self.a.ctl("top", "--for", "1s")))


if __name__ == "__main__":
    with own_group("udp") as group:
        run_steps("udp", 2, lambda network, programs: Udp(network, programs, group))
