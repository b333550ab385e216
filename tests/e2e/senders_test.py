#!/usr/bin/env python3
"""senders_test.py BUILD

One-way senders keep their identity and their data, although they exit while the agent is stopped.
Datagrams for mesh addresses never reach a listener on the sender's host.
"""

import contextlib
import json
import signal
import subprocess
from pathlib import Path

from control_groups import Group, own_group
from harness import Failed, expect, run, waiter
from mesh import MeshHost, run_steps

eventually = waiter(60, tolerate=(Failed,))
WEB, STRANGER = 4411, 4412  # users
# Appends what arrives on TCP and UDP port 514 to a file.
RECEIVER = """
import contextlib, socket, sys, threading
out = open(sys.argv[1], "ab", 0)
udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
udp.bind(("", 514))
tcp = socket.create_server(("", 514), backlog=1024)
def read(source):
    with source, contextlib.suppress(ConnectionError):
        while data := source.recv(4096):
            out.write(data)
threading.Thread(target=read, args=(udp,)).start()
print("ready", flush=True)
while True:
    threading.Thread(target=read, args=(tcp.accept()[0],)).start()
"""
# Resets each connection after its message. All have the same source port.
RESETTING = """
import socket, struct, sys
for _ in range(20):
    with socket.socket() as one:
        one.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        one.bind(("", 20000))
        one.connect((sys.argv[1], 514))
        one.send(sys.argv[2].encode() + b"\\n")
"""
FLOOD = """
import socket, sys
one = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
for _ in range(30000):
    one.sendto(b"stranger", (sys.argv[1], 514))
"""
# Sends each line of its input from one connected socket, and reports the result.
CONNECTED = """
import socket, sys
one = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
one.connect(("::ffff:" + sys.argv[1], 514))
for line in sys.stdin:
    one.send(line.encode())
    print("sent", flush=True)
"""


