#!/usr/bin/env python3
"""`meshctl adopt`: a web server and what it calls run in control groups of systemd's form on hosts that nobody prepared; one
command makes each a service that the other host reaches by name, and removing its file undoes that.

    adopt_test.py BUILD-FOLDER
"""

import atexit
import json
import os
import signal
import sys

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import expect, run, waiter  # noqa: E402
from mesh import ECHO, MeshHost, run_steps  # noqa: E402
from programs import MariaDB  # noqa: E402

PATIENCE = 30.0
WEB_PORT, DB_PORT, CACHE_PORT = 8080, 5432, 6379

# Says hello first, as many databases do.
DB = """
import socketserver, sys
class Hello(socketserver.BaseRequestHandler):
    def handle(self):
        self.request.sendall(b"hello from db\\n")
        while self.request.recv(4096): pass
class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True
    def handle_error(self, *_): pass
Server(("0.0.0.0", int(sys.argv[1])), Hello).serve_forever()
"""

# A web server that asks its database, at an address of its own configuration, for each answer, which takes 50 ms; and a cache of its
# host, never.
WEB = """
import http.server, socket, sys, time
def ask(address):
    host, port = address.rsplit(":", 1)
    with socket.create_connection((host, int(port)), 5) as db:
        time.sleep(0.05)
        return db.recv(64)
cache = socket.create_connection(("127.0.0.1", int(sys.argv[3])), 5)
class Page(http.server.BaseHTTPRequestHandler):
    def answer(self, body):
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
    def do_HEAD(self): self.answer(b"")
    def do_GET(self):
        body = ask(sys.argv[2])
        self.answer(body)
        self.wfile.write(body)
    def log_message(self, *_): pass
http.server.ThreadingHTTPServer(("0.0.0.0", int(sys.argv[1])), Page).serve_forever()
"""

# Listens on each argument: a port, or the path of a Unix socket that only its group can use.
LISTEN = """
import os, signal, socket, sys
os.umask(0o117)
held = [socket.create_server(("", int(at))) if at.isdigit() else socket.create_server(at, family=socket.AF_UNIX)
        for at in sys.argv[1:]]
signal.pause()
"""

UDP_RELAY = """
import signal, socket
incoming, outgoing = (socket.socket(socket.AF_INET, socket.SOCK_DGRAM) for _ in range(2))
incoming.bind(("", 514))
outgoing.sendto(b"", ("127.0.0.1", 9))
signal.pause()
"""

# A host's programs have a /sys of their own, without control groups.
WITH_GROUPS = ["bash", "-c", 'mount -t cgroup2 cgroup2 /sys/fs/cgroup && exec "$@"', "--"]
IN_GROUP = ["bash", "-c", 'mkdir -p "$1" && echo 0 > "$1/cgroup.procs" && shift && exec "$@"', "--"]

wait_until = waiter(PATIENCE)


class Units:
    """Control groups as a systemd makes them for its units. All hosts share the machine's tree, so names carry our pid."""

    def __init__(self):
        self.slice = f"/sys/fs/cgroup/adopt{os.getpid()}.slice"
        self.folders = []
        atexit.register(self.remove)

    def name(self, program):
        template, at, instance = program.partition("@")
        return f"{template}-{os.getpid()}{at}{instance}"

    def start(self, host, program, command):
        self.folders.append(f"{self.slice}/{self.name(program)}.service")
        return host.start([*WITH_GROUPS, *IN_GROUP, self.folders[-1], *command], program)

    def remove(self):
        """When all hosts are gone. Some machines take empty groups away by themselves."""
        run(["unshare", "--mount", *WITH_GROUPS, "rmdir", *self.folders, self.slice], check=False)


