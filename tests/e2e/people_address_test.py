#!/usr/bin/env python3
"""people_address_test.py BUILD

A person does not look like localhost to an application, and the grant warns where that cannot be avoided.
"""

import contextlib
import functools
import json
import os
import signal

from harness import PYTHON, Failed, expect, run, waiter
from mesh import MeshHost, run_steps
from people_site import ForwardingAddress, PeopleSite, Workstation
from programs import PostgreSQL, find
from unit_privileges import as_unit

eventually = waiter(30, tolerate=(Failed, OSError))
PERSON = "247.0.0.1"
# Responds to each request with the client's address, its port and what it sent. The arguments are listeners.
REPORTER = """
import json, socket, sys, threading
def serve(connection, peer):
    head = ""
    for line in connection.makefile("rb"):
        head += line.decode()
        if not line.strip():
            body, head = json.dumps([*peer[:2], head]), ""
            status = f"HTTP/1.1 200 OK\\r\\nContent-Length: {len(body) + 1}\\r\\n\\r\\n"
            connection.sendall(f"{status}{body}\\n".encode())
def listen(listener):
    while True:
        threading.Thread(target=serve, args=listener.accept()).start()
for word in sys.argv[1:]:
    ip, _, port = word.rpartition(":")
    listener = socket.create_server((ip, int(port)), family=socket.AF_INET6 if ":" in ip else socket.AF_INET)
    threading.Thread(target=listen, args=(listener,)).start()
print("ready", flush=True)
"""
ON_DEVICE = """
import signal, socket
listener = socket.socket()
listener.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"eth0")
listener.bind(("", 7010))
listener.listen()
print("ready", flush=True)
signal.pause()
"""
# Both hosts run these, with the names back-KIND and door-KIND.
KINDS = {"tcp": {"port": 7000}, "web": {"port": 7001, "protocol": "http"},
         "six": {"port": 7002, "address": "::1"}, "proxied": {"port": 7003, "proxy_protocol": "v1"},
         "declined": {"port": 7004, "preserve_client_ip": False}}


def same(actual, expected):
    expect(actual == expected, f"expected {expected!r}, got {actual!r}")


def report(session, service, header=""):
    with session.forward(service) as forward, forward.connect() as connection:
        connection.sendall(f"GET / HTTP/1.1\r\nHost: app\r\n{header}\r\n".encode())
        with connection.makefile("rb") as lines:
            body = next((line for line in lines if line.startswith(b"[")), None)
    expect(body, f"{service} did not respond")
    return json.loads(body)


def warnings_of(host, *words):
    return host.host.run([host.programs.meshctl, "intentions", *words, "--address", host.socket])[2]


def people_findings(host):
    findings = json.loads(host.ctl("doctor", "--json", check=False, timeout=60))["Findings"]
    return [row["Level"] for row in findings if row["Where"].startswith("people calling")]