class Senders:
    def __init__(self, network, programs, cgroup):
        self.cgroup = cgroup
        self.hosts = self.a, self.b = [MeshHost(host, programs) for host in network.hosts]
        self.units = Group(f"{cgroup}/system.slice")
        self.address = ""

    def steps(self):
        return [self.start, self.exited_processes, self.reset_connections, self.exited_units, self.captured,
                self.packet_filter, self.restart_orders, self.flood, self.other_namespace, self.second_helper,
                self.restarts, self.without_bpf]

    def start_agent(self):
        """It sees the test's group as the root."""
        mount = ["sh", "-c", 'mount --bind "$0" /sys/fs/cgroup && exec "$@"', self.cgroup]
        self.a.start_daemon("agent", through=mount)

    def start(self):
        for host in self.hosts:
            command = ["python3", "-c", RECEIVER, host.host.path("received")]
            host.host.start(command, "receiver", stop_signal=signal.SIGKILL).read_ready_line()
        self.b.add_service_file("logs", "services: [{name: logs, port: 514, udp_ports: [514]}]")
        rules = {"web": {"user": str(WEB)}, "job": {"unit": "job.service"}, "task": {"unit": "task@.service"}}
        self.a.add_service_file("senders", json.dumps({"services": [
            {"name": name, "process": rule} for name, rule in rules.items()]}))
        self.b.be_first("deny")
        for name in rules:
            self.b.ctl("intentions", "allow", name, "logs")
        self.a.join(self.b.ctl("token", "join").strip())
        self.a.start_steer("--cgroup-dir", self.cgroup)
        self.start_agent()
        eventually("the mesh name", lambda: self.a.dig("logs.mesh"))
        self.address = self.a.host.run(["getent", "hosts", "logs.mesh"])[1].split()[0]
        eventually("a datagram arrives", lambda: self.send("first", "udp") or self.received("first"))

    def sender(self, word, protocol, count=1, user=WEB, address=None):
        to = address or self.address
        script = f"for n in $(seq {count}); do echo {word} >/dev/{protocol}/{to}/514; done"
        return self.a.host.inside(["bash", "-c", script], user)

    def send(self, *what, **how):
        run(self.sender(*what, **how), 60)

    def received(self, word, host=None):
        return Path((host or self.b).host.path("received")).read_text().split().count(word)

    @contextlib.contextmanager
    def stopped_agent(self):
        self.a.daemon.process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.a.daemon.process.send_signal(signal.SIGCONT)

    def expect_counts(self, **counts):
        """Senders that must be denied go first, so their verdict precedes the last allowed message."""
        with contextlib.suppress(Failed):
            eventually("the messages", lambda: all(self.received(word) >= n for word, n in counts.items()))
        found = {word: self.received(word) for word in counts}
        expect(found == counts, f"expected {counts}, got {found}")
        looped = Path(self.a.host.path("received")).read_text()
        expect(not looped, f"the sender's own host received {looped[:100]!r}")

    def finding(self, check, level):
        report = json.loads(self.a.ctl("doctor", "--json", check=False, timeout=60))
        rows = [row for row in report["Findings"] if (row["Check"], row["Level"]) == (check, level)]
        return "".join(row["What"] for row in rows)

    def exited_processes(self):
        with self.stopped_agent():
            for protocol in ("tcp", "udp"):
                self.send("stranger", protocol, 300, user=STRANGER)
                self.send(protocol, protocol, 300)
        self.expect_counts(tcp=300, udp=300, stranger=0)

    def reset_connections(self):
        """Both users have the same addresses and ports."""
        with self.stopped_agent():
            for word, user in (("stranger", STRANGER), ("reset", WEB), ("stranger", STRANGER)):
                self.a.host.run(["python3", "-c", RESETTING, self.address, word], user=user)
        self.expect_counts(reset=20, stranger=0)

    def exited_units(self):
        with self.stopped_agent():
            for number in range(30):
                for word, unit in (("other", "other.service"), ("job", "job.service"),
                                   ("task", f"task@{number}.service")):
                    group = self.units.below(unit)
                    run(group.inside(self.sender(word, "udp" if word == "task" else "tcp", user=None)), 60)
                    group.remove()
        self.expect_counts(job=30, task=30, other=0)

    def captured(self):
        Path(self.a.host.path("etc", "capture")).write_text(f"user:{WEB}\nuser:{STRANGER}\n")
        to = self.b.host.address

        def is_captured():
            command = ["bash", "-c", f"exec 3<>/dev/udp/{to}/514; ss -Hun"]
            return f"{to}:514" not in self.a.host.run(command, user=STRANGER)[1].split()
        eventually("the capture applies", is_captured)
        with self.stopped_agent():
            for protocol in ("tcp", "udp"):
                self.send("stranger", protocol, 20, user=STRANGER, address=to)
                self.send("captured", protocol, 100, address=to)
        self.expect_counts(captured=200, stranger=0)
        Path(self.a.host.path("etc", "capture")).write_text("")

    def packet_filter(self):
        rule = "table ip test { chain in { type filter hook input priority 0; udp dport 514 drop; }; }"
        self.a.host.run(["nft", rule])
        self.send("filtered", "udp")
        self.a.host.run(["nft", "delete table ip test"])
        self.send("unfiltered", "udp")
        self.expect_counts(unfiltered=1, filtered=0)

    def restarts(self):
        """One connected socket loses nothing and sees no error, even while no agent runs."""
        command = self.a.host.inside(["python3", "-c", CONNECTED, self.address], WEB)
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as sender:
            def say(word):
                print(word, file=sender.stdin, flush=True)
                expect(sender.stdout.readline() == "sent\n", f"sending {word} failed")

            say("before")
            self.expect_counts(before=1)
            self.a.kill()
            for _ in range(3):
                say("crashed")
            self.start_agent()
            self.expect_counts(crashed=3)
            self.a.steer.stop(signal.SIGTERM)
            say("alone")
            self.expect_counts(alone=1)
            self.a.start_steer("--cgroup-dir", self.cgroup)
            eventually("the new helper", lambda: "not running" not in self.finding("steering", "ok"))
            self.a.daemon.stop(signal.SIGTERM, 40)
            say("stopped")
            self.start_agent()
            self.expect_counts(stopped=1)
            self.a.ctl("restart", timeout=60)
            say("replaced")
            self.expect_counts(replaced=1)

    def restart_orders(self):
        def start_helper():
            self.a.start_steer("--cgroup-dir", self.cgroup)
            self.a.steer.read_ready_line()

        for word, order in (("helper", (start_helper, self.start_agent)),
                            ("agent", (self.start_agent, start_helper))):
            self.a.steer.stop(signal.SIGTERM)
            self.a.daemon.stop(signal.SIGTERM, 40)
            for start in order:
                start()
            eventually("a datagram arrives", lambda: self.send(word, "udp") or self.received(word))
            self.send(f"{word}-first", "udp", 50)
            self.expect_counts(**{f"{word}-first": 50})
            expect(not self.finding("udp", "warning"), "doctor reports drops")

    def flood(self):
        """The stranger sends more than the queue holds."""
        with self.stopped_agent():
            self.a.host.run(["python3", "-c", FLOOD, self.address], user=STRANGER)
            self.send("modest", "udp", 300)
        self.expect_counts(modest=300)
        eventually("doctor warns", lambda: "before the agent read it" in self.finding("udp", "warning"))

    def other_namespace(self):
        script = f"ip link set lo up; for n in 1 2; do echo boxed >/dev/udp/{self.address}/514; done"
        self.a.host.run(["unshare", "--net", "bash", "-c", script])
        eventually("doctor explains",
                   lambda: "namespace is refused (datagrams: 2)" in self.finding("udp", "warning"))

    def second_helper(self):
        """Its program runs after this host's, like that of a machine that runs this host as a container."""
        self.b.steer.stop(signal.SIGTERM)
        self.b.start_steer("--cgroup-dir", self.cgroup)
        eventually("it is attached", Path(self.b.host.path("bpf", "meshd", "senders", "link_sent")).exists)
        self.send("shared", "udp", 5)
        self.expect_counts(shared=5)

    def without_bpf(self):
        self.a.steer.stop(signal.SIGTERM)
        self.a.host.run([self.a.programs.steer, "remove", *self.a.steer_place[:4]])
        self.a.start_steer("--mode", "nftables")
        eventually("nftables steers", lambda: "nftables" in self.finding("steering", "warning"))
        self.send("refused", "udp", 3)
        eventually("doctor counts them", lambda: "(datagrams: 3)" in self.finding("udp", "error"))
        self.expect_counts(refused=0)


if __name__ == "__main__":
    with own_group("senders") as root:
        run_steps("snd", 2, lambda network, programs: Senders(network, programs, root))
