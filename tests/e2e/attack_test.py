#!/usr/bin/env python3
"""A mesh under attack, by local programs and by a host that is none of it; and with its control loop stuck. Each time: what the
attacker gets, what is said of it, and that web, which may call db on the other host, goes on doing so.

    attack_test.py BUILD-FOLDER [flood]
"""

import atexit
import ctypes
import os
import signal
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from control_groups import Slice, cgroup_root  # noqa: E402
from harness import Failed, expect, run, waiter  # noqa: E402
from mesh import ECHO, MeshHost, run_steps  # noqa: E402

WEB, STRANGER, SHARED = 4001, 4002, 4003
STUCK_SECONDS = 60

wait_until = waiter(30)


# Calls so many times, each time by a new connection; says how many were answered, and what became of the others. A kernel whose
# queue was full asks again after 1, 3, 7 s.
CALL = """
import socket, sys, time
good = 0
for _ in range(int(sys.argv[3])):
    begun = time.monotonic()
    try:
        with socket.create_connection((sys.argv[1], int(sys.argv[2])), 30) as s:
            s.settimeout(30)
            s.sendall(b"ping")
            good += s.recv(16) == b"ping"
    except OSError as error:
        print(f"{error} after {time.monotonic() - begun:.1f} s", file=sys.stderr)
print(good)
"""

# The same until it is told to stop (SIGTERM), one call every 50 ms.
KEEP_CALLING = """
import signal, socket, sys, time
ended = []
signal.signal(signal.SIGTERM, lambda *_: ended.append(1))
good = failed = 0
while not ended:
    try:
        with socket.create_connection((sys.argv[1], int(sys.argv[2])), 8) as s:
            s.settimeout(8)
            s.sendall(b"ping")
            good += s.recv(16) == b"ping"
    except OSError as failure:
        failed += 1
        print(failure, file=sys.stderr, flush=True)
    if good + failed == 1:
        print("ready", flush=True)
    time.sleep(0.05)
print(good, failed, flush=True)
"""

# Makes a socket as one user and connects it as another, who has it from there.
INHERIT = """
import encodings.idna, os, socket, sys  # the other user may be unable to read the standard library
maker, user, address, port = int(sys.argv[1]), int(sys.argv[2]), sys.argv[3], int(sys.argv[4])
os.setresuid(maker, maker, 0)
s = socket.socket()
os.setresuid(0, 0, 0)
os.setresuid(user, user, user)
try:
    s.settimeout(8)
    s.connect((address, port))
    s.sendall(b"ping")
    print(s.recv(16).decode())
except OSError as failure:
    print(failure)
"""

# Holds so many connections, and makes them anew as they are closed: every other one says nothing, the others begin with TLS and
# then say nothing.
SLOW = """
import selectors, socket, ssl, sys
address, port, name, count = sys.argv[1], int(sys.argv[2]), sys.argv[3], int(sys.argv[4])
context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
context.maximum_version = ssl.TLSVersion.TLSv1_2
out = ssl.MemoryBIO()
try:
    context.wrap_bio(ssl.MemoryBIO(), out, server_hostname=name).do_handshake()
except ssl.SSLWantReadError:
    hello = out.read()
open_ones = selectors.DefaultSelector()
made = 0
def one_more():
    global made
    made += 1
    s = socket.create_connection((address, port), 8)
    if made % 2:
        s.sendall(hello)
    s.setblocking(False)
    open_ones.register(s, selectors.EVENT_READ)
def again():
    try:
        one_more()
    except OSError:
        pass
for _ in range(count):
    again()
print("ready", flush=True)
while True:
    for key, _ in open_ones.select(1):
        try:
            over = not key.fileobj.recv(4096)
        except OSError:
            over = True
        if over:
            open_ones.unregister(key.fileobj)
            key.fileobj.close()
            again()
"""

