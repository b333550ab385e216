#!/usr/bin/env python3
"""Blocking queries and locks go on at three servers and an agent while the agent restarts and the leader changes.

    watch_lock_test.py BUILD-FOLDER [--rounds N] [--seed S]

No wake-up is lost: each watcher has a writer that writes again only when the watcher has seen the last write, so no later change hides
a lost one, and no query runs out meanwhile. No lock is held twice: what the contenders were told must have one order for
tests/torture/judge.cc, to which a lock is a register: 0 while it is free, else the number of the attempt that took it.
"""

import argparse
import base64
import http.client
import json
import os
import random
import signal
import sys
import threading
import time

here = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(os.path.dirname(here), "torture"), here]  # both have a clients.py
from clients import History  # noqa: E402
from deadlines import scaled  # noqa: E402
from harness import Failed, expect, run, wait_until  # noqa: E402
from mesh import MeshHost, Servers, run_steps  # noqa: E402

PATIENCE = 40.0  # for what takes parts of a second, or an election
WAIT = "10m"     # of a blocking query: far longer
PAUSE_SECONDS = 0.03
# Sessions and instances belong to a node without an agent, so nothing but their clients ends them.
NODE = {"Node": "outside", "Address": "10.77.0.200"}


def ask(host, method, path, body=None, timeout=PATIENCE):
    """Status, headers, body; status 0 where there was no answer."""
    try:
        return host.http.call(method, path, body, timeout=timeout)
    except (OSError, http.client.HTTPException):
        return 0, {}, b""


class Actor:
    """A thread that repeats turn() until it is stopped or fails. turns: those that came to a good end."""

    def __init__(self, name):
        self.name = name
        self.turns = 0
        self.failure = None
        self.stopped = threading.Event()
        self.thread = threading.Thread(target=self.work, daemon=True)
        self.thread.start()

    def work(self):
        try:
            while not self.stopped.wait(PAUSE_SECONDS):
                self.turns += bool(self.turn())
        except Exception as failure:  # whatever it is, the main thread tells it
            self.failure = f"{self.name}: {failure!r}"


class Key:
    def __init__(self, name):
        self.path = f"/v1/kv/watched/{name}"

    def write(self, host, number):
        return ask(host, "PUT", self.path, b"%d" % number)[0] == 200

    @staticmethod
    def version(body):
        return json.loads(body)[0]["ModifyIndex"] if body else 0


class Service:
    def __init__(self, name):
        self.name, self.path = name, f"/v1/health/service/{name}"

    def write(self, host, number):
        return ask(host, "PUT", "/v1/catalog/register", {**NODE, "Service": {"Service": self.name, "Meta": {"number": str(number)}}})[0] == 200

    @staticmethod
    def version(body):
        return max((entry["Service"]["ModifyIndex"] for entry in json.loads(body)), default=0)


class Watcher(Actor):
    """Keeps its index over every failure, as Consul's client library does."""

    def __init__(self, host, subject):
        self.host, self.subject = host, subject
        self.index = self.seen = 0
        super().__init__(f"the watcher of {subject.path}")

    def turn(self):
        status, headers, body = ask(self.host, "GET", f"{self.subject.path}?index={self.index}&wait={WAIT}", timeout=None)
        if status not in (200, 404):
            return False
        index, version = int(headers["x-consul-index"]), self.subject.version(body)
        expect(index >= max(self.index, 1), f"index {index} after {self.index}")
        expect(version >= self.seen, f"the write of index {version} after that of {self.seen}")
        self.index, self.seen = index, version
        return True


class Writer(Actor):
    def __init__(self, hosts, watcher, seed):
        self.hosts, self.watcher, self.subject = hosts, watcher, watcher.subject
        self.rng = random.Random(seed)
        super().__init__(f"the writer of {self.subject.path}")

    def turn(self):
        if not self.subject.write(self.rng.choice(self.hosts), self.turns):
            return False
        version = wait_until("a consistent read of the write", self.written, PATIENCE, PAUSE_SECONDS)
        return wait_until(f"LOST WAKE-UP: an answer with the write of index {version} to the query with index {self.watcher.index}",
                          lambda: self.watcher.seen >= version, PATIENCE)

    def written(self):
        status, _, body = ask(self.rng.choice(self.hosts), "GET", f"{self.subject.path}?consistent")
        return status == 200 and self.subject.version(body)


