#!/usr/bin/env python3
"""steer_test.py MESHD_STEER STEER_AGENT: the real helper, the real client, the real kernel, in network namespaces.

Needs root; without it the test fails, it does not pass by doing nothing. Nothing of the host is touched: the script runs
in a mount namespace of its own with its own bpf file system, and all traffic is inside namespaces that it removes.
"""
import contextlib
import ctypes
import json
import os
import platform
import re
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import threading
import time

import processes
from harness import PYTHON, Failed, Steps, as_user, expect, run, waiter
from shared_folders import share
from unit_privileges import AS_UNIT

AGENT_UID = 65534
WAIT_SECONDS_MAX = 15
MESH_NET_FILE = "/proc/self/ns/net"
CLONE_NEWNET = 0x40000000

wait_until = waiter(WAIT_SECONDS_MAX)


class Process:
    """A program whose lines of stdout are kept; stderr goes to a file."""

    def __init__(self, words, log_path, uid=None):
        self.log_path = log_path
        user = {} if uid is None else {"user": uid, "group": uid, "extra_groups": []}
        self.process = processes.Process(words, log_path, stdout=subprocess.PIPE, **user)
        self.lines = []
        self.reader = threading.Thread(target=self._read, daemon=True)
        self.reader.start()

    def _read(self):
        for line in self.process.stdout:
            self.lines.append(line.decode().rstrip("\n"))

    def wait_line(self, pattern, since=0):
        wait_until(f"a line like {pattern!r}; there are {self.lines[since:]}",
                   lambda: any(re.search(pattern, line) for line in self.lines[since:]) or self.process.poll() is not None)
        found = [line for line in self.lines[since:] if re.search(pattern, line)]
        expect(found, f"it ended with status {self.process.poll()}; {self.log_tail()}")
        return found[-1]

    def log_tail(self, lines=20):
        with open(self.log_path, errors="replace") as log:
            return "".join(log.readlines()[-lines:])

    def stop(self, how=signal.SIGTERM):
        expect(self.process.stop(how, WAIT_SECONDS_MAX), f"the process did not exit after {how.name}")
        self.reader.join()
        self.process.stdout.close()
        return self.process.returncode


class Host:
    """A network namespace with a loopback device, and programs in it."""

    def __init__(self, name, folder, programs):
        self.name, self.folder, (self.meshd_steer, self.steer_agent) = name, folder, programs
        self.netns = f"steer{os.getpid()}{name}"
        self.bpf = f"{folder}/bpf/{name}"
        self.socket = f"{folder}/{name}.sock"
        self.processes = []
        run(["ip", "netns", "add", self.netns])
        run(["ip", "-n", self.netns, "link", "set", "lo", "up"])

    def close(self):
        for process in self.processes:
            with contextlib.suppress(OSError, Failed):
                process.stop(signal.SIGTERM if process.process.is_daemon else signal.SIGKILL)
        subprocess.run(["ip", "netns", "del", self.netns], check=False)

    def start(self, words, name, uid=None):
        # nsenter, not "ip netns exec": that hides the bpf file system behind a new /sys.
        process = Process(["nsenter", f"--net=/run/netns/{self.netns}", *words], f"{self.folder}/{self.name}.{name}.log", uid)
        self.processes.append(process)
        return process

    def flags(self):
        return ["--bpf-dir", self.bpf, "--socket", self.socket]

    def serve_flags(self):
        """Nothing is captured: what this machine captures is none of the test's business."""
        return ["--capture-file", f"{self.folder}/capture", "--run-dir", self.folder]

    def helper(self, *more):
        process = self.start([*AS_UNIT, self.meshd_steer, "serve", *self.flags(), *self.serve_flags(), "--user", str(AGENT_UID), *more], "helper")
        process.wait_line("ready")
        return process

    def agent(self, listeners=3):
        words = [*as_user(AGENT_UID), self.steer_agent, self.socket, str(listeners)]
        return self.start(words, "agent")

    def steered_agent(self, mode="sk_lookup"):
        agent = self.agent()
        agent.wait_line(f"mode={mode} ")
        return agent

    def steer(self, *words):
        return run(["nsenter", f"--net=/run/netns/{self.netns}", self.meshd_steer, *words, *self.flags()])[1]

    def status(self):
        return json.loads(self.steer("status", "--json"))

    @contextlib.contextmanager
    def inside(self):
        """This thread's sockets belong to the namespace."""
        with open(MESH_NET_FILE) as own, open(f"/run/netns/{self.netns}") as there:
            setns(there.fileno())
            try:
                yield
            finally:
                setns(own.fileno())

    def ask(self, address, port):
        """The first line that whoever listens there says; None if it is refused."""
        with self.inside():
            return first_line(address, port)

    def ask_dns(self, text):
        with self.inside(), socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp:
            udp.settimeout(2)
            udp.connect(("127.128.0.53", 53))  # takes answers from there only
            udp.send(text.encode())
            try:
                return udp.recv(2048).decode()
            except ConnectionRefusedError:
                return None


