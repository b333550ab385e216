#!/usr/bin/env python3
"""port_ranges_test.py BUILD [nftables | RELEASED-BUILD]

Port ranges, all_listeners and closed UDP ports, in a mesh that denies by default.
The hosts are a caller and two destinations. The second destination has no BPF; with `nftables`, nor has the
caller. With RELEASED-BUILD, the third host runs that release instead, as a caller and a destination.
"""

import json
import os
import signal
import subprocess
import sys
from functools import partial
from pathlib import Path

from control_groups import Group, own_group
from harness import PYTHON, Failed, expect, waiter
from mesh import MeshHost, Programs, run_steps
from programs import find

eventually = waiter(30, tolerate=(Failed,))
NFTABLES = "nftables" in sys.argv[2:]
BY_NAME, CAPTURED, DENIED = "daemon", "bin", "sys"  # users on the calling host
PORTS = {"beam": 7000, "jvm": 7001, "other": 7002}  # "other" is not in the mesh
ADMIN_PORT = 7003  # of another service in the process of "jvm"
METRICS_PORT = 7004  # of an open service in the process of "beam"
USERS = {"beam": "games", "jvm": "man", "other": "lp"}
# A cgroup namespace gives the agent the same root as the helper's --cgroup-dir.
SEES_GROUPS = ["unshare", "--cgroup", "sh", "-c", 'mount -t cgroup2 none /sys/fs/cgroup && exec "$@"', "-"]
VSFTPD = """background=NO
listen=YES
anonymous_enable=YES
ftp_username=daemon
anon_root={0}/files
secure_chroot_dir={0}/empty
seccomp_sandbox=NO
pasv_min_port=30000
pasv_max_port=30100
"""
# Keeps one session open. Each line of input is a mode; prints what the next download contains.
FTP_CLIENT = """
import ftplib, sys
ftp = ftplib.FTP(sys.argv[1], "anonymous", timeout=20)
for mode in sys.argv[2:] or map(str.strip, sys.stdin):
    ftp.set_pasv(mode != "active")
    ftp.trust_server_pasv_ipv4_address = mode == "follow"
    vars(ftp).pop("makepasv", None)
    if mode == "epsv":
        ftp.makepasv = lambda: ftplib.parse229(ftp.sendcmd("EPSV"), ftp.sock.getpeername())
    ftp.retrlines("RETR host", lambda line: print(line, flush=True))
"""
# Responds to "IP PORT" by listening there, once or with "keep" permanently. That listener sends the name.
NEGOTIATOR = """
import socket, sys, threading
def serve(listener, keep):
    while True:
        with listener.accept()[0] as client:
            client.sendall(sys.argv[1].encode())
        if not keep:
            return listener.close()
control = socket.create_server(("0.0.0.0", int(sys.argv[2])))
print("ready", flush=True)
while True:
    with control.accept()[0] as client:
        if words := client.recv(100).decode().split():
            listener = socket.create_server((words[0], int(words[1])))
            threading.Thread(target=serve, args=(listener, "keep" in words)).start()
            client.sendall(b"%d" % listener.getsockname()[1])
"""
CLIENT = """
import socket, sys
try:
    with socket.create_connection((sys.argv[1], int(sys.argv[2])), float(sys.argv[3])) as client:
        client.settimeout(20)
        client.sendall(" ".join(sys.argv[4:]).encode())
        print(client.recv(100).decode() or "closed")
except OSError as failure:
    print({ConnectionRefusedError: "refused", TimeoutError: "dropped"}.get(type(failure), "closed"))
"""
# Echoes, and relays "ask IP PORT" from its own port, as a time or name server does.
UDP_SERVER = """
import socket, sys
server = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
server.bind((sys.argv[1], int(sys.argv[2])))
print("ready", flush=True)
while True:
    data, client = server.recvfrom(100)
    if data.startswith(b"ask"):
        server.sendto(b"reply", (data.split()[1].decode(), int(data.split()[2])))
        data = server.recv(100)
    server.sendto(data, client)
"""
UDP_CLIENT = """
import socket, sys
client = socket.socket(socket.AF_INET6 if ":" in sys.argv[1] else socket.AF_INET, socket.SOCK_DGRAM)
client.settimeout(5)
client.connect((sys.argv[1], int(sys.argv[2])))
client.send(" ".join(sys.argv[3:]).encode())
try:
    print(client.recv(100).decode())
except OSError as failure:
    print(type(failure).__name__)
"""