class Contender(Actor):
    """Waits until the lock is free, takes it, reads that it has it, gives it up. A session in doubt is destroyed."""

    PATH = "/v1/kv/lock"

    def __init__(self, number, host, history):
        self.number, self.host, self.history = number, host, history
        self.session = None
        self.holds = []  # from when to when it had the lock for sure
        super().__init__(f"the contender at {host.name}")

    def turn(self):
        self.session = self.session or self.new_session()
        if not self.session or not self.waits_until_free():
            return False
        attempt = self.history.value()
        taken = self.swap("acquire", 0, attempt)
        if taken is False:
            return False
        if taken and self.hold(attempt):
            return True
        self.give_up(attempt)
        return False

    def new_session(self):
        status, _, body = ask(self.host, "PUT", "/v1/session/create", {"Node": NODE["Node"], "NodeChecks": [], "LockDelay": "0s"})
        return status == 200 and json.loads(body)["ID"]

    def read(self, query):
        """The holder's attempt (0: free; None: no answer), and the index."""
        status, headers, body = ask(self.host, "GET", f"{self.PATH}?{query}", timeout=None)
        if status not in (200, 404):
            return None, 0
        entry = json.loads(body)[0] if status == 200 else {}
        return int(base64.b64decode(entry["Value"])) if entry.get("Session") else 0, headers["x-consul-index"]

    def waits_until_free(self):
        holder, index = self.read("index=0")
        while holder:
            holder, index = self.read(f"index={index}&wait={WAIT}")
        return holder == 0

    def swap(self, verb, before, after):
        """Whether it was done; None: nobody knows."""
        called = time.monotonic_ns()
        status, _, body = ask(self.host, "PUT", f"{self.PATH}?{verb}={self.session}", b"%d" % after)
        done = json.loads(body) if status == 200 else None
        self.history.note("cas", self.number, 0, called, None if done is None else time.monotonic_ns(), before, after, "yes" if done else "no")
        return done

    def hold(self, attempt):
        began = time.monotonic_ns()
        holder, _ = self.read("consistent")
        if holder is not None:
            self.history.note("read", self.number, 0, began, time.monotonic_ns(), holder)
        time.sleep(PAUSE_SECONDS)
        self.holds.append((began, time.monotonic_ns()))
        return self.swap("release", attempt, 0)

    def give_up(self, attempt):
        """Frees the lock if that attempt has it."""
        self.history.note("cas", self.number, 0, time.monotonic_ns(), None, attempt, 0, "no")
        wait_until("the end of a session", lambda: ask(self.host, "PUT", f"/v1/session/destroy/{self.session}")[0] == 200, PATIENCE, PAUSE_SECONDS)
        self.session = None


