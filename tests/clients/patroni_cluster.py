"""Patroni keeps two PostgreSQL servers by sessions and keys, with a token in a mesh that denies; clients find them by DNS."""

import glob
import os
import shutil
import signal

from family import AGENT, Family, becomes, find, same
from harness import expect

RULES = """
service_prefix "shop" { policy = "write" }
key_prefix "service/shop" { policy = "write" }
session_prefix "" { policy = "write" }
"""
PORTS = {"pg1": 5431, "pg2": 5432}
REST_PORTS = {"pg1": 8001, "pg2": 8002}


def postgres_folder():
    found = sorted(glob.glob("/usr/lib/postgresql/*/bin/initdb"))
    expect(found, "PostgreSQL is not installed: scripts/clients does that")
    return os.path.dirname(found[-1])


class Patroni(Family):
    def version(self):
        return self.package_version("patroni")

    def configuration(self, name):
        database, rest = f"127.0.0.1:{PORTS[name]}", f"127.0.0.1:{REST_PORTS[name]}"
        return {
            "scope": "shop", "name": name, "restapi": {"listen": rest, "connect_address": rest},
            "consul": {"host": AGENT, "token": self.secret, "register_service": True, "service_check_interval": "1s"},
            "bootstrap": {"dcs": {"ttl": 24, "loop_wait": 1, "retry_timeout": 11}, "initdb": ["no-sync", {"auth": "trust"}]},
            "postgresql": {"listen": database, "connect_address": database, "bin_dir": postgres_folder(), "data_dir": self.path(name, "data"),
                           "pgpass": self.path(name, "pgpass"), "basebackup": ["no-sync", {"checkpoint": "fast"}],
                           "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "copier"}},
                           "parameters": {"unix_socket_directories": self.path(name), "fsync": "off", "shared_buffers": "16MB",
                                          # Nothing stays in the machine's shared memory when the server is killed.
                                          "dynamic_shared_memory_type": "mmap"}},
        }

    def start_member(self, name):
        os.mkdir(self.path(name))
        shutil.chown(self.path(name), "postgres")
        return self.start(name, [find("patroni"), self.write(f"{name}.yaml", self.configuration(name))], user="postgres")

    def members(self, role):
        ports = [int(record.split()[2]) for record in self.records(f"{role}.shop.service.consul", "SRV")]
        return [name for name, port in PORTS.items() if port in ports]

    def wait_for_roles(self, master, replicas):
        becomes("the master and its replicas in DNS", lambda: (self.members("master"), self.members("replica")), ([master], replicas))

    def sql(self, name, statement):
        psql = os.path.join(postgres_folder(), "psql")
        return self.run(psql, "-XAtq", "-h", "127.0.0.1", "-p", str(PORTS[name]), "-U", "postgres", "-c", statement)

    def wait_for_rows(self, name, count):
        becomes(f"the rows on {name}", lambda: self.sql(name, "select count(*) from orders"), f"{count}\n")

    def bootstrap(self):
        self.deny_by_default()
        self.secret = self.token("patroni", RULES)
        self.env["HOME"] = "/nonexistent"
        self.start_member("pg1")
        self.wait_for_roles("pg1", [])
        self.sql("pg1", "create table orders as select 1 as number")
        self.second = self.start_member("pg2")
        self.wait_for_roles("pg1", ["pg2"])
        self.wait_for_rows("pg2", 1)
        # Else it is promoted without pg1's last records, and pg1 cannot follow it.
        becomes("the stream to pg2", lambda: self.sql("pg1", "select state from pg_stat_replication where application_name = 'pg2'"), "streaming\n")
        return "pg1 is master.shop.service.consul, pg2 has copied it and is replica.shop.service.consul"

    def switchover(self):
        self.run(find("patronictl"), "-c", "pg1.yaml", "switchover", "--master", "pg1", "--candidate", "pg2", "--force")
        self.wait_for_roles("pg2", ["pg1"])
        becomes("pg2 in recovery", lambda: self.sql("pg2", "select pg_is_in_recovery()"), "f\n")
        self.sql("pg2", "insert into orders values (2)")
        self.wait_for_rows("pg1", 2)
        return "by patronictl; the names have changed places, and pg1 follows pg2"

    def failover(self):
        session = self.api("GET", "/v1/kv/service/shop/leader")[0]["Session"]
        self.second.stop(signal.SIGKILL)
        with open(self.path("pg2", "data", "postmaster.pid")) as pid_file:
            os.kill(int(pid_file.readline()), signal.SIGQUIT)
        self.wait_for_roles("pg1", [])
        same(self.api("GET", f"/v1/session/info/{session}"), [])
        same(self.api("GET", "/v1/kv/service/shop/members/?keys"), ["service/shop/members/pg1"])
        becomes("pg1 in recovery", lambda: self.sql("pg1", "select pg_is_in_recovery()"), "f\n")
        self.sql("pg1", "insert into orders values (3)")
        self.wait_for_rows("pg1", 3)
        return "pg2 is killed, its session expires and takes its keys along, pg1 is master with all rows"

    def steps(self):
        return [self.bootstrap, self.switchover, self.failover, self.nothing_refused]
