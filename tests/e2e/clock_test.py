#!/usr/bin/env python3
"""Steps the wall clocks of running daemons (late_clock.c) and checks that no damage remains.

    clock_test.py BUILD-FOLDER one|three

`one` has a single server with an agent and a peer. `three` has three servers and an agent.
"""

import json
import os
import re
import shutil
import struct
import sys
import time
from datetime import datetime
from pathlib import Path

from deadlines import Fixed
from echo_clients import rejected
from harness import Failed, expect, run, waiter
from mesh import MeshHost, Servers, run_steps
from sites import await_active, peer

HOUR = 3600
DAY = 24 * HOUR
PATIENCE = 45  # below the minute that an agent normally leaves between two renewals
OPERATOR = {}  # request headers with the first cluster's management token

eventually = waiter(Fixed(PATIENCE), tolerate=(Failed, OSError))


def seconds_from_now(text):
    return datetime.fromisoformat(re.sub(r"\.\d+", "", text).replace("Z", "+00:00")).timestamp() - time.time()


def certificate_ages(host):
    """Of the node's and the services' certificates, in seconds; negative if not valid yet."""
    page = host.http.call("GET", "/metrics")[2].decode()
    starts = re.findall(r"^meshd_certificate_valid_from_seconds\S* (\S+)$", page, re.MULTILINE)
    expect(starts, f"{host.name} has not loaded its certificates")
    return [time.time() - float(start) for start in starts]


def await_current_certificates(*hosts):
    for host in hosts:
        eventually(f"{host.name} has current certificates",
                   lambda at=host: {0 < age < HOUR for age in certificate_ages(at)} == {True})


def problems(host, check="clock"):
    """What doctor objects to, by subject."""
    findings = host.http.json("/v1/mesh/doctor")["Findings"]
    return {row["Where"]: f"{row['What']}: {row['Fix']}" for row in findings
            if row["Check"] == check and row["Level"] != "ok"}


def create_token(host, life):
    return host.ctl_json("acl", "token", "create", "--life", life)


def accepts(host, token):
    return host.http.call("GET", "/v1/acl/token/self", None, {"X-Consul-Token": token["SecretID"]})[0] == 200


def write_key(host):
    eventually(f"{host.name} writes",
               lambda: host.http.call("PUT", "/v1/kv/key", b"value", OPERATOR)[0] == 200)


def expect_real_lifetimes(host):
    expiries = {
        "ACL": create_token(host, "1m")["ExpirationTime"],
        "join": host.ctl_json("token", "join", "--life", "1m")["Token"]["ExpiresAt"],
        "peering": host.ctl_json("peer", "token", "unused", "--life", "1m")["ExpiresAt"],
    }
    for kind, expiry in expiries.items():
        expect(10 < seconds_from_now(expiry) < 75, f"a one-minute {kind} token expires at {expiry}")
    host.ctl("peer", "delete", "unused", "--yes")


def history_times(host):
    return [seconds_from_now(entry["Time"]) for entry in host.http.json("/v1/mesh/history")["Entries"]]


class Clocks:
    def __init__(self, network, programs):
        self.hosts = [MeshHost(host, programs) for host in network.hosts]
        shim = Path(network.folder, "late_clock.so")
        run(["gcc", "-shared", "-fPIC", "-o", shim, Path(__file__).with_name("late_clock.c")], 120)
        sanitizer = f"{os.environ.get('ASAN_OPTIONS', '')}:verify_asan_link_order=0".lstrip(":")
        for host in self.hosts:
            Path(host.host.path("clock")).write_bytes(bytes(8))
            host.environment = {**os.environ, "LD_PRELOAD": str(shim), "ASAN_OPTIONS": sanitizer,
                                "MESH_CLOCK_FILE": host.host.path("clock")}

    @staticmethod
    def set_clock(ahead, *hosts):
        for host in hosts:
            with open(host.host.path("clock"), "r+b") as file:
                file.write(struct.pack("q", ahead))

    def restart(self, host, ahead=0):
        host.daemon.stop(seconds=40)
        self.set_clock(ahead, host)
        host.start_daemon(host.verb)


