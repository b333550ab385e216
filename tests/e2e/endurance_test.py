#!/usr/bin/env python3
"""Half of the traffic that the machine carries, for a long time, while all that it depends on changes: instances come and go,
intentions replace each other, the certificate authority is replaced. No request may fail, but one on each connection that is
older than the revocation of its authority, which ends it. The agents' memory and descriptors must stay what they are; the
server's memory grows by what it keeps of each change, until the limits of docs/reference/limits.md are reached.

    endurance_test.py BUILD-FOLDER [--minutes N]
"""

import argparse
import json
import os
import statistics
import sys
import time

here = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [here, os.path.join(os.path.dirname(os.path.dirname(here)), "bench")]
from cases import Case, get, loader, rate  # noqa: E402
from harness import expect, wait_until  # noqa: E402
from mesh import MeshHost, run_steps  # noqa: E402
from peers import Nginx  # noqa: E402
from proxy_counts import unpooled_descriptors  # noqa: E402

SERVICE = "services: [{name: web, port: 8080}]\n"
SHARE = 0.5             # of what the machine carries at most
SHARE_NEW = 0.1         # of it with a new connection for each request
CONNECTIONS = 64
CHANGE_SECONDS = 5.0
ROTATE_SECONDS = 240.0  # certificates of the old authority are replaced within a minute or two
SAMPLE_SECONDS = 10.0
GROWTH_MAX = 1.0        # MiB of a daemon's memory, from the first tenth of the time to the last: a twentieth of an agent
DESCRIPTORS_MORE = 16   # likewise: those of connections that come and go
KEPT_PER_CHANGE = 3 / 1024  # MiB, by the server: unflushed rows, the log's tail, changes for agents that resume, answers


