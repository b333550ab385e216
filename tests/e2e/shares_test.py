#!/usr/bin/env python3
"""What an agent holds for slow readers, and how long it keeps the TCP connections of a silent host.

    shares_test.py BUILD-FOLDER quick|defaults

`quick` uses a short silence_timeout. `defaults` takes three minutes.
"""

import os
import re
import resource
import select
import signal
import socket
import sys
import time
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import expect, waiter  # noqa: E402
from mesh import MeshHost, run_steps  # noqa: E402

QUICK = sys.argv[2] == "quick"
MIB = 1 << 20
RAW, WEB = 7000, 7001
wait_until = waiter(30.0 if QUICK else 90.0)

CALLER = f"""services:
  - name: client
    port: 9
    upstreams: [{{name: raw, bind: "127.0.0.1:{RAW}"}}, {{name: web, bind: "127.0.0.1:{WEB}"}}]
"""
SERVICES = f"services: [{{name: raw, port: {RAW}}}, {{name: web, port: {WEB}, protocol: http}}]\n"
REQUEST = b"GET / HTTP/1.1\r\nHost: web\r\n\r\n"
RESPONSE = b"HTTP/1.1 200 OK\r\nContent-Length: 100000000000\r\n\r\n"
# Drops the packets of a connection to the mesh port that has been idle for 30 s.
FIREWALL = """add table inet forget
add set inet forget ports { type inet_service; flags dynamic, timeout; timeout 30s; }
add chain inet forget in { type filter hook input priority 0; }
add rule inet forget in tcp dport 8303 tcp flags syn update @ports { tcp sport }
add rule inet forget in tcp dport 8303 tcp sport @ports update @ports { tcp sport } accept
add rule inet forget in tcp dport 8303 drop
add chain inet forget out { type filter hook output priority 0; }
add rule inet forget out tcp sport 8303 tcp dport @ports update @ports { tcp dport }
""".replace("\n", ";")


def fill(senders):
    """Writes until no socket has taken anything for half a second. Returns the number of bytes."""
    poll, by_descriptor, sent = select.poll(), {each.fileno(): each for each in senders}, 0
    for each in senders:
        poll.register(each, select.POLLOUT)
    while ready := poll.poll(500):
        for descriptor, _ in ready:
            sent += by_descriptor[descriptor].send(bytes(256 << 10))
    return sent


def drain(receiver, count):
    while count > 0:
        data = receiver.recv(min(count, MIB))
        expect(data, f"the connection ended {count} bytes early")
        count -= len(data)


def is_reset(end):
    poll = select.poll()
    poll.register(end, 0)
    return bool(poll.poll(0))


