#!/usr/bin/env python3
"""Sessions and locks outlast gaps and pauses, and a disconnected holder stops before a rival starts.

    silent_locks_test.py BUILD-FOLDER defaults|shortest

`defaults` has one server. `shortest` has three: the holder is one, with the default silence_timeout, and the
others have the lowest.
"""

import contextlib
import json
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Event

from harness import expect, wait_until
from lifecycle import LifecycleHost
from mesh import Servers, run_steps

GAP = 10
DONE = Event()  # ends the renewals and reports
# Ignores SIGTERM, and logs its fencing token and the time from a child process.
JOB = """trap '' TERM
(while :; do echo ${MESHD_FENCING_TOKEN:-0} $(date +%s.%N) >> $0; sleep 0.1; done) & wait"""
# Responds slowly, so that a pause finds its check in progress.
SLOW_SERVER = """
import http.server, time
class Slow(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        time.sleep(1)
        self.send_response(200)
        self.end_headers()
server = http.server.ThreadingHTTPServer(("127.0.0.1", 7000), Slow)
print("listening", flush=True)
server.serve_forever()
"""


def create_session(host, **fields):
    return json.loads(host.http.put("/v1/session/create", fields))["ID"]


def acquires(host, session):
    return host.http.call("PUT", f"/v1/kv/leader?acquire={session}", b"x")[2].strip() == b"true"


def job_log(host):
    path = Path(host.host.path("job"))
    lines = path.read_text().splitlines() if path.exists() else []
    return [(int(token), float(at)) for token, at in map(str.split, lines)]


