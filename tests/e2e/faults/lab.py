"""A small healthy mesh, with helpers to break it, read the diagnosis and apply the printed fix.

The server `a` is the client. The agent `b` runs web (HTTP/1) and cache (Redis). Other hosts are spare.
"""

import json
import os
import re
import shlex
import signal
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import Failed, expect, run, wait_until
from mesh import MeshHost

CASES = {}
PATIENCE = 45  # seconds
WEB = "name: web, port: 8080, protocol: http, process: {user: '61001'}"
CACHE = "name: cache, port: 6379, process: {user: '61002'}"


def case(group):
    def register(function):
        CASES.setdefault(group, []).append(function)
        return function
    return register


def printed(pattern, text):
    """The groups of a pattern that the output must contain."""
    match = re.search(pattern, text)
    expect(match, f"{pattern!r} is not in {text!r}")
    return match.groups()


class Lab:
    def __init__(self, network, programs):
        self.network = network
        self.programs = programs
        self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.a, self.b, *self.spare = self.hosts
        self.client = f"node/{self.a.name}"
        self.diagnosis = None

    def start_mesh(self):
        self.management_token = self.a.be_first()["ManagementToken"]
        self.web = self.start_http(8080)
        self.start_app(["redis-server", "--bind", "127.0.0.1", "--save", "", "--dir", self.b.host.path()],
                       6379)
        self.b.enter(self.a)
        self.define(self.b, WEB)
        self.define(self.b, CACHE)
        self.allow("web")
        self.allow("cache")
        self.expect_healthy()
        return "no host has a warning or an error"

    # ---- setting up and breaking ----

    def start_app(self, command, port):
        app = self.b.host.start(command, f"app-{port}")
        wait_until(f"a listener on {port}", lambda: self.b.host.run(["ss", "-Hltn", f"sport = {port}"])[1],
                   PATIENCE, 0.1)
        return app

    def start_http(self, port, address="127.0.0.1"):
        root = Path(self.b.host.path("www"))
        root.mkdir(exist_ok=True)
        (root / "large").write_text("x" * 200_000)
        return self.start_app(["python3", "-m", "http.server", "-b", address, "-d", root, str(port)], port)

    def define(self, host, service, reload=True):
        host.add_service_file(printed(r"name: (\w+)", service)[0], f"services: [{{{service}}}]\n")
        if reload:
            host.ctl("reload")

    def allow(self, service):
        self.a.ctl("intentions", "allow", self.client, service)

    def apply(self, entry):
        path = Path(self.a.host.path("entry.yaml"))
        path.write_text(entry)
        self.a.ctl("apply", "-f", str(path), "--wait")

    def firewall(self, host, rule):
        """Replaces the host's inbound rules."""
        host.host.run(["nft", "add table inet lab; "
                       "add chain inet lab in { type filter hook input priority 0; }; "
                       f"flush chain inet lab in; add rule inet lab in iifname eth0 {rule}"])

    def certificate(self, name, days=90):
        """Creates a self-signed certificate; returns its path and that of its key."""
        paths = [self.b.host.path(f"{name}.{kind}") for kind in ("crt", "key", "csr")]
        run(["openssl", "req", "-new", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
             "-subj", "/CN=site.test", "-keyout", paths[1], "-out", paths[2]])
        run(["openssl", "x509", "-req", "-in", paths[2], "-signkey", paths[1], "-days", str(days),
             "-out", paths[0]])
        return paths[:2]

    def restart(self, host):
        host.daemon.stop(signal.SIGTERM, PATIENCE)
        host.start_daemon(host.verb)

    def set_clock(self, host, ahead):
        """Restarts the daemon with its wall clock this many seconds ahead."""
        shim = Path(self.network.folder, "late_clock.so")
        if not shim.exists():
            run(["gcc", "-shared", "-fPIC", "-o", shim, Path(__file__).parents[1] / "late_clock.c"], PATIENCE)
        host.environment = {**os.environ, "LD_PRELOAD": str(shim), "MESH_CLOCK_AHEAD": str(ahead),
                            "ASAN_OPTIONS": "verify_asan_link_order=0"}
        self.restart(host)

    # ---- observing ----

    def meshctl(self, host, *words):
        """Returns the exit status, stdout and stderr."""
        return host.host.run([self.programs.meshctl, *words, "--address", host.socket], 60, check=False)

    def problems(self, host, *words):
        status, out, err = self.meshctl(host, *(words or ["doctor", *host.place]), "--json")
        findings = json.loads(out or "{}").get("Findings")
        if findings is None:  # the agent is starting or stopping
            return [{"Check": "", "Where": "", "What": out + err}]
        expect((status != 0) == any(f["Level"] == "error" for f in findings), f"exit {status} with {out}")
        # Some faults are planted with SIGKILL, and the warning about that crash outlasts their repair.
        return [finding for finding in findings if finding["Level"] != "ok" and finding["Check"] != "crashes"]

    def wait_for_problems(self, what, read, accept):
        last = []

        def attempt():
            last[:] = read()
            return accept(last)
        try:
            return wait_until(what, attempt, PATIENCE, 0.3)
        except Failed as failure:
            raise Failed(f"{failure}; last findings: {json.dumps(last, indent=1)}") from None

    def doctor(self, host, check, cause, *words):
        """Waits for a finding of this check that matches `cause`, and returns its fix."""
        def match(problems):
            return [f for f in problems
                    if f["Check"] == check and re.search(cause, f"{f['Where']}: {f['What']}")]
        found = self.wait_for_problems(f"{check}: {cause}", lambda: self.problems(host, *words), match)[0]
        self.diagnosis = f"{found['Where']}: {found['What']} => {found['Fix']}"
        return found["Fix"]

    def probe(self, service, check, cause):
        return self.doctor(self.a, check, cause, "explain", "--probe", self.client, service)

    def expect_response(self, url, text, *options):
        def fetch():
            return ["".join(self.a.curl(url, "-w", " status=%{http_code}", *options, check=False)[1:])[-300:]]
        self.wait_for_problems(f"{text!r} from {url}", fetch, lambda last: text in last[0])

    def expect_healthy(self):
        self.expect_response("http://web.mesh/large", "x status=200")
        running = [host for host in self.hosts if host.daemon and host.daemon.process.poll() is None]
        with ThreadPoolExecutor() as pool:
            self.wait_for_problems("a clean report", lambda: sum(pool.map(self.problems, running), []),
                                   lambda problems: not problems)

    # ---- fixing ----

    def run_fix(self, host, fix, start, file=None, token=None):
        """Runs the command in `fix` that begins with `start`. FILE becomes `file`, or a file with `token`."""
        command, = printed(f"(?:^|')({re.escape(start)}[^']*)", fix)
        words = command.split()
        if words[0] == "systemctl":
            return self.systemctl(host, words[1], words[-1])
        if token:
            file = host.host.path("join-token")
            Path(file).write_text(token)
        if words[0] == "meshctl":
            local = [*host.place, "--no-start"]
            extra = {"join": local, "leave": local, "identity": local,
                     "dns": [*host.place, "--yes"]}.get(words[1], [])
            command = " ".join([self.programs.meshctl, *(file if w == "FILE" else w for w in words[1:]),
                                shlex.join([*extra, "--address", host.socket])])
        return host.host.run(["sh", "-c", command], 60)[1]

    def systemctl(self, host, verb, unit):
        process = host.steer if unit == "meshd-steer" else host.daemon
        if verb == "restart":
            process.stop(signal.SIGTERM, PATIENCE)
        expect(process is None or process.process.poll() is not None, f"{unit} is already running")
        if unit == "meshd-steer" or host.steer is None:  # the agent's unit starts the helper
            host.start_steer()
        if unit != "meshd-steer":
            host.start_daemon({"meshd": "agent", "meshd-server": "server"}[unit])

    def open_firewall(self, fix):
        """Adds exactly the rule that the fix describes; the blocking rule stays."""
        protocol, port, name = printed(r"allow (TCP|UDP) port (\d+) from .* to (\S+) in the firewall", fix)
        host = next(host for host in self.hosts if host.name == name)
        host.host.run(["nft", f"insert rule inet lab in {protocol.lower()} dport {port} accept"])

    def stop_named_process(self, host, fix):
        pid = int(printed(r"stop .* \(pid (\d+)\)", fix)[0])
        next(program for program in host.host.programs if program.pid == pid).stop(signal.SIGTERM)