def setns(descriptor):
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.setns(descriptor, CLONE_NEWNET) != 0:
        raise Failed(f"setns: {os.strerror(ctypes.get_errno())}")


def first_line(address, port):
    try:
        with socket.create_connection((address, port), timeout=3) as stream:
            return stream.makefile().readline().rstrip("\n")
    except ConnectionRefusedError:
        return None


def other_program(host, port):
    """A program that binds 0.0.0.0 and [::], as most do; answers "other"."""
    with host.inside():
        four = socket.create_server(("0.0.0.0", port))
        six = socket.create_server(("::", port), family=socket.AF_INET6, dualstack_ipv6=False)
    def serve(listener):
        with contextlib.suppress(OSError):
            while True:
                stream, _ = listener.accept()
                with stream:
                    stream.sendall(b"other\n")
    for listener in (four, six):
        threading.Thread(target=serve, args=(listener,), daemon=True).start()
    def close():
        for listener in (four, six):
            listener.shutdown(socket.SHUT_RDWR)
            listener.close()
    return close


def expect_steered(host, address="127.128.0.5", port=80, uid=0):
    line = host.ask(address, port)
    expect(line and f"dialled={address}:{port} uid={uid} " in line, f"{address}:{port} answers {line!r}")
    return line


def step_any_port(host):
    lines = [expect_steered(host, address, port)
             for address, port in [("127.128.0.5", 80), ("127.128.0.5", 5432), ("127.191.255.254", 65535), ("127.130.1.1", 1)]]
    return lines[0]


def step_spread(host):
    seen = {re.match(r"listener=(\d)", host.ask("127.128.0.7", 1000 + n)).group(1) for n in range(60)}
    expect(seen == {"0", "1", "2"}, f"only listeners {seen} were used")
    return "60 connections reached all three listeners"


def step_other_programs(host):
    for _ in range(2):  # before and after a restart of the other program
        close = other_program(host, 80)
        expect_steered(host)
        expect(host.ask("127.0.0.1", 80) == "other", "127.0.0.1:80 does not reach the other program")
        expect(host.ask("::1", 80) == "other", "[::1]:80 does not reach the other program")
        expect(host.ask("127.64.0.1", 80) == "other", "an address outside the range was taken")
        close()
    expect_steered(host)
    return "0.0.0.0:80 and [::]:80 bound and bound again beside it"


def step_outside_dns(host):
    expect(host.ask_dns("question") == "dns question", "DNS over UDP")
    line = host.ask("127.128.0.53", 53)
    expect(line and line.startswith("dns dialled=127.128.0.53:53"), f"DNS over TCP answers {line!r}")
    # A program that takes all addresses of port 53 is not disturbed.
    with host.inside(), socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as other:
        other.bind(("0.0.0.0", 53))
        expect(host.ask_dns("again") == "dns again", "DNS beside another program on port 53")
    return "connected UDP sockets get their answers from 127.128.0.53:53; TCP too"


def step_callers(host):
    with open("/proc/self/cgroup") as own:
        has_cgroup2 = any(line.startswith("0::") for line in own)
    for uid in (1000, 2000):
        code = ("import socket; s = socket.create_connection(('127.128.0.5', 80), 3); print(s.makefile().readline())")
        _, out, _ = run(["nsenter", f"--net=/run/netns/{host.netns}", *as_user(uid), PYTHON, "-c", code])
        expect(f" uid={uid} " in out, f"a caller of user {uid} is told as {out!r}")
        expect(not has_cgroup2 or re.search(r"cgroup=[1-9]", out), f"no cgroup is told: {out!r}")
    return out.strip()


