#!/usr/bin/env python3
"""containers_test.py BUILD namespaces|podman|docker|docker-containerd|churn

Containers in a mesh that denies by default.
The agent is unprivileged, and meshd-netns has only the capabilities of its unit.
"""

import contextlib
import ipaddress
import json
import os
import re
import select
import signal
import socket
import stat
import subprocess
import sys
import time
from pathlib import Path

from container_engine import Docker, Podman, in_cgroup, make_cgroup
from harness import PYTHON, Daemon, Steps, as_user, expect, run, wait_until, waiter
from hosts import Network
from manager import Adopted, Manager, become_subreaper
from mesh import ECHO, MeshHost, Programs, end
from program_copies import copy_program
from unit_privileges import as_unit

BURST = """
import socket
sockets = [socket.create_connection(("private.mesh", 7000), 30) for _ in range(100)]
for each in sockets:
    each.sendall(b"x")
print(sum(each.recv(1) == b"x" for each in sockets))
"""

STALL = """
import signal, socket, sys
connection = socket.create_server(("127.0.0.1", 7001)).accept()[0]
connection.recv(1)
open(sys.argv[1], "w").close()
signal.pause()
"""

REDIRECT = """
import http.server, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(302)
        self.send_header("Location", sys.argv[1])
        self.end_headers()
http.server.HTTPServer(("127.0.0.1", 7002), Handler).serve_forever()
"""

OUTSIDE_NAME, OUTSIDE_ADDRESS = "api.example.test", "192.0.2.7"
DNSMASQ = ["dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null", "--pid-file=", "--no-resolv",
           "--no-hosts", "--bind-interfaces", "--cache-size=0", "--log-facility=-"]

# As after `meshctl dns enable`. Arguments: its /usr, the link's index and the link's name server.
RESOLVED = """set -e
echo systemd-resolve:x:991:991::/:/bin/false >>/etc/passwd
echo systemd-resolve:x:991: >>/etc/group
echo 0123456789abcdef0123456789abcdef >/etc/machine-id
mkdir -p /etc/systemd /run/systemd/netif/links
printf '%s\\n' '[Resolve]' DNS=127.128.0.53 Domains=~mesh FallbackDNS= LLMNR=no MulticastDNS=no \\
  >/etc/systemd/resolved.conf
printf '%s\\n' ADMIN_STATE=configured OPER_STATE=routable DNS=$2 >/run/systemd/netif/links/$1
mount --bind "$0" /usr
exec /usr/lib/systemd/systemd-resolved
"""


eventually = waiter(60)


def fetch(inside, address):
    done = subprocess.run([*inside, "busybox", "wget", "-Y", "off", "-qO-", f"http://{address}/"],
                          stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60, check=False)
    return done.stdout == "hello\n"


def lookup(inside, name, *server):
    command = [*inside, "busybox", "nslookup", "-type=a", f"{name}.", *server]
    return run(command, timeout=60, check=False)[1]


def resolves(inside, *server):
    return OUTSIDE_ADDRESS in lookup(inside, OUTSIDE_NAME, *server)


def descriptors(daemon):
    return len(os.listdir(f"/proc/{daemon.pid}/fd"))


def show_cgroups(host):
    """`ip netns exec` mounts a new /sys, without the cgroups that identify host-network containers."""
    inside, script = host.inside, 'mount -t cgroup2 none /sys/fs/cgroup && exec "$@"'
    host.inside = lambda command, user=None: inside(["sh", "-c", script, "sh", *as_user(user), *command])


