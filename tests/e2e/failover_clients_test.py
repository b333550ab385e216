#!/usr/bin/env python3
"""nginx, HAProxy and libpq fail over between pinned instances under capture as they do without it.

Each runs twice on one host, captured and not, at 50 calls a second, while the backends are killed in turn.

    failover_clients_test.py BUILD-FOLDER [sk_lookup|nftables]
"""

import json
import os
import shutil
import signal
import sys
import time
from pathlib import Path

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from clustered import CapturingMesh, configure, eventually  # noqa: E402
from harness import expect  # noqa: E402
from mesh import run_steps  # noqa: E402
from programs import Nginx, PostgreSQL, Program, find  # noqa: E402

USERS = {"captured": 4101, "direct": 4102}
FIRST_PORT = {"captured": 8100, "direct": 8200}  # of nginx; HAProxy has the next two
GRACE = 0.25  # seconds after a kill, in which calls may fail
OUTAGE = 2  # seconds of load after each kill

# Without max_fails=0, nginx would avoid the dead backend for 10 s, whatever the mesh does.
NGINX = """
daemon off; master_process off; pid {folder}/nginx.pid; error_log {folder}/nginx.log;
events {{}}
http {{
  access_log off; client_body_temp_path {folder}/b; proxy_temp_path {folder}/p;
  fastcgi_temp_path {folder}/f; uwsgi_temp_path {folder}/u; scgi_temp_path {folder}/s;
  upstream wiki {{ server {b}:8080 max_fails=0; server {c}:8080 max_fails=0; keepalive 8; }}
  server {{
    listen 127.0.0.1:{port};
    location / {{ proxy_pass http://wiki; proxy_http_version 1.1; proxy_set_header Connection ""; }}
  }}
}}
"""

HAPROXY = """
global
  maxconn 200
  nbthread 1
defaults
  balance roundrobin
  option redispatch 1
  timeout connect 5s
  timeout client 30s
  timeout server 30s
listen http
  mode http
  bind 127.0.0.1:{http_port}
  server b {b}:8080 check inter 500
  server c {c}:8080 check inter 500
listen tcp
  mode tcp
  bind 127.0.0.1:{tcp_port}
  server b {b}:8080
  server c {c}:8080
"""

# Prints [start, error] for each call. Most requests are POSTs, which nginx does not resend.
LOAD = r"""
import ctypes, http.client, itertools, json, sys, time
from concurrent.futures import ThreadPoolExecutor
name, port, hosts = sys.argv[1], int(sys.argv[2]), sys.argv[3:]
pq = ctypes.CDLL("libpq.so.5")
pq.PQconnectdb.restype, pq.PQerrorMessage.restype = ctypes.c_void_p, ctypes.c_char_p
def request(port, number):
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=10)
    method = "POST" if number % 3 else "GET"
    connection.request(method, "/app")
    status = connection.getresponse().status
    connection.close()
    return "" if status == 200 else f"{method} got status {status}"
def connect(number):
    order = ",".join(hosts if number % 2 else hosts[::-1])
    conninfo = f"host={order} user=postgres sslmode=disable gssencmode=disable"
    connection = ctypes.c_void_p(pq.PQconnectdb(conninfo.encode()))
    failure = pq.PQerrorMessage(connection).decode() if pq.PQstatus(connection) else ""
    pq.PQfinish(connection)
    return failure
CALLERS = {"nginx": lambda n: request(port, n), "haproxy-http": lambda n: request(port + 1, n),
           "haproxy-tcp": lambda n: request(port + 2, n), "libpq": connect}
def call(number):
    began = time.monotonic()
    try:
        failure = CALLERS[name](number)
    except (OSError, http.client.HTTPException) as error:
        failure = repr(error)
    sys.stderr.write(json.dumps([began, failure]) + "\n")
pool, start = ThreadPoolExecutor(64), time.monotonic()
for number in itertools.count():
    time.sleep(max(0, start + number / 50 - time.monotonic()))
    pool.submit(call, number)
"""


class Standby(PostgreSQL):
    def __init__(self, mesh_host, primary):
        Program.__init__(self, mesh_host, "postgres", "postgres", primary.port)
        command = [find("pg_basebackup", "/usr/lib/postgresql/*/bin"), "-h", primary.host.address, "-R", "-N",
                   "-c", "fast", "-D", os.path.join(self.folder, "cluster")]
        self.host.run(command, timeout=60, user=self.user)


def calls_of(load):
    return [json.loads(line) for line in load.log_text().splitlines(keepends=True) if line.endswith("\n")]


def kill(program):
    """The process and its children, as systemd kills a unit."""
    pid = program.running.pid
    os.kill(pid, signal.SIGSTOP)  # it must not replace its children
    for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
        os.kill(int(child), signal.SIGKILL)
    program.running.stop(signal.SIGKILL)


