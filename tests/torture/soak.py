#!/usr/bin/env python3
"""Many agents and three servers for a long time, while hosts come and go.

    soak.py BUILD-FOLDER --agents N --minutes N --seed S [--loss PERCENT] [--pausing N | --kills N]

All run in one network namespace, each with an address of its own. Every few seconds one agent is killed, stopped in order or gets
another service. Nobody who runs may be taken for failed, who is killed must be known soon, and memory must stay what it is.
With --pausing some agents stand still most of the time instead, and accuse others when they wake: no healthy member may believe them.
With --kills nothing happens for the given time; then so many agents are killed, one by one, and every other member must learn of each.
"""

import argparse
import json
import os
import random
import re
import signal
import statistics
import subprocess
import sys
import time

here = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [here, os.path.join(os.path.dirname(here), "e2e")]
from harness import Failed, expect, run, wait_until  # noqa: E402
from hosts import Network  # noqa: E402
from mesh import MeshHost, Programs  # noqa: E402
from processes import audit  # noqa: E402

SERVERS = 3
ALIVE = 1               # Status of a member
SETTLE_SECONDS = 20.0   # from the last start until figures are taken, and for a host that came back to be well again
KNOWN_SECONDS_MAX = 15.0  # from a kill until the catalog says so
CHURN_SECONDS = 5.0
PAUSE_SECONDS, AWAKE_SECONDS = 16.0, 2.0
GROWTH_MAX = 1.10       # of the median agent's memory, from the first tenth of the time to the last


class Place:
    """What MeshHost asks of a host, for one that shares its network with others."""

    def __init__(self, shared, number):
        self.shared = shared
        self.name = f"node-{number:04d}"
        self.address = f"10.78.{number // 250}.{number % 250 + 1}"
        self.folder = shared.path(self.name)
        for folder in ("etc", "data", "run"):
            os.makedirs(self.path(folder))

    def path(self, *parts):
        return os.path.join(self.folder, *parts)

    def run(self, command, **how):
        return self.shared.run(command, **how)

    def start(self, command, log_name, **how):
        return self.shared.start(command, os.path.join(self.name, log_name), **how)


class Member(MeshHost):
    def __init__(self, place, programs):
        super().__init__(place, programs)
        self.add_service_file("ports", "ports: {http: -1, dns: -1}\nlog: {level: warn}\n")
        self.set_service(1)
        self.changed_at = 0.0  # when it last began or ceased to run

    def set_service(self, number):
        self.add_service_file("service", f"services:\n  - {{name: app-{int(self.name[-4:]) % 40}, port: {9000 + number}}}\n")

    @property
    def runs(self):
        return self.daemon is not None and self.daemon.process.poll() is None

    def declared_failed(self):
        """The names of those whom its gossip has taken for failed, however briefly."""
        return set(re.findall(r"member failed.* node=(\S+)", self.daemon.log_text()))

    def launch(self):
        """Does not wait."""
        self.daemon = self.host.start([self.programs.meshd, "agent", *self.place], "meshd-agent")
        self.changed_at = time.monotonic()