class Base:
    def __init__(self, network, cleanup):
        self.cleanup = cleanup
        programs = Programs(sys.argv[1]).installed(os.path.join(network.folder, "bin"))
        programs.netns = copy_program(programs.netns, os.path.join(network.folder, "sbin"))
        self.server = MeshHost(network.hosts[0], programs)
        self.agent = MeshHost(network.hosts[1], programs, user="nobody")
        self.remote, self.local = self.server.host.inside([]), self.agent.host.inside([])
        show_cgroups(self.agent.host)
        self.manager = Manager(self.agent)
        self.site = self.server.host.path("site")
        self.helper = None
        self.streams = []

    def start_mesh(self):
        os.mkdir(self.site)
        Path(self.site, "index.html").write_text("hello\n")
        self.server.add_service_file("db", "services: [{name: db, port: 80}, {name: echo, port: 7000}]")
        self.server.add_service_file("slow", "services: [{name: slow, port: 7001, protocol: http}]")
        self.slow = self.server.host.start([PYTHON, "-c", STALL, self.server.host.path("stalled")], "slow")
        self.server.host.start(self.httpd("80"), "db")
        self.server.host.start([PYTHON, "-c", ECHO, "127.0.0.1", "7000"], "echo")
        self.server.be_first()
        self.agent.join(self.server.ctl("token", "join", "--services", "web,private,job*").strip())
        self.agent.start_steer()
        self.agent.start_daemon("agent")
        node = f"node/{self.server.name}"
        for pair in (("web", "db"), ("web", "echo"), ("web", "slow"), (node, "*")):
            self.server.ctl("intentions", "allow", *pair)

    def httpd(self, address):
        return ["busybox", "httpd", "-f", "-p", address, "-h", self.site]

    def spawn(self, command, log="applications", **how):
        program = Daemon(command, self.agent.host.path(f"{log}.log"), **how)
        self.cleanup.callback(program.stop, signal.SIGKILL)
        return program

    def helper_command(self):
        return [*as_unit("meshd-netns"), self.agent.programs.netns, "serve", *self.agent.place,
                "--user", "nobody"]

    def start_helper(self):
        self.helper = self.agent.host.start(self.helper_command(), "netns")

    def start_name_servers(self):
        """The site's name server, and a local stub that also uses the agent, like systemd-resolved."""
        site = self.server.host.address
        self.server.host.start([*DNSMASQ, f"--listen-address={site}", "--local=/#/",
                                f"--host-record={OUTSIDE_NAME},{OUTSIDE_ADDRESS}"], "site-dns")
        # If its first query is lost, dnsmasq with strict-order keeps sending that name to its last server.
        eventually("the site's server resolves", lambda: resolves(self.local, site))
        cgroup = make_cgroup(f"{self.agent.host.namespace}-stub")
        self.cleanup.callback(eventually, "the stub's cgroup is removed",
                              lambda: run(["rmdir", cgroup], check=False)[0] == 0)
        self.as_stub = [*in_cgroup(cgroup), "nsenter", f"--net=/run/netns/{self.agent.host.namespace}"]
        self.spawn([*self.as_stub, *self.stub_command(site)], log="stub")
        eventually("the stub resolves", lambda: resolves(self.local, "127.0.0.53"))

    def stub_command(self, site):
        return [*DNSMASQ, "--listen-address=127.0.0.53", "--strict-order", "--server=/mesh/127.128.0.53",
                f"--server={site}", "--server=127.128.0.53"]

    @contextlib.contextmanager
    def host_resolver(self, address):
        self.agent.host.set_resolver(address)
        yield
        self.agent.host.set_resolver("127.128.0.53")

    def outside_names(self):
        """The host's resolv.conf does not list the agent."""
        mesh = "127.128.0.53"
        for server in (self.server.host.address, "127.0.0.53"):
            eventually("it has no name server to forward to", lambda: not resolves(self.web, mesh))
            with self.host_resolver(server):
                eventually(f"it resolves through {server}", lambda: resolves(self.web, mesh))
                expect("NXDOMAIN" in lookup(self.web, "none.example.test", mesh), "no NXDOMAIN")
                # This is where a container on the host's network sends its queries.
                for transport in ("+notcp", "+tcp"):
                    dig = ["dig", f"@{mesh}", transport, OUTSIDE_NAME]
                    expect(OUTSIDE_ADDRESS in run([*self.local, *dig])[1], f"no response with {transport}")
                    if server == "127.0.0.53":
                        expect("REFUSED" in run([*self.as_stub, *dig])[1], "the stub's query was forwarded")
                expect("REFUSED" in lookup(self.local, OUTSIDE_NAME, "127.0.0.1:8600"), "port 8600 forwards")

    def configure(self, **config):
        self.agent.add_service_file("containers", json.dumps(config))
        self.agent.ctl("reload")

    def instances(self, service, **query):
        return [row["Service"] for row in self.server.http.json(f"/v1/health/service/{service}", **query)]

    def reports(self, command, level, *texts):
        def found():
            findings = json.loads(self.agent.ctl(*command.split(), "--json", check=False))["Findings"]
            lines = [f"{each['Where']} {each['What']}" for each in findings if each["Level"] == level]
            return all(any(text in line for line in lines) for text in texts)
        eventually(f"{command} reports {texts}", found)

    def verdicts(self):
        for address in ("db.mesh", "127.0.0.1:5432"):
            eventually(f"web calls {address}", lambda: fetch(self.web, address))
            expect(not fetch(self.private, address), f"private reached {address}")
            expect(not fetch(self.local, address), f"the host reached {address}")

    def separate_identities(self):
        self.verdicts()
        self.reports("explain web db", "ok", "is any process in")
        self.reports("explain private db", "error", "DENIED_BY_DEFAULT")
        eventually("another host calls web", lambda: fetch(self.remote, "web.mesh:8080"))
        expect(not fetch(self.private, "web.mesh:8080"), "private reached web")
        self.server.ctl("intentions", "allow", "private", "web")
        eventually("private calls web", lambda: fetch(self.private, "web.mesh:8080"))

    def open_streams(self):
        eventually("private is healthy", lambda: self.instances("private", passing=1))
        self.streams = [self.spawn([*inside, "busybox", "nc", name, "7000"], stdin=subprocess.PIPE).process
                        for inside, name in ((self.web, "echo.mesh"), (self.remote, "private.mesh"))]
        self.echo()

    def echo(self):
        for stream in self.streams:
            os.write(stream.stdin.fileno(), b"x")
            ready = select.select([stream.stdout], [], [], 30)[0]
            expect(ready and os.read(stream.stdout.fileno(), 1) == b"x", f"{stream.args[-2]} does not echo")

    @contextlib.contextmanager
    def undisturbed(self):
        def rows():
            checks = self.server.http.json("/v1/health/checks/web")
            return self.instances("web")[0]["CreateIndex"], checks[0]["ModifyIndex"]
        before = rows()
        yield
        self.echo()
        self.verdicts()
        eventually("another host calls web", lambda: fetch(self.remote, "web.mesh:8080"))
        expect(rows() == before, f"the catalog entries changed from {before} to {rows()}")

    def agent_restart(self):
        with self.undisturbed():
            self.manager.replace()

    def graceful_replacement(self):
        with self.undisturbed():
            # A request in flight keeps the old process draining.
            self.spawn([*self.web, "busybox", "wget", "-Y", "off", "-qO-", "http://slow.mesh:7001/"])
            eventually("the request arrives", lambda: os.path.exists(self.server.host.path("stalled")))
            old = self.agent.daemon.process
            pid = json.loads(self.agent.ctl("restart", "--json", timeout=200))["Main"]["PID"]
            self.agent.daemon.process = Adopted(pid, old.stdout)
            sockets = map(str.split, run([*self.web, "busybox", "cat", "/proc/net/tcp"])[1].splitlines())
            listeners = [f"socket:[{row[9]}]" for row in sockets if row[3] == "0A"]

            def released():
                held = run(["ls", "-l", f"/proc/{old.pid}/fd"], check=False)[1]
                return "socket:" in held and not any(listener in held for listener in listeners)
            eventually("the draining process closes web's listeners", released)
            self.slow.stop(signal.SIGKILL)
            expect(old.wait(60) == 0, "the replaced process failed")

    def helper_crash(self):
        with self.undisturbed():
            self.helper.stop(signal.SIGKILL)
            expect(fetch(self.web, "db.mesh"), "web cannot call without the helper")
            self.start_helper()
            eventually("the agent reconnects",
                       lambda: "meshd-netns" not in self.agent.ctl("doctor", "--json", check=False))

    def traffic_steps(self):
        return [self.separate_identities, self.open_streams, self.agent_restart, self.graceful_replacement,
                self.helper_crash, self.start_name_servers, self.outside_names]


