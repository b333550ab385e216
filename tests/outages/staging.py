"""One mesh with a copy of a graph for each situation, and the run that records it."""

import contextlib
import itertools
import json
import os
import statistics
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field

from graphs import GRAPHS
from harness import wait_until
from hosts import Network
from instances import Application, Database
from link import HostLink
from machines import ControlGroup, agent_wrapper, small_disk
from mesh import MeshHost

SHARED_HOSTS = "abcd"
STAGGER_SECONDS = 2  # between the starts of unrelated faults
CPU_SHARES = 16384  # so that other work on the machine does not look like a fault


@dataclass
class Situation:
    """Without `places`, it is harmless. A place is a role, or a host's letter in graphs.py."""

    name: str
    graph: str
    act: object  # a function of the Copy, which may run until the end
    story: str
    places: tuple = ()
    kinds: tuple = ()  # keys of verdicts.KINDS; none if no change, reason code or kernel counter shows it
    source: str = ""
    involved: tuple = ()  # not the cause, but not healthy either
    own_host: str = ""  # the letter of the host that it does not share, which is behind a link
    disk: str = ""  # the role that has a small disk
    prepare: object = None  # a function of the Copy, which runs before the healthy period
    delay: float = None  # after the healthy period; by default, faults are staggered


class Machine(MeshHost):
    def __init__(self, host, programs, group):
        super().__init__(host, programs)
        self.hardware = group.below(host.name)  # the host cannot see its limits
        self.group = self.hardware.below("root")
        self.files, self.link = threading.Lock(), None


@dataclass
class Copy:
    """A situation's own services."""

    situation: Situation
    number: int
    mesh: object
    machines: dict
    instances: dict = field(default_factory=dict)
    fault_time: float = 0

    def service(self, role):
        return f"{role}{self.number}"

    def one(self, role):
        return self.instances[role][-1]

    def all(self):
        return [instance for instances in list(self.instances.values()) for instance in instances]

    def add(self, name, letter):
        graph, ports = GRAPHS[self.situation.graph], self.mesh.ports
        role, place = graph[name], (self.machines[letter], next(ports))
        if role.driver == "http":
            upstreams = {callee: (self.service(callee), graph[callee].driver, next(ports))
                         for callee in role.calls}
            instance = Application(self.service(name), role, *place, upstreams)
        else:
            instance = Database(self.service(name), role, *place)
        self.instances.setdefault(name, []).append(instance)
        return instance

    def sleep(self, seconds=None):
        """Returns False once the run has ended."""
        return not self.mesh.ended.wait(seconds)

    def play(self, delay):
        if self.sleep(delay):
            self.fault_time = time.time()
            self.situation.act(self)

    def figures(self, start, end):
        """What the users saw of the requests that finished in that period."""
        rows = map(json.loads, self.one("users").program.log_text().splitlines())
        rows = [(seconds, error) for began, seconds, error in rows if start <= began + seconds < end]
        return {"requests": len(rows), "failed": sum(bool(error) for _, error in rows),
                "mean": round(statistics.fmean(seconds for seconds, _ in rows), 4) if rows else 0}

    def names(self, places):
        return [self.machines[place].name if len(place) == 1 else self.service(place) for place in places]

    def labels(self, start, end):
        situation = self.situation
        residents = [role for role, instances in self.instances.items()
                     if {instance.machine.name for instance in instances} & set(self.names(situation.places))]
        own = self.names(situation.own_host)
        return {"name": situation.name, "graph": situation.graph, "story": situation.story,
                "source": situation.source, "places": self.names(situation.places), "kinds": situation.kinds,
                "involved": self.names([*situation.involved, *residents]),
                "services": self.names(self.instances),
                "own_hosts": own,
                "shared_hosts": [name for name in self.names(SHARED_HOSTS) if name not in own],
                "fault": round(self.fault_time, 1), "end": round(end, 1),
                "users": {"healthy": self.figures(start, self.fault_time),
                          "faulty": self.figures(self.fault_time, end),
                          "last_minute": self.figures(max(self.fault_time, end - 60), end)}}


