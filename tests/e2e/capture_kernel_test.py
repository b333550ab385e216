#!/usr/bin/env python3
"""capture_kernel_test.py MESHD_STEER STEER_AGENT: transparent capture and egress policies in the real kernel, without a mesh: the addresses are
written by the test, the steered listeners are steer_agent's. tests/e2e/capture_test.py has the whole mesh.

Needs root and a cgroup tree of version 2. Programs run in control groups of a slice that the test makes and removes; those of
other network namespaces are not touched.
"""
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile

from control_groups import Slice, cgroup_root
from harness import PYTHON, Failed, Steps, as_user, run
from steer_test import Host, Pinned, expect, expect_steered, other_program, wait_until

MESH = "127.128.0.5"
FOUR, SIX = "10.99.0.5", "fd99::5"
ELSEWHERE = "10.99.0.9"  # of the same host, not registered

# Dials, says whom it believes to have dialled and what came back.
CALL = """
import socket, sys
address, port, *options = sys.argv[1:]
s = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET)
if "only6" in options:
    s.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
for option in options:
    if option.startswith("from="):
        s.bind((option[5:], 0))
if "udp" in options:
    s = socket.socket(s.family, socket.SOCK_DGRAM)
s.settimeout(5)
try:
    s.connect((address, int(port)))
    print(s.getpeername()[0], s.getpeername()[1], "udp" if "udp" in options else s.makefile().readline().strip() or "-")
except OSError as failure:
    print(failure.strerror)
"""


class CaptureHost(Host):
    def __init__(self, name, folder, programs):
        super().__init__(name, folder, programs)
        self.run_dir, self.list = f"{folder}/{name}.run", f"{folder}/{name}.etc/capture"
        os.mkdir(self.run_dir)
        os.mkdir(os.path.dirname(self.list))
        for address in (FOUR, ELSEWHERE):
            run(["ip", "-n", self.netns, "addr", "add", f"{address}/32", "dev", "lo"])
        run(["ip", "-n", self.netns, "addr", "add", f"{SIX}/128", "dev", "lo", "nodad"])

    def serve_flags(self):
        return ["--run-dir", self.run_dir, "--capture-file", self.list]

    def capture(self, *words):
        return self.steer("capture", *words, *self.serve_flags())

    def register(self, lines):
        with open(f"{self.run_dir}/registered.tmp", "w") as out:
            out.write("".join(f"{line}\n" for line in lines))
        os.rename(f"{self.run_dir}/registered.tmp", f"{self.run_dir}/registered")

    def egress(self, *words):
        return self.steer("egress", *words, *self.serve_flags())

    def policy(self, target="legacy.service"):
        return next(one for one in json.loads(self.egress("status", "--json"))["Policies"] if one["Target"] == target)

    def captured(self):
        return json.loads(self.capture("status", "--json"))

    def refused(self, *words, noun="capture"):
        try:
            self.steer(noun, *words, *self.serve_flags())
        except Failed as failure:
            return str(failure)
        raise Failed(f"{words} was not refused")

    def call(self, group, address, port, *options, uid=0):
        """What a program in that control group sees."""
        words = ["nsenter", f"--net=/run/netns/{self.netns}", *as_user(uid), PYTHON, "-c", CALL, address, str(port), *options]
        return run(group.inside(words) if group else words)[1].strip()


REGISTERED = [f"{FOUR}:5432 {MESH}:80", f"[{SIX}]:5432 {MESH}:80"]


def expect_led(host, group, address, **how):
    line = host.call(group, address, 5432, **how)
    expect(line.startswith(f"{address} 5432 listener=") and f"dialled={MESH}:80" in line, f"{address}:5432 was not led: {line!r}")
    return line


def expect_direct(host, group, address, **how):
    line = host.call(group, address, 5432, **how)
    expect(line == f"{address} 5432 other", f"{address}:5432 was not dialled directly: {line!r}")