class Namespaces(Base):
    def steps(self):
        return [self.declare, self.attach, *self.traffic_steps(), self.loopback_burst, self.dns_over_tcp,
                self.identity_stays_inside, self.agent_cannot_use_upstreams, self.loopback_stays_private,
                self.invalid_declarations, self.unattached_container, self.reload_rate, self.queue_shutdown,
                self.removal, self.boot_before_engine]

    def helper_command(self):
        return [*super().helper_command(), "--state-dir", self.agent.host.path("netns")]

    def path(self, name):
        return f"/run/netns/{self.agent.host.namespace}-{name}"

    def create(self, name):
        namespace = os.path.basename(self.path(name))
        run(["ip", "netns", "add", namespace])
        self.cleanup.callback(run, ["ip", "netns", "del", namespace], check=False)
        run(["ip", "-n", namespace, "link", "set", "lo", "up"])
        return [*self.local, "nsenter", f"--net={self.path(name)}"]

    def declare(self):
        upstreams = [{"name": "db", "bind": "127.0.0.1:5432"}]
        self.services = [
            {"name": "web", "netns": self.path("web"), "address": "10.88.0.2", "port": 8080,
             "upstreams": upstreams, "check": {"http": "http://localhost:8080/", "interval": "2s"}},
            {"name": "private", "netns": self.path("private"), "port": 7000, "upstreams": upstreams,
             "check": {"tcp": "127.0.0.1:7000", "interval": "2s"}}]
        self.configure(services=self.services)
        self.reports("doctor", "error", "meshd-netns is unavailable")
        self.reports("explain web db", "error", "has not attached it")
        self.start_helper()
        self.reports("doctor", "error", "No such file")
        expect(not self.instances("web"), "web is registered without a namespace")
        self.idle_descriptors = descriptors(self.helper)

    def attach(self):
        self.web, self.private = self.create("web"), self.create("private")
        run([*self.local, *f"ip link add web type veth peer name web netns {self.path('web')}".split()])
        for inside, address in ((self.local, "10.88.0.1/24"), (self.web, "10.88.0.2/24")):
            run([*inside, "sh", "-c", f"ip address add {address} dev web && ip link set web up"])
        self.spawn([*self.web, *self.httpd("8080")])
        self.spawn([*self.private, PYTHON, "-c", ECHO, "127.0.0.1", "7000"])
        self.agent.host.start(self.httpd("8080"), "same-port", user=4242)
        eventually("web is healthy", lambda: self.instances("web", passing=1))

    def loopback_burst(self):
        """More connections than the helper keeps sockets ready."""
        echoed = self.server.host.run([PYTHON, "-c", BURST], timeout=60)[1].strip()
        expect(echoed == "100", f"{echoed} of 100 connections echoed")

    def dns_over_tcp(self):
        found = run([*self.web, "dig", "+tcp", "+short", "db.mesh"])[1].split()
        expect(found and found == self.server.dig("db.mesh"), found)

    def identity_stays_inside(self):
        expect(not fetch(self.agent.host.inside([], user=4242), "db.mesh"), "a host process calls as web")
        neighbor = self.create("neighbor")
        run([*self.web, *f"ip link add side type veth peer name side netns {self.path('neighbor')}".split()])
        for inside, address in ((self.web, "10.89.0.1/24"), (neighbor, "10.89.0.2/24")):
            run([*inside, "sh", "-c", f"ip address add {address} dev side && ip link set side up && "
                                      "echo 1 >/proc/sys/net/ipv4/conf/side/route_localnet"])
        run([*neighbor, "sh", "-c", "ip address flush dev lo && ip route add 127.0.0.0/8 via 10.89.0.1"])
        eventually("the neighbor routes to web's loopback", lambda: fetch(neighbor, "127.0.0.1:8080"))
        for address in (self.server.dig("db.mesh")[0], "127.0.0.1:5432"):
            status = run([*neighbor, "curl", "-s", "--noproxy", "*", "-m", "1", address], check=False)[0]
            expect(status != 0, f"a neighbor calls {address} as web")
        probe = ("import socket, sys; s = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET); "
                 "s.connect(sys.argv[1]); print(len(s.recv(99)))")
        out = self.agent.host.run([PYTHON, "-c", probe, self.agent.host.path("run", "netns.sock")], user=4242)
        expect(out[1].strip() == "0", "the helper serves another user")

    def check(self, name):
        return self.agent.http.json("/v1/agent/checks")[name]

    def alias_of_web(self):
        return re.search(r"\[100:[0-9a-f:]+\]", self.check("service:web")["Output"])[0]

    def agent_cannot_use_upstreams(self):
        """Even web's own check must not reach db through web's upstream listener."""
        alias = self.alias_of_web()
        self.agent.http.put("/v1/agent/check/register", {
            "Name": "own", "ServiceID": "web", "HTTP": f"http://{alias}:5432/", "Interval": "1s",
            "Timeout": "1s"})
        eventually("the check has run", lambda: alias in self.check("own")["Output"])
        own = self.check("own")
        expect(own["Status"] == "critical" and "reserved" not in own["Output"], own)
        self.agent.http.put("/v1/agent/check/deregister/own")

    def loopback_stays_private(self):
        """Other instances and their checks cannot use web's alias."""
        api, alias = self.agent.http, self.alias_of_web()
        target, reserved = f"{alias}:8080", "reserved for another instance"
        name = f"{ipaddress.ip_address(alias[1:-1]).packed.hex()}.addr.mesh"
        self.agent.host.start([PYTHON, "-c", REDIRECT, f"http://{target}/"], "redirect")
        checks = {"http": ({"HTTP": f"http://user@{target}/"}, reserved),
                  "tcp": ({"TCP": target}, reserved),
                  "grpc": ({"GRPC": target}, reserved),
                  "h2ping": ({"H2PING": target}, reserved),
                  "container": ({"TCP": target, "ServiceID": "private"}, reserved),
                  "redirect": ({"HTTP": "http://127.0.0.1:7002/"}, reserved),
                  "name": ({"TCP": f"{name}:8080"}, "has no address")}
        for check, (fields, _) in checks.items():
            api.put("/v1/agent/check/register", {"Name": check, "Interval": "1s", **fields})
        for check, (_, reason) in checks.items():
            eventually(f"the check {check} is denied", lambda: reason in self.check(check)["Output"])
            api.put(f"/v1/agent/check/deregister/{check}")
        for service, address in (("job1", alias[1:-1]), ("job2", "")):
            api.put("/v1/agent/service/register", {"Name": service, "Address": address, "Port": 8080})
        caller = self.server.host.inside([])
        eventually("the host's port is reachable", lambda: fetch(caller, "job2.mesh:8080"))
        expect(not fetch(caller, "job1.mesh:8080"), "another service leads to web's loopback")
        for service in ("job1", "job2"):
            api.put(f"/v1/agent/service/deregister/{service}")

    def invalid_declarations(self):
        forbidden = self.create("forbidden")
        self.server.ctl("intentions", "allow", "db", "web")
        self.configure(services=[*self.services, {"name": "db", "netns": self.path("forbidden")},
                                 {"name": "job1", "netns": self.path("web")},
                                 {"name": "job2", "netns": f"/run/netns/{self.agent.host.namespace}"},
                                 {"name": "job3", "netns": self.agent.config}])
        self.reports("doctor", "error", "join token does not allow", "so it calls as web", "the host's own",
                     "is not a network namespace")
        expect(not fetch(forbidden, "web.mesh:8080"), "a namespace calls as a forbidden service")
        status, _, body = self.agent.http.call("PUT", "/v1/agent/service/register",
                                               {"Name": "job", "Netns": self.path("forbidden")})
        expect(status == 400 and b"conf.d" in body, (status, body))
        self.echo()

    def unattached_container(self):
        self.configure(services=[*self.services, {"name": "job", "address": "10.88.0.9", "port": 80}])
        self.reports("explain job db", "error", "cannot call the mesh")
        self.reports("explain job db --probe", "error", "cannot call the mesh")

    def connect_to_helper(self):
        client = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        client.settimeout(30)
        client.connect(self.agent.host.path("run", "netns.sock"))
        return client

    def reload_rate(self):
        started = time.monotonic()
        for _ in range(5):
            with self.connect_to_helper() as client:
                expect(client.recv(99), "the helper sent nothing")
        expect(time.monotonic() - started >= 0.99, "five reloads were less than 250 ms apart")

    def queue_shutdown(self):
        queues = 0
        with self.connect_to_helper() as client:
            while True:
                fd, = socket.recv_fds(client, 99, 1)[1]
                with open(fd, "rb", buffering=0):
                    if "memfd:" in os.readlink(f"/proc/self/fd/{fd}"):  # the state comes last
                        break
                    if stat.S_ISSOCK(os.fstat(fd).st_mode):
                        with socket.socket(fileno=os.dup(fd)) as shared:
                            if shared.family == socket.AF_UNIX:
                                shared.shutdown(socket.SHUT_RDWR)
                                queues += 1
            expect(queues, "the helper sent no queue")
            expect(client.recv(99), "the helper did not replace the queues")
        eventually("private accepts connections again", lambda: self.server.host.run(
            [PYTHON, "-c", BURST], timeout=60, check=False)[1].strip() == "100")

    def removal(self):
        run(["ip", "netns", "del", os.path.basename(self.path("private"))])
        eventually("private is deregistered", lambda: not self.instances("private"))
        self.configure(services=[])
        eventually("web is deregistered", lambda: not self.instances("web"))
        eventually("its listeners are closed", lambda: "127." not in run([*self.web, "ss", "-Hlntu"])[1])
        eventually("the helper holds nothing", lambda: descriptors(self.helper) <= self.idle_descriptors)

    def boot_before_engine(self):
        """systemd holds Docker's socket, and starts Docker only after the agent is ready."""
        engine = self.cleanup.enter_context(socket.socket(socket.AF_UNIX))
        engine.bind(self.agent.host.path("engine.sock"))
        engine.listen()
        self.agent.daemon.stop(signal.SIGKILL)
        self.manager.drop()
        self.helper.stop(signal.SIGTERM)
        helper_socket = Path(self.agent.host.path("run", "netns.sock"))
        helper_socket.unlink()
        config = {"container_engines": [engine.getsockname()], "services": self.services[:1]}
        self.agent.add_service_file("containers", json.dumps(config))
        self.start_helper()
        eventually("the helper listens", helper_socket.exists)
        logged = len(self.agent.daemon.log_text())
        self.agent.start_daemon("agent")
        expect("meshd-netns is unavailable" not in self.agent.daemon.log_text()[logged:], "the agent gave up")
        expect("web" in self.agent.http.json("/v1/agent/services"), "web waits for the engine")