class WatchersAndLocks(Servers):
    def __init__(self, network, programs, options):
        self.hosts = [MeshHost(host, programs) for host in network.hosts]
        *self.servers, self.agent = self.hosts
        self.options, self.rng = options, random.Random(options.seed)
        self.history = History()
        self.watchers, self.writers, self.contenders = [], [], []

    def steps(self):
        strikes = [self.agent_killed, self.agent_stopped, self.leader_killed, self.leadership_transferred]
        return [self.three_servers_and_an_agent, self.clients_begin, *strikes * self.options.rounds, self.no_lock_was_held_twice]

    # ---- helpers ----

    def expect_no_failure(self):
        failures = [actor.failure for actor in (*self.watchers, *self.writers, *self.contenders) if actor.failure]
        expect(not failures, "; ".join(failures))

    def all_go_on(self):
        """Each watcher is woken twice more, and each contender has the lock once more."""
        due = {**{writer: writer.turns + 2 for writer in self.writers}, **{contender: contender.turns + 1 for contender in self.contenders}}
        end = time.monotonic() + scaled(2 * PATIENCE)
        while behind := [actor.name for actor, turns in due.items() if actor.turns < turns]:
            self.expect_no_failure()
            expect(time.monotonic() < end, f"these do not go on: {', '.join(behind)}")
            time.sleep(PAUSE_SECONDS)
        self.expect_no_failure()
        return f"{sum(writer.turns for writer in self.writers)} wake-ups and {sum(contender.turns for contender in self.contenders)} locks so far"

    def restart(self, host, how):
        time.sleep(self.rng.uniform(0, 0.5))
        host.daemon.stop(how, PATIENCE)
        time.sleep(self.rng.uniform(0, 1.5))
        host.start_daemon(host.verb)
        self.voters(len(self.servers))
        return self.all_go_on()

    def judge(self, more=()):
        """Exit status and verdict. A history that fails stays in the build folder."""
        path = os.path.join(self.options.build, f"lock-history-{os.getpid()}.log")
        self.history.save(path, more)
        status, out, errors = run([self.options.judge or os.path.join(self.options.build, "tests", "torture", "judge"), path], 300, check=False)
        if more or status == 0:
            os.remove(path)
            return status, out.strip()
        raise Failed(f"{out}{errors}      history: {path}")

    # ---- steps ----

    def three_servers_and_an_agent(self):
        first, *others = self.servers
        first.init(default="allow")
        first.start_daemon("server")
        wait_until("a leader", lambda: first.ctl_json("cluster", "status")["Leader"], PATIENCE)
        for host, verb, flags in (*((server, "server", ["--server"]) for server in others), (self.agent, "agent", [])):
            host.join(first.ctl("token", "join", *flags).strip())
            host.start_daemon(verb)
        self.voters(len(self.servers))
        self.agent.http.put("/v1/catalog/register", NODE)
        return f"seed {self.options.seed}"

    def clients_begin(self):
        self.watchers = [Watcher(host, kind(host.name)) for host in self.hosts for kind in (Key, Service)]
        self.writers = [Writer(self.hosts, watcher, self.rng.random()) for watcher in self.watchers]
        self.contenders = [Contender(number, host, self.history) for number, host in enumerate([*self.hosts, self.agent])]
        return self.all_go_on()

    def agent_killed(self):
        return self.restart(self.agent, signal.SIGKILL)

    def agent_stopped(self):
        return self.restart(self.agent, signal.SIGTERM)

    def leader_killed(self):
        return self.restart(self.leader(), signal.SIGKILL)

    def leadership_transferred(self):
        before = self.leader()
        before.ctl("cluster", "transfer")
        wait_until("another leader", lambda: self.leader() is not before, PATIENCE)
        return self.all_go_on()

    def no_lock_was_held_twice(self):
        """And a second holder, planted into the same history, is found."""
        for actor in (*self.writers, *self.contenders):
            actor.stopped.set()
        for actor in (*self.writers, *self.contenders):
            actor.thread.join(2 * PATIENCE)
            expect(not actor.thread.is_alive(), f"{actor.name} hangs")
        self.expect_no_failure()
        for watcher in self.watchers:
            watcher.stopped.set()
        _, verdict = self.judge()
        (began, _), second = self.contenders[0].holds[0], self.history.value()
        status, _ = self.judge([f"cas 99 0 {began + 1} {began + 2} 0 {second} yes", f"cas 99 0 {began + 3} {began + 4} {second} 0 yes"])
        expect(status == 1, "a planted second holder was not found")
        return f"{verdict}; {self.history.unanswered} without an answer"


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("build")
    parser.add_argument("--rounds", type=int, default=1, help="each has every kind of strike")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--judge", help="default: that of the build folder")
    options = parser.parse_args()
    run_steps("locks", 4, lambda network, programs: WatchersAndLocks(network, programs, options))


main()