# Connects as fast as it can, from many threads, and reads nothing.
FLOOD = """
import socket, sys, threading
def flood():
    while True:
        try:
            socket.create_connection((sys.argv[1], int(sys.argv[2])), 8).close()
        except OSError:
            pass
for _ in range(int(sys.argv[3])):
    threading.Thread(target=flood, daemon=True).start()
print("ready", flush=True)
threading.Event().wait()
"""


class StuckThread:
    """One thread of a process stands still for as long as the block lasts; the others go on. By ptrace(2)."""

    SEIZE, INTERRUPT, DETACH = 0x4206, 0x4207, 17

    def __init__(self, thread):
        self.thread = thread
        self.ptrace = ctypes.CDLL(None, use_errno=True).ptrace
        self.ptrace.argtypes = [ctypes.c_long, ctypes.c_long, ctypes.c_void_p, ctypes.c_void_p]

    def ask(self, request):
        if self.ptrace(request, self.thread, None, None) != 0:
            raise Failed(f"ptrace {request:#x} of {self.thread}: {os.strerror(ctypes.get_errno())}")

    def __enter__(self):
        self.ask(self.SEIZE)
        self.ask(self.INTERRUPT)
        os.waitpid(self.thread, 0x40000000)  # __WALL

    def __exit__(self, *_):
        self.ask(self.DETACH)


