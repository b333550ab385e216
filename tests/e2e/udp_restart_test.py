#!/usr/bin/env python3
"""udp_restart_test.py BUILD [stopped]

UDP flows through restarts and crashes at both ends, with and without preserve_client_ip: slow replies, source
ports, and what a server pushes to a silent subscriber. With `stopped`, the server also keeps pushing for
longer than a flow's idle time while its agent is down.
"""

import json
import signal
import sys
import time
from pathlib import Path

from control_groups import own_group
from harness import Failed, expect, waiter
from manager import Adopted, Manager, become_subreaper
from mesh import Capture, MeshHost, run_steps

eventually = waiter(60, tolerate=(Failed,))
WEB = 4401  # a user
PORTS = {"plain": 7000, "shown": 7001}
IDLE_SECONDS = 120
# Logs each client's address. It echoes a query after 0.5 s, and pushes to subscribers ten times a second.
SERVER = """
import select, socket, sys, time
out = open(sys.argv[1], "a", 1)
sockets = [socket.socket(socket.AF_INET, socket.SOCK_DGRAM) for _ in sys.argv[2:]]
for one, port in zip(sockets, sys.argv[2:]):
    one.bind(("0.0.0.0", int(port)))
replies, subscribers, pushes, next_push = [], set(), 0, 0
print("ready", flush=True)
while True:
    for one in select.select(sockets, [], [], 0.02)[0]:
        data, sender = one.recvfrom(100)
        print(*data.decode().split()[:2], *sender, file=out)
        if data.startswith(b"subscribe"):
            subscribers.add((one, sender))
        else:
            replies.append((time.monotonic() + 0.5, one, data, sender))
    while replies and replies[0][0] <= time.monotonic():
        _, one, data, sender = replies.pop(0)
        one.sendto(data, sender)
    if time.monotonic() >= next_push:
        pushes, next_push = pushes + 1, time.monotonic() + 0.1
        for one, sender in subscribers:
            one.sendto(f"secret-push {one.getsockname()[1]} {pushes}".encode(), sender)
"""
# For each service, one socket subscribes and another sends 20 queries a second. Logs what they receive.
CLIENT = """
import itertools, select, socket, sys, time
out = open(sys.argv[1], "a", 1)
askers, sockets = [], []
for name, port in (word.split(":") for word in sys.argv[2:]):
    for _ in range(2):
        sockets.append(socket.socket(socket.AF_INET, socket.SOCK_DGRAM))
        sockets[-1].connect((name, int(port)))
    sockets[-2].send(f"subscribe {port}".encode())
    askers.append((sockets[-1], port))
for number in itertools.count():
    for one, port in askers:
        one.send(f"secret-query {port} {number}".encode())
    time.sleep(0.05)
    while ready := select.select(sockets, [], [], 0)[0]:
        print(ready[0].recv(100).decode(), file=out)
"""


