#!/usr/bin/env python3
"""client_ip_test.py BUILD

With preserve_client_ip, applications see the same addresses as on a direct connection.
The hosts are a caller with an ingress, the destination, and a machine without an agent.
"""

import contextlib
import json
import os
import signal
import subprocess
from pathlib import Path

from control_groups import own_group
from harness import PYTHON, Failed, expect, run, waiter
from mesh import MeshHost, run_steps
from programs import PostgreSQL, Redis, find
from unit_privileges import as_unit

eventually = waiter(60, tolerate=(Failed,))
UNKNOWN = "247.0.0.1"
# For each request, responds with the addresses from accept(), getpeername() and getsockname().
# The arguments are listeners. Those on port 7003 accept as Apache does, only once data has arrived.
REPORTER = """
import socket, sys, threading
def serve(connection, peer):
    for line in connection.makefile("rb"):
        if line.strip():
            continue
        body = " ".join(at[0] for at in (peer, connection.getpeername(), connection.getsockname()))
        head = f"HTTP/1.1 200 OK\\r\\nContent-Length: {len(body) + 1}\\r\\n\\r\\n"
        connection.sendall(f"{head}{body}\\n".encode())
    connection.close()
def listen(listener):
    while True:
        threading.Thread(target=serve, args=listener.accept()).start()
for word in sys.argv[1:]:
    ip, _, port = word.rpartition(":")
    family = socket.AF_INET6 if ":" in ip or ip == "*" else socket.AF_INET
    listener = socket.create_server((ip.strip("*"), int(port)), family=family, dualstack_ipv6=ip == "*")
    listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_DEFER_ACCEPT, 30 if port == "7003" else 0)
    threading.Thread(target=listen, args=(listener,)).start()
print("ready", flush=True)
"""
# Repeats its request on one connection for each line of input.
LONG_CLIENT = """
import socket, sys
stream = socket.create_connection((sys.argv[1], int(sys.argv[2]))).makefile("rwb", 0)
for _ in sys.stdin:
    stream.write(b"\\r\\n")
    print([stream.readline() for _ in range(4)][-1].decode().strip(), flush=True)
"""
# Replies to each datagram with its sender's address. The arguments are as above.
UDP_REPORTER = """
import select, socket, sys
sockets = []
for word in sys.argv[1:]:
    ip, _, port = word.rpartition(":")
    sockets.append(socket.socket(socket.AF_INET6 if ip == "*" else socket.AF_INET, socket.SOCK_DGRAM))
    sockets[-1].bind((ip.strip("*"), int(port)))
print("ready", flush=True)
while True:
    for one in select.select(sockets, [], [])[0]:
        sender = one.recvfrom(100)[1]
        one.sendto(sender[0].encode(), sender)
"""
# Tells a client of port 7010 its port. A datagram to port 7011 gets a reply, and triggers one to that client.
UDP_TWO_PORTS = """
import select, socket
first, second = (socket.socket(socket.AF_INET, socket.SOCK_DGRAM) for _ in range(2))
first.bind(("", 7010))
second.bind(("", 7011))
print("ready", flush=True)
while True:
    if first in select.select([first, second], [], [])[0]:
        client = first.recvfrom(100)[1]
        first.sendto(b"%d" % client[1], client)
    else:
        second.sendto(b"direct", second.recvfrom(100)[1])
        first.sendto(b"mesh", client)
"""
# A direct client takes the address and port that the application sees for a client in the mesh.
UDP_TWIN_CLIENTS = """
import socket, sys
socket.setdefaulttimeout(3)
mesh, direct = (socket.socket(socket.AF_INET, socket.SOCK_DGRAM) for _ in range(2))
mesh.sendto(b"port?", ("twin.mesh", 7010))
direct.bind((sys.argv[1], int(mesh.recv(100))))
direct.sendto(b"hello", (sys.argv[2], 7011))
print(direct.recv(100).decode(), mesh.recv(100).decode())
"""
# Like UDP_REPORTER, for a wildcard socket that connects to each client, or is bound to a device with TCP too.
UDP_VARIANT = """
import socket, sys, threading
port, how = int(sys.argv[1]), sys.argv[2]
if how == "device":
    tcp = socket.socket()
    tcp.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"eth0")
    tcp.bind(("", port))
    tcp.listen()

    def serve():
        while True:
            stream, client = tcp.accept()
            with stream:
                stream.recv(4096)
                stream.sendall(b"HTTP/1.0 200 OK\\r\\n\\r\\n" + client[0].encode())
    threading.Thread(target=serve).start()
print("ready", flush=True)
while True:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as one:
        if how == "device":
            one.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"eth0")
        one.bind(("", port))
        sender = one.recvfrom(100)[1]
        if how == "connects":
            one.connect(sender)
            one.send(sender[0].encode())
        else:
            one.sendto(sender[0].encode(), sender)
"""
UDP_CLIENT = """
import socket, sys
one = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
one.settimeout(5)
one.connect((sys.argv[1], int(sys.argv[2])))
one.send(b"?")
print(one.recv(100).decode())
"""
PORTS = {"plain": 7000, "any": 7001, "dual": 7002, "web": 7003, "own": 7004, "local": 7005, "split": 7006}


