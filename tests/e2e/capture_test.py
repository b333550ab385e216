#!/usr/bin/env python3
"""Transparent capture, and an egress policy, on a host of a mesh: three legacy programs that dial addresses which they have written down, three services
with their registered addresses, IPv4 and IPv6, under default deny, while the agent restarts.

    capture_test.py BUILD-FOLDER [nftables]
"""

import atexit
import json
import os
import subprocess
import sys
import tempfile

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from control_groups import Slice  # noqa: E402
from harness import expect, run, waiter  # noqa: E402
from manager import Manager  # noqa: E402
from mesh import MeshHost, run_steps  # noqa: E402
from steer_test import Pinned  # noqa: E402

NFTABLES = sys.argv[2:] == ["nftables"]
SIX = "fd77::11"
CLIENTS = {"billing": 4101, "reports": 4102, "till": 4103}  # units, services and their users
DENIED = "Connection reset by peer"
PORTS = {"orders": 7001, "stock": 7002, "ledger": 7003}


def unit(name):
    """Units are found by name on the whole machine, where this test may run twice at once."""
    return f"{name}{os.getpid()}.service"


wait_until = waiter(30)


# Says its name and who called: the agent if the call came through the mesh.
SERVICE = """
import socket, socketserver, sys
class Answer(socketserver.StreamRequestHandler):
    def handle(self):
        self.wfile.write(f"{sys.argv[1]} called by {self.client_address[0]}\\n".encode())
        while line := self.rfile.readline():
            self.wfile.write(line)
class Server(socketserver.ThreadingTCPServer):
    address_family = socket.AF_INET6
    allow_reuse_address = daemon_threads = True
Server(("::", int(sys.argv[2])), Answer).serve_forever()
"""

# With a third argument it then sends back and forth what it reads.
CLIENT = """
import socket, sys
try:
    s = socket.create_connection((sys.argv[1], int(sys.argv[2])), 5)
    stream = s.makefile("rw")
    line = stream.readline().strip() or "closed"  # first: after a reset getpeername would only say that nobody is there
    print(s.getpeername()[0], s.getpeername()[1], line, flush=True)
    for line in sys.stdin if len(sys.argv) > 3 else ():
        stream.write(line), stream.flush()
        print(stream.readline().strip(), flush=True)
except OSError as failure:
    print(failure.strerror)
"""

# Holds connections from one source port to two ports, and prints who answers.
SAME_PORT = """
import socket, sys
held = []
for port in sys.argv[2:]:
    s = socket.socket(socket.AF_INET6 if ":" in sys.argv[1] else socket.AF_INET)
    s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    s.settimeout(5)
    s.bind(("", 20000))
    s.connect((sys.argv[1], int(port)))
    held.append(s)
    print(s.makefile().readline().split()[0])
"""


def config():
    lines = ["services:"]
    for name, user in CLIENTS.items():
        lines.append(f'  - {{name: {name}, port: {user}, process: {{user: "{user}"}}}}')
    lines.append(f"  - {{name: orders, port: {PORTS['orders']}}}")
    lines.append(f"  - {{name: stock, ports: [{{name: main, port: {PORTS['stock']}, mesh_port: 80}}]}}")
    lines.append(f"  - {{name: ledger, port: {PORTS['ledger']}, address: \"{SIX}\"}}")
    lines.append(f"  - {{name: spare, port: {PORTS['orders']}, address: \"{SIX}\"}}")
    return "\n".join(lines) + "\n"