class StagedMesh:
    def __init__(self, programs, situations, cleanup):
        self.ended, self.ports, self.cleanup = threading.Event(), itertools.count(7000), cleanup
        owners = [situation for situation in situations if situation.own_host]
        self.network = cleanup.enter_context(Network("host", len(SHARED_HOSTS) + len(owners)))
        self.group = ControlGroup(f"outages{os.getpid()}")
        cleanup.callback(self.group.remove)
        self.group.set("cpu.shares", CPU_SHARES)
        self.machines = [Machine(host, programs, self.group) for host in self.network.hosts]
        self.server, spare = self.machines[0], iter(self.machines[len(SHARED_HOSTS):])
        self.recording = os.path.join(self.network.folder, "recording")
        self.copies, self.disks = [], {}
        for number, situation in enumerate(situations, 1):
            machines = dict(zip(SHARED_HOSTS, self.machines))
            if situation.own_host:
                own = machines[situation.own_host] = next(spare)
                own.link = cleanup.enter_context(HostLink(self.network, own.host))
            self.add_copy(Copy(situation, number, self, machines))
        cleanup.callback(self.stop)

    def add_copy(self, copy):
        self.copies.append(copy)
        for name, role in GRAPHS[copy.situation.graph].items():
            for letter in role.hosts:
                copy.add(name, letter)
        if copy.situation.disk:
            owner = copy.one(copy.situation.disk)
            self.disks[self.cleanup.enter_context(small_disk(owner.folder, 96))] = owner.machine

    def instances(self):
        return [instance for copy in self.copies for instance in copy.all()]

    def start(self):
        for instance in self.instances():
            instance.prepare()
            instance.start()
            instance.await_ready()
            instance.write_definition()
        for machine in self.machines:
            foreign = [disk for disk, owner in self.disks.items() if owner is not machine]
            wrapper = agent_wrapper(machine.group, foreign)
            if machine is self.server:
                machine.environment = {**os.environ, "MESHD_RECORD_PROBLEMS": self.recording}
                machine.be_first(through=wrapper)
                self.allow_calls()
            else:
                machine.enter(self.server, through=wrapper)
        wait_until("all checks pass", self.is_healthy, 120, 1)
        for copy in self.copies:
            if copy.situation.prepare:
                copy.situation.prepare(copy)
        time.sleep(5)  # for the catalog to reach every agent

    def allow_calls(self):
        for copy in self.copies:
            for name, role in GRAPHS[copy.situation.graph].items():
                for callee in role.calls:
                    self.set_intention(copy.service(name), copy.service(callee), "allow")

    def set_intention(self, source, destination, action):
        self.server.http.put(f"/v1/connect/intentions/exact?source={source}&destination={destination}",
                             {"Action": action})

    def is_healthy(self):
        passing = {check["ServiceID"] for check in self.server.http.json("/v1/health/state/passing")}
        return all(instance.id in passing for instance in self.instances())

    def supervise(self, seconds):
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            time.sleep(0.5)
            for instance in self.instances():
                instance.supervise()

    def run(self, healthy_seconds, faulty_seconds):
        """Returns the labels."""
        for instance in self.instances():
            if instance.role.jobs:
                instance.change(jobs=instance.role.jobs)
        start, cpu_before = time.time(), self.group.cpu_seconds()
        delays = [STAGGER_SECONDS * number if copy.situation.delay is None else copy.situation.delay
                  for number, copy in enumerate(self.copies)]
        with ThreadPoolExecutor(len(self.copies)) as threads:
            try:
                plays = [threads.submit(copy.play, healthy_seconds + delay)
                         for copy, delay in zip(self.copies, delays)]
                self.supervise(healthy_seconds + max(delays) + faulty_seconds)
                end = time.time()
                cores = (self.group.cpu_seconds() - cpu_before) / (end - start)
            finally:
                self.ended.set()
                self.group.lift_cpu_limits()
        for copy, play in zip(self.copies, plays):
            if play.exception():
                print(f"{copy.situation.name} failed: {play.exception()!r}", flush=True)
        labels = [{**copy.labels(start, min(end, copy.fault_time + faulty_seconds)),
                   "staged": not play.exception()}
                  for copy, play in zip(self.copies, plays)]
        return {"labels": "model-labelled", "start": round(start, 1), "cores": round(cores, 2),
                "situations": labels}

    def stop(self):
        self.group.lift_cpu_limits()
        for machine in self.machines:
            if machine.daemon:
                machine.kill()
        self.group.kill()


@contextlib.contextmanager
def staged_mesh(programs, situations):
    with contextlib.ExitStack() as cleanup:
        mesh = StagedMesh(programs, situations, cleanup)
        mesh.start()
        yield mesh