class Test(CapturingMesh):
    def __init__(self, network, programs):
        super().__init__(network, programs, (sys.argv[2:] or ["sk_lookup"])[0])
        self.a, self.b, self.c = self.hosts

    def steps(self):
        return [self.start, self.database_starts_from_cold, self.start_proxies, self.nginx,
                self.haproxy_http, self.haproxy_tcp, self.libpq]

    def sql(self, host, statement):
        command = [find("psql"), "-h", "127.0.0.1", "-U", "postgres", "-AtqX", "-c", statement]
        return host.host.run(command, check=False)[1].strip()

    def start(self):
        configure(self.a, {"name": "front", "process": {"user": str(USERS["captured"])}})
        for host in (self.b, self.c):
            configure(host, {"name": "wiki", "port": 8080, "protocol": "http", "dialed_directly": True},
                      {"name": "db", "port": 5432, "dialed_directly": True, "process": {"user": "postgres"},
                       "check": {"ttl": "1h"}})
        for host in self.hosts:
            self.start_host(host)
        for source, destination in (("front", "wiki"), ("front", "db"), ("db", "db")):
            self.a.ctl("intentions", "allow", source, destination)
        self.capture(self.a, USERS["captured"])
        self.capture(self.c, "postgres")
        for host in (self.a, self.c):
            eventually("the addresses are captured",
                       lambda: Path(host.host.path("run", "registered")).read_text().count(":5432 ") == 2)
        self.wiki = {host: Nginx(host, "wiki", more="location /app { return 200; }").start()
                     for host in (self.b, self.c)}

    def database_starts_from_cold(self):
        """The standby starts first, and no member's check passes."""
        primary = PostgreSQL(self.b)
        with open(os.path.join(primary.folder, "cluster", "pg_hba.conf"), "a") as rules:
            rules.write("host all all 10.77.0.0/24 trust\n")
        with open(os.path.join(primary.folder, "cluster", "postgresql.conf"), "a") as settings:
            settings.write("wal_retrieve_retry_interval = 200ms\n")
        primary.start()
        ready = [find("pg_isready", "/usr/lib/postgresql/*/bin"), "-h", self.b.host.address]
        eventually("the primary is reachable",
                   lambda: self.c.host.run(ready, check=False, user="postgres")[0] == 0)
        standby = Standby(self.c, primary)
        primary.stop()
        standby.start()
        eventually("the standby is refused", lambda: "Connection refused" in standby.running.log_text())
        primary.start()
        streams = "SELECT client_addr FROM pg_stat_replication WHERE state = 'streaming'"
        eventually("the standby streams through the mesh", lambda: self.sql(self.b, streams) == "127.0.0.1")
        self.db = {self.b: primary, self.c: standby}

    def start_proxies(self):
        backends = {"b": self.b.host.address, "c": self.c.host.address}
        for mode, user in USERS.items():
            folder, port = self.a.host.path(mode), FIRST_PORT[mode]
            os.mkdir(folder)
            shutil.chown(folder, user)
            Path(folder, "nginx.conf").write_text(NGINX.format(folder=folder, port=port, **backends))
            haproxy = HAPROXY.format(http_port=port + 1, tcp_port=port + 2, **backends)
            Path(folder, "haproxy.cfg").write_text(haproxy)
            commands = {"nginx": [find("nginx", "/usr/sbin"), "-e", "stderr", "-c", f"{folder}/nginx.conf"],
                        "haproxy": [find("haproxy", "/usr/sbin"), "-db", "-f", f"{folder}/haproxy.cfg"]}
            for name, command in commands.items():
                self.a.host.start(command, f"{name}-{mode}", user=user)

    def nginx(self):
        summary, failures = self.compare("nginx", self.wiki)
        lost = [failure for failure in failures if failure.startswith("GET")]
        expect(not lost, f"nginx did not retry the requests that discovered the failure: {lost}")
        return summary

    def haproxy_http(self):
        return self.compare("haproxy-http", self.wiki)[0]

    def haproxy_tcp(self):
        return self.compare("haproxy-tcp", self.wiki)[0]

    def libpq(self):
        return self.compare("libpq", self.db)[0]

    def kill_each(self, backends):
        """Returns when each kill began and ended. The second shows that the first backend is in use again."""
        kills = []
        for host, backend in backends.items():
            began = time.monotonic()
            kill(backend)
            kills.append((began, time.monotonic()))
            time.sleep(OUTAGE)
            backend.start()
            eventually("the database is ready", lambda: self.sql(host, "SELECT 1") == "1")
            time.sleep(1.5)  # HAProxy needs two passing checks
        return kills

    def compare(self, caller, backends):
        """Returns a summary, and the failures under capture."""
        addresses = [host.host.address for host in backends]
        loads = [self.a.host.start(["python3", "-c", LOAD, caller, str(FIRST_PORT[mode]), *addresses],
                                   f"load-{caller}-{mode}", user=user) for mode, user in USERS.items()]

        def succeeds(load):
            last = calls_of(load)[-25:]
            return len(last) == 25 and not any(failure for _, failure in last)
        eventually("the calls succeed", lambda: all(map(succeeds, loads)))
        kills = self.kill_each(backends)
        for load in loads:
            load.stop(signal.SIGKILL)
        start_of_run = kills[0][0] - GRACE
        captured, direct = ([call for call in calls_of(load) if call[0] > start_of_run] for load in loads)
        expect(len(captured) > 50 * OUTAGE, f"only {len(captured)} calls were made")

        def since_kill(began):
            return round(began - max(end for start, end in kills if start - GRACE <= began), 3)

        failed = [(began, failure) for began, failure in captured if failure]
        failed_directly = [began for began, failure in direct if failure]
        worse = [(since_kill(began), failure) for began, failure in failed
                 if since_kill(began) > GRACE and all(abs(began - other) > 0.1 for other in failed_directly)]
        expect(not worse, f"{len(worse)} calls failed only under capture: {worse[:5]}")
        summary = (f"of {len(captured)} calls, those at {[since_kill(began) for began, _ in failed]} s "
                   f"after a kill failed; {len(failed_directly)} failed without capture")
        return summary, [failure for _, failure in failed]


if __name__ == "__main__":
    if os.environ.get("FAILOVER_TEST_NAMESPACE") != "own":  # its mounts end with it
        os.environ["FAILOVER_TEST_NAMESPACE"] = "own"
        os.execvp("unshare", ["unshare", "--mount", "--propagation", "private", sys.executable, *sys.argv])
    run_steps("failover-clients", 3, Test)