class Labelled(Base):
    def engine_steps(self):
        return [self.first_call, self.engine_health, self.sibling_names, self.internal_network,
                self.unlabelled_call, self.loopback_only, self.closed_ports, self.capture,
                self.invalid_labels, self.container_restart]

    def start_helper(self):
        self.helper = self.spawn([*self.engine.enter, *self.helper_command()], log="netns")

    def start_engine(self):
        self.engine = self.make_engine()
        self.cleanup.callback(self.engine.close)
        self.engine.serve()
        self.start_helper()
        self.configure(container_engines=[self.engine.socket])
        self.reports("doctor", "ok", "the container engine responds")
        return self.engine("--version")

    def start_containers(self):
        self.engine.start("web", {"service": "web", "port": 8080, "protocol": "http", "check": "/index.html",
                                  "tags": "v1, blue", "upstreams": "db:5432"}, "httpd -f -p 8080")
        self.engine.start("private", {"service": "private", "port": 7000, "upstreams": "db:5432"},
                          "nc -ll -p 7000 -e cat")
        self.web, self.private = self.engine.inside("web"), self.engine.inside("private")
        web, = eventually("web is healthy", lambda: self.instances("web", passing=1))
        expect((web["Address"], web["Tags"]) == (self.engine.address("web"), ["v1", "blue"]), web)

    def first_call(self):
        """Each container has a new identity, and makes one attempt as soon as it starts."""
        self.engine("network", "create", "app")
        calls = [("db.mesh", []), ("db.mesh", ["--network=app"]), ("127.0.0.1:5432", []),
                 (self.server.dig("db.mesh")[0], [])]
        for number, (address, options) in enumerate(calls):
            self.server.ctl("intentions", "allow", f"job{number}", "db")
            body = self.engine.run({"service": f"job{number}", "upstreams": "db:5432"},
                                   f"wget -Y off -qO- http://{address}/",
                                   ["--rm", "--dns=127.128.0.53", *options])
            expect(body == "hello", f"{address} returned {body!r}")

    def engine_health(self):
        def becomes(status, output):
            def reached():
                self.engine.check_health("sick")
                checks = self.server.http.json("/v1/health/checks/job-sick")
                return any(each["Status"] == status and output in each["Output"] for each in checks)
            eventually(f"the check is {status}", reached)
            if status == "passing":
                eventually("it is passing", lambda: self.instances("job-sick", passing=1))
            else:
                expect(not self.instances("job-sick", passing=1), f"it is passing although {output}")

        self.engine.start("sick", {"service": "job-sick", "port": 80, "check.interval": "1s"},
                          "httpd -f -p 80",
                          ["--dns=127.128.0.53", "--health-cmd=test -e /dev/shm/well", "--health-retries=1",
                           f"--health-interval={self.health_interval}"])
        becomes("critical", "unhealthy")
        self.engine("exec", "sick", "busybox", "touch", "/dev/shm/well")
        becomes("passing", "healthy")
        self.engine("pause", "sick")
        becomes("critical", "paused")
        self.engine("unpause", "sick")
        becomes("passing", "healthy")
        ids = sorted(each["CheckID"] for each in self.server.http.json("/v1/health/checks/job-sick"))
        instance = self.instances("job-sick")[0]["ID"]
        expect(ids == [f"container:{instance}", f"service:{instance}"], ids)
        self.engine("rm", "--force", "sick")

    def sibling_names(self):
        self.engine("network", "create", "back")
        for name, network in (("cache", "app"), ("queue", "back")):
            self.engine.start(name, {}, "httpd -f -p 80", [f"--network={network}"])
        self.engine.start("member", {"service": "job0"}, options=["--network=app", "--dns=127.128.0.53"])
        self.engine("network", "connect", "back", "member")
        member = self.engine.inside("member")
        for name in ("cache", "queue", "db.mesh"):
            eventually(f"it calls {name}", lambda: fetch(member, name))
        with self.host_resolver("127.0.0.53"):
            eventually("it resolves other names", lambda: resolves(member))
        self.engine("rm", "--force", "member", "queue")

    def internal_network(self):
        self.engine.start("sealed", {"service": "job0"}, options=self.sealed_options())
        sealed = self.engine.inside("sealed")
        with self.host_resolver("127.0.0.53"):
            eventually("web resolves other names", lambda: resolves(self.web))
            eventually("mesh names resolve", lambda: "Name:" in lookup(sealed, "db.mesh", "127.128.0.53"))
            expect("REFUSED" in lookup(sealed, OUTSIDE_NAME, "127.128.0.53"), "DNS leads out of the network")
        self.engine("rm", "--force", "sealed")

    def unlabelled_call(self):
        """The engine's resolver asks the host, so mesh names resolve to the container's own loopback."""
        cache = self.engine.inside("cache")
        expect(self.server.dig("db.mesh")[0] in lookup(cache, "db.mesh"), "db.mesh does not resolve")
        expect(fetch(cache, "127.0.0.1"), "it cannot call itself")
        expect(not fetch(cache, "db.mesh"), "it got its own response from db.mesh")
        self.engine.start("exempt", {"guard": "false"}, "httpd -f -p 80", ["--network=app"])
        self.engine("restart", "cache")
        eventually("it serves again", lambda: fetch(cache, "127.0.0.1"))
        eventually("it is guarded again", lambda: not fetch(cache, "db.mesh"))
        expect(fetch(self.engine.inside("exempt"), "db.mesh"), "mesh.guard=false has no effect")
        self.engine("rm", "--force", "exempt")

    def loopback_only(self):
        self.engine.start("job", {"service": "job", "port": 80, "loopback": "true", "check": "/"},
                          "httpd -f -p 127.0.0.1:80", options=["--dns=127.0.0.1"])
        eventually("another host calls it", lambda: fetch(self.remote, "job.mesh"))
        expect(not fetch(self.web, self.engine.address("job")), "it is reachable on the bridge")
        self.reports("explain job db", "warning", "resolves mesh names only if")

    def closed_ports(self):
        labels = {"service": "job-closed", "port": 80, "check": "/", "check.interval": "1s",
                  "exposure": "mesh", "open-ports": 81}
        self.engine.start("closed", labels, "httpd -f -p 80")
        closed, address = self.engine.inside("closed"), self.engine.address("closed")
        self.spawn([*closed, "busybox", "httpd", "-f", "-p", "81"])
        eventually("its check passes", lambda: self.instances("job-closed", passing=1))
        eventually("another host calls it", lambda: fetch(self.remote, "job-closed.mesh"))
        for name, inside in (("the host", self.local), ("another container", self.private)):
            eventually(f"{name} reaches the open port", lambda: fetch(inside, f"{address}:81"))
            expect(not fetch(inside, address), f"{name} reached it on the bridge")
            expect(fetch(inside, f"{self.engine.address('web')}:8080"), f"{name} cannot reach web directly")
        expect(fetch(closed, address), "it cannot call itself")
        expect(not fetch(self.private, "job-closed.mesh"), "private called it without an intention")
        self.reports("doctor", "ok", "accepts connections only through the mesh, except on port 81")
        self.engine("rm", "--force", "closed")

    def capture(self):
        db = self.server.host.address
        self.engine.start("captured", {"service": "job-captured", "capture": "true"})
        captured = self.engine.inside("captured")
        self.reports("doctor", "ok", "captures registered addresses")
        eventually("its call is denied", lambda: not fetch(captured, db))
        expect(fetch(self.private, db), "a container without the label is captured")
        self.server.ctl("intentions", "allow", "job-captured", "db")
        eventually("its call is allowed", lambda: fetch(captured, db))
        self.engine("rm", "--force", "captured")

    def invalid_labels(self):
        self.engine.import_image("localhost/labelled", "mesh.service=web")
        self.engine.start("inherited", {}, image="localhost/labelled")
        self.engine.start("overridden", {"service": "job-image"}, image="localhost/labelled")
        self.engine.start("typo", {"service": "web", "port": "http"})
        self.engine.start("shared", {"service": "web"}, options=["--network=container:private"])
        self.reports("doctor", "error", "its image sets mesh.service", "label mesh.port: expected a port",
                     "container shared is not in the mesh")
        eventually("the container's own label counts", lambda: self.instances("job-image"))
        expect(len(self.instances("web")) == 1, self.instances("web"))
        for name in ("inherited", "typo", "shared"):
            expect(not fetch(self.engine.inside(name), self.server.dig("db.mesh")[0]), f"{name} calls as web")
        self.engine("rm", "--force", "inherited", "overridden", "typo", "shared")

    def container_restart(self):
        self.engine("pause", "web")
        eventually("its check fails", lambda: not self.instances("web", passing=1))
        expect(self.instances("web"), "a paused container was deregistered")
        self.engine("unpause", "web")
        self.engine("restart", "web")
        self.verdicts()
        eventually("another host calls web", lambda: fetch(self.remote, "web.mesh:8080"))

    def helper_stopped(self):
        expect(self.helper.stop(signal.SIGTERM) == 0, self.helper.log_tail())
        eventually("containers are deregistered", lambda: not self.instances("web"))
        expect(not fetch(self.web, "db.mesh:8080"), "web got its own response from db.mesh")
        expect(not fetch(self.engine.inside("cache"), "db.mesh"), "cache got its own response from db.mesh")
        with self.host_resolver("127.0.0.53"):
            eventually("other names still resolve", lambda: resolves(self.web))
        self.start_helper()
        self.verdicts()

    def unknown_engine(self):
        self.configure()
        self.reports("doctor", "warning", "reaches its own loopback")


