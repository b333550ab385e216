"""A four-host mesh with three tiers of services, and the faults that can be planted in it.

client -> web -> orders  -> payments, postgres (TCP)
              -> catalog -> redis (TCP)
client -> search
"""

import contextlib
import json
import os
import signal
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "e2e"))
from harness import PYTHON, expect, wait_until  # noqa: E402
from hosts import Network  # noqa: E402
from mesh import MeshHost, Programs  # noqa: E402
from shared_folders import with_shared_folders  # noqa: E402

ZONES = {"a": "north", "b": "north", "c": "south", "d": "south"}
# name: tier, hosts, protocol, whether it has a check, and the calls that each path makes
SERVICES = {
    "client": (0, "a", "http", False, {"/": [
        ("web", "/orders/{}"), ("web", "/refunds"), ("web", "/products/{}"), ("web", "/favicon.ico"),
        ("search", "/search")]}),
    "web": (1, "a", "http", True, {"/orders": [("orders", "/orders/{}")],
                                   "/refunds": [("orders", "/refunds")],
                                   "/products": [("catalog", "/products/{}")]}),
    "orders": (2, "cd", "http", True, {"/orders": [("postgres", None)],
                                       "/refunds": [("payments", "/charges")]}),
    "catalog": (2, "ab", "http", True, {"/products": [("redis", None)]}),
    "payments": (3, "cd", "http", True, {"/charges": []}),
    "postgres": (3, "d", "tcp", True, {}),
    "redis": (3, "b", "tcp", False, {}),
    "search": (3, "bcd", "http", False, {"/search": []}),
}
# The additional services of wide_mesh.py. Host e is another cluster.
WIDE_SERVICES = {
    "teller": (0, "a", "grpc", False, {"/": [("ledger", "/bank.Ledger/Post"),
                                             ("ledger", "/bank.Ledger/Balance")]}),
    "ledger": (3, "cd", "grpc", False, {}),
    "shipping": (0, "b", "http", False, {"/": [("peer/east/rates", "/rates"), ("syslog", "send"),
                                               ("postgres", "probe")]}),
    "indexer": (0, "c", "http", False, {"/": [("search", "/search")]}),
    "rates": (3, "e", "http", True, {"/rates": []}),
    "syslog": (3, "a", "tcp", False, {}),
    "cron": (0, "b", "http", False, {"/": [("reports", "/daily")]}),
    "reports": (3, "a", "http", False, {"/daily": []}),
    "importer": (0, "a", "http", False, {"/": [("archive", "/files")]}),
    "archive": (3, "b", "http", True, {"/files": []}),
    "shop": (3, "ab", "http", True, {"/cart": []}),
    "auditor": (0, "cd", "http", False, {"/": [("syslog", None)]}),
    "buyer": (0, "a", "http", False, {"/": [("basket", "/items")]}),
    "basket": (2, "b", "http", False, {"/items": [("cache", "pool")]}),
    "cache": (3, "a", "tcp", True, {}),
}
ALL_SERVICES = {**SERVICES, **WIDE_SERVICES}
PORTS = {name: port for port, name in enumerate(ALL_SERVICES, 7000)}
PAIRS = sorted({(name, callee) for name, (*_, paths) in ALL_SERVICES.items()
                for calls in paths.values() for callee, _ in calls})
SUBSETS = {f"v{number}": {"Filter": f"Service.Meta.version == {number}"} for number in (1, 2, 3)}
RATE = 3  # requests per second for each of the client's calls
RATES = {"cron": 0.2, "importer": 0}


def upstream_port(source, destination):
    return 9000 + PAIRS.index((source, destination))


def upstream(source, destination):
    *peer, name = destination.split("/")
    return {"name": name, "bind": f"127.0.0.1:{upstream_port(source, destination)}",
            **({"peer": peer[1]} if peer else {})}


