"""`meshd dev`: a server and an agent on loopback without root, configuration or arguments, used by real clients."""

import json
import os
import shlex
import shutil
import socket
import subprocess
import sys
import tempfile
import time

from harness import Daemon, DevDaemon, as_user, expect, run, wait_until
from hosts import LOAD

USER = "nobody"  # where root runs the demo: meshd dev needs no privilege
APP = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../../examples/app.py")


def free_port():
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]


class DevSteps:
    def __init__(self, programs, figures):
        self.folder = tempfile.mkdtemp(prefix="demo-dev-")
        os.chmod(self.folder, 0o755)
        self.programs = programs.installed(os.path.join(self.folder, "bin"))
        self.figures = figures
        self.dev = None
        self.processes = []
        self.upstream = None
        self.web_port = free_port()

    def steps(self):
        return [("Start meshd dev without privileges", self.start),
                ("Start a web server", self.legacy_program),
                ("Register it with the HTTP API", self.register_by_http),
                ("Register services from YAML", self.register_by_cli),
                ("Mesh addresses", self.names_and_mesh_addresses),
                ("Service discovery", self.curl_through_dns),
                ("Call through the proxy", self.call_through_proxy),
                ("Deny the call", self.deny),
                ("Health checks", self.check_fails_and_recovers),
                ("Watch the catalog", self.watch),
                ("Key-value store", self.key_values)]

    def daemons(self):
        return [self.dev] if self.dev else []

    def ctl(self, *arguments):
        return run([self.programs.meshctl, *arguments, "--address", self.dev.http_address])[1]

    def spawn(self, name, *arguments):
        self.processes.append(Daemon([sys.executable, "-B", *arguments], os.path.join(self.folder, f"{name}.log")))
        return self.processes[-1]

    def wait_for_response(self, text):
        wait_until(f"the response {text}", lambda: text in run(["curl", "-s", self.upstream], check=False)[1], 20)

    def keep(self):
        """Starts light traffic. Returns commands for the user to try."""
        self.spawn("load", LOAD, "http", f"http://{self.upstream}/", "--rate", "5", "--result", os.devnull).read_ready_line()
        return [f"PATH={shlex.quote(os.path.dirname(self.programs.meshctl))}:$PATH",
                f"export MESHD_HTTP_ADDR={self.dev.http_address}",
                f"curl -s {self.upstream}",
                f"meshctl ui     # the web UI is at http://{self.dev.http_address}/ui/",
                "meshctl top",
                "meshctl tap --to web --limit 5",
                "meshctl explain shop web"]

    def start(self):
        user = USER if os.geteuid() == 0 and run([*as_user(USER), "test", "-x", self.programs.server], check=False)[0] == 0 else None
        self.dev = DevDaemon(self.programs.meshd, os.path.join(self.folder, "meshd.log"), user=user)
        status, _, _ = self.dev.http.call("GET", "/v1/status/leader")
        expect(status == 200, f"status/leader gave {status}")
        return f"ready{self.figures.took(self.dev.ready_seconds)}"

    def legacy_program(self):
        self.spawn("web", APP, "web", str(self.web_port))
        wait_until("the web server listens", lambda: self.port_open(self.web_port), 20)
        return f"listening on 127.0.0.1:{self.web_port}"

    @staticmethod
    def port_open(port):
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    def register_by_http(self):
        started = time.monotonic()
        self.dev.http.put("/v1/agent/service/register", {"Name": "web", "Port": self.web_port, "Protocol": "http"})
        answer = self.dev.dig("web.service.mesh", "SRV")
        elapsed = time.monotonic() - started
        expect(len(answer) == 1 and answer[0].split()[2] == str(self.web_port), f"SRV gave {answer}")
        return f"web.service.mesh resolves{self.figures.took(elapsed)}"

    def register_by_cli(self):
        definition = os.path.join(self.folder, "cache.yaml")
        self.upstream = f"127.0.0.1:{free_port()}"
        with open(definition, "w") as out:
            out.write("services:\n  - name: cache\n    port: 6379\n    tags: [redis]\n"
                      f"  - name: shop\n    upstreams: [{{name: web, bind: '{self.upstream}'}}]\n")
        self.ctl("services", "register", definition)
        answer = self.dev.dig("cache.service.mesh", "SRV")
        expect(len(answer) == 1 and answer[0].split()[2] == "6379", f"SRV gave {answer}")
        return "cache, and shop with an upstream listener for web"

    def names_and_mesh_addresses(self):
        web, cache = self.dev.dig("web.mesh"), self.dev.dig("cache.mesh")
        expect(len(web) == 1 and len(cache) == 1 and web != cache, f"mesh addresses {web} {cache}")
        return f"web.mesh is {web[0]} and cache.mesh is {cache[0]}"

    def curl_through_dns(self):
        host, port = self.dev.dig("web.service.mesh")[0], self.dev.dig("web.service.mesh", "SRV")[0].split()[2]
        _, out, _ = run(["curl", "-sS", f"http://{host}:{port}/"])
        expect(out == "hello from web\n", f"curl gave {out!r}")
        return "curl reaches web at the address and port from DNS"

    def call_through_proxy(self):
        self.wait_for_response("hello from web")
        return f"shop reaches web at {self.upstream}"

    def deny(self):
        self.ctl("intentions", "deny", "shop", "web")
        self.wait_for_response("DENIED_BY_INTENTION")
        self.ctl("intentions", "allow", "shop", "web")
        self.wait_for_response("hello from web")
        return "shop gets DENIED_BY_INTENTION until it is allowed again"

    def check_fails_and_recovers(self):
        self.dev.http.put("/v1/agent/check/register", {"Name": "ready", "ServiceID": "web", "TTL": "60s", "Status": "passing"})
        started = time.monotonic()
        self.dev.http.put("/v1/agent/check/fail/ready?note=disk+full")
        expect(self.dev.dig("web.service.mesh") == [], "a critical instance is still in DNS")
        gone = time.monotonic() - started
        self.dev.http.put("/v1/agent/check/pass/ready")
        expect(len(self.dev.dig("web.service.mesh")) == 1, "the instance is not back")
        self.dev.http.put("/v1/agent/check/deregister/ready")  # it would expire under --keep
        return f"a failing instance left DNS{self.figures.took(gone)} and returned when it recovered"

    def watch(self):
        _, headers, _ = self.dev.http.call("GET", "/v1/catalog/services")
        waiter = subprocess.Popen(["curl", "-sS", f"http://{self.dev.http_address}/v1/catalog/services?index={headers['x-consul-index']}&wait=10s"],
                                  stdout=subprocess.PIPE, text=True)
        time.sleep(0.2)
        expect(waiter.poll() is None, "the blocking query did not block")
        self.dev.http.put("/v1/agent/service/register", {"Name": "queue", "Port": 5672})
        out, _ = waiter.communicate(timeout=10)
        expect("queue" in json.loads(out), f"woke with {out}")
        return "a blocking query reported a new service"

    def key_values(self):
        self.ctl("kv", "put", "app/color", "blue")
        value = self.ctl("kv", "get", "app/color").strip()
        expect(value == "blue", f"kv get gave {value!r}")
        return "wrote a key and read it back"

    def restart_keeps_nothing(self):
        memory, cpu = self.dev.memory_mib(), self.dev.cpu_seconds()
        self.figures.append(("Memory and CPU time of meshd dev", f"{memory:.1f} MiB, {cpu:.2f} s"))
        data = self.dev.data_dir
        status = self.dev.stop()
        expect(status == 0 and not os.path.exists(data), f"exit status {status}, data folder left: {os.path.exists(data)}")
        return "its data is deleted"

    def stop(self):
        for process in reversed(self.processes):
            process.stop(process.stop_signal)
        if self.dev and self.dev.process.poll() is None:
            self.dev.stop()
        shutil.rmtree(self.folder, ignore_errors=True)
