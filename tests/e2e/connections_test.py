#!/usr/bin/env python3
"""Thousands of connections, one after the other and at once, between two hosts with mutual TLS and on one host: at the end none is
left at any layer. Every agent has accepted as many as were made and as it has closed, and holds no more descriptors and hardly more
memory than before.

    connections_test.py BUILD-FOLDER [--sequential N] [--parallel N] [--memory]     --memory: which ASan would falsify
"""

import argparse
import os
import resource
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import expect, run, wait_until  # noqa: E402
from mesh import MeshHost, run_steps  # noqa: E402
from proxy_counts import proxy_counts, proxy_metric, unpooled_descriptors  # noqa: E402

PROGRAM = os.path.join(os.path.dirname(os.path.abspath(__file__)), "connections.py")
DESCRIPTORS = 262144  # as our unit files have it
PORTS = (7001, 7002)  # of two services, since the connections to one are bounded
MEMORY_MAX = 1.2  # of what it was before
PATIENCE = 60.0


def descriptors_allowed():
    """How many a process of ours may have, at most DESCRIPTORS. More than the hard limit takes a capability that containers may lack."""
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    return DESCRIPTORS if run(["prlimit", f"--nofile={DESCRIPTORS}", "true"], check=False)[0] == 0 else hard


def fitting(descriptors):
    """How many connections an agent takes with so many descriptors (daemon/process/descriptors.h), without the eighth that it keeps for callers
    that have few (agent/proxy/limits/budgets.h)."""
    return (descriptors - min(4096, descriptors // 4)) // 2 * 7 // 8


class Connections:
    def __init__(self, network, programs, options):
        self.options = options
        self.a, self.b = self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.before = {}

    def two_hosts(self):
        allowed = descriptors_allowed()
        through = ["prlimit", f"--nofile={allowed}"]
        self.a.be_first(default="allow", through=through)
        self.b.add_service_file("echo", "services:\n" + "".join(f"  - {{name: echo-{port}, port: {port}}}\n" for port in PORTS))
        self.b.enter(self.a, through=through)
        self.b.host.start([sys.executable, PROGRAM, "serve", *map(str, PORTS)], "echo").read_ready_line()
        for port in PORTS:
            wait_until(f"echo-{port} in DNS", lambda port=port: self.a.dig(f"echo-{port}.mesh"), 30)
        asked, self.options.parallel = self.options.parallel, min(self.options.parallel, fitting(allowed) // 100 * 100 - 100)
        fewer = f"; only {self.options.parallel} of {asked} at once, since a process may have no more than {allowed} descriptors here"
        return f"{self.b.name} has two services that answer{fewer if self.options.parallel < asked else ''}"

    # ---- clients ----

    def sequence(self, at, count):
        for port in PORTS:
            seconds = at.host.run([sys.executable, PROGRAM, "sequence", f"echo-{port}.mesh:{port}", str(count // len(PORTS))], timeout=1800)[1].strip()
        return seconds

    def hold(self, at, count, while_open):
        held = [at.host.start([sys.executable, PROGRAM, "hold", f"echo-{port}.mesh:{port}", str(count // len(PORTS))], f"hold-{port}",
                              stdin=subprocess.PIPE) for port in PORTS]
        for program in held:
            line = program.process.stdout.readline()
            expect(line == b"open\n", f"it failed {program.log_tail()}")
        while_open()
        for program in held:
            program.process.stdin.close()
            expect(program.process.wait(PATIENCE) == 0, program.log_tail())

    # ---- what is left ----

    def descriptors(self, host):
        return unpooled_descriptors(host)

    def warm(self):
        """The first connections leave what stays for good: certificates' sessions, handles of metrics, buffers of threads."""
        for at in self.hosts:
            self.sequence(at, 200)
            self.hold(at, 200, lambda: None)
        self.settled()
        expect(proxy_metric(self.a, "reused_connections_total") > 0, "no connection between the agents was reused")
        self.before = {host: (self.descriptors(host), host.daemon.memory_mib()) for host in self.hosts}
        return ", ".join(f"{host.name}: {count} descriptors, {memory:.0f} MiB" for host, (count, memory) in self.before.items())

    def settled(self):
        """The counts of each host's agent by direction, once no connection is open and each that was accepted is counted as closed. The
        agent counts on while it writes them down: one look may see the end of a connection in one of them and not yet in another."""
        found = {}
        for host in self.hosts:
            def at_rest(of=host):
                counts = proxy_counts(of)
                return all(count.open == 0 and count.accepted == sum(count.closed.values()) for count in counts.values()) and counts
            counts = wait_until(f"no connection is open on {host.name}, and as many were closed as accepted", at_rest, PATIENCE)
            found |= {(host, direction): count for direction, count in counts.items()}
        return found

    def nothing_left(self, what, made):
        """made: calls something that makes connections; what: (host, direction) -> how many each shall have had."""
        earlier = self.settled()
        replaced_before = proxy_metric(self.a, "reuse_failures_total")
        result = made()
        now = self.settled()
        replaced = proxy_metric(self.a, "reuse_failures_total") - replaced_before
        for where, count in now.items():
            new = count.accepted - earlier[where].accepted
            abandoned = replaced if where[1] == "inbound" else 0  # on a busy machine, reuse can time out
            expect(0 <= new - what.get(where, 0) <= abandoned, f"{where[0].name}, {where[1]}: {new} connections, not {what.get(where, 0)}")
            odd = {reason: number - earlier[where].closed.get(reason, 0) for reason, number in count.closed.items() if reason != "CONNECTED"}
            expect(sum(odd.values()) <= abandoned, f"{where[0].name}, {where[1]}: {odd}")
        return f"{result}; {self.as_before()}"

    def as_before(self):
        told = []
        for host, (descriptors, memory) in self.before.items():
            wait_until(f"{host.name} has as many descriptors as before, {descriptors}", lambda h=host, d=descriptors: self.descriptors(h) <= d, PATIENCE)
            if self.options.memory:
                wait_until(f"{host.name} has as little memory as before, {memory:.0f} MiB",
                           lambda h=host, m=memory: h.daemon.memory_mib() <= MEMORY_MAX * m, PATIENCE)
            told.append(f"{host.name} {host.daemon.memory_mib():.0f} MiB")
        return f"none is left, {', '.join(told)}"

    # ---- steps ----

    def one_after_the_other_with_tls(self):
        count = self.options.sequential
        return self.nothing_left({(self.a, "outbound"): count, (self.b, "inbound"): count}, lambda: f"{count} connections in {self.sequence(self.a, count)} s")

    def one_after_the_other_on_one_host(self):
        count = self.options.sequential
        return self.nothing_left({(self.b, "outbound"): count}, lambda: f"{count} connections in {self.sequence(self.b, count)} s")

    def at_once(self, at, wanted):
        count, peak = self.options.parallel, []

        def look():
            for host, direction in wanted:
                expect(proxy_counts(host)[direction].open == count, f"{host.name}: {proxy_counts(host)[direction]}, not {count} open")
                peak.append(f"{host.name} {host.daemon.memory_mib():.0f} MiB")

        def made():
            self.hold(at, count, look)
            return f"{count} open connections ({', '.join(peak)})"
        return self.nothing_left({where: count for where in wanted}, made)

    def at_once_with_tls(self):
        return self.at_once(self.a, [(self.a, "outbound"), (self.b, "inbound")])

    def at_once_on_one_host(self):
        return self.at_once(self.b, [(self.b, "outbound")])

    def steps(self):
        return [self.two_hosts, self.warm, self.one_after_the_other_with_tls, self.one_after_the_other_on_one_host, self.at_once_with_tls,
                self.at_once_on_one_host]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build")
    parser.add_argument("--sequential", type=int, default=1000)
    parser.add_argument("--parallel", type=int, default=1000)
    parser.add_argument("--memory", action="store_true")
    options = parser.parse_args()
    run_steps("connections", 2, lambda network, programs: Connections(network, programs, options))


main()