class Test:
    def __init__(self, network, programs):
        self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.a = self.hosts[0]
        self.manager = Manager(self.a)
        # The host's own /sys hides the machine's. Not in the host's folder, which is removed with all that it holds.
        groups = tempfile.mkdtemp(prefix="capture-groups-")
        atexit.register(os.rmdir, groups)
        run(["mount", "-t", "cgroup2", "cgroup2", groups])
        atexit.register(run, ["umount", groups])
        self.units = Slice(groups, "legacy")
        self.units.__enter__()
        atexit.register(self.units.__exit__)
        self.groups = {name: self.units.group(unit(name)) for name in (*CLIENTS, "meshd")}
        self.cgroup_flag = ["--cgroup-dir", groups]
        self.address = {"orders": self.a.host.address, "stock": self.a.host.address, "ledger": SIX}

    def steps(self):
        return [self.a_host_with_three_services, self.before_capture, self.captured, self.intentions_hold,
                self.one_source_port_twice, self.off_keeps_open_connections, self.a_user_and_an_exception,
                self.a_unit_that_starts_again, self.an_agent_that_restarts,
                self.an_agent_that_is_away, self.off_while_no_agent_runs, self.the_agent_itself_is_left_alone, self.an_address_that_is_new, self.host_names, self.out_of_the_mesh, self.mesh_destinations_only, self.off_leaves_nothing]

    def capture(self, *words):
        return self.a.host.run([self.a.programs.meshctl, "capture", *words, *self.a.steer_place, *self.cgroup_flag])[1]

    def capture_rules(self):
        rules = self.a.host.run(["nft", "list", "ruleset"])[1]
        return [word for word in ("dialled", "callers", "addresses", "captured") if word in rules]

    def client(self, name, *words):
        return self.groups[name].inside(self.a.host.inside(["python3", "-c", CLIENT, *words], CLIENTS[name]))

    def call(self, name, service):
        return run(self.client(name, self.address[service], str(PORTS[service])))[1].strip()

    def hold(self):
        words = self.client("till", SIX, str(PORTS["ledger"]), "hold")
        held = subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        expect("ledger called by" in held.stdout.readline(), "no connection")
        return held

    def expect_each(self, expected):
        """Each client calls its service; expected: what follows the address that getpeername gives."""
        for name, service in zip(CLIENTS, PORTS):
            line = self.call(name, service)
            wanted = f"{self.address[service]} {PORTS[service]} {service} called by {expected(service)}"
            expect(line == wanted, f"{name} got {line!r} from {service}, not {wanted!r}")

    def start_agent(self):
        self.a.start_daemon("server", through=self.groups["meshd"].inside([]))
        wait_until("a leader", lambda: self.a.ctl_json("cluster", "status")["Leader"])

    # ---- steps ----

    def a_host_with_three_services(self):
        run(["ip", "-n", self.a.host.namespace, "addr", "add", f"{SIX}/64", "dev", "eth0", "nodad"])
        with open(os.path.join(self.a.host.etc, "hosts"), "w") as hosts:
            hosts.write("127.0.0.1 localhost\n127.0.1.1 spring-host\n10.77.0.99 other-host\n")
        self.a.init(default="deny")
        self.a.add_service_file("all", config())
        self.a.start_steer(*self.cgroup_flag, "--mode", "nftables" if NFTABLES else "sk_lookup")
        self.start_agent()
        for service, port in PORTS.items():
            self.a.host.start(["python3", "-c", SERVICE, service, str(port)], service)
        wait_until("the addresses of seven services", lambda: len(self.registered()) == 8)
        return "; ".join(self.registered())

    def registered(self):
        path = self.a.host.path("run", "registered")
        if not os.path.exists(path):
            return []
        with open(path) as text:
            return text.read().splitlines()

    def before_capture(self):
        wait_until("the services listen", lambda: all("called by" in self.call(name, service) for name, service in zip(CLIENTS, PORTS)))
        self.expect_each(lambda service: SIX if service == "ledger" else f"::ffff:{self.a.host.address}")

    def captured(self):
        for name in CLIENTS:
            self.capture("on", unit(name))
        told = self.call("billing", "orders")
        expect(told == DENIED, f"default deny does not hold for a captured call: {told}")
        for name, service in zip(CLIENTS, PORTS):
            self.a.ctl("intentions", "allow", name, service)
        wait_until("the intentions hold", lambda: all("called by" in self.call(name, service) for name, service in zip(CLIENTS, PORTS)))
        self.expect_each(self.through_the_mesh)
        return self.capture("status").replace("\n", "; ")

    @staticmethod
    def through_the_mesh(service):
        """The agent dials the declared address, else 127.0.0.1."""
        return SIX if service == "ledger" else "::ffff:127.0.0.1"

    def intentions_hold(self):
        for name, service in (("billing", "stock"), ("reports", "ledger"), ("till", "orders")):
            expect(self.call(name, service) == DENIED, f"{name} may call {service}")

    def one_source_port_twice(self):
        """A redirect gives the second connection another source port; its caller must be identified all the same."""
        for name, address, service, other in (("reports", self.a.host.address, "stock", "orders"), ("till", SIX, "ledger", "spare")):
            self.a.ctl("intentions", "allow", name, other)
            wait_until("the intention holds", lambda: "called by" in run(self.client(name, address, str(PORTS["orders"])))[1])
            words = ["python3", "-c", SAME_PORT, address, str(PORTS[service]), str(PORTS["orders"])]
            answers = run(self.groups[name].inside(self.a.host.inside(words, CLIENTS[name])))[1].split()
            expect(answers == [service, "orders"], answers)

    def off_keeps_open_connections(self):
        held = self.hold()
        for name in CLIENTS:
            self.capture("off", unit(name))
        expect(held.communicate("still here\n", timeout=30)[0] == "still here\n", "the open connection ended")

    def a_user_and_an_exception(self):
        user = f"user:{CLIENTS['billing']}"
        told = self.capture("on", user, "--except", "fd77::/16")
        expect("5 registered addresses" in told, told)
        expect(self.call("billing", "stock") == DENIED, "the user is not captured")
        expect("called by" in self.call("billing", "ledger"), "an excepted address is captured")
        expect("called by" in self.call("till", "stock"), "another user is captured")
        self.capture("off", user)
        for name in CLIENTS:
            self.capture("on", unit(name))

    def a_unit_that_starts_again(self):
        self.groups["billing"].remove()
        self.groups["billing"] = self.units.group(unit("billing"))
        wait_until("the new control group is captured", lambda: self.call("billing", "stock") == DENIED)

    def an_agent_that_restarts(self):
        """An open connection goes on, and who dials meanwhile waits."""
        held = self.hold()
        dialling = subprocess.Popen(["sh", "-c", 'for n in 1 2 3 4 5 6 7 8 9 10; do "$@"; done', "sh", *self.client("billing", self.a.host.address, str(PORTS["orders"]))],
                                    stdout=subprocess.PIPE, text=True)
        self.manager.replace(self.groups["meshd"].inside)
        answers = dialling.communicate(timeout=60)[0].splitlines()
        expect(len(answers) == 10 and all(line.endswith("by ::ffff:127.0.0.1") for line in answers), answers)
        expect(held.communicate("still here\n", timeout=30)[0] == "still here\n", "the open connection ended")
        self.expect_each(self.through_the_mesh)

    def an_agent_that_is_away(self):
        """Nobody gets past the mesh meanwhile."""
        self.a.daemon.stop()
        seen = {self.call("billing", "orders") for _ in range(5)}
        expect(seen == {"Connection refused"}, f"while no agent runs: {seen}")
        self.start_agent()
        wait_until("billing reaches orders again", lambda: "called by" in self.call("billing", "orders"))
        self.expect_each(self.through_the_mesh)

    def off_while_no_agent_runs(self):
        """For one client capture ends while nothing runs: then it dials as it always did."""
        self.a.daemon.stop()
        self.capture("off", unit("reports"))
        expect("called by" in self.call("reports", "stock"), "reports does not reach stock directly")
        told = self.call("till", "ledger")
        expect(told == "Connection refused", f"till is not refused: {told}")
        self.capture("on", unit("reports"))
        self.start_agent()
        wait_until("reports reaches stock again", lambda: "called by" in self.call("reports", "stock"))
        self.expect_each(self.through_the_mesh)

    def the_agent_itself_is_left_alone(self):
        """It dials ledger where that is registered: led back to itself it would call for ever."""
        self.capture("on", f"/{self.units.name}")
        self.expect_each(self.through_the_mesh)
        self.capture("off", f"/{self.units.name}")

    def an_address_that_is_new(self):
        self.address["archive"], PORTS["archive"] = self.a.host.address, 7004
        self.a.host.start(["python3", "-c", SERVICE, "archive", "7004"], "archive")
        wait_until("archive answers directly", lambda: f"by ::ffff:{self.a.host.address}" in self.call("till", "archive"))
        self.a.ctl("intentions", "allow", "till", "archive")
        self.a.add_service_file("archive", "services: [{name: archive, port: 7004}]\n")
        self.a.reload()
        wait_until("archive is led through the mesh", lambda: "by ::ffff:127.0.0.1" in self.call("till", "archive"))
        self.a.remove_service_file("archive")
        self.a.reload()
        wait_until("archive is dialled directly again", lambda: f"by ::ffff:{self.a.host.address}" in self.call("till", "archive"))
        del PORTS["archive"]

    def host_names(self):
        """Spring registers the host's name, which need not be the node's."""
        host, user = self.a.host, 4104
        host.start(["python3", "-c", SERVICE, "spring", "7006"], "spring", user=user)
        call = self.client("till", host.address, "7006")
        wait_until("spring answers directly", lambda: "called by" in run(call)[1])
        self.a.ctl("intentions", "allow", "spring", "orders")
        self.a.http.put("/v1/agent/service/register", {"Name": "spring", "Address": "spring-host", "Port": 7006})
        wait_until("default deny applies", lambda: DENIED in run(call)[1])
        orders = next(line.split()[-1] for line in self.registered() if f"{host.address}:7001" in line)
        as_spring = host.inside(["python3", "-c", CLIENT, *orders.split(":")], user)
        wait_until("spring has its identity", lambda: "orders called by" in run(as_spring)[1])
        self.a.http.put("/v1/agent/service/register", {"Name": "spring", "Address": "other-host", "Port": 7006})
        wait_until("the port is released", lambda: "called by" in run(call)[1])
        expect("spring at other-host:7006" in self.a.ctl("doctor", check=False), "doctor does not list the skipped instance")
        self.a.http.put("/v1/agent/service/deregister/spring")

    def out_of_the_mesh(self):
        """An egress policy: what is no service is refused, with a word in the log, the metrics and doctor's findings."""
        steer = [*self.a.steer_place, *self.cgroup_flag]
        self.a.host.start(["python3", "-c", SERVICE, "elsewhere", "7005"], "elsewhere")
        call = self.client("billing", self.a.host.address, "7005")
        wait_until("elsewhere answers", lambda: "called by" in run(call)[1])
        self.a.host.run([self.a.programs.meshctl, "egress", "count", unit("billing"), *steer])  # what was counted before is news when it is refused
        expect("called by" in run(call)[1], "counting refuses")
        wait_until("it is counted", lambda: 'outcome="counted"} 1' in self.a.http.call("GET", "/metrics")[2].decode())
        self.a.host.run([self.a.programs.meshctl, "egress", "mesh", unit("billing"), *steer])
        expect(run(call)[1].strip() == "Connection refused", "billing may leave the mesh")
        self.expect_each(self.through_the_mesh)
        line = wait_until("the agent's log", lambda: [line for line in self.a.daemon.log_text().splitlines() if "egress policy blocked a connection" in line])[0]
        billing = unit("billing")
        expect(f"program={billing}" in line and f"to={self.a.host.address}:7005" in line and f"meshctl egress mesh {billing} --except" in line, line)
        counted = f'meshd_egress_connections_total{{program="{billing}",outcome="refused"}} 1'
        expect(counted in self.a.http.call("GET", "/metrics")[2].decode(), "the metric")
        findings = json.loads(self.a.ctl("doctor", "--json", check=False))["Findings"]
        expect("connections out of the mesh refused: 1;" in str([one for one in findings if one["Check"] == "egress"]), findings)
        self.a.daemon.stop()
        expect(run(call)[1].strip() == "Connection refused", "the policy went with the agent")
        self.start_agent()
        self.a.host.run([self.a.programs.meshctl, "egress", "open", unit("billing"), *steer])
        expect("called by" in run(call)[1], "billing may not leave the mesh again")
        wait_until("billing reaches orders again", lambda: "called by" in self.call("billing", "orders"))
        return line

    def mesh_destinations_only(self):
        call = self.client("billing", self.a.host.address, "7005")
        self.a.http.put("/v1/config", {"Kind": "mesh", "TransparentProxy": {"MeshDestinationsOnly": True}})
        wait_until("billing is confined", lambda: run(call)[1].strip() == "Connection refused")
        self.expect_each(self.through_the_mesh)
        self.a.ctl("config", "delete", "mesh", "mesh")
        wait_until("billing is released", lambda: "called by" in run(call)[1])
        return "the mesh entry confines captured applications"

    def off_leaves_nothing(self):
        status = json.loads(self.capture("status", "--json"))
        expect([one["WaitsFor"] for one in status["Captures"]] == ["", "", ""] and status["CapturedTotal"] > 20, status)
        pins = self.a.host.path("bpf", "meshd", "capture")
        expect(os.path.exists(pins) != NFTABLES and bool(self.capture_rules()) == NFTABLES, "captured in the wrong way")
        in_kernel = self.capture_rules if NFTABLES else Pinned(pins).left
        for name in CLIENTS:
            expect(json.loads(self.capture("off", unit(name), "--json")) is True, "the answer is no JSON")
        wait_until("programs, maps and rules are freed", lambda: not in_kernel())
        for left in (self.a.host.path("etc", "capture"), self.a.host.path("bpf", "meshd", "capture")):
            expect(not os.path.exists(left), f"{left} is left")
        self.expect_each(lambda service: SIX if service == "ledger" else f"::ffff:{self.a.host.address}")
        return self.capture("status").strip()


if __name__ == "__main__":
    if os.environ.get("CAPTURE_TEST_NAMESPACE") != "own":  # its mounts go with it
        os.environ["CAPTURE_TEST_NAMESPACE"] = "own"
        os.execvp("unshare", ["unshare", "--mount", "--propagation", "private", sys.executable, *sys.argv])
    run_steps("capture", 1, Test)