def step_agent_gone(host, agent):
    close = other_program(host, 80)
    agent.stop(signal.SIGKILL)
    began = time.monotonic()
    expect(host.ask("127.128.0.5", 80) is None, "a connection was not refused though no agent runs")
    took = time.monotonic() - began
    expect(took < 1, f"the refusal took {took:.1f} s")
    expect(host.ask_dns("nobody") is None, "DNS was answered though no agent runs")
    close()
    return f"refused after {took * 1000:.1f} ms, also with another program on 0.0.0.0:80"


def step_helper_killed(host, helper, agent):
    since = len(agent.lines)
    helper.stop(signal.SIGKILL)
    agent.wait_line("not running now", since)
    for _ in range(20):
        expect_steered(host)
    fresh = host.agent()  # cannot be handed over: steering stays with the one before
    fresh.wait_line("mode=listeners .*not running")
    expect_steered(host)
    fresh.stop()
    return "steering goes on without the helper"


def step_no_window(host, agent):
    """While the helper starts anew and the agent hands over, and while a second agent takes over, no connection fails."""
    failures, count, done = [], [0], threading.Event()
    def dial():
        with host.inside():
            while not done.is_set():
                count[0] += 1
                line = first_line("127.128.0.5", 80)
                if not line or not line.startswith("listener="):
                    failures.append(line)
    close = other_program(host, 80)
    thread = threading.Thread(target=dial)
    thread.start()
    since = len(agent.lines)
    helper = host.helper()
    agent.wait_line("by sk_lookup hint", since)
    for _ in range(3):
        new = host.steered_agent()
        agent.stop()
        agent = new
        # A helper that starts while one steers: replaced in one step.
        since = len(agent.lines)
        helper.stop()
        helper = host.helper()
        agent.wait_line("by sk_lookup hint", since)
    done.set()
    thread.join()
    close()
    expect(not failures, f"{len(failures)} of {count[0]} connections failed: {failures[:3]}")
    expect(count[0] > 50, f"only {count[0]} connections were made")
    return f"{count[0]} connections, none failed", helper, agent


def step_wrong_user(host):
    code = ("import socket; s = socket.socket(socket.AF_UNIX); s.connect('" + host.socket + "'); "
            "s.settimeout(3); print(len(s.recv(1)))")
    _, out, _ = run([*as_user(4321), PYTHON, "-c", code])
    expect(out.strip() == "0", f"user 4321 was not hung up on: {out!r}")
    return "hung up"


class Pinned:
    """The programs and maps that are pinned in a folder and below, by bpf(2): there is no command for it in the base system.
    left() tells which of them still exist, pinned or not."""

    SYSCALL = {"x86_64": 321, "aarch64": 280}[platform.machine()]
    GET_PINNED, GET_PROGRAM, GET_MAP, GET_INFO = 7, 13, 14, 15

    def __init__(self, folder):
        self.libc = ctypes.CDLL(None, use_errno=True)
        self.all = {self.identity(f"{place}/{name}") for place, _, names in os.walk(folder) for name in names}
        expect(self.left() == self.all and len(self.all) > 1, f"not seen in the kernel: {self.all - self.left()}")

    def bpf(self, command, attributes):
        return self.libc.syscall(self.SYSCALL, command, ctypes.create_string_buffer(attributes, 128), 128)

    def identity(self, path):
        name, info = ctypes.create_string_buffer(path.encode()), ctypes.create_string_buffer(256)
        descriptor = self.bpf(self.GET_PINNED, struct.pack("QII", ctypes.addressof(name), 0, 0))
        self.bpf(self.GET_INFO, struct.pack("IIQ", descriptor, len(info), ctypes.addressof(info)))
        os.close(descriptor)
        _, own, program = struct.unpack_from("III", info.raw)  # a link tells its program
        return (self.GET_PROGRAM, program) if os.path.basename(path).startswith("link") else (self.GET_MAP, own)

    def left(self):
        return {one for one in self.all if self.exists(*one)}

    def exists(self, get, identity):
        descriptor = self.bpf(get, struct.pack("II", identity, 0))
        if descriptor >= 0:
            os.close(descriptor)
        return descriptor >= 0