class OnPodman(Labelled):
    health_interval = "disable"

    def steps(self):
        return [self.start_engine, self.start_containers, *self.traffic_steps(), *self.engine_steps(),
                self.late_events, self.host_network, self.engine_outage, self.helper_stopped,
                self.unknown_engine]

    def make_engine(self):
        return Podman(self.agent.host)

    def sealed_options(self):
        self.engine("network", "create", "--internal", "--disable-dns", "sealed")
        return ["--network=sealed", "--dns=127.128.0.53"]

    def late_events(self):
        """Podman reports events from its file up to 250 ms late, which is about as long as a start takes."""
        for _ in range(12):
            body = self.engine.run({"service": "job0"}, "wget -Y off -qO- http://db.mesh/",
                                   ["--rm", "--dns=127.128.0.53"])
            expect(body == "hello", f"the first call returned {body!r}")

    def host_network(self):
        self.engine.start("host", {"service": "job-host", "port": 81}, "httpd -f -p 81",
                          options=["--network=host", "--dns=127.128.0.53"])
        self.server.ctl("intentions", "allow", "job-host", "db")
        eventually("it calls db", lambda: fetch(self.engine.inside("host"), "db.mesh"))
        with self.host_resolver("127.0.0.53"):
            eventually("it resolves other names", lambda: resolves(self.engine.inside("host")))
        eventually("another host calls it", lambda: fetch(self.remote, "job-host.mesh:81"))
        expect(not fetch(self.local, "db.mesh"), "the host has the container's identity")

    def engine_outage(self):
        self.engine.service.stop(signal.SIGKILL)
        self.reports("doctor", "error", "cannot list containers")
        self.verdicts()
        self.engine("stop", "job")
        eventually("a stopped container is deregistered", lambda: not self.instances("job"))
        os.chown(self.engine.socket, 4242, 4242)
        self.reports("doctor", "error", "declare rootless containers")
        self.engine("start", "job")
        self.engine.serve()
        eventually("it is registered again", lambda: fetch(self.remote, "job.mesh"))


