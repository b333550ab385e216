"""The processes of a staged service: each has a control group, a registration and a supervisor."""

import copy
import functools
import json
import os
import signal
import subprocess
import time
from pathlib import Path

from drivers import DRIVERS
from harness import PYTHON, Daemon, as_user, run, wait_until
from programs import find

USER = "nobody"
RESTART_SECONDS = 5
POSTGRES_SCHEMA = """
CREATE ROLE app LOGIN;
ALTER ROLE app SET statement_timeout = '5s';
CREATE TABLE products AS SELECT id, md5(id::text) AS name FROM generate_series(1, 1000) id;
ALTER TABLE products ADD PRIMARY KEY (id);
CREATE TABLE stock AS SELECT id, 0 AS sold FROM generate_series(1, 1000) id;
ALTER TABLE stock ADD PRIMARY KEY (id);
CREATE TABLE orders (id serial PRIMARY KEY, note text);
GRANT ALL ON products, stock, orders, orders_id_seq TO app;
ANALYZE;
"""
MARIADB_SCHEMA = """
FLUSH PRIVILEGES;
CREATE DATABASE feed;
USE feed;
CREATE TABLE posts (id int PRIMARY KEY, author int, body char(32), KEY by_author (author));
INSERT INTO posts SELECT seq, seq % 10000, md5(seq) FROM seq_1_to_50000;
CREATE TABLE views (id int AUTO_INCREMENT PRIMARY KEY, post int);
CREATE USER app@'127.0.0.1';
GRANT SELECT ON feed.posts TO app@'127.0.0.1';
GRANT INSERT ON feed.views TO app@'127.0.0.1';
"""


def mariadb_options(folder):
    return ["--no-defaults", f"--datadir={folder}", f"--tmpdir={folder}", "--innodb-log-file-size=8M",
            "--innodb-buffer-pool-size=16M", "--key-buffer-size=1M", "--aria-pagecache-buffer-size=1M",
            "--innodb-flush-log-at-trx-commit=0", "--innodb-use-native-aio=0"]


def postgres_program(name):
    return find(name, "/usr/lib/postgresql/*/bin")


@functools.cache
def template(driver, parent):
    """A data directory with the schema, which each database of that kind copies."""
    folder = os.path.join(parent, f"template-{driver}")
    run(["install", "-d", "-m", "700", "-o", USER, folder])
    if driver == "postgres":
        create = [postgres_program("initdb"), "-U", "postgres", "-A", "trust", "--locale=C", "--no-sync",
                  "--wal-segsize=1", folder]
        fill = [postgres_program("postgres"), "--single", "-F", "-D", folder, "postgres"]
        schema = POSTGRES_SCHEMA
    else:
        options = mariadb_options(folder)
        create = [find("mariadb-install-db"), *options, "--force", "--skip-test-db",
                  "--auth-root-authentication-method=normal"]
        fill, schema = [find("mariadbd", "/usr/sbin"), *options, "--bootstrap"], MARIADB_SCHEMA
    run([*as_user(USER), *create], 120)
    subprocess.run([*as_user(USER), *fill], input=schema.encode(), capture_output=True, check=True,
                   timeout=120)
    return folder


class Instance:
    def __init__(self, service, role, machine, port):
        self.service, self.role, self.machine, self.port = service, role, machine, port
        self.id = f"{service}-{machine.name.rpartition('-')[2]}"
        self.group = machine.group.below(f"system.slice/{self.id}.service")
        self.folder = machine.host.path("disks", self.id)
        self.program, self.restart_at, self.supervised = None, None, False
        self.definition = {"name": service, "id": self.id, "port": port, "meta": {"version": "1"},
                           "process": {"unit": f"{self.id}.service"}}

    def start(self):
        isolated = ["unshare", "--ipc", *self.machine.host.inside(self.command(), USER)]  # leaves no segments
        command = self.group.inside(isolated)
        self.program = Daemon(command, self.machine.host.path(f"{self.id}.log"))
        self.supervised, self.restart_at = True, None

    def stop(self):
        self.supervised = False
        self.group.kill()
        self.program.process.wait()

    def supervise(self):
        """Restarts the instance as systemd would."""
        if self.supervised and self.program.process.poll() is not None:
            self.restart_at = self.restart_at or time.monotonic() + RESTART_SECONDS
            if time.monotonic() >= self.restart_at:
                self.start()

    def write_definition(self):
        self.machine.add_service_file(self.id, json.dumps({"services": [self.definition]}))

    def register(self, **changes):
        with self.machine.files:
            self.definition.update(changes)
            self.write_definition()
            self.machine.reload()

    def deregister(self):
        with self.machine.files:
            self.machine.remove_service_file(self.id)
            self.machine.reload()