def step_remove(host, helper, agent):
    agent.stop()
    expect(helper.stop() == 0, "the helper's exit status")
    expect(host.status()["Mode"] == "sk_lookup", "steering did not survive the helper's end")
    pinned = Pinned(host.bpf)
    expect(len(pinned.all) == 12, f"one program and eleven maps are pinned, not {pinned.all}")
    host.steer("remove")
    wait_until("programs and maps are freed", lambda: not pinned.left())
    expect(not os.path.exists(host.bpf), f"{host.bpf} is left")
    expect(host.status()["Mode"] == "none", "status after remove")
    expect(not os.path.exists(host.socket), "the socket is left")
    _, tables, _ = run(["nsenter", f"--net=/run/netns/{host.netns}", "nft", "list", "tables"])
    expect(tables == "", f"nftables has {tables!r}")
    close = other_program(host, 80)
    expect(host.ask("127.128.0.5", 80) == "other", "the kernel still steers")
    close()
    host.steer("remove")  # once more is fine
    return "no pins, no tables, no programs or maps"


def step_two_hosts(one, two):
    helpers = [host.helper() for host in (one, two)]
    agents = [host.steered_agent() for host in (one, two)]
    for host in (one, two):
        expect_steered(host)
    agents[0].stop()
    expect(one.ask("127.128.0.5", 80) is None, "the first host's agent is gone but it answers")
    expect_steered(two)
    helpers[0].stop()
    one.steer("remove")
    expect_steered(two)
    # The other's folder is refused rather than taken over.
    stranger = one.start([*AS_UNIT, one.meshd_steer, "serve", "--bpf-dir", two.bpf, "--socket", one.socket, *one.serve_flags(), "--mode", "sk_lookup"], "stranger")
    line = stranger.wait_line("ready")
    expect("another network namespace" in line, f"the folder of another namespace was taken: {line}")
    stranger.stop()
    expect_steered(two)
    agents[1].stop()
    helpers[1].stop()
    two.steer("remove")
    return "each steers its own"


def step_stale_folder(folder, programs):
    """A namespace that is gone leaves its pins; the next one with the same folder takes it over."""
    listeners = []
    for _ in range(2):
        host = Host("c", folder, programs)
        try:
            helper = host.helper()
            agent = host.steered_agent()
            listeners.append(expect_steered(host))
            agent.stop()
            helper.stop()
        finally:
            host.close()
    host = Host("c", folder, programs)
    host.steer("remove")
    expect(not os.path.exists(host.bpf), f"{host.bpf} is left")
    host.close()
    return "taken over"


def step_nftables(host):
    helper = host.helper("--mode", "nftables")
    expect(host.ask("127.128.0.5", 80) is None, "not refused before an agent came")
    agent = host.steered_agent("nftables")
    step_any_port(host)
    step_other_programs(host)
    step_spread(host)
    expect(host.ask_dns("question") == "dns question", "DNS over UDP")
    line = host.ask("127.128.0.53", 53)
    expect(line and line.startswith("dns dialled=127.128.0.53:53"), f"DNS over TCP answers {line!r}")
    step_agent_gone(host, agent)
    helper.stop()
    host.steer("remove")
    expect(host.status()["Mode"] == "none", "status after remove")
    return "any port, DNS, refusal, removal"


ONE_SOURCE_PORT = """
import socket
held = [socket.socket(), socket.socket()]
for port, s in enumerate(held, 80):
    s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    s.settimeout(5)
    s.bind(("127.0.0.1", 20000))
    try:
        s.connect(("127.128.0.5", port))
        print(s.makefile().readline().strip())
    except ConnectionRefusedError:
        print("refused")
"""


