#!/usr/bin/env python3
"""Instances of a service are killed, paused, slowed and made to fail, one host after the other, under steady load. Requests that may be
made again are answered as long as one instance is well: none fails.

    chaos_test.py BUILD-FOLDER [--minutes N] [--rate R] [--seed S]
"""

import argparse
import collections
import json
import os
import random
import signal
import sys
import time

here = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [here, os.path.join(os.path.dirname(os.path.dirname(here)), "bench")]
from cases import get  # noqa: E402
from harness import expect, wait_until  # noqa: E402
from mesh import MeshHost, run_steps  # noqa: E402
from programs import find  # noqa: E402

PORT = 8080
SERVICE = f"""services:
  - name: web
    port: {PORT}
    protocol: http
    http: {{timeout: 10s, try_timeout: 500ms, retries: 3, retry_on: [500, 502, 503, 504]}}
    checks: [{{http: "http://127.0.0.1:{PORT}/", interval: 1s, timeout: 1s}}]
"""
# Of some requests it resets the connection, others it answers with 500.
CONF = """daemon off; worker_processes 1; pid {folder}/pid; error_log {folder}/error.log; user root;
events {{ worker_connections 4096; }}
http {{ access_log off; keepalive_requests 1000000; reset_timedout_connection on;
  client_body_temp_path {folder}/b; proxy_temp_path {folder}/p; fastcgi_temp_path {folder}/f; uwsgi_temp_path {folder}/u; scgi_temp_path {folder}/s;
  split_clients $request_id $fate {{ {resets}% reset; {errors}% error; * ok; }}
  server {{ listen 0.0.0.0:{port} backlog=1024;
    if ($fate = reset) {{ return 444; }} if ($fate = error) {{ return 500 "no"; }}
    location / {{ return 200 "well"; }} }} }}
"""


class Web:
    """nginx on a host, and what can happen to it."""

    def __init__(self, host):
        self.host = host
        self.folder = host.host.path("web")
        os.makedirs(self.folder)
        self.start()

    def write(self, resets=0.01, errors=0.01):  # nginx wants more than nothing
        with open(os.path.join(self.folder, "conf"), "w") as out:
            out.write(CONF.format(folder=self.folder, port=PORT, resets=resets, errors=errors))

    def start(self):
        self.write()
        conf = os.path.join(self.folder, "conf")
        self.nginx = self.host.host.start([find("nginx", "/usr/sbin"), "-e", os.path.join(self.folder, "error.log"), "-c", conf], "nginx")

    def processes(self):
        """The master, and its worker."""
        with open(f"/proc/{self.nginx.pid}/task/{self.nginx.pid}/children") as children:
            return [self.nginx.pid, *map(int, children.read().split())]

    def signal(self, number):
        for pid in self.processes():
            os.kill(pid, number)

    def reload(self, **how):
        self.write(**how)
        self.nginx.process.send_signal(signal.SIGHUP)


class Chaos:
    def __init__(self, network, programs, options):
        self.network, self.options = network, options
        self.load_program = os.path.join(options.build, "bench", "load")
        self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.caller, *self.called = self.hosts
        self.rng = random.Random(options.seed)

    def steps(self):
        return [self.four_hosts, self.strikes]

    def four_hosts(self):
        self.caller.be_first(default="allow")
        self.webs = {}
        for host in self.called:
            host.add_service_file("web", SERVICE)
            self.webs[host] = Web(host)
            host.enter(self.caller)
        self.caller.curl("http://web.mesh/", "--retry", "20", "--retry-connrefused", "--retry-all-errors", "--retry-delay", "1")
        wait_until("all instances pass", lambda: len(self.caller.http.json("/v1/health/service/web?passing")) == len(self.called), 30)
        return f"web runs on {len(self.called)}, called from {self.caller.name}"

    # ---- what happens to one host; each takes some seconds, and leaves it well ----

    def kill(self, host):
        web = self.webs[host]
        web.signal(signal.SIGKILL)
        web.nginx.process.wait()
        self.wait()
        web.start()

    def pause(self, host):
        web = self.webs[host]
        web.signal(signal.SIGSTOP)
        self.wait()
        web.signal(signal.SIGCONT)

    def slow(self, host):
        """It runs for a tenth of the time."""
        web, end = self.webs[host], time.monotonic() + self.rng.uniform(1, 4)
        while time.monotonic() < end:
            web.signal(signal.SIGSTOP)
            time.sleep(0.18)
            web.signal(signal.SIGCONT)
            time.sleep(0.02)

    def reset_some(self, host):
        self.ail(host, resets=30)

    def fail_some(self, host):
        self.ail(host, errors=30)

    def fail_all(self, host):
        self.ail(host, errors=99)

    def ail(self, host, **how):
        self.webs[host].reload(**how)
        self.wait()
        self.webs[host].reload()

    def kill_agent(self, host):
        host.kill()
        self.wait()
        host.start_daemon("agent")

    def unplug(self, host):
        self.network.partition(host.host, cut=True)
        self.wait()
        self.network.partition(host.host, cut=False)

    def wait(self):
        time.sleep(self.rng.uniform(1, 4))

    def strikes(self):
        path = self.caller.host.path("request")
        with open(path, "w", newline="") as out:
            out.write(get("/", "web.mesh"))
        seconds = int(60 * self.options.minutes)
        words = [self.caller.dig("web.mesh")[0], "80", path, "--connections", "64", "--rate", str(self.options.rate), "--seconds", str(seconds)]
        load = self.caller.host.start([self.load_program, *words], "load")
        kinds = [self.kill, self.pause, self.slow, self.reset_some, self.fail_some, self.fail_all, self.kill_agent, self.unplug]
        done, last, end = collections.Counter(), None, time.monotonic() + seconds
        while time.monotonic() < end - 10:
            victim = self.rng.choice([host for host in self.called if host is not last])
            strike = self.rng.choice(kinds)
            print(f"{time.monotonic() * 1000:.0f} ms: {strike.__name__} on {victim.name}", flush=True)
            strike(victim)
            done[strike.__name__.replace("_", " ")] += 1
            last = victim
            time.sleep(self.rng.uniform(1, 3))
        result = json.loads(load.process.communicate(timeout=60)[0])
        told = f"{result['failures']} of {result['requests']} requests failed, p50 {result['p50']:.0f} us, p99 {result['p99']:.0f} us, beside {done.total()} strikes: " \
               + ", ".join(f"{count} {name}" for name, count in done.items())
        metrics = self.caller.http.call("GET", "/v1/agent/metrics?format=prometheus")[2].decode().splitlines()
        print(load.log_text(), *(line for line in metrics if line.startswith("meshd_proxy_http_retries_total")), sep="\n")
        expect(result["requests"] > 0 and result["failures"] == 0, told)
        return told


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build")
    parser.add_argument("--minutes", type=float, default=30)
    parser.add_argument("--rate", type=int, default=500, help="requests a second")
    parser.add_argument("--seed", type=int, default=1)
    options = parser.parse_args()
    run_steps("chaos", 4, lambda network, programs: Chaos(network, programs, options))


main()