class Shares:
    def __init__(self, network, programs):
        self.network = network
        self.a, self.b = self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.in_a, self.in_b = (ThreadPoolExecutor(1, initializer=host.enter) for host in network.hosts)

    def two_hosts(self):
        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
        for host in self.hosts if QUICK else ():
            with open(host.config, "a") as config:
                config.write("silence_timeout: 3s\n")
        self.a.add_service_file("a", CALLER)
        self.b.add_service_file("b", SERVICES)
        self.listeners = {port: self.in_b.submit(socket.create_server, ("127.0.0.1", port)).result()
                          for port in (RAW, WEB)}
        self.a.be_first(default="allow")
        self.b.enter(self.a)
        self.wait_for_services()

    def wait_for_services(self):
        for name in ("raw", "web"):
            wait_until(f"{name} is healthy", lambda name=name: self.a.dig(f"{name}.service.mesh"))
        wait_until("the upstreams listen", lambda: self.a.host.run(["ss", "-Hltn", f"sport = {WEB}"])[1])

    def connect(self, port=RAW):
        """The client's and the application's end of a connection through both agents."""
        client = self.in_a.submit(socket.create_connection, ("127.0.0.1", port), 30).result()
        if port == WEB:
            client.sendall(REQUEST)
        self.listeners[port].settimeout(30)
        server = self.listeners[port].accept()[0]
        server.settimeout(30)
        if port == WEB:
            server.recv(4096)
            server.sendall(RESPONSE)
        return client, server

    @staticmethod
    def close(pairs):
        for pair in pairs:
            for end in pair:
                end.close()

    def kernel_bytes(self):
        """What waits in both agents' sockets, except as input from a host, which the kernel sizes."""
        lines = [line.split() for host in self.hosts
                 for line in host.host.run(["ss", "-Htnp"])[1].splitlines() if '"meshd' in line]
        return sum(int(words[1]) * words[3].startswith("127.") + int(words[2]) for words in lines)

    def memory(self, field):
        with open(f"/proc/{self.b.daemon.pid}/status") as status:
            return int(re.search(rf"{field}:\s+(\d+)", status.read())[1]) << 10

    def budget(self):
        text = self.b.http.call("GET", "/v1/agent/metrics?format=prometheus")[2].decode()
        return float(re.search(r"^meshd_proxy_queued_bytes_max (\S+)", text, re.M)[1])

    def paused_downloads_hold_little(self):
        held = {}
        for port in (RAW, WEB):
            pairs = [self.connect(port) for _ in range(10)]
            fill([server for _, server in pairs])
            held[port] = self.kernel_bytes() / MIB
            self.close(pairs)
        text = f"ten of them: {held[RAW]:.0f} MiB as TCP, {held[WEB]:.0f} MiB as HTTP"
        expect(max(held.values()) < 40, text)
        return text

    def memory_fits_a_limit_and_returns(self):
        before = self.memory("RssAnon")
        limit = self.memory("VmData") + 96 * MIB
        resource.prlimit(self.b.daemon.pid, resource.RLIMIT_DATA, (limit, resource.RLIM_INFINITY))
        wait_until("the budget follows the limit", lambda: self.budget() <= 40 * MIB)
        bystander, peaks = self.connect(), []
        for port in (RAW, WEB):
            pairs = [self.connect(port) for _ in range(400)]
            for _, server in pairs:
                server.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 64 << 10)
            fill([server for _, server in pairs])
            peaks.append(self.memory("RssAnon") // MIB)
            expect(not any(is_reset(client) for client, _ in [bystander, *pairs]), "a connection was reset")
            self.close(pairs)
            wait_until("the memory returns", lambda: self.memory("RssAnon") < before + 10 * MIB)
        self.close([bystander])
        return f"{before // MIB} MiB, at most {peaks}, then {self.memory('RssAnon') // MIB}"

    def live_hosts_keep_their_connections(self):
        """Paused readers in both directions, a paused agent, and by default also a firewall and a gap."""
        if not QUICK:
            self.b.host.run(["nft", FIREWALL])
        idle, busy, stalled = pairs = [self.connect() for _ in range(3)]
        sent = [fill([end]) for end in stalled]
        self.b.daemon.process.send_signal(signal.SIGSTOP)
        time.sleep(6 if QUICK else 10)  # longer than a dead host would get with the short timeout
        self.b.daemon.process.send_signal(signal.SIGCONT)
        if not QUICK:
            self.network.partition(self.b.host, True)
            busy[0].sendall(b"x")
            time.sleep(10)
            self.network.partition(self.b.host, False)
            drain(busy[1], 1)
            time.sleep(45)
        idle[0].sendall(b"x")
        drain(idle[1], 1)
        drain(stalled[1], sent[0])
        drain(stalled[0], sent[1])
        self.close(pairs)
        self.wait_for_services()

    def a_dead_host_loses_them(self):
        pairs = {kind: self.connect() for kind in ("idle", "unacknowledged", "written late", "stalled")}
        # Older kernels probe a closed window too rarely for the test's patience.
        if os.path.exists("/proc/sys/net/ipv4/tcp_rto_max_ms"):
            fill(pairs["stalled"][1:])
        self.network.partition(self.b.host, True)
        began, ended = time.monotonic(), {}
        writes = [(0, "unacknowledged"), (2 if QUICK else 40, "written late")]

        def all_ended():
            now = time.monotonic() - began
            if writes and now >= writes[0][0]:
                for end in pairs[writes.pop(0)[1]]:
                    if not is_reset(end):
                        end.sendall(b"x")
            for kind, ends in pairs.items():
                # A paused client reads its data first, as it would without the mesh.
                if all(is_reset(end) for end in (ends[1:] if kind == "stalled" else ends)):
                    ended.setdefault(kind, round(now))
            return len(ended) == len(pairs)
        wait_until("both sides are reset", all_ended)
        self.network.partition(self.b.host, False)
        expect(QUICK or min(ended.values()) >= 30, f"before silence_timeout: {ended}")
        return f"after so many seconds: {ended}"

    def steps(self):
        first = self.paused_downloads_hold_little if QUICK else self.memory_fits_a_limit_and_returns
        return [self.two_hosts, first, self.live_hosts_keep_their_connections, self.a_dead_host_loses_them]


run_steps("shares", 2, Shares, independent=True)