def same(actual: object, expected: object) -> None:
    expect(actual == expected, f"expected {expected!r}, got {actual!r}")


def call(host, address, port, *words, user=None, connect_time=20):
    command = ["python3", "-c", CLIENT, address, str(port), str(connect_time), *words]
    return host.host.run(command, 60, user=user)[1].strip()


def listen(host, name, ip="0.0.0.0", port=0, keep=""):
    return int(call(host, "127.0.0.1", PORTS[name], ip, str(port), keep))


def datagram(host, address, *words, port="5300"):
    return host.host.run(["python3", "-c", UDP_CLIENT, address, port, *words])[1].strip()


class PortRanges:
    def __init__(self, network, programs, cgroup):
        self.cgroup = cgroup
        self.hosts = self.a, self.b, self.c = [MeshHost(host, programs) for host in network.hosts]
        self.b_ip, self.c_ip = self.b.host.address, self.c.host.address
        self.unit = Group(f"{cgroup}/ftp.service")
        self.flags = ["--cgroup-dir", cgroup]

    def steps(self):
        return [self.start, self.passive_ftp, self.client_addresses, self.sessions, self.new_listeners,
                self.foreign_listeners, self.closed_listeners, self.restarted_unit, self.closed_udp,
                self.egress_policy, self.without_agents]

    def define(self, host, **more):
        services = [{"name": "ftp", "port": 21, "port_ranges": ["30000-30100"],
                     "process": {"unit": "ftp.service"}, **more},
                    {"name": "time", "udp_ports": [5300, 5301], "process": {"user": "news"},
                     "exposure_scope": "service"}]
        if host is self.b:
            services += [{"name": name, "port": PORTS[name], "all_listeners": True,
                          "process": {"user": USERS[name]}} for name in ("beam", "jvm")]
            services.append({"name": "admin", "port": ADMIN_PORT})
        services = [{**service, "exposure": "mesh"} for service in services]
        if host is self.b:
            services.append({"name": "metrics", "port": METRICS_PORT})
        host.add_service_file("services", json.dumps({"services": services}))

    def start_vsftpd(self, host):
        command = self.unit.inside([find("vsftpd"), host.host.path("vsftpd.conf")])
        return host.host.start(command, "vsftpd", stop_signal=signal.SIGKILL)

    def start(self):
        callers = [{"name": name, "process": {"user": user}}
                   for name, user in (("named", BY_NAME), ("captured", CAPTURED))]
        self.a.add_service_file("callers", json.dumps({"services": callers}))
        self.a.init()
        self.a.start_steer(*self.flags, "--mode", "nftables" if NFTABLES else "sk_lookup")
        self.a.start_daemon("server")
        eventually("a leader", lambda: self.a.ctl_json("cluster", "status")["Leader"])
        self.a.use_subscriptions()
        for number, host in enumerate(self.hosts, 1):
            host.host.run(["ip", "address", "add", f"fd77::{number}/64", "dev", "eth0", "nodad"])
            host.host.start(["python3", "-c", UDP_SERVER, "::", "5300"], "udp").read_ready_line()
        self.vsftpd = []
        for host, mode in ((self.b, "sk_lookup"), (self.c, "nftables")):
            for folder in ("files", "empty"):
                os.mkdir(host.host.path(folder), 0o755)
            Path(host.host.path("files", "host")).write_text(host.host.address)
            Path(host.host.path("vsftpd.conf")).write_text(VSFTPD.format(host.host.folder))
            self.vsftpd.append(self.start_vsftpd(host))
            self.define(host, preserve_client_ip=False)
            host.join(self.a.ctl("token", "join").strip())
            host.start_steer(*self.flags, "--mode", mode)
            host.start_daemon("agent", through=SEES_GROUPS)
        for name, port in PORTS.items():
            self.b.host.start(["python3", "-c", NEGOTIATOR, name, str(port)], name, USERS[name],
                              stop_signal=signal.SIGKILL).read_ready_line()
        for caller in ("named", "captured"):
            self.a.ctl("intentions", "allow", caller, "*")
        for user in (CAPTURED, DENIED):
            self.helper("capture", "on", f"user:{user}")

    def helper(self, *words):
        self.a.host.run([self.a.programs.meshctl, *words, *self.a.steer_place, *self.flags])

    def download(self, user, address, *modes):
        return self.a.host.run(["python3", "-c", FTP_CLIENT, address, *modes], 90, user=user)[1].split()

    def passive_ftp(self):
        """vsftpd requires both connections of a session to come from one address."""
        for address in (self.b_ip, self.c_ip):
            eventually(f"{address} serves", lambda: self.download(CAPTURED, address, "epsv") == [address])
            same(self.download(CAPTURED, address, *["follow", "epsv"] * 3), [address] * 6)
        served = eventually("its name serves", lambda: self.download(BY_NAME, "ftp.mesh", "epsv"))
        same(self.download(BY_NAME, "ftp.mesh", *["pasv", "epsv"] * 5), served * 10)
        same(self.download(CAPTURED, "ftp.mesh", "follow") in ([self.b_ip], [self.c_ip]), True)
        same(self.download(BY_NAME, f"{self.c.name}.ftp.virtual.mesh", "pasv"), [self.c_ip])
        told = self.a.ctl("explain", "captured", f"{self.c_ip}:30005", check=False)
        expect("is an address of ftp while one of its processes listens" in told, told)

    def client_addresses(self):
        """They are the default with ranges. In active mode, vsftpd connects only to its client."""
        for host in (self.b, self.c):
            self.define(host)
            host.ctl("reload")
        eventually("active mode", lambda: self.download(CAPTURED, self.b_ip, "active") == [self.b_ip])
        self.passive_ftp()

    def sessions(self):
        """An instance that is taken out of service keeps its sessions."""
        def transfer():
            session.first_line = b""
            os.write(session.process.stdin.fileno(), b"epsv\n")
            return session.read_ready_line(30)
        session = self.a.host.start(["python3", "-c", FTP_CLIENT, "ftp.mesh"], "session", BY_NAME,
                                    stdin=subprocess.PIPE, stop_signal=signal.SIGKILL)
        first = transfer()
        host, other = (self.b, self.c_ip) if first == self.b_ip else (self.c, self.b_ip)
        host.http.put("/v1/agent/service/maintenance/ftp?enable=true")
        eventually("new sessions move", lambda: self.download(BY_NAME, "ftp.mesh", "epsv") == [other])
        same(transfer(), first)
        host.http.put("/v1/agent/service/maintenance/ftp?enable=false")

    def new_listeners(self):
        """Two services on one host have all listeners, and each port is dialed the moment it opens."""
        for name in ("beam", "jvm"):
            eventually(f"{name} is captured",
                       lambda: call(self.a, self.b_ip, listen(self.b, name), user=CAPTURED) == name)
            for ip in ("0.0.0.0", self.b_ip):
                same(call(self.a, f"{name}.mesh", listen(self.b, name, ip), user=BY_NAME), name)
            same(call(self.b, f"{name}.mesh", listen(self.b, name)), "closed")
            port = listen(self.b, name)
            for address in (self.b_ip, f"{name}.mesh"):
                same(call(self.a, address, port, user=DENIED), "closed")
            same(call(self.a, self.b_ip, port, user=CAPTURED), name)

    def foreign_listeners(self):
        for port in (listen(self.b, "beam", "127.0.0.1"), listen(self.b, "other"), listen(self.b, "jvm")):
            same(call(self.a, "beam.mesh", port, user=BY_NAME), "closed")
        same(call(self.a, "jvm.mesh", listen(self.b, "jvm", port=ADMIN_PORT), user=BY_NAME), "closed")
        same(call(self.a, "admin.mesh", ADMIN_PORT, user=BY_NAME), "jvm")
        same(call(self.a, "ftp.mesh", listen(self.b, "other", port=30050), user=BY_NAME), "closed")
        expect(call(self.a, self.b_ip, listen(self.b, "beam", "127.0.0.1"), user=CAPTURED) != "beam", "open")
        for user in (None, CAPTURED, DENIED):
            same(call(self.a, self.b_ip, listen(self.b, "other"), user=user), "other")
        same(call(self.a, self.b_ip, 30050, user=DENIED), "other")

    def exposure_errors(self, host):
        report = json.loads(host.ctl("doctor", "--json", check=False, timeout=60))
        return [row["What"] for row in report["Findings"]
                if row["Check"] == "exposure" and row["Level"] != "ok"]

    def closed_listeners(self):
        listen(self.b, "beam", port=METRICS_PORT, keep="keep")
        same(call(self.a, self.b_ip, METRICS_PORT), "beam")
        port = listen(self.b, "beam")
        expect(call(self.a, self.b_ip, port, connect_time=0.5) in ("dropped", "refused"), "it was open")
        eventually("it refuses", lambda: call(self.a, self.b_ip, port, connect_time=0.5) == "refused")
        same(call(self.b, self.b_ip, port), "beam")
        same(call(self.a, self.b_ip, METRICS_PORT), "beam")
        same(self.exposure_errors(self.b), [])
        expect("on its port ranges" in " ".join(self.exposure_errors(self.c)), "no error without BPF")

    def restarted_unit(self):
        """Its new cgroup is guarded too, and only in its range."""
        def start(port):
            command = self.unit.inside([PYTHON, "-c", NEGOTIATOR, "ftp", str(port)])
            self.b.host.start(command, f"ftp{port}", stop_signal=signal.SIGKILL).read_ready_line()
        Path(self.unit.folder, "cgroup.kill").write_text("1")
        for program in self.vsftpd:
            program.process.wait()
        self.unit.remove()
        self.unit = Group(self.unit.folder)
        start(30001)
        expect(call(self.a, self.b_ip, 30001, connect_time=0.5) in ("dropped", "refused"), "it was open")
        start(30101)
        expect(call(self.a, self.b_ip, 30101, "0.0.0.0", "0").isdigit(), "it is closed")
        eventually("a warning", lambda: "0.0.0.0:30101" in " ".join(self.exposure_errors(self.b)))

    def check_udp(self, host, address6):
        for address, own in ((host.host.address, f"::ffff:{self.a.host.address}"), (address6, "fd77::1")):
            same(datagram(self.a, address, "hello"), "ConnectionRefusedError")
            same(datagram(host, address, "ask", own, "5300"), "reply")

    def closed_udp(self):
        self.check_udp(self.b, "fd77::2")
        self.check_udp(self.c, "fd77::3")
        self.b.host.start(["python3", "-c", UDP_SERVER, "fd77::2", "5301"], "bystander").read_ready_line()
        eventually("it is spared", lambda: datagram(self.a, "fd77::2", "hi", port="5301") == "hi")
        for host in (self.b, self.c):
            status = host.host.run([host.programs.steer, "status", *host.steer_place[:4]])[1]
            expect(f"{self.a.host.address} to UDP port 5300" in status, status)
        self.b.steer.stop(signal.SIGTERM, 20)
        self.b.host.run(["nft", "delete", "table", "inet", "meshd_exposure"])
        self.check_udp(self.b, "fd77::2")

    def egress_policy(self):
        """The agent does not connect directly for a caller that may not."""
        self.helper("egress", "mesh", f"user:{CAPTURED}")
        expect(call(self.a, self.b_ip, listen(self.b, "other"), user=CAPTURED) != "other", "it has left")
        if not NFTABLES:
            same(call(self.a, self.b_ip, listen(self.b, "beam"), user=CAPTURED), "beam")

    def without_agents(self):
        """A lasting listener of another application does not depend on the mesh."""
        def is_spared():
            lines = Path(self.a.host.path("run", "registered")).read_text().splitlines()
            return any(f"-{port - 1},{port + 1}-" in line for line in lines)
        port = listen(self.b, "other", port=20000, keep="keep")
        eventually("the port is not captured", is_spared)
        self.b.daemon.stop(signal.SIGTERM, 40)
        eventually("a direct connection", lambda: call(self.a, self.b_ip, port, user=DENIED) == "other")