class Adopt:
    def __init__(self, network, programs):
        self.a, self.b = self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.units = Units()

    def adopt(self, host, program, *words, check=True, **how):
        command = [*WITH_GROUPS, host.programs.meshctl, "adopt", self.units.name(program), *words, "--address", host.socket, *host.place]
        return host.host.run(command, check=check, **how)

    def legacy_hosts(self):
        self.a.be_first(through=WITH_GROUPS)
        self.b.enter(self.a, through=WITH_GROUPS)
        python = [sys.executable, "-c"]
        self.units.start(self.a.host, "db", [*python, DB, str(DB_PORT)])
        self.units.start(self.b.host, "cache", [*python, DB, str(CACHE_PORT)])
        wait_until("the cache", lambda: self.b.host.run(["bash", "-c", f"exec 3<>/dev/tcp/127.0.0.1/{CACHE_PORT}"], check=False)[0] == 0)
        self.units.start(self.b.host, "web", [*python, WEB, str(WEB_PORT), f"{self.a.host.address}:{DB_PORT}", str(CACHE_PORT)])
        wait_until("the web server", lambda: self.from_a(f"http://{self.b.host.address}:{WEB_PORT}/") == "hello from db")
        return "db on one host, web and cache on the other; the mesh knows none of them"

    def from_a(self, url):
        return self.a.curl(url, check=False)[1].strip()

    def asked(self):
        """Whoever says nothing changes nothing."""
        words = [self.units.name("db"), "--for", "200ms", "--apply", "--address", self.a.socket, *self.a.place]
        status, _, err = self.a.host.run([*WITH_GROUPS, "bash", "-c", '"$@" </dev/null', "--", self.a.programs.meshctl, "adopt", *words], check=False)
        expect(status == 2 and "[y/N]" in err and "--yes" in err and not os.listdir(self.a.conf_dir), f"{status}: {err}")
        return "without an answer nothing is written"

    def adopt_the_called_one(self):
        _, out, _ = self.adopt(self.a, "db", "--name", "db", "--for", "1s", "--apply", "--yes")
        expect("db is in the catalog" in out and "To undo: rm" in out, out)
        expect([row["Service"]["Port"] for row in self.a.ctl_json("services", "show", "db")] == [DB_PORT], "db has another port")
        with open(os.path.join(self.a.conf_dir, "db.yaml")) as written:
            text = written.read()
        for part in ("preserve_client_ip: true", "dialed_directly: true", f'listener: "127.0.0.1:{DB_PORT}"'):
            expect(part in text, f"the file lacks {part!r}:\n{text}")
        return out.split("\n")[0].replace(self.a.host.folder, "")

    def load(self):
        """Somebody uses the web server while it is watched."""
        return self.a.host.start(["bash", "-c", f"while curl -sS -m 5 http://{self.b.host.address}:{WEB_PORT}/; do :; done"], "load")

    def proposal(self):
        load = self.load()
        _, out, _ = self.adopt(self.b, "web", "--name", "web", "--for", "3s")
        load.stop(signal.SIGTERM)
        for part in (f"port: {WEB_PORT}\n    protocol: http  # a guess", f"process: {{unit: {self.units.name('web')}.service}}",
                     f'http: "http://127.0.0.1:{WEB_PORT}/"', f"- db  # it connects to {self.a.host.address}:{DB_PORT}; to use the mesh, connect to db.mesh:{DB_PORT}",
                     f"127.0.0.1:{CACHE_PORT}, {self.units.name('cache')}.service on this host", "meshctl intentions allow web db",
                     f"meshctl intentions allow node/{self.a.name} web"):
            expect(part in out, f"the proposal lacks {part!r}:\n{out}")
        path = self.b.host.path("proposal.yaml")
        with open(path, "w") as proposal:
            proposal.write(out)
        return self.b.host.run([self.b.programs.meshctl, "validate", path])[1].strip().removeprefix(self.b.host.folder)

    def apply(self):
        load = self.load()
        _, out, _ = self.adopt(self.b, "web", "--name", "web", "--for", "3s", "--apply", "--yes")
        load.stop(signal.SIGTERM)
        expect("web is in the catalog" in out and "Not allowed yet:\n" in out, out)
        commands = [line.split("#")[0].split()[1:] for line in out.split("\n") if line.startswith("  meshctl intentions allow")]
        expect(len(commands) == 2, out)
        for command in commands:
            self.a.ctl(*command)
        wait_until("the other host reaches it by name", lambda: self.from_a("http://web.mesh/") == "hello from db")
        wait_until("its check passes", lambda: [check["Status"] for row in self.a.ctl_json("services", "show", "web") for check in row["Checks"]
                                                if check["ServiceID"]] == ["passing"])
        unseen_cgroup = "/v1/mesh/whoami?uid=0&cgroup=999999999"
        wait_until("whoami identifies a new cgroup", lambda: f'"node/{self.b.name}"'.encode() in self.b.http.call("GET", unseen_cgroup)[2])
        return "curl http://web.mesh/ on the other host: hello from db"

    def again(self):
        """Nothing is left to allow; a file that somebody has changed stays."""
        _, out, _ = self.adopt(self.b, "web", "--name", "web", "--for", "1s", "--apply", "--yes")
        expect("Not allowed yet" not in out, out)
        path = os.path.join(self.b.conf_dir, "web.yaml")
        with open(path, "a") as changed:
            changed.write("# mine\n")
        status, _, err = self.adopt(self.b, "web", "--name", "web", "--for", "1s", "--apply", "--yes", check=False)
        expect(status == 1 and "modified by hand" in err, f"{status}: {err}")
        with open(path) as kept:
            expect(kept.read().endswith("# mine\n"), "the file was written")
        return err.strip().replace(self.b.host.folder, "").split("\n")[-1]

    def refused(self):
        status, _, err = self.adopt(self.b, "wbe", check=False)
        expect(status == 3 and f"did you mean '{self.units.name('web')}'?" in err, f"{status}: {err}")
        status, _, err = self.adopt(self.b, "db", "--for", "200ms", check=False)  # runs, but on the other host
        expect(status == 3 and "neither listened" in err, f"{status}: {err}")
        return err.strip().split("\n")[-1]

    def undone(self):
        self.b.remove_service_file("web")
        self.b.reload()
        wait_until("it is gone", lambda: "web" not in self.a.ctl("services", "list"))
        expect(self.from_a(f"http://{self.b.host.address}:{WEB_PORT}/") == "hello from db", "the program does not answer any more")
        return "file removed, agent reloaded: no service web; the program goes on"

    def adopt_when_listening(self, program, name, listener):
        def proposed():
            return listener in self.adopt(self.b, program, "--for", "10ms", check=False)[1]
        wait_until(f"{program} listens", proposed)
        return self.adopt(self.b, program, "--name", name, "--for", "10ms", "--apply", "--yes")

    def edit(self, name, old, new):
        with open(os.path.join(self.b.conf_dir, f"{name}.yaml")) as before:
            text = before.read()
        self.b.add_service_file(name, text.replace(old, new))
        self.b.reload()

    def wait_check(self, service, status):
        wait_until(f"{service} is {status}",
                   lambda: self.b.http.json("/v1/agent/checks")[f"service:{service}"]["Status"] == status)

    def mariadb_counts_no_error(self):
        server = MariaDB(self.b)
        server.bind = self.b.host.address
        as_its_user = ["setpriv", f"--reuid={server.user}", f"--regid={server.user}", "--clear-groups"]
        running = self.units.start(self.b.host, "sql", [*as_its_user, *server.command()])
        self.adopt_when_listening("sql", "sql", f'listener: "{server.bind}:3306"')
        self.edit("sql", "interval: 10s", "interval: 100ms")
        self.wait_check("sql", "passing")
        query = ["mariadb", "--no-defaults", "-S", f"{server.folder}/socket", "-Ne",
                 "show global status like 'Aborted_connects'"]
        aborted = wait_until("a login", lambda: self.b.host.run(query, check=False)[1].split())
        expect(aborted == ["Aborted_connects", "0"], aborted)
        running.stop(signal.SIGTERM, PATIENCE)
        self.wait_check("sql", "critical")

    def a_template_and_a_name_in_use(self):
        for number in (1, 2):
            self.units.start(self.b.host, f"worker@{number}", [sys.executable, "-c", ECHO, "0.0.0.0", f"700{number}"])
        self.adopt_when_listening("worker@", "worker", "port-7002")
        wait_until("two instances", lambda: sorted(
            row["ServicePort"] for row in self.b.http.json("/v1/catalog/service/worker")) == [7001, 7002])
        _, out, _ = self.adopt(self.b, "worker@1", "--name", "db", "--for", "10ms")
        expect(f"db already has instances on {self.a.name}" in out and "all 2 running instances" in out, out)
        _, out, _ = self.adopt(self.b, "worker@", "--name", "worker", "--for", "10ms")
        expect("Warning" not in out, out)

    def a_unix_socket(self):
        path = self.b.host.path("fpm.sock")
        self.units.start(self.b.host, "fpm", [sys.executable, "-c", LISTEN, path])
        _, _, err = self.adopt_when_listening("fpm", "php", f'socket_path: "{path}"')
        expect("as the local user meshd" in err and "the user meshd needs" in err, err)

    def open_listeners_of_a_closed_service(self):
        self.units.start(self.b.host, "node", [sys.executable, "-c", LISTEN, "61002", "61001", "4369"])
        self.adopt_when_listening("node", "erlang", "all_listeners: true")
        self.edit("erlang", "    all_listeners: true", "    exposure: mesh")

        def named():
            found = json.loads(self.b.ctl("doctor", "--json", check=False))["Findings"]
            return [one["What"] for one in found if "also listen" in one["What"]]
        what, = wait_until("doctor names them", named)
        expect("listen on 0.0.0.0:61001, 0.0.0.0:61002, where" in what, what)

    def udp_ports(self):
        self.units.start(self.b.host, "logs", [sys.executable, "-c", UDP_RELAY])
        self.adopt_when_listening("logs", "logs", "probably only send")
        self.edit("logs", "interval: 10s", "interval: 100ms")
        self.wait_check("logs", "passing")
        _, out, _ = self.adopt(self.b, "logs", "--for", "10ms")
        expect("udp_ports: [514]\n" in out, out)

    def an_application_that_registers_itself(self):
        self.units.start(self.b.host, "spring", [sys.executable, "-c", LISTEN, "7100"])
        self.b.http.put("/v1/agent/service/register", {"Name": "orders", "ID": "orders-7100", "Port": 7100})
        self.adopt_when_listening("spring", "orders", "service_settings:\n  - name: orders\n")
        rows = self.b.http.json("/v1/agent/services").values()
        orders = [(row["ID"], row["Process"]["Unit"]) for row in rows if row["Service"] == "orders"]
        expect(orders == [("orders-7100", f"{self.units.name('spring')}.service")], orders)

    def steps(self):
        return [self.legacy_hosts, self.asked, self.adopt_the_called_one, self.proposal, self.apply, self.again, self.refused, self.undone,
                self.mariadb_counts_no_error, self.a_template_and_a_name_in_use, self.a_unix_socket,
                self.open_listeners_of_a_closed_service, self.udp_ports,
                self.an_application_that_registers_itself]


run_steps("adopt", 2, Adopt)