class OneServer(Clocks):
    def steps(self):
        return [self.start, self.clock_ahead, self.lifetimes_are_real, self.reset_time,
                self.clock_corrected_while_stopped, self.clock_behind, self.rotation_under_a_wrong_clock,
                self.agent_clock_ahead, self.peer_clock_ahead, self.extreme_clocks,
                self.backup_from_the_future]

    def start(self):
        self.server, self.agent, self.west = self.hosts
        for host in (self.server, self.agent):
            host.add_service_file("web", "services: [{name: web, port: 8080}]")
        OPERATOR["X-Consul-Token"] = self.server.be_first()["ManagementToken"]
        self.agent.enter(self.server)
        self.west.be_first()
        peer(self.server, self.west, [])
        for host in (self.server, self.agent):
            eventually("web has a certificate", lambda at=host: len(certificate_ages(at)) == 2)

    def jump_ahead(self, seconds):
        self.restart(self.server)  # a process does not renew a certificate that it received a moment ago
        write_key(self.agent)
        self.set_clock(seconds, self.server)
        write_key(self.server)
        eventually("the server has certificates from the future",
                   lambda: max(certificate_ages(self.server)) < -HOUR)

    def expect_reconnections(self):
        await_current_certificates(self.server, self.agent)
        self.restart(self.agent)
        write_key(self.agent)
        self.restart(self.west)
        await_active(self.server, self.west)

    def clock_ahead(self):
        self.short, self.long = create_token(self.server, "1h"), create_token(self.server, "100h")
        self.server.ctl("intentions", "allow", "web", "db", "--for", "1h", "--why", "test")
        self.jump_ahead(2 * DAY)
        self.misdated = create_token(self.server, "10m")
        self.set_clock(0, self.server)
        self.expect_reconnections()

    def expect_nothing_revived(self):
        eventually("the expired token is rejected", lambda: not accepts(self.agent, self.short))
        expect(accepts(self.agent, self.long), "a token that has not expired is rejected")
        expect("allow for" not in self.server.ctl("intentions", "list"), "the expired grant is in effect")

    def lifetimes_are_real(self):
        expect_real_lifetimes(self.server)
        self.recent = create_token(self.server, "1h")
        self.expect_nothing_revived()
        for host in (self.server, self.agent):
            found = eventually("doctor reports the cluster's time", lambda at=host: problems(at))
            expect(list(found) == ["the cluster"], found)
            expect("'meshctl cluster reset-time'" in found["the cluster"], found)
            expect(not problems(host, "certificates"), problems(host, "certificates"))

    def reset_time(self):
        expect("denied" in rejected(self.agent, "cluster", "reset-time"), "an agent needs no token")
        expect(self.server.ctl_json("cluster", "reset-time") == {"Reset": True}, "nothing was reset")
        expect("nothing was changed" in self.server.ctl("cluster", "reset-time"), "it was reset twice")
        self.expect_nothing_revived()
        expect(accepts(self.agent, self.recent), "a token that was created after the correction is gone")
        expiry = self.server.http.json(f"/v1/acl/token/{self.misdated['AccessorID']}")["ExpirationTime"]
        expect(0 < seconds_from_now(expiry) <= 600, f"a ten-minute token expires at {expiry}")
        times = history_times(self.server)
        expect(max(times) < 5, f"the history reaches {max(times):.0f} s into the future")
        expect(not problems(self.server), problems(self.server))

    def clock_corrected_while_stopped(self):
        self.jump_ahead(2 * DAY)
        self.restart(self.server, ahead=0)
        self.expect_reconnections()
        self.server.ctl("cluster", "reset-time")

    def clock_behind(self):
        expired = create_token(self.server, "1m")
        self.set_clock(120, self.server)
        write_key(self.server)
        self.set_clock(-10 * DAY, self.server)
        eventually("its certificates have expired", lambda: min(certificate_ages(self.server)) > 7 * DAY)
        expect(not accepts(self.server, expired), "an expired token works again")
        expect(max(certificate_ages(self.agent)) < HOUR, "the agent replaced a valid certificate")
        self.set_clock(0, self.server)
        self.expect_reconnections()
        self.server.ctl("cluster", "reset-time")
        expect(accepts(self.server, self.long), "a valid token was lost")

    def rotation_under_a_wrong_clock(self):
        self.jump_ahead(400 * DAY)
        self.server.ctl("ca", "rotate")
        self.set_clock(0, self.server)
        self.expect_reconnections()
        self.server.ctl("cluster", "reset-time")
        ends = re.findall(r'"TrustedUntil": "([^"]+)"', json.dumps(self.server.ctl_json("ca", "status")))
        expect(ends and seconds_from_now(ends[0]) < 9 * DAY, f"the previous root is trusted until {ends}")

    def agent_clock_ahead(self):
        self.restart(self.agent, ahead=10 * DAY)
        eventually("doctor names the clock",
                   lambda: "correct this clock" in problems(self.agent).get("this host", ""))
        expect(not problems(self.agent, "servers"), "doctor blames the servers")
        self.set_clock(0, self.agent)
        write_key(self.agent)

    def peer_clock_ahead(self):
        self.restart(self.west, ahead=2 * DAY)
        eventually("the peer renews", lambda: max(certificate_ages(self.west)) < -HOUR)
        self.restart(self.west, ahead=2 * DAY)
        self.restart(self.server)  # otherwise a link's error is updated only once a minute
        eventually("doctor names the clocks",
                   lambda: "correct that site's clocks" in problems(self.server, "peering").get("west", ""))
        self.set_clock(0, self.west)
        await_active(self.server, self.west)

    def extreme_clocks(self):
        for ahead in (DAY - int(time.time()), 260 * 365 * DAY - int(time.time())):  # the kernel's range
            self.set_clock(ahead, self.server, self.agent)
            write_key(self.server)
            for host in (self.server, self.agent):
                problems(host)
            self.restart(self.agent, ahead)
            self.restart(self.server, ahead)
            write_key(self.server)
        self.set_clock(0, self.server, self.agent)
        self.server.ctl("cluster", "reset-time")
        await_current_certificates(self.server)
        write_key(self.agent)

    def backup_from_the_future(self):
        host = self.west
        passphrase = Path(host.host.path("passphrase"))
        passphrase.write_text("a long enough passphrase")

        def backup(verb, *flags, check=True):
            environment = [f"{name}={host.environment[name]}"
                           for name in ("LD_PRELOAD", "ASAN_OPTIONS", "MESH_CLOCK_FILE")]
            return host.host.run(["env", *environment, host.programs.meshctl, "backup", verb, *flags,
                                  host.host.path("backup"), "--passphrase-file", str(passphrase),
                                  *host.place], timeout=120, check=check)
        self.set_clock(2 * DAY, host)
        backup("save")
        host.kill()
        self.set_clock(0, host)
        shutil.rmtree(host.host.path("data"))
        status, _, err = backup("restore", "--yes", "--no-start", check=False)
        expect(status != 0 and "--trust-clock" in err, f"exit {status}: {err}")
        backup("restore", "--yes", "--no-start", "--trust-clock")
        host.start_daemon("server")
        await_current_certificates(host)