class BesideRelease:
    """`beam` has all listeners on the new destination, and one port on the released host."""

    def __init__(self, network, programs, cgroup, released_server):
        self.flags, self.old = ["--cgroup-dir", cgroup], Programs(sys.argv[2])
        self.hosts = self.a, self.b, self.released = [MeshHost(host, programs) for host in network.hosts]
        self.released.programs = self.old
        self.server = self.released if released_server else self.a
        self.b_ip, self.released_ip = self.b.host.address, self.released.host.address

    def steps(self):
        return [self.start, self.released_caller, self.released_destination]

    def start(self):
        for host in sorted(self.hosts, key=lambda host: host is not self.server):
            services = [{"name": "captured", "process": {"user": CAPTURED}}]
            if host is not self.a:
                ranges = {"all_listeners": True} if host is self.b else {}
                services.append({"name": "beam", "port": PORTS["beam"], "process": {"user": USERS["beam"]},
                                 "exposure": "mesh", **ranges})
                for name in ("beam", "other"):
                    host.host.start(["python3", "-c", NEGOTIATOR, name, str(PORTS[name])], name, USERS[name],
                                    stop_signal=signal.SIGKILL).read_ready_line()
            host.add_service_file("services", json.dumps({"services": services}))
            if host is self.server:
                host.init()
            else:
                host.join(self.server.ctl("token", "join").strip())
            host.start_steer(*self.flags)
            host.start_daemon("server" if host is self.server else "agent", through=SEES_GROUPS)
            eventually("a leader", lambda: self.server.ctl_json("cluster", "status")["Leader"])
            if host is self.a is self.server:  # a released server's partial catalogs have no ranges
                host.use_subscriptions()
            for user in (CAPTURED, DENIED):
                host.host.run([host.programs.meshctl, "capture", "on", f"user:{user}", *host.steer_place,
                               *self.flags])
        self.server.ctl("intentions", "allow", "captured", "*")
        eventually("the range is captured",
                   lambda: call(self.a, self.b_ip, listen(self.b, "beam"), user=CAPTURED) == "beam")

    @staticmethod
    def reaches_main_port(host, address, user=CAPTURED):
        return call(host, address, PORTS["beam"], "0.0.0.0", "0", user=user, connect_time=2).isdigit()

    def released_caller(self):
        """It reaches the declared port and other applications, and nothing in the closed range."""
        eventually("the declared port", lambda: self.reaches_main_port(self.released, self.b_ip))
        same(self.reaches_main_port(self.released, self.b_ip, DENIED), False)
        port = listen(self.b, "beam")
        for user in (None, CAPTURED, DENIED):
            for address in (self.b_ip, "beam.mesh"):
                reply = call(self.released, address, port, user=user, connect_time=0.5)
                expect(reply != "beam", f"{user} reached {address}:{port}")
            same(call(self.released, self.b_ip, listen(self.b, "other"), user=user), "other")
        same(call(self.a, self.b_ip, port, user=CAPTURED), "beam")

    def released_destination(self):
        """Another instance's ranges do not apply to it, nor do tags that a registration claims."""
        def is_captured():
            registered = Path(self.a.host.path("run", "registered")).read_text()
            return f"{self.released_ip}:{ADMIN_PORT}" in registered
        tags = {"meshd_ports_1-65535": {"Address": self.released_ip, "Port": ADMIN_PORT}}
        self.released.http.put("/v1/agent/service/register",
                               {"Name": "claim", "Port": ADMIN_PORT, "TaggedAddresses": tags})
        eventually("the registration arrives", is_captured)
        same(call(self.a, self.released_ip, listen(self.released, "other"), user=DENIED), "other")
        instance = f"{self.released.name}.beam.virtual.mesh"
        for address in (self.released_ip, instance):
            eventually("the declared port", lambda: self.reaches_main_port(self.a, address))
        for name, ip in (("beam", "0.0.0.0"), ("beam", "127.0.0.1"), ("other", "0.0.0.0")):
            port = listen(self.released, name, ip)
            for address in (instance, "beam.mesh", "claim.mesh"):
                same(call(self.a, address, port, "0.0.0.0", "0", user=CAPTURED), "closed")
        same(self.reaches_main_port(self.a, instance), True)


if __name__ == "__main__":
    with own_group("port-ranges") as group:
        if NFTABLES or len(sys.argv) < 3:
            run_steps("rng", 3, partial(PortRanges, cgroup=group))
        else:
            run_steps("rng", 3, *(partial(BesideRelease, cgroup=group, released_server=released)
                                  for released in (False, True)))