class SilentLocks(Servers):
    def __init__(self, network, programs):
        self.network, self.shortest = network, sys.argv[2] == "shortest"
        self.first, self.holder, self.rival = self.hosts = [LifecycleHost(h, programs) for h in network.hosts]
        self.servers = self.hosts if self.shortest else [self.first]
        self.threads = ThreadPoolExecutor(4)
        self.session = self.checked = self.read = self.job = None

    def steps(self):
        if self.shortest:
            return [self.create_mesh, self.take_locks, self.disconnect]
        return [self.create_mesh, self.take_locks, self.gap, self.rejecting_firewall, self.agent_pause,
                self.server_pause, self.disconnect]

    def start_job(self, host):
        words = [host.programs.meshctl, "lock", "job", "--address", host.socket, "--"]
        return host.host.start([*words, "sh", "-c", JOB, host.host.path("job")], "lock")

    def repeat(self, path, interval):
        for _ in range(int(300 / interval)):
            with contextlib.suppress(OSError):
                self.holder.http.call("PUT", path, timeout=20)
            if DONE.wait(interval):
                return

    def blocking_read(self, index):
        status = self.holder.http.call("GET", f"/v1/kv/leader?consistent&index={index}", timeout=300)[0]
        return status, time.time()

    def health(self):
        checks = self.first.http.json(f"/v1/health/node/{self.holder.name}")
        return {check["CheckID"]: check["Status"] for check in checks}

    def expect_unharmed(self):
        wait_until("recovery", lambda: set(self.health().values()) == {"passing"}, 30, 0.2)
        time.sleep(8)  # until a timeout that began in the gap would have ended
        sessions = {session["ID"] for session in self.first.http.json("/v1/session/list")}
        expect({self.session, self.checked} <= sessions, "a session was invalidated")
        expect(not self.read.done(), "the blocking read has ended")
        expect(self.job.process.poll() is None and "lost" not in self.job.log_text(), self.job.log_text())
        expect(not job_log(self.rival), "the rival's job has started")

    def create_mesh(self):
        for host in (self.first, self.rival):
            host.configure("silence_timeout", "3s" if self.shortest else None)
        self.first.init("allow")
        self.first.start("server")
        for host in (self.holder, self.rival):
            host.join(self.first.token("--server") if self.shortest else self.first.token())
            host.start("server" if self.shortest else "agent")
        self.voters(len(self.servers), self.first)
        return f"{len(self.servers)} servers"

    def take_locks(self):
        http = self.holder.http
        http.put("/v1/agent/check/register", {"Name": "beat", "TTL": "6s", "Status": "passing"})
        self.threads.submit(self.repeat, "/v1/agent/check/pass/beat", 1)
        self.holder.host.start([sys.executable, "-c", SLOW_SERVER], "slow").read_ready_line()
        http.put("/v1/agent/check/register",
                 {"Name": "slow", "HTTP": "http://127.0.0.1:7000/", "Interval": "1s", "Timeout": "6s"})
        wait_until("the checks", lambda: list(self.health().values()) == ["passing"] * 3, 30)
        self.checked = create_session(self.holder, NodeChecks=["serfHealth", "beat", "slow"])
        self.session = create_session(self.holder, TTL="15s")  # as Consul's Go client does
        self.threads.submit(self.repeat, f"/v1/session/renew/{self.session}", 7.5)
        expect(acquires(self.holder, self.session), "the lock is not free")
        self.read = self.threads.submit(self.blocking_read, http.json("/v1/kv/leader")[0]["ModifyIndex"])
        self.job = self.start_job(self.holder)
        wait_until("the job", lambda: job_log(self.holder), 30)
        self.start_job(self.rival)
        return "by the API and by meshctl lock"

    def gap(self):
        self.network.partition(self.holder.host, True)
        end = time.monotonic() + GAP
        renewal = self.threads.submit(self.holder.http.call, "PUT", f"/v1/session/renew/{self.session}",
                                      timeout=30)
        wait_until("the node's failure", lambda: self.health()["serfHealth"] == "critical", GAP, 0.1)
        time.sleep(max(end - time.monotonic(), 0))
        self.network.partition(self.holder.host, False)
        expect(renewal.result()[0] == 200, f"a renewal got {renewal.result()}")
        self.expect_unharmed()
        return "the node was critical, and nothing was lost"

    def rejecting_firewall(self):
        rules = ("add table inet wall; add chain inet wall input { type filter hook input priority 0; }; "
                 "add rule inet wall input iifname eth0 reject")
        self.holder.host.run(["nft", rules])
        time.sleep(GAP)
        self.holder.host.run(["nft", "delete table inet wall"])
        self.expect_unharmed()
        return "nothing was lost"

    def pause(self, host):
        host.daemon.process.send_signal(signal.SIGSTOP)
        time.sleep(GAP)
        host.daemon.process.send_signal(signal.SIGCONT)
        self.expect_unharmed()
        return "nothing was lost"

    def agent_pause(self):
        return self.pause(self.holder)

    def server_pause(self):
        return self.pause(self.first)

    def disconnect(self):
        self.network.partition(self.holder.host, True)
        began = time.time()
        DONE.set()
        session = create_session(self.rival)
        wait_until("the rival's lock", lambda: acquires(self.rival, session), 90, 0.1)
        taken = time.time()
        expect(self.read.done() and self.read.result()[0] == 500, "the holder's read did not fail first")
        started = wait_until("the rival's job", lambda: job_log(self.rival), 90, 0.1)[0]
        expect(self.job.process.poll() is not None or "lost" in self.job.log_text(), "meshctl lock continues")
        time.sleep(1)  # a job that still runs would log again
        last = job_log(self.holder)[-1]
        expect(last[1] < started[1], f"the jobs overlapped for {last[1] - started[1]:.1f} s")
        expect(last[0] < started[0], f"fencing tokens {last[0]} and {started[0]}")
        expect(not self.first.http.json(f"/v1/session/info/{self.checked}"), "a session without TTL remains")
        self.network.partition(self.holder.host, False)
        return (f"the read failed after {self.read.result()[1] - began:.1f} s, the rival locked after "
                f"{taken - began:.1f} s; the job ended after {last[1] - began:.1f} s, the rival's began "
                f"after {started[1] - began:.1f} s")


try:
    run_steps("silent", 3, SilentLocks)
finally:
    DONE.set()