def same(actual: object, expected: object) -> None:
    expect(actual == expected, f"expected {expected!r}, got {actual!r}")


def seen(inside: list[str], address: str, *options: str) -> str:
    return run([*inside, "curl", "-sSg", "--noproxy", "*", "-m", "20", *options, address], 60)[1].strip()


class ClientIp:
    def __init__(self, network, programs, cgroup):
        self.network, self.programs, self.cgroup = network, programs, cgroup
        self.hosts = self.a, self.b = [MeshHost(host, programs) for host in network.hosts[:2]]
        self.on_a, self.on_b, self.outside = (host.inside([]) for host in network.hosts)
        self.a_ip, self.b_ip, self.outside_ip = (host.address for host in network.hosts)
        self.real = f"{self.a_ip} {self.a_ip} {self.b_ip}"

    def steps(self):
        return [self.start, self.without_the_setting, self.cluster_default, self.ingress, self.ipv6,
                self.databases, self.closed_port, self.datagrams, self.direct_twin, self.packet_filter,
                self.other_users, self.namespace, self.restarts, self.reply_route, self.without_cgroups,
                self.without_bpf, self.without_helper]

    def define(self, **more):
        services = {name: {"name": name, "port": port} for name, port in PORTS.items()}
        services["plain"]["preserve_client_ip"] = False
        services["web"]["protocol"] = "http"
        services["own"]["address"], services["local"]["address"] = self.b_ip, "127.0.0.1"
        services.update(db={"name": "db", "port": 5432}, cache={"name": "cache", "port": 6379})
        for name, settings in more.items():
            services.setdefault(name, {"name": name}).update(settings)
        self.b.add_service_file("services", json.dumps({"services": list(services.values())}))

    def mesh(self, name, inside=None):
        return seen(inside or self.on_a, f"{name}.mesh:{PORTS[name]}")

    def findings(self):
        report = json.loads(self.b.ctl("doctor", "--json", check=False, timeout=60))
        return {(row["Level"], row["Where"]): row["What"] for row in report["Findings"]
                if row["Check"] == "client addresses"}

    def start(self):
        """The destination has a partial catalog, so it must load the ingress to trust it."""
        for number, host in enumerate(self.network.hosts, 1):
            host.run(["ip", "address", "add", f"fd77::{number}/64", "dev", "eth0", "nodad"])
        listeners = [{"bind": f"{ip}:{1000 + PORTS[name]}", "service": name}
                     for name in ("any", "dual", "web", "split") for ip in ("0.0.0.0", "[::]")]
        listeners.append({"bind": "0.0.0.0:8080", "service": "box"})
        self.a.add_service_file("edge", json.dumps({"services": [{"name": "edge", "ingress": listeners}]}))
        self.a.be_first("allow")
        self.a.use_subscriptions()
        self.b.host.start(["python3", "-c", REPORTER, *(f"0.0.0.0:{n}" for n in (7000, 7001, 7003, 7006)),
                           "*:7002", f"{self.b_ip}:7004", "127.0.0.1:7005", ":::7006"],
                          "reporter", stop_signal=signal.SIGKILL).read_ready_line()
        PostgreSQL(self.b).start()
        redis = Redis(self.b)
        redis.bind = "0.0.0.0"
        redis.start()
        self.define()
        self.b.join(self.a.ctl("token", "join").strip())
        self.b.start_steer("--cgroup-dir", self.cgroup)
        self.b.start_daemon("agent")

    def admitted(self, db, cache):
        """Both run with their defaults, which admit only localhost without a password."""
        psql = [find("psql"), "-h", db, "-U", "postgres", "-AtwX", "-c", "SELECT 1"]
        return ["".join(self.a.host.run(command, check=False)[1:]).strip()
                for command in (psql, ["redis-cli", "-h", cache, "ping"])]

    def without_the_setting(self):
        eventually("localhost", lambda: self.mesh("any") == "127.0.0.1 127.0.0.1 127.0.0.1")
        eventually("both trust the caller", lambda: self.admitted("db.mesh", "cache.mesh") == ["1", "PONG"])
        same({where for level, where in self.findings() if level == "warning"}, {"db", "cache"})
        expect(not os.path.exists(self.b.host.path("bpf", "meshd", "clients")), "the hooks are loaded")
        expect("247." not in self.b.host.run(["ip", "route", "show", "table", "local"])[1], "it has a route")

    def cluster_default(self):
        self.a.http.put("/v1/config", {"Kind": "proxy-defaults", "Name": "global", "PreserveClientIP": True})
        eventually("the real address", lambda: self.mesh("any") == self.real)
        for name in ("any", "dual", "web", "own", "split"):
            same(self.mesh(name), seen(self.on_a, f"{self.b_ip}:{PORTS[name]}"))
            same(self.mesh(name, self.on_b), seen(self.on_b, f"{self.b_ip}:{PORTS[name]}"))
        same(self.mesh("local"), f"{self.a_ip} {self.a_ip} 127.0.0.1")
        same(self.mesh("plain"), "127.0.0.1 127.0.0.1 127.0.0.1")
        same([level for level, _ in self.findings()], ["ok"])

    def ingress(self):
        """The clients alternate, so they would share a pooled connection. HTTP comes first, and waits."""
        for name in ("web", "any", "dual", "web"):
            same(seen(self.outside, f"{self.a_ip}:{1000 + PORTS[name]}", "-H", "x-meshd-source: 10.1.1.1:1"),
                 seen(self.outside, f"{self.b_ip}:{PORTS[name]}"))
            same(self.mesh("web"), self.real)
        same(seen(self.on_b, f"{self.a_ip}:8001"), f"{UNKNOWN} {UNKNOWN} {self.b_ip}")

    def ipv6(self):
        for name in ("dual", "split"):
            same(seen(self.outside, f"[fd77::1]:{1000 + PORTS[name]}"),
                 seen(self.outside, f"[fd77::2]:{PORTS[name]}"))
        first, second = (seen(self.outside, f"[fd77::1]:{port}").split()[0] for port in (8001, 8003))
        expect(first == second and first.startswith("247.") and first != UNKNOWN, (first, second))

    def databases(self):
        for db, cache in (("db.mesh", "cache.mesh"), (self.b_ip, self.b_ip)):
            postgres, redis = self.admitted(db, cache)
            expect(f'no pg_hba.conf entry for host "{self.a_ip}"' in postgres, postgres)
            expect("protected mode" in redis or "reset" in redis, redis)
        with open(self.b.host.path("postgres", "cluster", "pg_hba.conf"), "a") as rules:
            rules.write(f"host all all {self.a_ip}/32 trust\n")
        self.b.host.run([find("psql"), "-h", "127.0.0.1", "-U", "postgres", "-c", "SELECT pg_reload_conf()"])
        eventually("the rule admits it", lambda: self.admitted("db.mesh", "cache.mesh")[0] == "1")

    def closed_port(self):
        self.define(own={"exposure": "mesh"}, split={"exposure": "mesh"})
        self.b.ctl("reload")
        for port in (7004, 7006):
            probe = ["curl", "-s", "--noproxy", "*", f"{self.b_ip}:{port}"]
            eventually("the port is closed", lambda: self.a.host.run(probe, check=False)[0] == 7)
        same(self.mesh("own"), self.real)
        same(seen(self.outside, "[fd77::1]:8006"), "fd77::3 fd77::3 fd77::2")

    def datagrams(self):
        """The application `wide` listens on every address, so the kernel chooses its replies' source."""
        self.a.steer.stop(signal.SIGTERM)
        self.a.start_steer("--cgroup-dir", self.cgroup)
        ports = {"any": 7001, "dual": 7002, "own": 7004, "wide": 7007, "connects": 7008, "device": 7009}
        for how in ("connects", "device"):
            command = ["python3", "-c", UDP_VARIANT, str(ports[how]), how]
            self.b.host.start(command, how, stop_signal=signal.SIGKILL).read_ready_line()
        self.b.host.start(["python3", "-c", UDP_REPORTER, "0.0.0.0:7001", "*:7002", f"{self.b_ip}:7004",
                           "0.0.0.0:7007"], "udp-reporter", stop_signal=signal.SIGKILL).read_ready_line()
        settings = {name: {"udp_ports": [port]} for name, port in ports.items()}
        settings["wide"]["address"] = settings["device"]["address"] = self.b_ip
        settings["device"]["port"] = 7009
        settings["twin"] = {"udp_ports": [7010]}
        self.define(**settings)
        self.b.ctl("reload")

        def ask(host, address, port):
            return host.host.run(["python3", "-c", UDP_CLIENT, address, str(port)])[1].strip()
        for name, port in ports.items():
            direct = eventually("a direct reply", lambda: ask(self.a, self.b_ip, port))
            expect(direct.endswith(self.a_ip), direct)
            same(eventually("a reply", lambda: ask(self.a, f"{name}.mesh", port)), direct)
        same(seen(self.on_a, "device.mesh:7009"), self.a_ip)

    def direct_twin(self):
        """A datagram to another port of the application must not divert a flow's replies from the mesh."""
        self.b.host.start(["python3", "-c", UDP_TWO_PORTS], "twin",
                          stop_signal=signal.SIGKILL).read_ready_line()
        command = ["python3", "-c", UDP_TWIN_CLIENTS, self.a_ip, self.b_ip]
        same(eventually("both replies", lambda: self.a.host.run(command)[1].strip()), "direct mesh")

    def packet_filter(self):
        """This is kube-proxy's rule. It leaves the service that has an address reachable."""
        self.b.host.run(["nft", "add table ip site; "
                         "add chain ip site guard { type filter hook input priority 0; }; "
                         "add rule ip site guard ip daddr 127.0.0.0/8 ip saddr != 127.0.0.0/8 drop"])
        findings = self.findings()
        expect(len(findings) == 1, findings)
        ((level, where),) = findings
        expect(level == "error" and "any" in where and "own" not in where, (level, where))
        self.b.host.run(["nft", "delete table ip site"])

    def other_users(self):
        same(self.mesh("any"), self.real)
        same(seen(self.b.host.inside([], "nobody"), "127.0.0.1:7001", "--interface", f"host!{UNKNOWN}"),
             f"{UNKNOWN} {UNKNOWN} 127.0.0.1")

    def namespace(self):
        name = f"{self.b.host.namespace}-box"
        box = self.b.host.inside(["nsenter", f"--net=/run/netns/{name}"])
        with contextlib.ExitStack() as cleanup:
            run(["ip", "netns", "add", name])
            cleanup.callback(run, ["ip", "netns", "del", name])
            self.b.host.run(["sh", "-c", f"ip link add box up type veth peer name eth0 netns {name} && "
                             "ip address add 10.88.0.1/24 dev box"])
            run([*box, "sh", "-c", "ip link set lo up && ip link set eth0 up && "
                 "ip address add 10.88.0.2/24 dev eth0 && ip route add default via 10.88.0.1"])
            self.b.host.start(["nsenter", f"--net=/run/netns/{name}", PYTHON, "-c", REPORTER, "127.0.0.1:80"],
                              "box", stop_signal=signal.SIGKILL).read_ready_line()
            self.define(box={"port": 80, "netns": f"/run/netns/{name}"})
            helper = self.b.host.start([*as_unit("meshd-netns"), self.programs.netns, "serve", *self.b.place,
                                        "--user", "root", "--state-dir", self.b.host.path("netns")], "netns")
            self.b.ctl("reload")
            expected = f"{self.a_ip} {self.a_ip} 127.0.0.1"
            eventually("it is called", lambda: seen(self.on_a, "box.mesh") == expected)
            for service in ("any", "web"):
                same(self.mesh(service, box), seen(box, f"{self.b_ip}:{PORTS[service]}"))
            same([level for level, _ in self.findings()], ["ok"])
            self.network.hosts[2].run(["ip", "address", "add", "10.88.0.2/32", "dev", "eth0"])
            same(seen(self.outside, f"{self.a_ip}:8080", "--interface", "10.88.0.2").split()[0], UNKNOWN)
            self.define()
            self.b.ctl("reload")
            helper.stop(signal.SIGTERM)

    def restarts(self):
        """An open connection keeps its addresses, and a new agent's first connection has them."""
        client = self.a.host.start(["python3", "-c", LONG_CLIENT, "any.mesh", "7001"], "long-client",
                                   stop_signal=signal.SIGKILL, stdin=subprocess.PIPE)

        def ask():
            client.first_line = b""
            os.write(client.process.stdin.fileno(), b"\n")
            same(client.read_ready_line(30), self.real)
        ask()
        self.b.steer.stop(signal.SIGTERM)
        same(self.mesh("any"), self.real)
        self.b.start_steer("--cgroup-dir", self.cgroup)
        self.b.steer.read_ready_line()
        same(seen(self.outside, f"{self.a_ip}:8001").split()[0], self.outside_ip)
        ask()
        client.stop(signal.SIGKILL)
        self.b.daemon.stop(signal.SIGTERM, 40)
        self.b.start_daemon("agent")
        same(eventually("a response", lambda: self.mesh("any")), self.real)

    def routes(self):
        listed = self.b.host.run(["ip", "-j", "route", "show", "table", "local", UNKNOWN])[1]
        return [(route["dev"], route["prefsrc"]) for route in json.loads(listed)]

    def reply_route(self):
        """Hosts that announce their address with BGP have it on lo."""
        base = ("lo", "127.0.0.1")
        for verb, device in (("add", "lo"), ("del", "eth0")):
            self.b.host.run(["ip", "address", verb, f"{self.b_ip}/32", "dev", "lo"])
            eventually("the route follows", lambda: self.routes() == [(device, self.b_ip), base])
            same([level for level, _ in self.findings()], ["ok"])
        self.b.steer.stop(signal.SIGTERM)
        self.b.start_steer()
        eventually("it is removed without the hooks", lambda: self.routes() == [base])

    def remove_helper(self):
        self.b.steer.stop(signal.SIGTERM)
        self.b.host.run([self.programs.steer, "remove", *self.b.steer_place[:4]])
        same(list(Path(self.b.host.path("bpf")).glob("meshd*")), [])
        same(self.routes(), [])

    def without_cgroups(self):
        """The BPF guard of the closed port must admit local callers too."""
        self.remove_helper()
        self.define(split={"exposure": "mesh"})
        self.b.ctl("reload")
        self.b.start_steer()
        eventually("the placeholder", lambda: self.mesh("split") == f"{UNKNOWN} {UNKNOWN} 127.0.0.1")
        probe = ["curl", "-s", "--noproxy", "*", f"{self.b_ip}:7006"]
        eventually("the port is closed", lambda: self.a.host.run(probe, check=False)[0] == 7)
        same(self.mesh("split", self.on_b), f"{UNKNOWN} {UNKNOWN} 127.0.0.1")

    def without_bpf(self):
        self.remove_helper()
        self.b.start_steer("--mode", "nftables")
        eventually("the placeholder", lambda: self.mesh("any") == f"{UNKNOWN} {UNKNOWN} 127.0.0.1")
        eventually("a warning", lambda: [level for level, _ in self.findings()] == ["warning"])
        expect(f'entry for host "{UNKNOWN}"' in self.admitted("db.mesh", "cache.mesh")[0], "it is admitted")

    def without_helper(self):
        self.remove_helper()
        status, output, _ = self.a.curl("web.mesh:7003", check=False)
        expect(status != 0 and "CONNECT_REFUSED" in output, output)
        same(self.a.curl("any.mesh:7001", check=False)[1], "")
        same([level for level, _ in self.findings()], ["error"])


if __name__ == "__main__":
    with own_group("client-ip") as group:
        run_steps("cip", 3, lambda network, programs: ClientIp(network, programs, group))