class Attack:
    def __init__(self, network, programs):
        self.network = network
        self.a, self.b = self.hosts = [MeshHost(host, programs) for host in network.hosts[:2]]
        self.outsider = network.hosts[2]
        self.node = f"node/{self.b.name}"
        self.units = Slice(cgroup_root(), "attack")
        self.units.__enter__()
        atexit.register(self.units.__exit__)

    def services(self):
        return f"""services:
  - {{name: web, port: 8080, process: {{user: "{WEB}"}}}}
  - {{name: batch, port: 8081, process: {{cgroup: "{self.units.name}/batch.service"}}}}
"""

    def mesh(self):
        self.batch, self.other = self.units.group("batch.service"), self.units.group("other.service")
        self.a.add_service_file("db", "services: [{name: db, port: 5432}, {name: vault, port: 8200}]\n")
        self.b.add_service_file("web", self.services())
        made = self.a.be_first()
        # The host's own /sys hides the control groups.
        self.b.enter(self.a, through=["sh", "-c", 'mount -t cgroup2 cgroup2 /sys/fs/cgroup && exec "$@"', "sh"])
        for port in ("5432", "8200"):
            self.a.host.start(["python3", "-c", ECHO, "127.0.0.1", port], f"echo-{port}")
        for source in ("web", "batch"):
            self.a.ctl("intentions", "allow", source, "db")
        wait_until("web reaches db", lambda: self.calls(WEB) == 1)
        self.server_name = f"db.dc1.{made['ClusterID']}.mesh"
        return "web and batch on one host may call db on the other"

    # ---- helpers ----

    def calls(self, user, count=1, port=5432, name="db.mesh", inside=lambda command: command):
        """How many of so many calls of that user are answered."""
        command = inside(self.b.host.inside(["python3", "-c", CALL, name, str(port), str(count)], user))
        _, good, self.failures = run(command, timeout=120)
        return int(good)

    def served(self, count=20):
        good = self.calls(WEB, count)
        expect(good == count, f"{good} of {count} calls of web to db were answered meanwhile; {self.failures}")

    def logged(self, host, *parts):
        with open(host.daemon.log_path, errors="replace") as log:
            return [line.strip() for line in log if all(part in line for part in parts)]

    def wait_logged(self, host, *parts, after=0):
        """The last of more than `after` lines."""
        return wait_until(f"a line with {', '.join(parts)}", lambda: self.logged(host, *parts)[after:])[-1]

    def denied(self, attack):
        """What attack() gives, which the caller's host must have refused as a call of no service."""
        line = ("DENIED_BY_DEFAULT", f"source={self.node}", "destination=db", "side=source")
        before = len(self.logged(self.b, *line))
        got = attack()
        return got, self.wait_logged(self.b, *line, after=before)

    # ---- local programs ----

    def another_user(self):
        good, line = self.denied(lambda: self.calls(STRANGER))
        expect(good == 0, "a stranger reached db")
        self.served()
        return line

    def another_control_group(self):
        wait_until("batch reaches db", lambda: self.calls(SHARED, inside=self.batch.inside) == 1)
        good, _ = self.denied(lambda: self.calls(SHARED, inside=self.other.inside))
        expect(good == 0, "the same user in another control group passed for batch")
        self.served()
        return "the same user and program is batch in batch's control group and nobody in another one"

    def inherited_socket(self):
        """A socket speaks for who made it, whoever uses it: docs/internals/threat-model.md, "What is relied on"."""
        def inherit(maker, user):
            return self.b.host.run(["python3", "-c", INHERIT, str(maker), str(user), "db.mesh", "5432"])[1].strip()
        got, _ = self.denied(lambda: inherit(STRANGER, WEB))
        expect("ping" not in got, "a stranger's socket in web's hands passed for web")
        expect(inherit(WEB, STRANGER) == "ping", "a socket that web made and gave away is not web's any more")
        self.served()
        return f"a stranger's socket that web's process inherited: {got}; one that web made is web's, whoever has it"

    def a_flood_of_connections(self):
        flood = self.b.host.start(["python3", "-c", FLOOD, "db.mesh", "5432", "5"], "flood", user=STRANGER)
        flood.read_ready_line()
        time.sleep(1)
        self.served(10)
        flood.stop(signal.SIGKILL)
        self.served()
        return "another user connects as fast as it can: 10 of 10 calls of web are answered"

    # ---- a host that is none of the mesh ----

    def plain_bytes(self):
        for url in ("http", "https"):
            status, out, _ = self.outsider.run(["curl", "-sSk", "-m", "5", f"{url}://{self.a.host.address}:8303/"], check=False)
            expect(status != 0 and not out, f"{url} gave {status}, {out}")
        self.served()
        self.wait_logged(self.a, "side=destination", "reason=HANDSHAKE_FAILED")
        return self.wait_logged(self.a, "side=destination", "reason=INSTANCE_UNKNOWN")

    def silent_peers(self):
        slow = self.outsider.start(["python3", "-c", SLOW, self.a.host.address, "8303", self.server_name, "5000"], "slow")
        slow.read_ready_line()
        self.served(50)
        line = self.wait_logged(self.a, "OVERLOADED", f"from={self.outsider.address}")
        slow.stop(signal.SIGKILL)
        return f"5,000 connections that say nothing, or stop in the handshake: 50 of 50 calls of web are answered; {line}"

    # ---- the control loop ----

    def control_loop_stuck(self):
        """The agent's main thread stands still. What the servers think of the host is another matter: to them it has failed."""
        caller = self.b.host.start(["python3", "-c", KEEP_CALLING, "db.mesh", "5432"], "caller", user=WEB)
        caller.read_ready_line()
        with StuckThread(self.b.daemon.pid):
            time.sleep(STUCK_SECONDS)
            expect(self.calls(STRANGER) == 0, "a stranger reached db while the control loop was stuck")
        caller.process.send_signal(signal.SIGTERM)
        good, failed = map(int, caller.process.stdout.read().split())
        expect(failed == 0 and good > STUCK_SECONDS, f"{good} calls were answered and {failed} not: {caller.log_tail()}")
        wait_until("the agent answers again", lambda: self.b.ctl_json("members"))
        return f"for {STUCK_SECONDS} s: {good} of {good} calls were answered, and a stranger's was refused"

    def steps(self):
        if sys.argv[2:] == ["flood"]:
            return [self.mesh, self.silent_peers, self.a_flood_of_connections]
        return [self.mesh, self.another_user, self.another_control_group, self.inherited_socket,
                self.plain_bytes, self.control_loop_stuck]


run_steps("attack", 3, Attack)