class PeopleAddress:
    def __init__(self, network, programs):
        self.programs = programs
        self.site = PeopleSite(network, programs)
        self.hosts, self.back = self.site.hosts, self.site.back

    def steps(self):
        return [self.start, self.postgresql, self.every_kind, self.http, self.namespace, self.warnings,
                self.packet_filter, self.bound_to_an_interface, self.without_helper, self.without_bpf]

    def has_route(self):
        return PERSON in self.back.host.run(["ip", "route", "show", "table", "local"])[1]

    def start(self):
        for prefix, host in (("back", self.back), ("door", self.site.door)):
            listeners = [f"{kind.get('address', '127.0.0.1')}:{kind['port']}" for kind in KINDS.values()]
            host.host.start([PYTHON, "-c", REPORTER, *listeners], "reporter",
                            stop_signal=signal.SIGKILL).read_ready_line()
            services = [{"name": f"{prefix}-{name}", **kind} for name, kind in KINDS.items()]
            host.add_service_file("kinds", json.dumps({"services": services}))
        PostgreSQL(self.back).start()
        services = [{"name": "db", "port": 5432, "exposure": "mesh"},
                    {"name": "socket", "socket_path": self.back.host.path("app.sock")}]
        self.back.add_service_file("more", json.dumps({"services": services}))
        self.site.start(default="allow", users=None, enable=False)
        expect(not self.has_route(), "a mesh without people has the route")
        self.site.operator("people", "enable", self.site.door.name)
        self.dave, self.erin = self.site.issue_token("dave"), self.site.issue_token("erin")
        self.site.operator("intentions", "allow", "person/*", "*")
        eventually("the route", self.has_route)
        expect(not os.path.exists(self.back.host.path("bpf", "meshd", "clients")), "the hooks are loaded")

    def psql(self):
        command = [find("psql"), "-h", "{host}", "-p", "{port}", "-U", "postgres", "-AtwX",
                   "-c", "SELECT inet_client_addr()"]
        return "".join(self.dave.ctl("forward", "db", "--", *command, check=False)[1:])

    def postgresql(self):
        """Its port is closed to other hosts, and it trusts 127.0.0.1."""
        psql = [find("psql"), "-U", "postgres", "-AtwX", "-h"]
        as_host = [*psql, "db.mesh", "-c", "SELECT inet_client_addr()"]
        eventually("a host is trusted", lambda: self.site.door.host.run(as_host)[1].strip() == "127.0.0.1")
        output = self.psql()
        expect(f'no pg_hba.conf entry for host "{PERSON}"' in output, output)
        with open(self.back.host.path("postgres", "cluster", "pg_hba.conf"), "a") as rules:
            rules.write("host all all 247.0.0.0/30 trust\n")
        self.back.host.run([*psql, "127.0.0.1", "-c", "SELECT pg_reload_conf()"])
        eventually("the rule admits the person", lambda: self.psql().startswith(PERSON))

    def every_kind(self):
        for host in ("back", "door"):
            for kind in KINDS:
                address, _, head = report(self.dave, f"{host}-{kind}")
                same((host, kind, address), (host, kind, "100:0:0:1::1" if kind == "six" else PERSON))
                same(head.startswith(f"PROXY TCP4 {PERSON} "), kind == "proxied")

    def http(self):
        """The callers alternate, so they would share a pooled connection."""
        for service in ("back-web", "door-web"):
            ports = {"host": set(), self.dave: set(), self.erin: set()}
            for _ in range(3):
                address, port, _ = json.loads(self.site.door.curl(f"{service}.mesh:7001")[1])
                same(address, "127.0.0.1")
                ports["host"].add((address, port))
                for person in (self.dave, self.erin):
                    address, port, head = report(person, service, "X-Forwarded-For: 127.0.0.1\r\n"
                                                 "X-Real-IP: 127.0.0.1\r\nForwarded: for=127.0.0.1\r\n")
                    same(address, PERSON)
                    expect("127.0.0.1" not in head, head)
                    ports[person].add((address, port))
            same(len(set().union(*ports.values())), sum(map(len, ports.values())))

    def namespace(self):
        host = self.back.host
        path = f"/run/netns/{host.namespace}-box"
        with contextlib.ExitStack() as cleanup:
            run(["ip", "netns", "add", os.path.basename(path)])
            cleanup.callback(run, ["ip", "netns", "del", os.path.basename(path)])
            inside = ["nsenter", f"--net={path}"]
            run([*inside, "ip", "link", "set", "lo", "up"])
            host.start([*inside, PYTHON, "-c", REPORTER, "127.0.0.1:80"], "box",
                       stop_signal=signal.SIGKILL).read_ready_line()
            self.back.add_service_file("box", f"services: [{{name: box, port: 80, netns: {path}}}]")
            helper = host.start([*as_unit("meshd-netns"), self.programs.netns, "serve", *self.back.place,
                                 "--user", "root", "--state-dir", host.path("netns")], "netns")
            self.back.ctl("reload")
            eventually("it is called", lambda: report(self.dave, "box")[0] == "247.0.0.2")
            self.back.remove_service_file("box")
            self.back.ctl("reload")
            helper.stop(signal.SIGTERM)

    def warnings(self):
        of = functools.partial(warnings_of, self.site.server)
        for flags in ((), ("--for", "1h", "--why", "test")):
            output = of("allow", "person/dave", "socket", *flags)
            expect("people reach socket through a Unix socket" in output, output)
            same(of("allow", "person/dave", "db", *flags), "")
        expect("cannot check" in of("allow", "person/dave", "absent"), "no warning")
        same(of("deny", "person/erin", "socket") + of("allow", "db", "socket"), "")

    def packet_filter(self):
        same(people_findings(self.back), [])
        self.back.host.run(["nft", "add table ip site; "
                            "add chain ip site guard { type filter hook input priority 0; }; "
                            "add rule ip site guard ip daddr 127.0.0.0/8 ip saddr != 127.0.0.0/8 drop"])
        same(people_findings(self.back), ["error"])
        self.back.host.run(["nft", "delete table ip site"])

    def bound_to_an_interface(self):
        application = self.back.host.start([PYTHON, "-c", ON_DEVICE], "on-device", stop_signal=signal.SIGKILL)
        application.read_ready_line()
        service = {"name": "on-device", "port": 7010, "address": self.back.host.address}
        self.back.add_service_file("device", json.dumps({"services": [service]}))
        self.back.reload()
        eventually("doctor reports it", lambda: people_findings(self.back) == ["error"])
        application.stop(signal.SIGKILL)

    def without_helper(self):
        self.back.steer.stop(signal.SIGTERM)
        self.back.host.run([self.programs.steer, "remove", *self.back.steer_place[:4]])
        output = self.psql()
        expect("meshd-steer has not added the route" in output, output)
        same(people_findings(self.back), ["error"])

    def without_bpf(self):
        self.back.start_steer("--mode", "nftables")
        eventually("the person is admitted", lambda: self.psql().startswith(PERSON))


class LoopbackHost:
    """A single host whose address is loopback, as in `meshd dev`."""

    def __init__(self, network, programs):
        self.host = network.hosts[0]
        self.host.address = "127.0.0.1"
        self.server = MeshHost(self.host, programs)
        self.hosts = [self.server]
        self.workstation = Workstation(self.host, programs, ForwardingAddress(self.server))

    def steps(self):
        return [self.loopback_host_warns]

    def loopback_host_warns(self):
        server = self.server
        self.host.start([PYTHON, "-c", REPORTER, "127.0.0.1:7000"], "reporter",
                        stop_signal=signal.SIGKILL).read_ready_line()
        server.add_service_file("app", "services: [{name: app, port: 7000}]")
        server.init()
        server.start_daemon("server")
        server.ctl("wait", timeout=70)
        server.ctl("people", "enable", server.name)
        token = server.ctl_json("acl", "token", "create", "--person", "dave")
        dave = self.workstation.session(token["SecretID"])
        eventually("the warning", lambda: "look like localhost to app unless meshd-steer is running" in
                   warnings_of(server, "allow", "person/dave", "app"))
        eventually("localhost", lambda: report(dave, "app")[0] == "127.0.0.1")
        same(people_findings(server), ["warning"])
        server.start_steer()
        eventually("the person's address", lambda: report(dave, "app")[0] == PERSON)
        same(people_findings(server), [])


if __name__ == "__main__":
    run_steps("pad", PeopleSite.HOSTS, PeopleAddress, LoopbackHost)