class Test:
    def __init__(self, host, other, units):
        self.host, self.other, self.units = host, other, units
        self.closers = [other_program(host, 5432)]
        self.legacy = units.group("legacy.service")
        self.neighbour = units.group("neighbour.service")

    def steps(self):
        return [self.capture_needs_steering, self.a_unit_is_captured, self.getpeername_tells_what_was_dialled, self.only_that_unit,
                self.a_unit_that_starts_again, self.a_socket_that_is_for_IPv6_only, self.a_socket_with_an_address_of_its_own,
                self.a_user_and_a_control_group, self.exceptions, self.new_addresses, self.the_agent_is_gone, self.the_helper_restarts,
                self.another_network_namespace, self.what_is_wrong_is_said, self.egress_is_counted, self.egress_is_refused,
                self.a_secondary_address_is_only_captured, self.a_template, self.what_may_leave_all_the_same,
                self.egress_of_a_user_and_a_control_group, self.egress_while_nobody_runs, self.off_leaves_nothing]

    def capture_needs_steering(self):
        said = self.host.refused("on", "legacy.service")
        expect("not steered by BPF" in said and "systemctl enable" in said, said)
        expect(not os.path.exists(self.host.list), "the list was written")
        self.helper = self.host.helper()
        self.agent = self.host.steered_agent()
        self.host.register(REGISTERED)
        expect_direct(self.host, self.legacy, FOUR)
        return said

    def a_unit_is_captured(self):
        told = self.host.capture("on", "legacy")
        expect("legacy.service" in told and "captured" in told and "2 registered addresses" in told, told)
        expect_led(self.host, self.legacy, FOUR)
        return expect_led(self.host, self.legacy, SIX)

    def getpeername_tells_what_was_dialled(self):
        line = self.host.call(self.legacy, f"::ffff:{FOUR}", 5432)
        expect(line.startswith(f"::ffff:{FOUR} 5432 listener="), line)
        return line

    def only_that_unit(self):
        for address in (FOUR, SIX):
            expect_direct(self.host, self.neighbour, address)
            expect_direct(self.host, None, address)
        expect_direct(self.host, self.legacy, ELSEWHERE)
        below = self.legacy.below("worker")
        expect_led(self.host, below, FOUR)
        below.remove()
        expect(self.host.captured()["CapturedTotal"] == 4, self.host.captured())

    def a_unit_that_starts_again(self):
        for _ in range(5):
            self.legacy.remove()
            expect(self.host.captured()["Captures"][0]["WaitsFor"] == "it does not run", self.host.captured())
            self.legacy = self.units.group("legacy.service")
            expect_led(self.host, self.legacy, FOUR)
        return "its first connection was led, five times"

    def a_socket_that_is_for_IPv6_only(self):
        line = self.host.call(self.legacy, SIX, 5432, "only6")
        expect(line == "Network is unreachable", line)
        return f"mesh addresses are IPv4: {line}"

    def a_socket_with_an_address_of_its_own(self):
        line = self.host.call(self.legacy, FOUR, 5432, f"from={ELSEWHERE}")
        expect(line.startswith(f"{FOUR} 5432 listener="), line)
        line = self.host.call(self.legacy, SIX, 5432, f"from={SIX}")
        expect(line == "Network is unreachable", line)

    def a_user_and_a_control_group(self):
        self.host.capture("on", "user:4242")
        expect_led(self.host, None, FOUR, uid=4242)
        expect_led(self.host, self.neighbour, SIX, uid=4242)
        expect_direct(self.host, self.neighbour, FOUR, uid=4243)
        self.host.capture("off", "user:4242")
        expect_direct(self.host, None, FOUR, uid=4242)
        path = f"/{self.units.name}"
        self.host.capture("on", path)
        expect_led(self.host, self.neighbour, FOUR)
        # The agent's own group is never captured, though it lies in one that is.
        self.host.register([f"agent {path}/neighbour.service", *REGISTERED])
        wait_until("the agent's group is left alone", lambda: "other" in self.host.call(self.neighbour, FOUR, 5432))
        expect_led(self.host, self.legacy, FOUR)
        self.host.register(REGISTERED)
        self.host.capture("off", path)
        expect_direct(self.host, self.neighbour, FOUR)

    def exceptions(self):
        self.host.capture("on", "neighbour", "--except", "fd99::/16")
        expect_led(self.host, self.neighbour, FOUR)
        expect_direct(self.host, self.neighbour, SIX)
        expect(self.host.captured()["Exceptions"] == ["fd99::/16"], self.host.captured())
        with open(self.host.list) as text:
            lines = [line for line in text if not line.startswith("except")]
        with open(self.host.list, "w") as out:  # as an administrator may
            out.writelines(lines)
        wait_until("an edited list is in force", lambda: self.host.captured()["Addresses"] == 2)
        expect_led(self.host, self.neighbour, SIX)
        self.host.capture("off", "neighbour")

    def new_addresses(self):
        self.host.register([f"{ELSEWHERE}:5432 {MESH}:80"])
        wait_until("new addresses are in force", lambda: self.host.captured()["Addresses"] == 1)
        expect_led(self.host, self.legacy, ELSEWHERE)
        expect_direct(self.host, self.legacy, FOUR)
        with open(f"{self.host.run_dir}/registered", "w") as out:
            out.write("10.1.1.1:80 8.8.8.8:80\n")  # out of the mesh: refused as a whole
        expect_led(self.host, self.legacy, ELSEWHERE)
        self.host.register(REGISTERED)
        wait_until("the right addresses are in force", lambda: self.host.captured()["Addresses"] == 2)

    def the_agent_is_gone(self):
        self.agent.stop()
        for address in (FOUR, SIX):
            expect(self.host.call(self.legacy, address, 5432) == "Connection refused", "not refused though no agent runs")
        expect_direct(self.host, self.neighbour, FOUR)
        self.agent = self.host.steered_agent()
        expect_led(self.host, self.legacy, FOUR)
        return "refused, as mesh addresses are, never dialled past the mesh"

    def lose_pins(self, address):
        """As in a reboot. Unmounting is not enough, because another user's process may have a copy of the mount."""
        shutil.rmtree(self.host.bpf)
        wait_until("a direct connection", lambda: self.host.call(self.legacy, address, 5432) == f"{address} 5432 other")

    def the_helper_restarts(self):
        self.helper.stop()
        expect_led(self.host, self.legacy, FOUR)
        self.lose_pins(FOUR)
        since = len(self.agent.lines)
        self.helper = self.host.helper()
        self.agent.wait_line("mode=sk_lookup .*by sk_lookup hint", since)
        expect_led(self.host, self.legacy, FOUR)
        expect_led(self.host, self.legacy, SIX)
        return "captures go on without the helper, and are restored when nothing is pinned any more"

    def another_network_namespace(self):
        close = other_program(self.other, 5432)
        expect_direct(self.other, self.legacy, FOUR)
        close()

    def what_is_wrong_is_said(self):
        said = [self.host.refused("on", "legacy"), self.host.refused("on", "system.slice"), self.host.refused("on", "/"),
                self.host.refused("off", "nobody"), self.host.refused("on", "x", "--except", "10.0.0.0/33")]
        for text, wanted in zip(said, ("already captured", "/PATH", "every process", "capture status", "not a valid network")):
            expect(wanted in text, f"{text!r} does not say {wanted!r}")
        expect("pending: it does not run" in self.host.capture("on", "later"), "a unit that does not run")
        self.host.capture("off", "later")

    def egress_is_counted(self):
        self.host.egress("count", "legacy")
        for _ in range(3):
            expect_direct(self.host, self.legacy, ELSEWHERE)
        expect_direct(self.host, self.neighbour, ELSEWHERE)
        expect_led(self.host, self.legacy, FOUR)
        policy = self.host.policy()
        expect(policy["Connections"] == 3 and policy["Destinations"] == [{"Address": f"{ELSEWHERE}:5432", "Protocol": "tcp", "Connections": 3}], policy)
        return self.host.egress("status").replace("\n", "; ")

    def egress_is_refused(self):
        self.host.egress("mesh", "legacy")
        expect(self.host.policy()["Connections"] == 0, "it goes on with what was counted before")
        for address, *options in ((ELSEWHERE,), (f"::ffff:{ELSEWHERE}",), (ELSEWHERE, "udp")):
            line = self.host.call(self.legacy, address, 5432, *options)
            expect(line == "Connection refused", f"{address} {options}: {line}")
        expect_direct(self.host, self.neighbour, ELSEWHERE)
        policy = self.host.policy()
        expect(policy["Connections"] == 3 and {(one["Protocol"], one["Connections"]) for one in policy["Destinations"]} == {("tcp", 2), ("udp", 1)}, policy)
        self.legacy.remove()
        self.legacy = self.units.group("legacy.service")
        expect(self.host.call(self.legacy, ELSEWHERE, 5432) == "Connection refused", "a unit that starts again may leave")
        return self.host.egress("status").replace("\n", "; ")

    def a_secondary_address_is_only_captured(self):
        self.host.register([*REGISTERED, f"agent /secondary {ELSEWHERE}:5432 {MESH}:80", "agent "])
        wait_until("the address is captured", lambda: self.host.captured()["Addresses"] == 3)
        expect_led(self.host, self.legacy, ELSEWHERE)
        self.host.egress("mesh", "neighbour")
        line = self.host.call(self.neighbour, ELSEWHERE, 5432)
        expect(line == "Connection refused", f"the egress policy allows the address: {line}")
        self.host.egress("open", "neighbour")
        self.host.register(REGISTERED)
        wait_until("the address is gone", lambda: self.host.captured()["Addresses"] == 2)

    def a_template(self):
        self.host.capture("on", "pool@*.service")
        self.host.egress("count", "pool@0.service")
        self.host.egress("mesh", "pool@.service")
        instances = [self.units.group(f"pool@{number}.service") for number in range(200)]
        wait_until("the last instance is captured", lambda: "listener=" in self.host.call(instances[-1], FOUR, 5432))
        expect(self.host.call(instances[-1], ELSEWHERE, 5432) == "Connection refused", "an instance may leave")
        expect_direct(self.host, instances[0], ELSEWHERE)  # its own policy overrides the template's
        self.host.capture("off", "pool@.service")
        for target in ("pool@*.service", "pool@0.service"):
            self.host.egress("open", target)
        for instance in instances:
            instance.remove()

    def what_may_leave_all_the_same(self):
        expect_led(self.host, self.legacy, FOUR)
        for address in ("127.0.0.1", "::1", "0.0.0.0"):
            expect(self.host.call(self.legacy, address, 5432).endswith(" other"), f"{address} is not reached")
        self.host.capture("on", "neighbour", "--except", f"{SIX}/128")
        expect_direct(self.host, self.legacy, SIX)  # registered, and nobody is led from there
        self.host.capture("off", "neighbour")
        with open("/etc/resolv.conf") as text:
            servers = [line.split()[1] for line in text if line.startswith("nameserver ") and ":" not in line and not line.split()[1].startswith("127.")]
        for server in servers:
            expect(self.host.call(self.legacy, server, 53, "udp") != "Connection refused", "the host's DNS server is refused")
        self.host.egress("mesh", "legacy", "--except", "10.99.0.8/31")
        expect_direct(self.host, self.legacy, ELSEWHERE)
        expect(self.host.policy()["Except"] == ["10.99.0.8/31"], self.host.policy())
        self.host.egress("open", "legacy")
        expect_direct(self.host, self.legacy, ELSEWHERE)
        return f"loopback, registered addresses, networks and {len(servers)} DNS servers"

    def egress_of_a_user_and_a_control_group(self):
        path = f"/{self.units.name}"
        self.host.egress("mesh", "user:4242")
        expect(self.host.call(None, ELSEWHERE, 5432, uid=4242) == "Connection refused", "the user may leave")
        expect_direct(self.host, None, ELSEWHERE, uid=4243)
        self.host.egress("mesh", path)
        self.host.egress("count", "neighbour")
        expect(self.host.call(self.legacy, ELSEWHERE, 5432) == "Connection refused", "the control group may leave")
        expect_direct(self.host, self.neighbour, ELSEWHERE, uid=4242)  # the deepest group decides, before the user
        self.host.register([f"agent {path}/legacy.service", *REGISTERED])
        wait_until("the agent may leave", lambda: "other" in self.host.call(self.legacy, ELSEWHERE, 5432))
        self.host.register(REGISTERED)
        for target in ("user:4242", path, "neighbour"):
            self.host.egress("open", target)
        expect_direct(self.host, None, ELSEWHERE, uid=4242)
        said = self.host.refused("open", "neighbour", noun="egress")
        expect("egress status" in said, said)

    def egress_while_nobody_runs(self):
        self.host.egress("mesh", "legacy", "--except", "192.0.2.0/24")
        self.helper.stop()
        self.agent.stop()
        expect(self.host.call(self.legacy, ELSEWHERE, 5432) == "Connection refused", "the policy went with the helper")
        self.lose_pins(ELSEWHERE)
        self.helper = self.host.helper()
        expect(self.host.call(self.legacy, ELSEWHERE, 5432) == "Connection refused", "the policy is not restored")
        expect(self.host.policy()["Except"] == ["192.0.2.0/24"], self.host.policy())
        self.agent = self.host.steered_agent()
        expect_led(self.host, self.legacy, FOUR)

    def off_leaves_nothing(self):
        pinned = Pinned(f"{self.host.bpf}/capture")
        expect(len(pinned.all) == 23, f"nine programs and 14 maps are pinned, not {pinned.all}")
        self.host.capture("off", "legacy")
        expect(self.host.call(self.legacy, ELSEWHERE, 5432) == "Connection refused", "the policy went with the capture")
        expect_direct(self.host, self.legacy, FOUR)
        self.host.egress("open", "legacy")
        wait_until("programs and maps are freed", lambda: not pinned.left())
        expect(not os.path.exists(f"{self.host.bpf}/capture") and not os.path.exists(self.host.list), "a pin or the list is left")
        expect_direct(self.host, self.legacy, FOUR)
        expect_steered(self.host)
        self.agent.stop()
        self.helper.stop()
        self.host.steer("remove")
        return "no program, map, pin or file; steering stays"

    def close(self):
        for close in self.closers:
            close()