class OnDocker(Labelled):
    health_interval = "1s"

    def steps(self):
        return [self.start_engine, self.start_containers, self.separate_identities, self.start_name_servers,
                self.outside_names, *self.engine_steps(), self.helper_stopped, self.unknown_engine]

    def make_engine(self):
        return Docker(self.agent.host, "bookworm")

    def sealed_options(self):
        return ["--network=none"]


class OnContainerdStore(OnDocker):
    def steps(self):
        return [self.start_engine, self.start_containers, self.start_name_servers, self.outside_names,
                self.first_call, self.engine_health, self.sibling_names, self.internal_network,
                self.unlabelled_call, self.rebuilt_image, self.unseen_image]

    def stub_command(self, site):
        link = run([*self.local, "cat", "/sys/class/net/eth0/ifindex"])[1].strip()
        return [*self.engine.enter, "unshare", "--mount", "sh", "-c", RESOLVED, self.engine.usr, link, site]

    def make_engine(self):
        return Docker(self.agent.host, "testing")

    def sealed_options(self):
        self.engine("network", "create", "--internal", "sealed")
        return ["--network=sealed", "--dns=127.128.0.53"]

    def rebuild(self, name):
        image = self.engine("inspect", "--format={{.Image}}", name)
        self.engine.build(name, "LABEL version=2")
        expect(run([*self.engine.command, "image", "inspect", image], check=False)[0], "the image remains")

    def rebuilt_image(self):
        for name, label in (("own", "version=1"), ("inherited", "mesh.service=job0")):
            self.engine.build(name, f"LABEL {label}")
            self.engine.start(name, {"service": "job0"} if name == "own" else {}, image=name)
        eventually("it calls db", lambda: fetch(self.engine.inside("own"), "db.mesh"))
        self.reports("doctor", "error", "its image sets mesh.service")
        self.rebuild("own")
        self.rebuild("inherited")
        self.helper.stop(signal.SIGKILL)
        self.admit("inherited")  # cannot overrule an image that was seen
        self.engine("restart", "own", "inherited")
        self.start_helper()
        eventually("it calls db again", lambda: fetch(self.engine.inside("own"), "db.mesh"))
        self.reports("doctor", "error", "its image sets mesh.service")
        self.engine("restart", "own")
        eventually("it calls db after a restart", lambda: fetch(self.engine.inside("own"), "db.mesh"))
        expect(not fetch(self.engine.inside("inherited"), self.server.dig("db.mesh")[0]), "the image chose")

    def admit(self, name):
        run([*self.engine.enter, self.agent.programs.netns, "admit", self.container_id(name)])

    def container_id(self, name):
        return self.engine("inspect", "--format={{.Id}}", name)

    def unseen_image(self):
        self.helper.stop(signal.SIGKILL)
        self.engine.build("unseen", "LABEL version=0")
        self.engine.start("unseen", {"service": "job0"}, image="unseen")
        self.rebuild("unseen")
        self.start_helper()
        container = self.container_id("unseen")
        self.reports("doctor", "error", f"run 'meshd-netns admit {container}'")
        self.admit("unseen")
        eventually("it calls db", lambda: fetch(self.engine.inside("unseen"), "db.mesh"))
        self.engine("rm", "--force", "unseen")
        eventually("its record is removed",
                   lambda: container not in run([*self.engine.enter, "find", "/var/lib/meshd-netns"])[1])


