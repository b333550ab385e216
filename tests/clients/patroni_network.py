"""Patroni on two hosts, with a server on a third. The network of the leader's host has gaps, then fails."""

import base64
import contextlib
import json
import os
import shutil
import signal
import time
from pathlib import Path

import mesh
from family import SECONDS_MAX, Family, becomes, find
from harness import Failed, expect, run
from hosts import NETNS_ETC, Network
from link import HostLink
from patroni_cluster import postgres_folder

GAPS, GAP_SECONDS, SECONDS_BETWEEN = 10, 5, 6


class PatroniNetwork(Family):
    def steps(self):
        return [self.bootstrap, self.ten_gaps, self.host_dies]

    def begin(self):
        self.network, self.link, self.hosts, self.patronis = None, None, [], {}
        # Network derives its names from the pid, which repeats in every PID namespace.
        for folder in ("/run/netns", NETNS_ETC):
            os.makedirs(folder, exist_ok=True)
            run(["mount", "-t", "tmpfs", "tmpfs", folder], SECONDS_MAX)
        self.network = Network("patroni", 3).__enter__()
        self.hosts = [mesh.MeshHost(host, mesh.Programs(self.build)) for host in self.network.hosts]
        self.server, self.first, self.second = self.hosts
        self.link = HostLink(self.network, self.first.host).__enter__()
        self.management = self.server.be_first("allow")["ManagementToken"]
        for host in (self.first, self.second):
            host.enter(self.server)
        self.running += [host.daemon for host in self.hosts]
        return "version " + self.package_version("patroni")

    def end(self):
        try:
            for member in list(self.patronis):
                self.kill_member(member)
            return mesh.end(self.hosts)
        finally:
            for context in filter(None, (self.link, self.network)):
                context.__exit__()

    def start_member(self, member):
        """The timeouts are Patroni's defaults. With serfHealth, the session also depends on gossip."""
        host = member.host
        folder = host.path("patroni")
        os.mkdir(folder)
        shutil.chown(folder, "postgres")
        database, rest = f"{host.address}:5432", f"{host.address}:8008"
        access = ["local all all trust", "host all all all trust", "host replication all all trust"]
        configuration = {
            "scope": "shop", "name": host.name, "restapi": {"listen": rest, "connect_address": rest},
            "consul": {"host": "127.0.0.1:8500", "token": self.management, "checks": ["serfHealth"]},
            "watchdog": {"mode": "off"},
            "bootstrap": {"dcs": {"ttl": 30, "loop_wait": 10, "retry_timeout": 10}, "initdb": ["no-sync"]},
            "postgresql": {
                "listen": database, "connect_address": database, "bin_dir": postgres_folder(),
                "data_dir": f"{folder}/data", "pgpass": f"{folder}/pgpass", "pg_hba": access,
                "basebackup": ["no-sync", {"checkpoint": "fast"}],
                "authentication": {"superuser": {"username": "postgres"},
                                   "replication": {"username": "copier"}},
                "parameters": {"unix_socket_directories": folder, "fsync": "off", "shared_buffers": "16MB",
                               "dynamic_shared_memory_type": "mmap"}}}
        path = self.write(f"{host.name}.yaml", configuration)
        command = ["sh", "-c", 'exec "$@" >&2', "-", find("patroni"), path]
        self.patronis[member] = host.start(command, "patroni", "postgres", {**self.env, "HOME": folder})
        self.running.append(self.patronis[member])

    def kill_member(self, member):
        """After SIGKILL, PostgreSQL would leave its shared memory behind."""
        self.patronis.pop(member).stop(signal.SIGKILL)
        pid_file = Path(member.host.path("patroni", "data", "postmaster.pid"))
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            os.kill(int(pid_file.read_text().split()[0]), signal.SIGQUIT)
            becomes("PostgreSQL's pid file", pid_file.exists, False)

    def sql(self, member, statement):
        psql = [os.path.join(postgres_folder(), "psql"), "-XAtq", "-h", member.host.address, "-U", "postgres"]
        return member.host.run([*psql, "-c", statement], SECONDS_MAX)[1].strip()

    def leader(self):
        """The name and session in the leader key."""
        status, _, body = self.server.http.call("GET", "/v1/kv/service/shop/leader",
                                                headers={"X-Consul-Token": self.management})
        if status != 200:
            raise Failed(f"the leader key returned {status}")
        entry = json.loads(body)[0]
        return base64.b64decode(entry["Value"]).decode(), entry.get("Session")

    def await_rows(self, member, count):
        query = "select count(*) from orders"
        becomes(f"the rows on {member.name}", lambda: self.sql(member, query), str(count))

    def bootstrap(self):
        self.start_member(self.first)
        becomes("the leader", lambda: self.leader()[0], self.first.name)
        self.sql(self.first, "create table orders (number int)")
        self.start_member(self.second)
        self.await_rows(self.second, 0)

    def ten_gaps(self):
        def state():
            query = "select pg_postmaster_start_time(), pg_is_in_recovery()"
            return self.leader(), self.sql(self.first, query)

        before = state()
        for number in range(GAPS):
            with self.link.gap():
                time.sleep(GAP_SECONDS)
            time.sleep(SECONDS_BETWEEN)  # with the gap, this shifts by a second against Patroni's loop
            expect(state() == before, f"gap {number + 1} changed the leader from {before} to {state()}")
            self.sql(self.first, f"insert into orders values ({number})")
        self.await_rows(self.second, GAPS)
        return "the leader has the same session, and PostgreSQL has not restarted"

    def host_dies(self):
        self.link.block()
        began = time.monotonic()
        self.first.kill()
        self.kill_member(self.first)
        becomes("the leader", lambda: self.leader()[0], self.second.name)
        becomes("recovery", lambda: self.sql(self.second, "select pg_is_in_recovery()"), "f")
        seconds = time.monotonic() - began
        self.sql(self.second, "insert into orders values (0)")
        self.await_rows(self.second, GAPS + 1)
        return f"the replica accepts writes after {seconds:.0f} s"
