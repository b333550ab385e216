"""Runs an HTTP application's clients twice, directly and through the mesh, and compares the results.

The clients are on one host and the application on another. Both runs use the URL http://NAME.mesh:PORT
and start from empty data. In the direct run, the clients' /etc/hosts maps that name to the other host.
"""

import difflib
import hashlib
import os
import pathlib
import random
import re
import shutil
import signal

import mesh
from family import SECONDS_MAX, Family, becomes, find, same
from harness import expect, run
from hosts import NETNS_ETC, Network

USER = "nobody"  # runs the applications
DENIED_PATH = "/internal/"
# File names that need escaping in a URL, or that change if a proxy decodes or normalizes them.
ODD_NAMES = ["two words", "red,blue=x", "a+b&c", "100%", "a%2Fb", "%2e%2e", "semi;colon", ";v=1", "CORP\\jo",
             "what?#", "(1)[2]{3}", "it's $5!", "~jo:a*", "...", "größe 日本"]


def noise(size):
    """Incompressible bytes that are the same in both runs."""
    return random.Random(size).randbytes(size)


def allow(**http):
    return {"action": "allow", "http": http}


class Application(Family):
    name = None  # of the service
    package = None
    port = 8080
    protocol = "http"
    routed_prefix = None  # matched by the router and allowed by the permissions
    permissions = []
    over_loopback = True  # the agent connects to 127.0.0.1, rather than to the host's address

    def serve(self):
        """Writes the configuration to self.data and returns the server's command."""
        raise NotImplementedError

    def scenario(self):
        """Drives the clients, checks their results and returns a summary."""
        raise NotImplementedError

    def steps(self):
        return [self.directly, self.router_and_permissions, self.through_the_mesh]

    def begin(self):
        self.authority = f"{self.name}.mesh:{self.port}"
        self.url = f"http://{self.authority}"
        self.data, self.work = pathlib.Path(self.folder, "data"), pathlib.Path(self.folder, "work")
        self.env["HOME"] = str(self.work)
        self.network, self.hosts = None, []
        # Network derives its names from the pid, which repeats in every PID namespace.
        for folder in ("/run/netns", NETNS_ETC):
            os.makedirs(folder, exist_ok=True)
            run(["mount", "-t", "tmpfs", "tmpfs", folder], SECONDS_MAX)
        self.network = Network(self.name, 2).__enter__()
        self.hosts = [mesh.MeshHost(host, mesh.Programs(self.build)) for host in self.network.hosts]
        self.caller, self.callee = self.hosts
        self.caller.be_first()
        service = {"name": self.name, "port": self.port, "protocol": self.protocol}
        if not self.over_loopback:
            service["address"] = self.callee.host.address
        self.write(os.path.join(self.callee.conf_dir, "application.yaml"), {"services": [service]})
        self.callee.enter(self.caller)
        self.running += [host.daemon for host in self.hosts]
        return f"{self.package} {self.package_version(self.package)}"

    def end(self):
        try:
            return mesh.end(self.hosts)
        finally:
            if self.network:
                self.network.__exit__()

    def directly(self):
        self.set_hosts_file(f"{self.callee.host.address} {self.name}.mesh")
        summary = self.play()
        self.direct_transcript = self.transcript
        same(self.proxied_requests(), 0)
        return summary

    def router_and_permissions(self):
        self.set_hosts_file("")
        route = {"match": {"http": {"path_prefix": self.routed_prefix}},
                 "destination": {"request_timeout": "5m", "response_headers": {"set": {"x-route": "slow"}}}}
        rules = [{"action": "deny", "http": {"path_prefix": DENIED_PATH}},
                 allow(path_prefix=self.routed_prefix), *self.permissions]
        becomes("the service in DNS", lambda: bool(self.caller.dig(f"{self.name}.mesh")), True)
        for entry in ({"kind": "service-router", "routes": [route]},
                      {"kind": "service-intentions",
                       "sources": [{"name": f"node/{self.caller.name}", "permissions": rules}]}):
            self.caller.ctl("apply", "--wait", "-f", self.write("entry.yaml", {"name": self.name, **entry}),
                            timeout=SECONDS_MAX)
        becomes("a denied path", lambda: self.probe(DENIED_PATH, "%{http_code} %header{x-meshd-reason}"),
                "403 DENIED_BY_INTENTION")
        return f"{self.routed_prefix} has a route and {DENIED_PATH} is denied"

    def through_the_mesh(self):
        self.play(route="slow")
        difference = "\n".join(difflib.unified_diff(self.direct_transcript, self.transcript, "directly",
                                                    "through the mesh", lineterm=""))
        expect(not difference, f"the results differ:\n{difference}")
        requests = self.proxied_requests()
        expect(requests > 0, "the application's agent forwarded no request")
        return f"{len(self.transcript)} identical lines of results from {requests} requests"

    def set_hosts_file(self, line):
        local = f"127.0.0.1 localhost {os.uname().nodename}\n"
        self.write(os.path.join(self.caller.host.etc, "hosts"), f"{local}{line}\n")
        self.write(os.path.join(self.callee.host.etc, "hosts"), local)

    def probe(self, path, write_out):
        return self.caller.host.run(["curl", "-sS", "--noproxy", "*", "-o", os.devnull, "-w", write_out,
                                     self.url + path], SECONDS_MAX)[1]

    def proxied_requests(self):
        """Counts the successful responses that the application's agent forwarded."""
        metrics = self.callee.http.call("GET", "/metrics")[2].decode()
        counts = re.findall(r'^meshd_proxy_http_requests_total\{.*"2\d\d".*\} (\d+)$', metrics, re.MULTILINE)
        return sum(map(int, counts))

    def play(self, route=""):
        """Runs the scenario against a new server, once its responses have this x-route header."""
        self.transcript = []
        for folder in (self.data, self.work):
            shutil.rmtree(folder, ignore_errors=True)
            folder.mkdir()
        command = self.serve()
        self.run("chown", "-R", f"{USER}:", str(self.data))
        server = self.callee.host.start(["sh", "-c", 'exec "$@" >&2', "-", *command], self.name, USER,
                                        self.env | {"HOME": str(self.data)})
        self.running.append(server)
        becomes("the application's port", lambda: mesh.open_port(self.callee.host, self.port), True)
        becomes("the route", lambda: self.probe(self.routed_prefix, "%header{x-route}"), route)
        summary = self.scenario()
        server.stop(signal.SIGTERM, SECONDS_MAX)
        self.running.remove(server)
        return summary

    def on_caller(self, program, *words):
        return self.caller.host.inside(["env", f"--chdir={self.work}", find(program), *words])

    def client(self, program, *words, status=0, varies=None):
        """Runs a client in self.work, and records and returns its output.

        varies: a regular expression for text that differs between any two runs, such as a time.
        """
        output = self.run(*self.on_caller(program, *words), status=status)
        text = f"$ {program} {' '.join(words)}\n{output}"
        self.transcript += (re.sub(varies, "...", text) if varies else text).splitlines()
        return output

    def curl(self, *words, **options):
        return self.client("curl", "--silent", "--show-error", "--globoff", *words, **options)

    def intact(self, path, content):
        """Checks and records the content of a file that was transferred."""
        digest = hashlib.sha256(path.read_bytes()).hexdigest()
        expect(digest == hashlib.sha256(content).hexdigest(),
               f"{path} has {path.stat().st_size} bytes that differ from the {len(content)} sent")
        self.transcript.append(f"{digest} {path}")