class ThreeServers(Clocks, Servers):
    def steps(self):
        return [self.start, self.leader_ahead, self.leader_behind, self.leader_of_two_ahead, self.all_ahead,
                self.all_corrected_while_stopped]

    def start(self):
        *self.servers, self.agent = self.hosts
        OPERATOR["X-Consul-Token"] = self.servers[0].be_first()["ManagementToken"]
        for host in self.servers[1:]:
            host.join(self.servers[0].ctl("token", "join", "--server").strip())
            host.start_daemon("server")
        self.agent.enter(self.servers[0])
        self.voters(3)
        self.token = create_token(self.servers[0], "1h")

    def follower(self):
        leader = self.leader()
        return next(host for host in self.servers if host is not leader)

    def expect_no_effect(self, ahead, words):
        wrong, other = self.leader(), self.follower()
        self.set_clock(ahead, wrong)
        write_key(wrong)
        expect_real_lifetimes(wrong)
        eventually("the leader hands over", lambda: self.leader() is not wrong)
        found = problems(other)
        expect(list(found) == [f"server {wrong.name}"] and words in found[f"server {wrong.name}"], found)
        expect(max(history_times(other)) < 15, "the history is misdated")
        expect(accepts(other, self.token), "a valid token is rejected")
        expect(all(0 < age < HOUR for age in certificate_ages(wrong)), "a certificate is misdated")
        self.set_clock(0, wrong)
        eventually("doctor has no objection", lambda: not problems(other))

    def await_clock_comparison(self):
        """A new cluster's leader knows only its own clock, until it has polled another server."""
        leader, follower = self.leader(), self.follower()
        self.set_clock(60, follower)
        eventually("the leader sees that clock", lambda: f"server {follower.name}" in problems(leader))
        self.set_clock(0, follower)
        eventually("doctor has no objection", lambda: not problems(leader))

    def leader_ahead(self):
        self.await_clock_comparison()
        self.expect_no_effect(2 * DAY, "ahead of")
        follower = self.follower()
        self.restart(follower)
        write_key(follower)

    def leader_behind(self):
        self.expect_no_effect(-2 * DAY, "behind")

    def leader_of_two_ahead(self):
        stopped = self.follower()
        stopped.daemon.stop(seconds=40)
        leader = self.leader()
        self.restart(leader, ahead=2 * DAY)
        eventually("it leads again", lambda: leader.ctl("cluster", "transfer", leader.name))
        write_key(leader)
        expect_real_lifetimes(leader)
        self.set_clock(0, leader)
        stopped.start_daemon("server")
        write_key(stopped)
        expect(accepts(stopped, self.token), "a valid token is rejected")

    def all_ahead(self):
        first = self.servers[0]
        self.set_clock(2 * DAY, *self.servers)
        eventually("the cluster's time is ahead",
                   lambda: seconds_from_now(create_token(first, "1m")["ExpirationTime"]) > DAY)
        self.set_clock(0, *self.servers)
        eventually("the time is reset automatically", lambda: max(history_times(first)) < 15)
        await_current_certificates(*self.servers)
        eventually("doctor has no objection", lambda: not problems(first))
        expect(not accepts(first, self.token), "an expired token works again")
        expect_real_lifetimes(first)
        follower = self.follower()
        self.restart(follower)
        write_key(follower)

    def all_corrected_while_stopped(self):
        for ahead in (2 * DAY, 0):
            for host in self.servers:
                host.daemon.stop(seconds=40)
            self.set_clock(ahead, *self.servers)
            for host in self.servers:
                host.start_daemon("server")
            for host in self.servers:
                eventually(f"{host.name} renews",
                           lambda at=host, age=-ahead: abs(max(certificate_ages(at)) - age) < HOUR)
        write_key(self.agent)
        eventually("doctor has no objection", lambda: not problems(self.servers[0]))


if __name__ == "__main__":
    run_steps("clk", *{"one": (3, OneServer), "three": (4, ThreeServers)}[sys.argv[2]])