class UdpRestart:
    def __init__(self, network, programs, cgroup):
        self.network, self.cgroup = network, cgroup
        self.hosts = self.a, self.b = [MeshHost(host, programs) for host in network.hosts]
        self.managers = []
        self.seen, self.received = Path(self.b.host.path("seen")), Path(self.a.host.path("received"))

    def steps(self):
        return [self.start, self.plain_restarts, self.graceful_restarts, self.destination_crashes,
                self.source_crashes, *([self.destination_stays_down] if "stopped" in sys.argv[2:] else [])]

    def start(self):
        self.b.add_service_file("udp", json.dumps({"services": [
            {"name": name, "udp_ports": [port], "preserve_client_ip": name == "shown"}
            for name, port in PORTS.items()]}))
        self.a.add_service_file("web", json.dumps({"services": [
            {"name": "web", "process": {"user": str(WEB)}}]}))
        self.b.host.start(["python3", "-c", SERVER, str(self.seen), *map(str, PORTS.values())], "server",
                          stop_signal=signal.SIGKILL).read_ready_line()
        self.a.init("allow")
        self.start_host(self.a, "server")
        self.b.join(eventually("a token", lambda: self.a.ctl("token", "join")).strip())
        self.start_host(self.b, "agent")
        for name in PORTS:
            eventually(f"{name} is reachable", lambda: self.a.ctl("explain", "web", name))
        self.received.touch()
        self.received.chmod(0o666)
        targets = [f"{name}.mesh:{port}" for name, port in PORTS.items()]
        self.a.host.start(["python3", "-c", CLIENT, str(self.received), *targets], "client", user=WEB,
                          stop_signal=signal.SIGKILL)
        self.wire = Capture(self.network)
        self.expect_flows()

    def start_host(self, host, verb):
        host.start_steer("--cgroup-dir", self.cgroup)
        self.managers.append(Manager(host))
        host.start_daemon(verb)

    def numbers(self):
        """What the client has received, by kind and port."""
        found = {(kind, str(port)): set() for kind in ("secret-query", "secret-push")
                 for port in PORTS.values()}
        for line in self.received.read_text().split("\n")[:-1]:
            kind, port, number = line.split()
            found[kind, port].add(int(number))
        return found

    def expect_flows(self, kinds=("secret-query", "secret-push")):
        """More arrives on each socket, and the server knows each by one address."""
        before = self.numbers()
        eventually("replies and pushes", lambda: all(
            len(now) >= len(before[key]) + 12 for key, now in self.numbers().items() if key[0] in kinds))
        clients = {tuple(line.split()) for line in self.seen.read_text().split("\n")[:-1]}
        expect(len(clients) == 2 * len(PORTS), f"a flow changed its address: {sorted(clients)}")
        shown = {ip for _, port, ip, _ in clients if int(port) == PORTS["shown"]}
        expect(shown == {self.a.host.address}, f"the server saw {shown}")
        expect(b"secret-" not in self.wire.data, "a payload crossed the network unencrypted")

    def plain_restarts(self):
        for manager in self.managers:
            manager.replace()
            self.expect_no_loss()

    def graceful_restarts(self):
        replaced = []
        for host in self.hosts:
            replaced.append(host.daemon.process)
            host.daemon.process = Adopted(host.ctl_json("restart")["Main"]["PID"], replaced[-1].stdout)
        eventually("the old processes exit", lambda: all(old.poll() is not None for old in replaced))
        self.expect_no_loss()

    def expect_no_loss(self):
        self.expect_flows()
        for key, numbers in self.numbers().items():
            lost = set(range(min(numbers), max(numbers) - 5)) - numbers
            expect(not lost, f"{key} lost {sorted(lost)}")

    def crash(self, host):
        """The next process gets no descriptor."""
        host.daemon.allow_exit(-signal.SIGKILL)
        host.kill()
        self.managers[self.hosts.index(host)].drop()
        host.start_daemon(host.verb)

    def destination_crashes(self):
        self.crash(self.b)
        self.expect_flows()

    def source_crashes(self):
        """Its new process learns of a flow from its next datagram, so the subscribers are gone."""
        self.crash(self.a)
        self.expect_flows(["secret-query"])

        def is_counted():
            rows = self.b.host.run(["curl", "-sS", "http://127.0.0.1:8500/metrics"])[1].splitlines()
            return any(row.startswith("meshd_proxy_udp_dropped_total") and 'source="web"' in row
                       and 'destination="shown"' in row and "RESET_BY_SOURCE" in row for row in rows)
        eventually("the pushes are counted as dropped", is_counted)

    def destination_stays_down(self):
        self.b.daemon.stop(signal.SIGTERM, 40)
        time.sleep(IDLE_SECONDS + 5)
        self.b.host.run(["bash", "-c", f"echo control >/dev/udp/{self.a.host.address}/9"])
        eventually("a direct datagram is visible on the wire", lambda: b"control" in self.wire.data)
        expect(b"secret-" not in self.wire.stop(), "a push crossed the network unencrypted")


if __name__ == "__main__":
    become_subreaper()
    with own_group("udp-restart") as group:
        run_steps("udp-restart", 2, lambda network, programs: UdpRestart(network, programs, group))