class Soak:
    def __init__(self, shared, programs, options):
        self.rng = random.Random(options.seed)
        self.shared = shared
        run(["ip", "-n", shared.namespace, "route", "add", "local", "10.78.0.0/16", "dev", "lo"])
        self.servers = [Member(Place(shared, number), programs) for number in range(SERVERS)]
        self.agents = [Member(Place(shared, SERVERS + number), programs) for number in range(options.agents)]
        self.counts = {"killed": 0, "stopped": 0, "changed": 0}
        self.known_after = []
        self.killed = {}  # name -> when; the catalog does not say so yet
        self.wronged = []
        self.samples = []

    def build(self):
        first = self.servers[0]
        first.init(default="allow")
        first.start_daemon("server")
        wait_until("a leader", lambda: first.ctl_json("cluster", "status")["Leader"], 15)
        for server in self.servers[1:]:
            server.join(first.ctl("token", "join", "--server").strip())
            server.start_daemon("server")
        token = first.ctl("token", "join", "--uses", str(len(self.agents))).strip()
        for agent in self.agents:
            agent.join(token)
            agent.launch()
        wait_until("all are well", lambda: len(self.well()) == SERVERS + len(self.agents), 120, pause=0.5)

    def health(self):
        """Of each node, as a server that is chosen at random sees it."""
        server = self.rng.choice(self.servers)
        status, _, body = server.http.call("GET", "/v1/health/state/any?stale")
        expect(status == 200, f"{server.name} answers {status}")
        return {check["Node"]: check["Status"] for check in json.loads(body) if check["CheckID"] == "serfHealth"}

    def well(self):
        return [name for name, status in self.health().items() if status == "passing"]

    # --- what happens

    def churn(self):
        running = [agent for agent in self.agents if agent.runs and time.monotonic() - agent.changed_at > SETTLE_SECONDS]
        for agent in self.agents:
            if not agent.runs and agent.name not in self.killed and time.monotonic() - agent.changed_at > CHURN_SECONDS:
                agent.launch()
        if not running:
            return
        agent = self.rng.choice(running)
        lot = self.rng.random()
        if lot < 0.4:
            agent.kill()
            agent.changed_at = self.killed[agent.name] = time.monotonic()
            self.counts["killed"] += 1
        elif lot < 0.6:
            agent.daemon.stop()
            agent.changed_at = time.monotonic()
            self.counts["stopped"] += 1
        else:
            agent.set_service(self.rng.randrange(1000))
            agent.daemon.process.send_signal(signal.SIGHUP)  # it may not serve its socket yet
            self.counts["changed"] += 1

    def lose_packets(self, percent):
        """Of gossip, by UDP and by TCP. Where they arrive, so that their senders do not learn of it."""
        lot = f"numgen random mod 100 < {percent} counter drop"
        self.shared.run(["nft", f"table ip loss {{ chain in {{ type filter hook input priority 0; "
                                f"udp dport 8301 {lot}; tcp dport 8301 {lot}; tcp sport 8301 {lot}; }}; }}"])

    def pause_for(self, minutes, count):
        sick, healthy = self.agents[:count], [*self.servers, *self.agents[count:]]
        end = time.monotonic() + minutes * 60
        while time.monotonic() < end:
            for number, seconds in ((signal.SIGSTOP, PAUSE_SECONDS), (signal.SIGCONT, AWAKE_SECONDS)):
                for agent in sick:
                    agent.daemon.process.send_signal(number)
                time.sleep(seconds)
            expect(all(member.runs for member in sick + healthy), "a daemon ended by itself")
        failed = set().union(*(member.declared_failed() for member in healthy))
        wronged = failed & {member.name for member in healthy}
        lost = sum(map(int, re.findall(r"packets (\d+)", self.shared.run(["nft", "list", "ruleset"])[1])))
        print(f"{lost} packets dropped; taken for failed: {len(failed - wronged)} of {count} that paused, {len(wronged)} of {len(healthy)} healthy ones")
        expect(not wronged, f"taken for failed while they ran: {sorted(wronged)}")
        expect(failed, "nobody has noticed those that paused")

    def kill_in_turn(self, count):
        expect(count < len(self.agents), f"--kills needs more than {count} agents")
        took = []
        for victim in self.rng.sample(self.agents, count):
            unaware = [member for member in [*self.servers, *self.agents] if member.runs and member is not victim]
            expect(not any(victim.name in member.declared_failed() for member in unaware), f"{victim.name} was taken for failed while it ran")
            began = time.monotonic()
            victim.kill()
            for member in unaware:
                wait_until(f"{member.name} knows that {victim.name} has failed", lambda m=member, v=victim: v.name in m.declared_failed(), KNOWN_SECONDS_MAX, pause=0.01)
            took.append(time.monotonic() - began)
            expect(took[-1] < KNOWN_SECONDS_MAX, f"all knew of {victim.name} only after {took[-1]:.1f} s")
            victim.launch()
            wait_until(f"{victim.name} is alive for everybody", lambda v=victim, all_=unaware: all(m.members().get(v.name) == ALIVE for m in all_), 60, pause=0.5)
        print(f"all members know of a kill after {statistics.median(took):.2f} s (median of {count}), {max(took):.2f} s (most)")

    def judge(self):
        now = time.monotonic()
        health = self.health()
        for name, since in list(self.killed.items()):
            if health.get(name) == "critical":
                self.known_after.append(now - since)
                del self.killed[name]
            else:
                expect(now - since < KNOWN_SECONDS_MAX, f"{name} was killed {now - since:.1f} s ago, and is {health.get(name)}")
        for member in [*self.servers, *self.agents]:
            expect(member.runs or member.changed_at > 0, f"{member.name} ended by itself: {member.daemon.log_tail()}")
            if member.runs and now - member.changed_at > SETTLE_SECONDS and health.get(member.name) != "passing":
                self.wronged.append(member.name)

    def bytes_on_wire(self):
        _, text, _ = self.shared.run(["cat", "/proc/net/dev"])
        return int(re.search(r"lo:\s*\d+(?:\s+\d+){7}\s+(\d+)", text).group(1))

    def sample(self):
        """Of the agents that ran all the time since the last one: memory; of all: CPU and bytes."""
        return {"at": time.monotonic(), "wire": self.bytes_on_wire(),
                "rss": {a.name: a.daemon.memory_mib() for a in self.agents if a.runs},
                "cpu": {(m.name, m.daemon.pid): m.daemon.cpu_seconds() for m in [*self.servers, *self.agents] if m.runs},
                "servers": [server.daemon.memory_mib() for server in self.servers]}

    def run(self, minutes, churn):
        time.sleep(SETTLE_SECONDS)
        begin = time.monotonic()
        end = begin + minutes * 60
        next_churn, next_sample = begin, begin
        while time.monotonic() < end:
            if churn and time.monotonic() >= next_churn:
                self.churn()
                next_churn += CHURN_SECONDS
            if time.monotonic() >= next_sample:
                self.samples.append(self.sample())
                next_sample += max(minutes * 60 / 60, 5)
            self.judge()
            time.sleep(0.5)
        self.samples.append(self.sample())

    # --- what came of it

    def report(self):
        first, last = self.samples[0], self.samples[-1]
        seconds = last["at"] - first["at"]
        steady = [key for key in first["cpu"] if key in last["cpu"]]
        servers = {server.name for server in self.servers}

        def share(of_servers):
            used = [last["cpu"][key] - first["cpu"][key] for key in steady if (key[0] in servers) == of_servers]
            return 100 * statistics.median(used) / seconds if used else float("nan")
        tenth = max(len(self.samples) // 10, 1)
        early = statistics.median(v for s in self.samples[:tenth] for v in s["rss"].values())
        late = statistics.median(v for s in self.samples[-tenth:] for v in s["rss"].values())
        everybody = len(self.agents) + SERVERS
        print(f"{len(self.agents)} agents, {SERVERS} servers, {seconds / 60:.0f} min: "
              + ", ".join(f"{number} {what}" for what, number in self.counts.items()))
        print(f"memory of an agent: {early:.1f} MiB at first, {late:.1f} at last (median); of the servers "
              + ", ".join(f"{a:.0f} to {b:.0f}" for a, b in zip(first["servers"], last["servers"])))
        print(f"CPU of an agent {share(False):.2f} %, of a server {share(True):.2f} % of a core (median of those that ran all the time)")
        print(f"bytes a second for each member, with everything on top of IP: {(last['wire'] - first['wire']) / seconds / everybody:.0f}")
        if self.known_after:
            print(f"a kill is in the catalog after {statistics.median(self.known_after):.1f} s (median), {max(self.known_after):.1f} s (most)")
        expect(not self.wronged, f"taken for failed while they ran: {sorted(set(self.wronged))}")
        expect(late <= early * GROWTH_MAX, "an agent's memory grows")


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("build")
    parser.add_argument("--agents", type=int, default=200)
    parser.add_argument("--minutes", type=float, default=60)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--loss", type=int, default=0)
    parser.add_argument("--pausing", type=int, default=0)
    parser.add_argument("--kills", type=int, default=0)
    options = parser.parse_args()
    if options.pausing and options.kills:
        parser.error("--pausing or --kills, not both")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # nothing stays behind
    failed = 0
    with Network("soak", 1) as network:
        soak = Soak(network.hosts[0], Programs(options.build), options)
        try:
            soak.build()
            print("all are well", flush=True)
            if options.loss:
                soak.lose_packets(options.loss)
            if options.pausing:
                soak.pause_for(options.minutes, options.pausing)
            else:
                soak.run(options.minutes, churn=not options.kills)
                soak.report()
            if options.kills:
                soak.kill_in_turn(options.kills)
        except (Failed, OSError, subprocess.TimeoutExpired, ValueError) as failure:
            failed = 1
            print(f"FAIL  {failure}", flush=True)
    failed += len(audit())
    print(f"{options.minutes:g} minutes, {failed} failed", flush=True)
    sys.exit(failed)


main()
