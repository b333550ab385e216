#!/usr/bin/env python3
"""Real clients reach protected services after a real login, from a workstation that can reach nothing else.

    people_programs_test.py BUILD-FOLDER
"""

import concurrent.futures
import hashlib
from pathlib import Path

from harness import expect
from mesh import run_steps
from people_calls import add_services
from people_site import PeopleSite
from programs import MariaDB, Nginx, PostgreSQL, Redis, find

ALICE = "person/alice@example.com"
ADDRESS = ["-h", "{host}", "-p", "{port}"]
ROWS = 200_000
# The text appears only if the browser has made a second request.
PAGE = ("<!DOCTYPE html><body><script>fetch('/health').then((response) => response.text())"
        ".then((text) => document.body.textContent = `the wiki is ${text}`)</script>")
CHROMIUM_FLAGS = ["--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run",
                  "--disable-background-networking", "--disable-component-update", "--no-proxy-server",
                  "--virtual-time-budget=30000", "--dump-dom"]


class RealClients(PeopleSite):
    def steps(self):
        return [self.services_and_a_login, self.psql, self.pg_dump, self.mariadb, self.redis_cli,
                self.chromium]

    def services_and_a_login(self):
        add_services(self.back, {"name": "db", "port": 5432}, {"name": "sql", "port": 3306},
                     {"name": "cache", "port": 6379}, {"name": "wiki", "port": 8080, "protocol": "http"})
        with concurrent.futures.ThreadPoolExecutor() as pool:
            makers = (PostgreSQL, MariaDB, Redis, lambda host: Nginx(host, PAGE))
            self.postgres, *_ = pool.map(lambda make: make(self.back).start(), makers)
        self.start()
        self.alice = self.sign_in("alice")

    def run_client(self, service, *command, check=True):
        """One command of the operator, and one of the user."""
        words = ("forward", service, "--", *command)
        expect(self.alice.ctl(*words, check=False)[0] == 4, f"{service} needs no grant")
        self.operator("intentions", "allow", ALICE, service, "--for", "1h", "--why", "test")
        out = self.alice.ctl(*words, check=check, timeout=120)[1]
        self.operator("intentions", "revoke", ALICE, service)
        return out

    def refusal_of(self, service, *command):
        """The applications trust localhost by default, and must not take a person for that."""
        return self.run_client(service, "sh", "-c", '"$@" 2>&1', "sh", *command, check=False)

    def psql(self):
        psql = [find("psql"), "-U", "postgres", "-AtqX", "-w", "-v", "ON_ERROR_STOP=1"]
        error = self.refusal_of("db", *psql, *ADDRESS, "-c", "SELECT 1")
        expect("no pg_hba.conf entry" in error, error)
        with Path(self.postgres.folder, "cluster", "pg_hba.conf").open("a") as rules:
            rules.write("host all all 247.0.0.0/30 scram-sha-256\n")
        self.back.host.run([*psql, "-h", "127.0.0.1", "-c", "SELECT pg_reload_conf()",
                            "-c", "CREATE ROLE alice LOGIN SUPERUSER PASSWORD 'pw'"])
        self.alice.variables["PGPASSWORD"] = "pw"
        create = f"CREATE TABLE t AS SELECT md5(n::text) FROM generate_series(1, {ROWS}) n"
        out = self.run_client("db", *psql, *ADDRESS, "-U", "alice", "postgres", "-c", create,
                              "-c", "SELECT current_user, count(*) FROM t GROUP BY 1")
        expect(out == f"alice|{ROWS}\n", out)

    def pg_dump(self):
        out = self.run_client("db", find("pg_dump"), *ADDRESS, "-U", "alice", "postgres")
        rows = "".join(hashlib.md5(b"%d" % n).hexdigest() + "\n" for n in range(1, ROWS + 1))
        expect(rows in out, f"the dump of {len(out)} bytes lacks rows")

    def mariadb(self):
        """The server speaks first."""
        mariadb = [find("mariadb"), "--no-defaults", "--batch", "--skip-column-names"]
        forwarded = [*mariadb, "-h", "{host}", "-P", "{port}", "-e", "SELECT current_user()"]
        error = self.refusal_of("sql", *forwarded, "-u", "root")
        expect("is not allowed to connect" in error, error)
        self.back.host.run([*mariadb, "-h", "127.0.0.1", "-u", "root",
                            "-e", "CREATE USER alice@'247.0.0.%' IDENTIFIED BY 'pw'"])
        out = self.run_client("sql", *forwarded, "-u", "alice", "-ppw")
        expect(out == "alice@247.0.0.%\n", out)

    def redis_cli(self):
        error = self.refusal_of("cache", find("redis-cli"), *ADDRESS, "PING")
        expect("protected mode" in error, error)
        self.back.host.run([find("redis-cli"), "CONFIG", "SET", "requirepass", "pw"])
        self.alice.variables["REDISCLI_AUTH"] = "pw"
        out = self.run_client("cache", find("redis-cli"), *ADDRESS, "INCRBY", "n", "42")
        expect(out == "42\n", out)

    def chromium(self):
        out = self.run_client("wiki", find("chromium"), *CHROMIUM_FLAGS, "http://{host}:{port}/")
        expect("the wiki is ok" in out, out)


run_steps("people", PeopleSite.HOSTS, RealClients, independent=True)
