#!/usr/bin/env python3
"""Stops a whole site, and starts it with clocks (late_clock.c) by which every certificate has expired.

    downtime_test.py BUILD-FOLDER week|long|removed|peer
"""

import re
import shutil
import sys
import time
from pathlib import Path

from clock_test import DAY, HOUR, Clocks, certificate_ages, problems
from harness import Failed, expect, run, waiter
from mesh import Servers, run_steps
from sites import await_active, peer

eventually = waiter(45, tolerate=(Failed, OSError))

# python3 -c PRESENT ADDRESS NAME CERTIFICATE KEY: fails if the RPC port rejects the certificate.
PRESENT = """
import socket, ssl, sys
context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
context.set_alpn_protocols(["h2"])
context.load_cert_chain(*sys.argv[3:])
context.wrap_socket(socket.create_connection((sys.argv[1], 8300)), server_hostname=sys.argv[2]).recv(1)
"""


def doctor_text(host):
    return str(host.http.json("/v1/mesh/doctor")["Findings"])


def active_root(host):
    return next(row["RootCert"] for row in host.http.json("/v1/connect/ca/roots")["Roots"] if row["Active"])


def start(*hosts):
    for host in hosts:
        host.start_daemon(host.verb)


class Site(Clocks, Servers):
    ahead = 0

    def add_server(self, host):
        host.join(self.hosts[0].ctl("token", "join", "--server").strip())
        host.start_daemon("server")

    def start_servers(self):
        self.servers = self.hosts[:3]
        self.servers[0].be_first(default="allow")
        for host in self.servers[1:]:
            self.add_server(host)
        for host in self.servers:
            self.voters(3, host)

    def power_off(self, days):
        for host in self.hosts:
            host.kill()
        self.ahead += days * DAY
        self.set_clock(self.ahead, *self.hosts)

    def is_renewed(self, host):
        return max(certificate_ages(host)) + self.ahead < HOUR

    def await_writes(self, *hosts):
        for host in hosts:
            eventually(f"{host.name} renews", lambda at=host: self.is_renewed(at))
            eventually(f"{host.name} writes", lambda at=host: at.http.call("PUT", "/v1/kv/k", b"v")[0] == 200)

    def expect_no_leader(self, *hosts):
        eventually("the certificates are loaded", lambda: all(map(certificate_ages, hosts)))
        end = time.monotonic() + 8
        while time.monotonic() < end:
            for host in hosts:
                expect(not host.http.json("/v1/status/leader"), f"{host.name} has a leader")
                expect(not self.is_renewed(host), f"{host.name} has obtained a certificate")
            time.sleep(0.2)


class Week(Site):
    def steps(self):
        return [self.start_servers, self.start_agent, self.eight_days, self.renewal_ends_the_exception]

    def start_agent(self):
        self.agent = self.hosts[3]
        self.agent.add_service_file("web", "services: [{name: web, port: 8080}]")
        self.agent.host.start(["python3", "-m", "http.server", "8080", "--bind", "127.0.0.1",
                               "--directory", self.agent.conf_dir], "web")
        self.agent.join(self.servers[0].ctl("token", "join", "--ephemeral").strip())
        self.agent.start_daemon("agent")
        self.await_recovery()
        for host in self.hosts:
            shutil.copy(host.host.path("data", "node.crt"), host.host.path("old.crt"))

    def await_recovery(self):
        self.await_writes(*self.hosts)
        eventually("a call succeeds", lambda: "web.yaml" in self.servers[0].curl("http://web.mesh:8080/")[1])
        self.voters(3)
        for host in self.hosts:
            for words in ("host reaped", "leave --force"):
                expect(words not in host.daemon.log_text(), f"{host.name} logged '{words}'")

    def return_after(self, days):
        self.power_off(days)
        start(*self.hosts)
        self.await_recovery()

    def eight_days(self):
        self.return_after(8)

    def accepts(self, host, *certificate):
        server = self.servers[0].host
        names = server.run(["openssl", "x509", "-noout", "-text", "-in", server.path("old.crt")])[1]
        command = ["python3", "-c", PRESENT, server.address, re.search(r"DNS:([\w.-]+)", names)[1],
                   host.host.path(*certificate), host.host.path("data", "node.key")]
        status, _, error = host.host.run(command, check=False)
        expect(status == 0 or "CERTIFICATE_EXPIRED" in error, error)
        return status == 0

    def renewal_ends_the_exception(self):
        eventually("the new certificate works", lambda: self.accepts(self.servers[1], "data", "node.crt"))
        expect(not self.accepts(self.servers[1], "old.crt"), "the expired certificate still works")


