#!/usr/bin/env python3
"""Response times, error replies and round trips of real Redis and PostgreSQL servers on another host.

response_times_test.py BUILD-FOLDER
"""

import os
import signal

from echo_clients import eventually
from harness import expect, wait_until
from link import HostLink
from mesh import MeshHost, run_steps
from programs import PostgreSQL, Redis, find

ROUND_TRIP = 0.03  # shorter than a delayed acknowledgement
QUERY_TIME = 0.2


class ResponseTimes:
    def __init__(self, network, programs):
        self.network = network
        self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.client, self.databases = self.hosts

    def steps(self):
        return [self.start, self.redis_replies, self.postgresql_replies, self.own_tls_is_not_measured,
                self.no_query_or_result_is_stored, self.history_separates_the_server_from_the_network,
                self.stop]

    def start(self):
        self.client.be_first("allow")
        self.postgresql = PostgreSQL(self.databases).start()
        self.redis = Redis(self.databases).start()
        for name, port in (("db", 5432), ("cache", 6379)):
            self.databases.add_service_file(name, f"services: [{{name: {name}, port: {port}}}]")
        self.databases.enter(self.client)
        eventually("Redis responds", lambda: self.redis_cli("PING", check=False) == "PONG")
        eventually("PostgreSQL responds", lambda: self.sql("SELECT 1") == "1")

    def redis_cli(self, *words, check=True):
        return self.client.host.run([find("redis-cli"), "-h", "cache.mesh", *words], check=check)[1].strip()

    def psql(self, options=""):
        return [find("psql"), f"host=db.mesh user=postgres {options}", "-AtqX"]

    def sql(self, *statements, options=""):
        words = [word for statement in statements for word in ("-c", statement)]
        return self.client.host.run([*self.psql(options), *words], check=False)[1].strip()

    def metric(self, name, *labels):
        lines = self.client.http.call("GET", "/metrics")[2].decode().split("\n")
        series = [line for line in lines if line.startswith(f"meshd_proxy_{name}{{")]
        return sum(float(line.split()[-1]) for line in series if all(f'"{text}"' in line for text in labels))

    def growth(self, service, action):
        """The turns, successful replies and error replies that the action causes."""
        def read():
            return [self.metric("turn_seconds_count", service), self.metric("replies_total", service, "ok"),
                    self.metric("replies_total", service, "error")]
        before = read()
        action()
        return [int(now - then) for now, then in zip(read(), before, strict=True)]

    def redis_replies(self):
        def commands():
            self.redis_cli("SET", "key", "-ERR " * 20_000)
            expect(self.redis_cli("GET", "key") == ("-ERR " * 20_000).strip(), "the value has changed")
            expect("WRONGTYPE" in self.redis_cli("LPUSH", "key", "x", check=False), "no error")
            self.redis_cli("-3", "COMMAND", "DOCS")  # HELLO, and deeply nested maps
            self.redis_cli("BRPOP", "queue", "0.1")  # a reply, but no turn
        grown = self.growth("cache", commands)
        expect(grown == [5, 5, 1], f"turns, replies and errors: {grown}")

    def postgresql_replies(self):
        rows = "SELECT repeat('E', 100) FROM generate_series(1, 5000)"
        grown = self.growth("db", lambda: self.sql(rows, "SELECT 1/0", "SELECT 1", options="sslmode=prefer"))
        expect(grown[0] >= 5 and grown[1:] == [3, 1], f"a login and three queries: {grown}")
        grown = self.growth("db", lambda: self.sql("SELECT 1", options="dbname=missing"))
        expect(grown[1:] == [0, 1], f"a failed login: {grown}")

    def own_tls_is_not_measured(self):
        path = os.path.join(self.postgresql.folder, "cluster", "server")
        command = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
                   "-nodes", "-subj", "/CN=db", "-keyout", f"{path}.key", "-out", f"{path}.crt"]
        self.databases.host.run(command, user="postgres")
        self.sql("ALTER SYSTEM SET ssl = on", "SELECT pg_reload_conf()")
        eventually("PostgreSQL accepts TLS", lambda: self.sql("SELECT 1", options="sslmode=require") == "1")
        grown = self.growth("db", lambda: self.sql("SELECT 1/0", options="sslmode=require"))
        expect(grown[0] >= 3 and grown[1:] == [0, 0], f"turns, replies and errors: {grown}")

    def no_query_or_result_is_stored(self):
        before = self.metric("replies_total", "error")
        expect("hush" in self.redis_cli("hush", check=False), "the error does not quote the command")
        expect(self.sql("SELECT 'hush'", "SELECT hush", options="sslmode=disable") == "hush", "no result")
        expect(self.metric("replies_total", "error") == before + 2, "the agent did not read the replies")
        for host in self.hosts:
            places = {path: str(host.http.json(f"/v1/mesh/{path}")) for path in ("flows", "traffic/history")}
            places["the metrics"] = host.http.call("GET", "/metrics")[2].decode()
            places["the log"] = host.daemon.log_text()
            leaks = [place for place, content in places.items() if "hush" in content]
            expect(not leaks, f"{host.name} has a query or result in {leaks}")

    def host_figures(self, holds):
        history = self.client.http.json("/v1/mesh/traffic/history", since="10s", destination="db", by="host")
        groups = history["Groups"]
        return groups and holds(groups[0]) and groups[0]

    def history_separates_the_server_from_the_network(self):
        script = self.client.host.path("queries.sql")
        with open(script, "w") as out:
            query = f"SELECT pg_sleep({QUERY_TIME})"
            out.write(f"{query};\n{query}, 1 / (random() * 0)::int;\n" * 1000)
        with HostLink(self.network, self.databases.host) as link:
            session = self.client.host.start([*self.psql("sslmode=disable"), "-f", script], "psql")
            slow = wait_until("a slow server on a fast network", lambda: self.host_figures(
                lambda host: host.get("Mean", 0) >= QUERY_TIME and host.get("RoundTrip", 1) < ROUND_TRIP / 2
                and 0.4 < host.get("ErrorReplies", 0) < 0.6), 90, pause=0.5)
            link.set(round_trip=ROUND_TRIP)
            far = wait_until("the round trip of the same connection rises", lambda: self.host_figures(
                lambda host: ROUND_TRIP <= host.get("RoundTrip", 0) < 2 * ROUND_TRIP), 90, pause=0.5)
            session.stop(signal.SIGKILL)
        samples = self.metric("round_trip_seconds_count", self.databases.name)
        expect(samples >= 2, f"the metric has {samples} round trips")
        return f"{slow}, then {far}"

    def stop(self):
        self.postgresql.stop()
        self.redis.stop()


if __name__ == "__main__":
    run_steps("turns", 2, ResponseTimes)