def definition(name, letter):
    _, _, protocol, checked, _ = ALL_SERVICES[name]
    port = PORTS[name]
    target = {protocol: f"127.0.0.1:{port}" if protocol == "tcp" else f"http://127.0.0.1:{port}/health"}
    return {"name": name, "id": f"{name}-{letter}", "port": port, "protocol": protocol,
            "meta": {"version": "2" if letter in "bd" else "1"}, "process": {"user": str(50000 + port)},
            "checks": [{**target, "interval": "2s", "flap": {"off": True}}] if checked else [],
            "upstreams": [upstream(name, callee) for caller, callee in PAIRS if caller == name]}


def plan(name, letter):
    tier, _, protocol, _, paths = ALL_SERVICES[name]
    return {"id": f"{name}-{letter}", "uid": 50000 + PORTS[name], "port": PORTS[name], "protocol": protocol,
            "tier": tier, "rate": 0 if tier else RATES.get(name, RATE),
            "calls": {path: [[upstream_port(name, callee), target] for callee, target in calls]
                      for path, calls in paths.items()}}


class CalmHost(MeshHost):
    """Its daemon does not see the machine's pressure, which other tests cause and a problem would blame."""

    def start_daemon(self, verb, through=(), **how):
        folder = self.host.path("pressure")
        os.makedirs(folder, exist_ok=True)
        for name in ("cpu", "memory", "io"):
            with open(f"{folder}/{name}", "w") as out:
                out.write("some avg10=0.00 avg60=0.00 avg300=0.00 total=0\n")
        script = '[ ! -d /proc/pressure ] || mount --bind "$0" /proc/pressure; exec "$@"'
        super().start_daemon(verb, ["unshare", "--mount", "sh", "-ec", script, folder, *through], **how)