class Long(Week):
    def steps(self):
        return [self.start_servers, self.start_agent, self.forty_days_with_a_late_server, self.over_a_year,
                self.off_during_a_rotation, self.certificates_of_a_retired_root, self.expired_root,
                self.both_roots_expired]

    def forty_days_with_a_late_server(self):
        self.power_off(40)
        late, *early = self.hosts
        start(*early)
        self.expect_no_leader(*self.servers[1:])
        expect("on all servers" in str(problems(early[0], "servers")), doctor_text(early[0]))
        for host in early:
            expect("leave --force" not in doctor_text(host), doctor_text(host))
        start(late)
        self.await_recovery()

    def over_a_year(self):
        self.return_after(400)

    def off_during_a_rotation(self):
        self.servers[0].ctl("ca", "rotate")
        self.return_after(40)

    def certificates_of_a_retired_root(self):
        """The first leader after a shutdown can retire the root before the other servers have renewed."""
        for host in self.hosts:
            eventually(f"{host.name} retires the old root",
                       lambda at=host: len(at.http.json("/v1/connect/ca/roots")["Roots"]) == 1)
        self.power_off(0)
        for host in self.servers:
            shutil.copyfile(host.host.path("old.crt"), host.host.path("data", "node.crt"))
        start(*self.servers)
        self.await_writes(*self.servers)
        start(self.agent)
        self.await_recovery()

    def expired_root(self):
        self.power_off(11 * 365)
        start(*self.hosts)
        for host in self.servers:
            self.voters(3, host)
        for host in self.hosts:
            expect("'meshctl ca rotate'" in problems(host, "certificates")["the mesh CA"], doctor_text(host))
        eventually("a server's expired certificate works", lambda: self.accepts(self.servers[1], "old.crt"))
        expect(not self.accepts(self.agent, "data", "node.crt"), "an agent's expired certificate works")
        self.servers[1].ctl("ca", "rotate")
        self.await_recovery()

    def both_roots_expired(self):
        self.expired_root()  # the previous root is still retiring


class Removed(Site):
    """`stale` misses the removal of `removed`, which returns with an earlier copy of its disk."""

    def steps(self):
        return [self.start_servers, self.replace_a_server, self.no_election_without_a_witness,
                self.no_election_with_a_witness, self.the_others_recover]

    def replace_a_server(self):
        self.first, self.removed, self.stale, self.new = self.hosts
        self.removed.daemon.stop(seconds=40)
        data, copy = self.removed.host.path("data"), self.removed.host.path("copy")
        run(["cp", "-a", data, copy])
        start(self.removed)
        self.stale.daemon.stop(seconds=40)
        self.await_writes(self.first)
        self.add_server(self.new)
        eventually("the new server votes", lambda: self.roles(self.first)[self.new.name] == "voter")
        self.removed.daemon.allow_exit(4)
        self.first.ctl("cluster", "remove", self.removed.name, "--yes")
        self.await_writes(self.first, self.new)
        self.first.daemon.stop(seconds=40)
        self.power_off(8)
        shutil.rmtree(data)
        Path(copy).rename(data)

    def no_election_without_a_witness(self):
        start(self.removed, self.stale)
        self.expect_no_leader(self.removed, self.stale)

    def no_election_with_a_witness(self):
        start(self.first)
        self.expect_no_leader(self.removed, self.stale)

    def the_others_recover(self):
        self.removed.kill()
        start(self.new)
        self.await_writes(self.first, self.new, self.stale)
        self.voters(3, self.stale)
        start(self.removed)
        self.expect_no_leader(self.removed)
        eventually("doctor tells it to join again", lambda: "leave --force" in doctor_text(self.removed))


class Peer(Site):
    def steps(self):
        return [self.start_servers, self.start_peer, self.peer_rotates_three_times_in_400_days,
                self.peer_rotates_four_times, self.both_roots_expire]

    def start_peer(self):
        self.east, self.west = self.hosts[3], self.hosts[0]
        self.east.be_first(default="allow")
        peer(self.east, self.west, [])

    def miss_rotations(self, count, days):
        for remaining in range(count, -1, -1):
            self.power_off(days)
            start(self.east)
            self.await_writes(self.east)
            if remaining:
                self.east.ctl("ca", "rotate")
        start(*self.servers)
        self.await_writes(*self.servers)

    def await_new_root(self):
        root = active_root(self.east)
        eventually("the peer's root arrives",
                   lambda: root in self.west.http.json("/v1/peering/east")["PeerCAPems"])
        await_active(self.east, self.west)

    def await_advice(self):
        eventually("doctor names the command",
                   lambda: expect("meshctl peer update east --root-file" in doctor_text(self.west),
                                  problems(self.west, "peering")) or True)

    def peer_rotates_three_times_in_400_days(self):
        self.miss_rotations(3, days=100)
        self.await_new_root()

    def peer_rotates_four_times(self):
        self.miss_rotations(4, days=10)
        self.await_advice()
        path = self.west.host.path("east.pem")
        eventually("the peer's doctor names it too", lambda: "--root-file" in doctor_text(self.east))
        Path(path).write_text(active_root(self.east), encoding="utf-16", newline="\r\n")  # as PowerShell does
        self.west.ctl("peer", "update", "east", "--root-file", path)
        self.await_new_root()

    def both_roots_expire(self):
        self.power_off(11 * 365)
        start(*self.hosts)
        self.voters(3, self.west)
        for host in (self.east, self.west):
            host.ctl("ca", "rotate")
        self.await_writes(*self.hosts)
        self.await_advice()
        peer(self.east, self.west, [])  # replaces the roots at both sites
        self.await_new_root()


if __name__ == "__main__":
    run_steps("off", 4, {"week": Week, "long": Long, "removed": Removed, "peer": Peer}[sys.argv[2]])
