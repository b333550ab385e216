#!/usr/bin/env python3
"""enforcement_test.py BUILD-FOLDER: exposure and egress policies hold when something else fails.

A boot is simulated by discarding the kernel's rules and the run folder. scripts/vm tests real boots.
"""

import atexit
import os
import re
import shutil
import tempfile
from pathlib import Path

from control_groups import Slice
from exposure_test import DIAL, LISTEN, wait_until
from harness import PYTHON, expect, run
from mesh import MeshHost, run_steps

PORT, PUBLISHED = 5432, 5433
REFUSED = "Connection refused"
SHOP, LATE = 4301, 4302
UNIT = f"confined{os.getpid()}.service"


class Test:
    def __init__(self, network, programs):
        self.a, self.server = (MeshHost(host, programs) for host in network.hosts)
        self.hosts = [self.server, self.a]
        self.host, self.outside = network.hosts
        groups = tempfile.mkdtemp(prefix="enforcement-groups-")
        atexit.register(os.rmdir, groups)
        run(["mount", "-t", "cgroup2", "cgroup2", groups])
        atexit.register(run, ["umount", groups])
        self.units = Slice(groups, "enforcement").__enter__()
        atexit.register(self.units.__exit__)
        self.flags = ["--state-dir", self.host.path("state"), "--cgroup-dir", groups]
        self.list = Path(self.host.path("etc", "capture"))

    def steps(self):
        return [self.guard_without_a_catalog, self.port_forwarded_by_nat, self.guard_after_boot,
                self.user_created_later, self.user_lookup_fails_at_boot, self.invalid_list_at_boot,
                self.unit_starts_without_helper, self.instance_starts_without_helper,
                self.boot_without_bpf, self.firewall_reload,
                self.new_policy_without_bpf, self.agent_port_reused, self.unit_that_cannot_be_confined,
                self.verifier_rejects_the_program, self.removal]

    def inbound(self, port=PORT):
        return self.outside.run([PYTHON, "-c", DIAL, self.host.address, str(port)])[1].strip()

    def outbound(self, user=None, group=None):
        command = self.host.inside([PYTHON, "-c", DIAL, self.outside.address, str(PORT)], user)
        return run(group.inside(command) if group else command, timeout=30)[1].strip()

    def steer(self, *words, flags=None, check=True):
        command = [self.a.programs.steer, *words, *self.a.steer_place, *(flags or self.flags)]
        return self.host.run(command, check=check)

    def set_users(self, **users):
        lines = [f"{name}:x:{uid}:{uid}::/:/bin/false\n" for name, uid in {"root": 0, **users}.items()]
        Path(self.host.etc, "passwd").write_text("".join(lines))

    def boot(self, bpf=True):
        self.a.steer.stop()
        shutil.rmtree(self.host.path("bpf", "meshd"))
        if not bpf:
            run(["umount", self.host.path("bpf")])
        self.host.run(["nft", "flush", "ruleset"])
        Path(self.host.path("run", "registered")).unlink(missing_ok=True)
        wait_until("the kernel has no rules", lambda: self.inbound() == self.outbound(SHOP) == "hello")
        self.a.start_steer(*self.flags)
        self.a.steer.read_ready_line()

    def guard_without_a_catalog(self):
        self.server.be_first()
        self.a.join(self.server.ctl("token", "join").strip())
        self.server.kill()
        self.server.steer.stop()
        self.set_users(shop=SHOP)
        for host in (self.host, self.outside):
            host.start([PYTHON, "-c", LISTEN, str(PORT)], "listener")
        wait_until("both listeners", lambda: self.inbound() == self.outbound() == "hello")
        for name, port in (("db", PORT), ("container", PUBLISHED)):
            self.a.add_service_file(name, f"services: [{{name: {name}, port: {port}, exposure: mesh}}]\n")
        self.a.start_steer(*self.flags)
        self.a.start_daemon("agent")
        wait_until("the port is closed", lambda: self.inbound() == REFUSED)
        self.a.kill()

    def port_forwarded_by_nat(self):
        self.host.start([PYTHON, "-c", LISTEN, "80"], "container")
        self.host.run(["nft", "table ip engine { chain publish { type nat hook prerouting priority -100; "
                              f"tcp dport {{ {PUBLISHED}, 81 }} redirect to :80; }}; }}"])
        wait_until("an unguarded port is forwarded", lambda: self.inbound(81) == "hello")
        expect(self.inbound(PUBLISHED) == REFUSED, "NAT bypasses the guard")

    def guard_after_boot(self):
        self.boot()
        expect(self.inbound() == REFUSED, "the port is open until the agent starts")

    def user_created_later(self):
        for target in ("user:shop", "user:late"):
            self.steer("egress", "mesh", target, "--except", "::/0")
        self.boot()
        expect((self.outbound(SHOP), self.outbound(LATE)) == (REFUSED, "hello"), "only shop exists")
        self.set_users(shop=SHOP, late=LATE)
        wait_until("the new user is confined", lambda: self.outbound(LATE) == REFUSED)

    def user_lookup_fails_at_boot(self):
        self.set_users()
        self.boot()
        expect(self.outbound(SHOP) == REFUSED, "the policy depends on the directory service")

    def invalid_list_at_boot(self):
        valid = self.list.read_text()
        self.list.write_text("egress msh other\n" + valid)
        self.boot()
        expect(self.outbound(SHOP) == REFUSED, "a typo disabled the other policies")
        wait_until("a complaint about the line", lambda: "line 1" in self.a.steer.complaints())
        self.list.write_text(valid)

    def unit_starts_without_helper(self):
        self.a.steer.stop()
        self.steer("egress", "mesh", UNIT)
        self.steer("generate", self.host.path("units"))
        drop_in = Path(self.host.path("units", f"{UNIT}.d", "meshd-steer.conf")).read_text()
        expect(f"ExecCondition=+{self.a.programs.steer} enforce %n" in drop_in, drop_in)
        self.group = self.units.group(UNIT)
        expect(self.enforce(self.flags)[0] == 0, "the unit may not start")
        expect(self.outbound(group=self.group) == REFUSED, "the unit is not confined")

    def instance_starts_without_helper(self):
        template, instance = (UNIT.replace(".service", f"@{name}.service") for name in ("", "1"))
        self.steer("egress", "mesh", template)
        self.steer("generate", self.host.path("units"))
        expect(Path(self.host.path("units", f"{template}.d", "meshd-steer.conf")).exists(), "no drop-in")
        group = self.units.group(instance)
        status, _, error = self.enforce(self.flags[:2], instance)  # without control groups
        expect(status == 255 and f"egress open {template}" in error, f"{status}: {error}")
        expect(self.enforce(self.flags, instance)[0] == 0, "the instance may not start")
        expect(self.outbound(group=group) == REFUSED, "the instance is not confined")
        self.steer("egress", "open", template)

    def enforce(self, flags, unit=UNIT):
        """In a PID namespace, where this host's network is that of process 1."""
        command = [self.a.programs.steer, "enforce", unit, *self.a.steer_place, *flags]
        return self.host.run(["unshare", "--pid", "--fork", "--mount-proc", *command], check=False)

    def all_blocked(self):
        return self.inbound() == self.outbound(SHOP) == self.outbound(group=self.group) == REFUSED

    def boot_without_bpf(self):
        self.boot(bpf=False)
        expect(self.all_blocked(), self.a.steer.log_tail())
        expect(self.outbound() == "hello", "a process without a policy is blocked")
        expect("nftables fallback" in self.steer("egress", "status")[1], "the status hides the fallback")

    def firewall_reload(self):
        self.host.run(["nft", "flush", "ruleset"])
        wait_until("the rules are restored", self.all_blocked)
        expect("meshd_steer" in self.host.run(["nft", "list", "tables"])[1], "steering was not restored")

    def new_policy_without_bpf(self):
        status, _, error = self.steer("egress", "mesh", "user:4303", check=False)
        expect(status == 1 and "4303" not in self.list.read_text(), error)
        expect(self.all_blocked(), "a rejected policy disabled the others")
        return error.strip()

    def agent_port_reused(self):
        def redirected_ports():
            rules = self.host.run(["nft", "list", "table", "ip", "meshd_steer"])[1]
            return re.findall(r"protocol tcp dnat to 127.0.0.1:(\d+)", rules)

        def dial(address):
            return self.host.run([PYTHON, "-c", DIAL, address, port])[1].strip()
        with open(self.a.config, "a") as config:
            config.write("limits: {proxy_threads: 1}\n")
        self.a.start_daemon("agent")
        [port] = wait_until("the redirect", redirected_ports)
        self.a.kill()
        self.host.start([PYTHON, "-c", LISTEN, port], "unrelated", user=LATE)
        wait_until("another user listens on the agent's port", lambda: dial("127.0.0.1") == "hello")
        expect(dial("127.128.0.5") == "timed out", "a mesh address reaches that user")

    def unit_that_cannot_be_confined(self):
        self.a.steer.stop()
        status, _, error = self.enforce(self.flags[:2])  # `ip netns exec` hides the control groups
        expect(status == 255 and f"not starting {UNIT}" in error, f"{status}: {error}")
        return error.strip()

    def verifier_rejects_the_program(self):
        """Runs a copy of the helper whose program leaks a socket reference."""
        call_sk_release, clear_r0 = bytes.fromhex("8500000056000000"), bytes.fromhex("b700000000000000")
        broken = Path(self.host.path("meshd-steer"))
        program = Path(self.a.programs.steer).read_bytes()
        start = program.index(b"\x7fELF\x02", 1)
        broken.write_bytes(program[:start] + program[start:].replace(call_sk_release, clear_r0))
        broken.chmod(0o755)
        self.a.programs.steer = str(broken)
        run(["mount", "-t", "bpf", "bpf", self.host.path("bpf")])
        self.host.run(["nft", "flush", "ruleset"])
        self.a.start_steer(*self.flags)
        line = self.a.steer.read_ready_line()
        self.a.steer.stop()
        expect("Unreleased reference" in line and "CAP_BPF" not in line, line)
        expect(self.all_blocked(), "the rules are not enforced")
        return line

    def removal(self):
        self.host.run([self.a.programs.steer, "remove", *self.a.steer_place[:4], *self.flags[:2]])
        left = self.host.run(["nft", "list", "tables"])[1].splitlines() + os.listdir(self.host.path("state"))
        expect(not left, left)


if __name__ == "__main__":
    run_steps("enforce", 2, Test)