def main():
    if os.geteuid() != 0:
        sys.exit("capture_kernel_test.py needs root for network namespaces: run it as root (nothing was tested)")
    if os.environ.get("STEER_TEST_NAMESPACE") != "own":
        os.environ["STEER_TEST_NAMESPACE"] = "own"
        os.execvp("unshare", ["unshare", "--mount", "--propagation", "private", sys.executable, *sys.argv])
    programs = [os.path.abspath(path) for path in sys.argv[1:3]]
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # a leftover legacy.service would fail later runs
    steps = Steps()
    with tempfile.TemporaryDirectory(prefix="capture") as folder, Slice(cgroup_root(), "capture") as units:
        os.chmod(folder, 0o755)
        os.mkdir(f"{folder}/bpf")
        run(["mount", "-t", "bpf", "bpf", f"{folder}/bpf"])
        hosts = []
        try:
            hosts = [CaptureHost(name, folder, programs) for name in ("c", "d")]
            test = Test(*hosts, units)
            for step in test.steps():
                if not steps.step(step.__name__.replace("_", " "), step):
                    break
            test.close()
        finally:
            for host in hosts:
                host.close()
            subprocess.run(["umount", f"{folder}/bpf"], check=False)
    steps.finish()


if __name__ == "__main__":
    main()