class Application(Instance):
    def __init__(self, service, role, machine, port, upstreams):
        """upstreams: for each callee's role, its service, driver and local port."""
        super().__init__(service, role, machine, port)
        self.plan = {"port": port, "routes": copy.deepcopy(role.routes), "jobs": {}, "flaw": {},
                     "upstreams": {name: [driver, local, role.calls[name]]
                                   for name, (_, driver, local) in upstreams.items()}}
        self.definition.update(
            protocol="http", checks=[{"http": f"http://127.0.0.1:{port}/health", "interval": "5s",
                                      "timeout": "2s"}],
            upstreams=[{"name": name, "bind": f"127.0.0.1:{local}"} for name, _, local in upstreams.values()])

    def prepare(self):
        run(["install", "-d", "-o", USER, self.folder])
        self.write_plan()

    def command(self):
        return [PYTHON, "-BS", str(Path(__file__).with_name("application.py")), f"{self.folder}.json"]

    def await_ready(self):
        self.program.read_ready_line(60)

    def write_plan(self):
        Path(f"{self.folder}.new").write_text(json.dumps(self.plan))
        os.replace(f"{self.folder}.new", f"{self.folder}.json")

    def change(self, **fields):
        """Changes the running application's behavior, unknown to the mesh."""
        self.plan.update(copy.deepcopy(fields))
        self.write_plan()
        self.program.process.send_signal(signal.SIGHUP)


class Database(Instance):
    def __init__(self, service, role, machine, port):
        super().__init__(service, role, machine, port)
        kind = "listener" if role.driver == "mariadb" else "tcp"  # MariaDB counts failed logins
        self.definition["checks"] = [{kind: f"127.0.0.1:{port}", "interval": "5s"}]

    def prepare(self):
        run(["install", "-d", "-m", "700", "-o", USER, self.folder])
        if self.role.driver != "redis":
            run(["cp", "-aT", template(self.role.driver, os.path.dirname(self.machine.host.folder)),
                 self.folder], 60)

    def command(self):
        if self.role.driver == "redis":
            return [find("redis-server"), "--port", str(self.port), "--bind", "127.0.0.1", "--save", "",
                    "--hz", "2", "--dir", self.folder, "--unixsocket", "socket", "--logfile", "/dev/null"]
        if self.role.driver == "mariadb":
            return [find("mariadbd", "/usr/sbin"), *mariadb_options(self.folder),
                    f"--socket={self.folder}/socket", f"--port={self.port}", "--bind-address=127.0.0.1",
                    "--skip-name-resolve", "--max-connections=40"]
        settings = ["listen_addresses=127.0.0.1", f"unix_socket_directories={self.folder}", "fsync=off",
                    "shared_buffers=8MB", "max_connections=40", "dynamic_shared_memory_type=mmap"]
        return [postgres_program("postgres"), "-D", self.folder, "-p", str(self.port),
                *(f"--{setting}" for setting in settings)]

    def connect(self):
        """An administrator's connection, which bypasses the mesh."""
        driver = DRIVERS[self.role.driver]
        if self.role.driver == "redis":
            return driver(f"{self.folder}/socket", 600)
        if self.role.driver == "mariadb":
            return driver(f"{self.folder}/socket", 600, "root")
        return driver(f"{self.folder} port={self.port}", 600, "postgres")

    def execute(self, *statements):
        connection = self.connect()
        try:
            for statement in statements:
                connection.call(statement)
        finally:
            connection.close()

    def await_ready(self):
        wait_until(f"{self.id} accepts connections", lambda: self.execute() is None, 60, 0.2, OSError)