class Tiers:
    """Each method that plants a fault also registers its repair."""

    services = SERVICES
    letters = "abcd"
    followers = ""  # the servers other than a

    def __init__(self, network, programs):
        self.network, self.programs = network, programs
        self.hosts = [CalmHost(host, programs) for host in network.hosts]
        self.on = dict(zip(self.letters, self.hosts))
        self.server = self.on["a"]
        self.api = self.server.http
        self.faults, self.faults_file = {}, os.path.join(network.folder, "faults.json")
        self.repairs = contextlib.ExitStack()
        self.token = ""

    def start(self):
        self.write_faults()
        for letter, zone in ZONES.items():
            with open(self.on[letter].config, "a") as config:
                config.write(f"zone: {zone}\n")
        self.token = self.server.be_first()["ManagementToken"]
        pairs = {pair for pair in PAIRS if pair[0] in self.services}
        for pair in (pair for pair in pairs if pair[1] in self.services):
            self.set_intention(*pair, "allow")
        self.api.put("/v1/config", {"Kind": "service-resolver", "Name": "catalog", "Subsets": SUBSETS})
        for letter in reversed(ZONES):  # the client starts last
            self.install(letter)
            if letter == "a":
                self.server.ctl("reload")
            elif letter in self.followers:
                self.on[letter].join(self.server.ctl("token", "join", "--server").strip())
                self.on[letter].start_steer()
                self.on[letter].start_daemon("server")
            else:
                self.on[letter].enter(self.server)
        self.extend()
        busy = {pair for pair in pairs if RATES.get(pair[0]) != 0}
        wait_until("every pair has traffic", lambda: busy <= {
            (row["Source"], row["Destination"]) for row in self.api.json("/v1/mesh/traffic/history")["Pairs"]
            if row["Errors"] < 1}, 120, 1)

    def extend(self):
        """Adds a subclass's parts to the running mesh."""

    def install(self, letter):
        names = [name for name, (_, letters, *_) in self.services.items() if letter in letters]
        for name in names:
            self.on[letter].add_service_file(name, json.dumps({"services": [definition(name, letter)]}))
        self.run_applications(letter, [plan(name, letter) for name in names], "tiers")

    def run_applications(self, letter, plans, log_name):
        command = [PYTHON, os.path.join(HERE, "tiers_app.py"), self.faults_file, json.dumps(plans)]
        self.on[letter].host.start([*with_shared_folders(), *command], log_name)

    def problems(self):
        return self.api.json("/v1/mesh/problems")

    def statuses(self):
        return {row["Name"]: row["Status"] for row in self.api.json("/v1/mesh/summary")["Services"]}

    def shell(self, command, seconds, letter="a"):
        """Runs a command as an operator on that host would. Returns its status and output."""
        member = self.on[letter]
        path = os.path.dirname(self.programs.meshctl) + os.pathsep + os.environ["PATH"]
        environment = ["env", f"PATH={path}", f"MESHD_HTTP_ADDR={member.socket}"]
        words = [*environment, "timeout", str(seconds), "sh", "-c", command]
        status, out, errors = member.host.run(words, seconds + 30, check=False)
        return status, out + errors

    def write_faults(self):
        with open(self.faults_file + ".new", "w") as out:
            json.dump(self.faults, out)
        os.replace(out.name, self.faults_file)

    def set_intention(self, source, destination, action):
        self.api.put(f"/v1/connect/intentions/exact?source={source}&destination={destination}",
                     {"Action": action})

    def repair(self):
        self.repairs.close()

    def misbehave(self, target, **fault):
        """`target` is an instance or a whole service."""
        letters = self.services[target][1] if target in self.services else ""
        instances = [f"{target}-{letter}" for letter in letters] or [target]
        self.faults.update({instance: fault for instance in instances})
        self.write_faults()
        self.repairs.callback(self.write_faults)
        self.repairs.callback(self.faults.clear)

    def configure(self, kind, name, **fields):
        status, _, before = self.api.call("GET", f"/v1/config/{kind}/{name}")
        self.api.put("/v1/config", {"Kind": kind, "Name": name, **fields})
        if status == 200:
            self.repairs.callback(self.api.put, "/v1/config", json.loads(before))
        else:
            self.repairs.callback(self.api.call, "DELETE", f"/v1/config/{kind}/{name}")

    def route(self, name, match=None, **destination):
        rule = {"Destination": destination, **({"Match": {"HTTP": match}} if match else {})}
        self.configure("service-router", name, Routes=[rule])

    def deny(self, source, destination, delete=False):
        if delete:
            self.server.ctl("intentions", "delete", source, destination)
        else:
            self.set_intention(source, destination, "deny")
        self.repairs.callback(self.set_intention, source, destination, "allow")

    def redefine(self, name, letter, **fields):
        """Changes an instance's definition, or removes the instance if there are no fields."""
        def write(services):
            self.on[letter].add_service_file(name, json.dumps({"services": services}))
            self.on[letter].ctl("reload")
        write([{**definition(name, letter), **fields}] if fields else [])
        self.repairs.callback(write, [definition(name, letter)])

    def maintain(self, name, letter):
        path = f"/v1/agent/service/maintenance/{name}-{letter}?enable="
        self.on[letter].http.put(path + "true&reason=patching")
        self.repairs.callback(self.on[letter].http.put, path + "false")

    def firewall(self, letter, hook, rule):
        host = self.on[letter].host
        chain = f"chain planted {{ type filter hook {hook} priority 0; {rule}; }}"
        host.run(["nft", f"table inet planted {{ {chain}; }}"])
        self.repairs.callback(host.run, ["nft", "delete table inet planted"])

    def kill_agent(self, letter):
        self.on[letter].kill()
        self.repairs.callback(self.on[letter].start_daemon, self.on[letter].verb)

    def pause_agent(self, letter):
        self.on[letter].daemon.process.send_signal(signal.SIGSTOP)
        self.repairs.callback(self.on[letter].daemon.process.send_signal, signal.SIGCONT)

    def unplug(self, letter):
        self.network.partition(self.on[letter].host, True)
        self.repairs.callback(self.network.partition, self.on[letter].host, False)

    def restart_agent(self, letter):
        host = self.on[letter]
        expect(host.daemon.stop(signal.SIGTERM, 60) == 0, f"{host.name} did not stop cleanly")
        host.start_daemon(host.verb)


@contextlib.contextmanager
def running_tiers(build, kind=Tiers):
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with Network("host", len(kind.letters)) as network:
        mesh = kind(network, Programs(build))
        mesh.start()
        try:
            yield mesh
        finally:
            mesh.repair()
