"""Two hosts that deny by default. The caller's host is the server, and the other runs the gRPC servers."""

import contextlib
import functools
import json
import os
import shutil
import tempfile
from pathlib import Path

import mesh
import shared_folders
from clustered import configure
from control_groups import Group, own_group
from family import FETCHED, ROOT, SECONDS_MAX, Family, becomes, fetched, has, same
from harness import run
from hosts import NETNS_ETC, Network
from languages.drivers import Driver
from manager import Adopted, become_subreaper
from proxyless_grpc import selected

PORTS = {"go": (9001, 9002), "java": (9003, 9004), "python": (9005, 9006)}  # of the service echo-LANGUAGE
GREETER_PORT, STOCK_PORT = 9007, 9008
USERS = {"web": 4001, "bystander": 4002, "orders": 4003, "shop": 4004, "echo": 4005, "stranger": 4006}
# These options only shorten the start and limit the memory.
JVM = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-Xmx512m"]


def instance(service, port):
    """Its check never notices a stopped server, like one with a long interval."""
    return {"name": service, "id": f"{service}-{port}", "port": port, "direct_port": port + 12000,
            "protocol": "grpc", "meta": {"port": str(port)}, "check": {"ttl": "1h", "status": "passing"}}


class Site(Family):
    language = None
    chained = False

    def all_steps(self):
        raise NotImplementedError

    def steps(self):
        steps = {step.__name__: step for step in self.all_steps()}
        return [steps[name] for name in selected("LANGUAGES_STEPS", steps) if name in steps]

    def begin(self):
        self.cleanup, self.hosts = contextlib.ExitStack(), []
        for built in ("languages/driver", "languages/java", "python"):
            fetched(built)
        self.source, self.fetched = self.share(ROOT), self.share(FETCHED)
        # Network derives its names from the pid, which repeats in every PID namespace.
        for folder in ("/run/netns", NETNS_ETC):
            os.makedirs(folder, exist_ok=True)
            run(["mount", "-t", "tmpfs", "tmpfs", folder], SECONDS_MAX)
        become_subreaper()
        self.programs = mesh.Programs(self.share(self.build))
        self.groups = self.cleanup.enter_context(own_group("languages" + os.urandom(4).hex()))
        network = self.cleanup.enter_context(Network(self.language, 2))
        self.hosts = self.caller, self.callee = [mesh.MeshHost(host, self.programs) for host in network.hosts]
        self.start_mesh()
        self.servers = {language: self.driver(language, self.callee, "echo") for language in PORTS}
        for language, ports in PORTS.items():
            for port in ports:
                self.serve(language, port)
        self.serve("go", GREETER_PORT)
        self.client_env = self.library_mode(self.caller, "web")
        self.client = self.driver(self.language, self.caller, "web", self.client_env)
        return self.version()

    def end(self):
        with self.cleanup:
            return mesh.end(self.hosts)

    def share(self, folder):
        """A read-only view, because the applications' users may be unable to enter the folder's parents."""
        view = tempfile.mkdtemp(prefix="languages-view-")
        self.cleanup.callback(os.rmdir, view)
        run(["mount", "--bind", "--read-only", folder, view], SECONDS_MAX)
        self.cleanup.callback(run, ["umount", "--lazy", view], SECONDS_MAX)
        return view

    def start_mesh(self):
        configure(self.caller, {"name": "stock", "port": STOCK_PORT, "protocol": "http", "exposure": "mesh"},
                  *({"name": name, "process": {"user": str(USERS[name])}, "library_mode": True}
                    for name in ("web", "bystander")))
        configure(self.callee, instance("greeter", GREETER_PORT),
                  *(instance(f"echo-{language}", port) for language in PORTS for port in PORTS[language]))
        self.management = self.caller.init("deny")["ManagementToken"]
        self.start_host(self.caller, "server")
        self.callee.join(self.caller.ctl("token", "join").strip())
        self.start_host(self.callee, "agent")
        self.http = self.callee.http
        for language in PORTS:
            self.allow(f"echo-{language}", "web", "bystander")
        self.write("index.html", "12 in stock")
        self.caller.host.start(["python3", "-m", "http.server", "-d", self.folder, str(STOCK_PORT)], "stock")
        has(self.get(self.callee, "stranger", "http://127.0.0.1:8500/v1/kv/open", "-X", "PUT"), "denied")

    def start_host(self, host, verb):
        # With one thread, all callers share the connections to an application.
        host.add_service_file("settings", "library_mode: {enabled: true}\nlimits: {proxy_threads: 1}\n")
        host.start_steer("--cgroup-dir", self.groups)
        host.start_daemon(verb, through=Group(f"{self.groups}/{verb}.service").inside([]))
        self.running.append(host.daemon)
        becomes("a leader", lambda: bool(host.ctl_json("cluster", "status")["Leader"]), True)

    def capture(self, host, user):
        host.host.run([self.programs.meshctl, "capture", "on", f"user:{USERS[user]}", *host.steer_place,
                       "--cgroup-dir", self.groups], SECONDS_MAX)

    def apply(self, **entry):
        self.caller.ctl("apply", "--wait", "-f", self.write("entry.yaml", entry), timeout=SECONDS_MAX)

    def allow(self, service, *callers):
        self.apply(kind="service-intentions", name=service,
                   sources=[{"name": name, "action": "allow"} for name in callers])

    def serve(self, language, port):
        """grpc-java limits headers to 8 KiB by default. The Go server is given the same limit."""
        self.servers[language].run("serve", port=port, headerLimit=8192)

    def home(self, user):
        os.makedirs(self.path(user), exist_ok=True)
        os.chown(self.path(user), USERS[user], USERS[user])
        return {"HOME": self.path(user)}

    def library_mode(self, host, user):
        """Does what the unit in docs/library-mode.md does, and returns its environment."""
        socket, files = host.host.path("run", "workload.sock"), self.home(user)["HOME"] + "/identity"
        command = [self.programs.meshctl, "workload", "files", files, "--socket", socket]
        becomes(f"the files of {user}", lambda: host.host.run(command, SECONDS_MAX, user=USERS[user])[0], 0)
        host.host.start([*command, "--watch"], f"{user}-files", USERS[user])
        return {"GRPC_XDS_BOOTSTRAP": f"{files}/grpc-bootstrap.json",
                "SPIFFE_ENDPOINT_SOCKET": f"unix://{socket}"}

    def java(self, user, project, main):
        """Uses the JDK on PATH, which compiled the project. find() would prefer Debian's older one."""
        java = Path(shutil.which("java")).resolve()
        shared_folders.share(java.parents[1])
        target = f"{self.fetched}/languages/{project}/target"
        return [str(java), *JVM, "--enable-native-access=ALL-UNNAMED",
                f"-Djava.io.tmpdir={self.home(user)['HOME']}",
                "-cp", f"{target}/classes:{target}/dependency/*", f"example.{main}"]

    @property
    def python(self):
        return [f"{self.fetched}/python/bin/python", "-B"]

    def driver(self, language, host, user, env=None):
        commands = {"go": [f"{self.fetched}/languages/driver"], "java": self.java(user, "java", "Driver"),
                    "python": [*self.python, f"{self.source}/tests/clients/languages/driver.py"]}
        env = self.env | self.home(user) | (env or {})
        return Driver(host.host, f"{user}-{language}", commands[language], USERS[user], env)

    def get(self, host, user, url, *options):
        command = ["curl", "-sS", "--max-time", "30", *options, url]
        return host.host.run(command, SECONDS_MAX, user=USERS[user])[1]

    @functools.cached_property
    def trust_domain(self):
        return self.api("GET", "/v1/connect/ca/roots")["TrustDomain"]

    def spiffe_id(self, service):
        return f"spiffe://{self.trust_domain}/ns/default/dc/dc1/svc/{service}"

    def restart(self, host):
        old = host.daemon.process
        pid = json.loads(host.ctl("restart", "--json", timeout=SECONDS_MAX))["Main"]["PID"]
        host.daemon.process = Adopted(pid, old.stdout)
        same(old.wait(SECONDS_MAX), 0)