class Churn(OnPodman):
    def steps(self):
        return [self.start_engine, self.starts_and_stops]

    def cycle(self, number):
        labels = {"service": "web", "port": 80, "upstreams": "db:5432", "loopback": number % 2 == 0,
                  "check.interval": "500ms"}
        self.engine.start("web", labels, "httpd -f -p 80")
        eventually("it calls db", lambda: fetch(self.engine.inside("web"), "db.mesh"))
        eventually("it is called", lambda: fetch(self.remote, "web.mesh"))
        # The kernel deletes this veth pair when the last reference to the container's namespace is gone.
        pid = self.engine("inspect", "--format={{.State.Pid}}", "web")
        run([*self.local, *f"ip link add witness{number} type veth peer name witness netns {pid}".split()])
        self.engine("rm", "--force", "web")
        eventually("it is deregistered", lambda: not self.instances("web"))

    def starts_and_stops(self):
        daemons = {"agent": self.agent.daemon, "helper": self.helper}
        for number in range(200):
            self.cycle(number)
            if number == 19:
                before = {name: (descriptors(each), each.memory_mib("RssAnon"))
                          for name, each in daemons.items()}
        # Podman's API service holds descriptors of removed namespaces, and closes them in batches.
        wait_until("all namespaces are freed", lambda: "witness" not in run([*self.local, "ip", "link"])[1],
                   240, 1)
        expect(not self.agent.http.json("/v1/agent/checks"), "checks remain")
        figures = []
        for name, daemon in daemons.items():
            count, memory = before[name]
            eventually(f"the {name} is back to {count} descriptors", lambda: descriptors(daemon) <= count)
            figures.append(f"{name}: {count} to {descriptors(daemon)} descriptors, "
                           f"{memory:.1f} to {daemon.memory_mib('RssAnon'):.1f} MiB")
        return "; ".join(figures)


def main():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    become_subreaper()
    steps = Steps()
    with Network("ctr", 2) as network, contextlib.ExitStack() as cleanup:
        test = {"namespaces": Namespaces, "podman": OnPodman, "docker": OnDocker,
                "docker-containerd": OnContainerdStore, "churn": Churn}[sys.argv[2]](network, cleanup)

        def stop():
            expect(test.helper.stop(signal.SIGTERM) == 0, test.helper.log_tail())
            cleanup.close()
            return end([test.server, test.agent])

        for step in (test.start_mesh, *test.steps(), stop):
            steps.daemons = [daemon for daemon in (test.agent.daemon, test.helper) if daemon]
            if not steps.step(step.__name__.replace("_", " "), step):
                break
    steps.finish()


if __name__ == "__main__":
    main()