def step_user_namespace(host):
    """Rules may be unable to write to packets there: a connection whose source port was changed is then refused."""
    own = ["unshare", "--map-root-user", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"]
    helper = host.start([*own, *AS_UNIT, host.meshd_steer, "serve", *host.flags(), *host.serve_flags(), "--mode", "nftables"], "helper")
    helper.wait_line("mode nftables")
    inside = ["nsenter", "--target", str(helper.process.pid), "--user", "--net", "--preserve-credentials"]
    agent = host.start([*inside, host.steer_agent, host.socket, "1"], "agent")
    agent.wait_line("mode=nftables ")
    first, second = run([*inside, sys.executable, "-c", ONE_SOURCE_PORT])[1].splitlines()
    expect("uid=0" in first and (second == "refused" or "uid=0" in second), f"{first}; {second}")
    agent.stop()
    helper.stop()
    return second


def step_no_bpffs(host):
    """Where no bpf file system is mounted the redirect is used, and the agent says why and what to try."""
    plain = f"{host.folder}/plain"
    os.mkdir(plain)
    words = [*AS_UNIT, host.meshd_steer, "serve", "--bpf-dir", f"{plain}/meshd", "--socket", host.socket, *host.serve_flags(), "--user", str(AGENT_UID)]
    helper = host.start(words, "helper")
    helper.wait_line("mode nftables; .*not on a bpf file system")
    agent = host.agent()
    line = agent.wait_line("mode=nftables .*mount -t bpf")
    expect_steered(host)
    agent.stop()
    helper.stop()
    host.steer("remove")
    return line


def step_no_run_dir(host):
    """Without systemd, the helper may start before the agent has created the directory."""
    run_dir = f"{host.folder}/new/run"
    helper = host.start([host.meshd_steer, "serve", "--bpf-dir", host.bpf, "--run-dir", run_dir,
                         "--capture-file", f"{host.folder}/capture", "--user", str(AGENT_UID)], "helper")
    line = helper.wait_line("ready")
    helper.stop()
    host.steer("remove")
    expect(os.stat(run_dir).st_uid == AGENT_UID, "the agent's user does not own the directory")
    return line


def step_no_permission(host):
    """With no capability at all, declared upstreams are what is left."""
    words = ["setpriv", "--bounding-set", "-all", "--inh-caps", "-all", host.meshd_steer, "serve", *host.flags(), *host.serve_flags(), "--user", str(AGENT_UID)]
    helper = host.start(words, "helper")
    helper.wait_line("mode none")
    agent = host.agent()
    line = agent.wait_line("mode=listeners .*CAP_BPF")
    agent.stop()
    helper.stop()
    host.steer("remove")
    return line


def main_steps(steps, one, two):
    state = {"helper": one.helper(), "agent": one.steered_agent()}
    steps.step("any address and port of the range reaches the agent", lambda: step_any_port(one))
    steps.step("connections are spread over the listeners", lambda: step_spread(one))
    steps.step("other programs bind the same port on all addresses", lambda: step_other_programs(one))
    steps.step("DNS on 127.128.0.53:53", lambda: step_outside_dns(one))
    steps.step("the kernel tells who calls", lambda: step_callers(one))
    steps.step("another user may not talk to the helper", lambda: step_wrong_user(one))
    steps.step("an agent that is gone gives connection refused", lambda: step_agent_gone(one, state["agent"]))
    state["agent"] = one.steered_agent()
    steps.step("a new agent is steered to", lambda: step_any_port(one))
    steps.step("the helper is killed", lambda: step_helper_killed(one, state["helper"], state["agent"]))

    def no_window():
        told, state["helper"], state["agent"] = step_no_window(one, state["agent"])
        return told
    steps.step("helper and agent restart without a window", no_window)
    steps.step("remove leaves no trace", lambda: step_remove(one, state["helper"], state["agent"]))
    steps.step("two network namespaces with folders of their own", lambda: step_two_hosts(one, two))
    steps.step("a folder of a namespace that is gone",
               lambda: step_stale_folder(one.folder, (one.meshd_steer, one.steer_agent)))
    steps.step("the fallback: nftables", lambda: step_nftables(one))
    if run(["unshare", "--user", "true"], check=False)[0] == 0:
        steps.step("nftables in a user namespace", lambda: step_user_namespace(one))
    else:
        print("skip  nftables in a user namespace: the kernel makes none here, as in any chroot")
    steps.step("no bpf file system", lambda: step_no_bpffs(one))
    steps.step("no run directory", lambda: step_no_run_dir(one))
    steps.step("no permission", lambda: step_no_permission(one))


def main():
    if os.geteuid() != 0:
        sys.exit("steer_test.py needs root for network namespaces: run it as root (nothing was tested)")
    if os.environ.get("STEER_TEST_NAMESPACE") != "own":
        os.environ["STEER_TEST_NAMESPACE"] = "own"
        os.execvp("unshare", ["unshare", "--mount", "--propagation", "private", sys.executable, *sys.argv])
    programs = [os.path.abspath(path) for path in sys.argv[1:3]]
    share(os.path.dirname(programs[1]))
    steps = Steps()
    with tempfile.TemporaryDirectory(prefix="steer") as folder:
        os.chmod(folder, 0o755)
        os.mkdir(f"{folder}/bpf")
        run(["mount", "-t", "bpf", "bpf", f"{folder}/bpf"])
        hosts = []
        try:
            hosts = [Host(name, folder, programs) for name in ("a", "b")]
            main_steps(steps, *hosts)
        finally:
            for host in hosts:
                host.close()
            run(["umount", f"{folder}/bpf"])
    steps.finish()


if __name__ == "__main__":
    main()