def first_and_last(series):
    """The medians of its first and its last tenth."""
    tenth = max(len(series) // 10, 1)
    return statistics.median(series[:tenth]), statistics.median(series[-tenth:])


class Endurance:
    def __init__(self, network, programs, build, minutes):
        self.build, self.seconds = build, 60 * minutes
        self.hosts = self.server, self.caller, self.near, self.far = [MeshHost(host, programs) for host in network.hosts]
        self.changes = self.rotations = 0

    def steps(self):
        return [self.three_agents, self.what_it_carries, self.traffic_while_all_changes]

    def three_agents(self):
        """Two of them run the service, the third one calls it."""
        self.server.be_first()
        self.caller.enter(self.server)
        for host in (self.near, self.far):
            host.add_service_file("web", SERVICE)
            host.enter(self.server)
            Nginx(host.host, 8080, {"small": 1024})
        self.intention("allow", f"node/{self.caller.name}", "web")
        wait_until("web answers", lambda: self.caller.curl("http://web.mesh:8080/small", check=False)[0] == 0, 20)
        return "web runs on two"

    def what_it_carries(self):
        self.case = Case("meshd", self.caller.dig("web.mesh")[0], 8080, [host.daemon for host in self.hosts])
        load = loader(self.build, self.caller.host)
        self.case.measure(load, "kept", get("/small"), "--connections", CONNECTIONS, "--seconds", 5)
        self.case.measure(load, "new", get("/small"), "--connections", 8, "--seconds", 5, "--close")
        expect(self.case.failures() == 0, f"{self.case.failures()} requests failed before anything changed")
        return f"{self.case.median('kept', rate):.0f} requests a second, {self.case.median('new', rate):.0f} with a connection for each"

    # ---- what changes ----

    def intention(self, *words):
        self.server.ctl("intentions", *words)

    def far_goes(self):
        self.far.remove_service_file("web")
        self.far.reload()

    def far_comes_back(self):
        self.far.add_service_file("web", SERVICE)
        self.far.reload()

    def wider_intention(self):
        """The new rule is there before the old one goes: what was allowed stays so."""
        self.intention("allow", f"node/{self.caller.name}", "*")
        self.intention("delete", f"node/{self.caller.name}", "web")

    def narrower_intention(self):
        self.intention("allow", f"node/{self.caller.name}", "web")
        self.intention("delete", f"node/{self.caller.name}", "*")

    def rotate(self):
        """A new authority, or the end of the one before, once nobody needs it any more."""
        use = self.server.ctl_json("ca", "status")
        if len(use["Roots"]) == 1:
            self.server.ctl("ca", "rotate")
        elif not use["Behind"]:
            self.server.ctl("ca", "revoke", next(root["ID"] for root in use["Roots"] if root["State"] == "retiring")[:12])
            self.rotations += 1

    # ---- the load ----

    def start_load(self, name, share, *options):
        path = self.caller.host.path(f"{name}-request")
        with open(path, "w", newline="") as out:
            out.write(get("/small"))
        per_second = max(int(share * self.case.median(name, rate)), 1)
        words = [self.case.address, str(self.case.port), path, "--rate", str(per_second), "--seconds", str(int(self.seconds)), *options]
        return self.caller.host.start([os.path.join(self.build, "bench", "load"), *words], f"{name}-load")

    def traffic_while_all_changes(self):
        loads = {"kept": self.start_load("kept", SHARE - SHARE_NEW, "--connections", str(CONNECTIONS)),
                 "new": self.start_load("new", SHARE_NEW, "--connections", str(CONNECTIONS), "--close")}
        samples = self.change_until_they_end(list(loads.values()))
        told, faults = [], []
        revoked = {"kept": CONNECTIONS * self.rotations, "new": 0}
        for name, load in loads.items():
            result = json.loads(load.process.stdout.read())
            if result["failures"] != revoked[name]:
                faults.append(f"{result['failures']} requests failed on {name} connections, and {revoked[name]} of these were revoked")
            told.append(f"{result['requests']} requests on {name} connections, p50 {result['p50']:.0f} us, p99 {result['p99']:.0f} us")
        for host in self.hosts:
            memory, descriptors = (first_and_last(series) for series in zip(*samples[host]))
            kept = KEPT_PER_CHANGE * self.changes if host is self.server else 0
            if memory[1] > memory[0] + GROWTH_MAX + kept or descriptors[1] > descriptors[0] + DESCRIPTORS_MORE:
                faults.append(f"{host.name} has grown")
            told.append("{} {:.2f} to {:.2f} MiB and {:.0f} to {:.0f} descriptors".format(host.name, *memory, *descriptors))
        told = f"{', '.join(told)}; {self.changes} changes, {self.rotations} authorities replaced and revoked"
        expect(not faults, f"{'; '.join(faults)}: {told}")  # an hour's figures are worth having all the same
        return f"{told}, which ended {revoked['kept']} connections; no other request failed"

    def change_until_they_end(self, loads):
        """Returns for each host what its daemon held as time went by: memory, descriptors."""
        cycle = [self.far_goes, self.wider_intention, self.far_comes_back, self.narrower_intention]
        begin = time.monotonic()
        next_change, next_rotation, next_sample = begin, begin + 30, begin + 20
        samples = {host: [] for host in self.hosts}
        while all(load.process.poll() is None for load in loads):
            now = time.monotonic()
            expect(now < begin + self.seconds + 60, "the load does not end")
            if now >= next_change:
                cycle[self.changes % len(cycle)]()
                self.changes += 1
                next_change += CHANGE_SECONDS
            if now >= next_rotation:
                self.rotate()
                next_rotation += ROTATE_SECONDS
            if now >= next_sample:
                for host, taken in samples.items():
                    taken.append((host.daemon.memory_mib("RssAnon"), unpooled_descriptors(host)))
                next_sample += SAMPLE_SECONDS
            time.sleep(0.2)
        for load in loads:
            load.process.wait(30)
        return samples


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build")
    parser.add_argument("--minutes", type=float, default=60)
    options = parser.parse_args()
    run_steps("endurance", 4, lambda network, programs: Endurance(network, programs, options.build, options.minutes))


main()
