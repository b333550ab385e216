"""What the tests of all programs share: an agent on Consul's ports, programs beside it, instances that tell their names."""

import http.client
import http.server
import json
import os
import re
import shutil
import signal
import subprocess
import threading

from deadlines import dig_timeout, scaled
from harness import Daemon, Failed, Http, as_user, expect, wait_until
from processes import run_process

ROOT = os.path.normpath(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", ".."))
FETCHED = os.path.join(ROOT, "build", "clients")  # what scripts/clients brings that apt cannot install
SECONDS_MAX = 90  # of any wait: sanitizers on busy cores
NODE = "one"
AGENT = "127.0.0.1:8500"


def find(name):
    """Debian's program, else conda-forge's."""
    found = shutil.which(name, path=f"/usr/bin:/usr/sbin:{FETCHED}/conda/bin:{os.environ['PATH']}")
    expect(found, f"{name} is not installed: scripts/clients does that")
    return found


def fetched(*parts):
    path = os.path.join(FETCHED, *parts)
    expect(os.path.exists(path), f"{path} is missing: scripts/clients brings it")
    return path


def same(came, wanted):
    expect(came == wanted, f"{wanted!r} was expected, {came!r} came")


def has(text, *parts):
    for part in parts:
        expect(part in text, f"{part!r} was expected in {text!r}")


def raises(kind, function, *arguments, **named):
    try:
        came = function(*arguments, **named)
    except kind:
        return
    raise Failed(f"{kind.__name__} was expected, {came!r} came")


def becomes(what, probe, wanted):
    """Waits until probe returns what is wanted; a program that does not listen yet is asked again."""
    came = None

    def holds():
        nonlocal came
        try:
            came = probe()
        except (OSError, http.client.HTTPException, Failed) as failure:
            came = failure
        return came == wanted

    try:
        wait_until(what, holds, SECONDS_MAX)
    except Failed:
        raise Failed(f"{what}: {wanted!r} was expected within {scaled(SECONDS_MAX):g} s, the last was {came!r}") from None


def serve_page(text, address, port):
    """A web server that answers every GET with this text, until the test ends."""
    class Page(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(200)
            self.send_header("Content-Length", str(len(text)))
            self.end_headers()
            self.wfile.write(text.encode())

        def log_message(self, *_):
            pass

    threading.Thread(target=http.server.ThreadingHTTPServer((address, port), Page).serve_forever, daemon=True).start()


class Family:
    """One program, or several of a kind. steps() gives its methods in order; each returns what came out."""

    domain = "consul"
    chained = True  # a step builds on those before it, so the first that fails is the last

    def __init__(self, build, folder):
        self.build, self.folder = build, folder
        os.chmod(folder, 0o755)
        self.running = []
        self.http = Http(AGENT)
        self.management = None
        self.env = {"PATH": os.environ["PATH"], "HOME": folder, "LC_ALL": "C.UTF-8"}  # without the caller's proxies and tokens

    def version(self):
        """Text that has the program's version."""
        raise NotImplementedError

    def steps(self):
        raise NotImplementedError

    def begin(self):
        command = [os.path.join(self.build, "daemon", "meshd"), "dev", "--node", NODE, "--domain", self.domain]
        self.running.append(Daemon(command, self.path("meshd.log")))
        self.running[0].read_ready_line()
        becomes("the agent's node", lambda: [node["Node"] for node in self.http.json("/v1/catalog/nodes")], [NODE])
        return "version " + re.search(r"\d+(\.\d+)+", self.version())[0]

    def start_cluster(self, name, address):
        """A server that denies by default. From now on, `api` addresses it with its management token."""
        for folder in ("run", "conf.d"):
            os.makedirs(self.path(name, folder), exist_ok=True)
        config = {"node": name, "data_dir": self.path(name, "data"), "run_dir": self.path(name, "run"),
                  "bind": address, "client": address}
        place = ["--config", self.write(f"{name}.yaml", config), "--conf-dir", self.path(name, "conf.d")]
        meshctl = os.path.join(self.build, "cli", "meshctl")
        output = self.run(meshctl, "cluster", "init", "--no-start", "--json", "--default", "deny", *place)
        self.management = json.JSONDecoder().raw_decode(output, output.index("{"))[0]["ManagementToken"]
        meshd = os.path.join(self.build, "daemon", "meshd")
        self.running.append(Daemon([meshd, "server", *place], self.path(f"{name}.log")))
        self.http = Http(f"{address}:8500")
        becomes("the server", lambda: [node["Node"] for node in self.api("GET", "/v1/catalog/nodes")], [name])

    def end(self):
        """Programs first, the agent last: its exit status tells what the sanitizers found."""
        for program in reversed(self.running[1:]):
            program.stop(program.stop_signal, SECONDS_MAX)
        same(self.running[0].stop(signal.SIGINT, SECONDS_MAX), 0)
        return "the agent ends in order"

    def path(self, *parts):
        return os.path.join(self.folder, *parts)

    def write(self, name, content):
        """Text, or else JSON, which is YAML too. Returns the path."""
        with open(self.path(name), "w") as out:
            out.write(content if isinstance(content, str) else json.dumps(content))
        return self.path(name)

    def start(self, name, command, user=None):
        program = Daemon(["sh", "-c", 'exec "$@" >&2', "-", *as_user(user), *command], self.path(f"{name}.log"), self.env)
        self.running.append(program)
        return program

    def run(self, *command, status=0):
        """Returns all that the program printed. status: how it must end; None: anyhow."""
        done = run_process(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                           timeout=2 * SECONDS_MAX, env=self.env, cwd=self.folder)
        expect(status in (None, done.returncode), f"{' '.join(command)} ended with {done.returncode}, not {status}: {done.stdout[-3000:]}")
        return done.stdout

    def meshctl(self, *words):
        token = ["--secret-file", self.path("management")] if self.management else []
        return self.run(os.path.join(self.build, "cli", "meshctl"), *words, "--address", AGENT, *token)

    def package_version(self, package):
        return self.run("dpkg-query", "--show", "--showformat=${Version}", package)

    def api(self, method, path, body=None):
        """With the management token, once there is one; None for 404."""
        status, _, answer = self.http.call(method, path, body, {"X-Consul-Token": self.management} if self.management else None)
        expect(status == 200 or (method, status) == ("GET", 404), f"{method} {path} gave {status}: {answer[:200]!r}")
        return json.loads(answer) if answer and status == 200 else None

    def deny_by_default(self, management=None):
        self.management = management or self.api("PUT", "/v1/acl/bootstrap")["SecretID"]
        self.run(os.path.join(self.build, "cli", "meshctl"), "acl", "mode", "deny", "--address", AGENT,
                 "--secret-file", self.write("management", self.management))
        becomes("a write without a token", lambda: self.http.call("PUT", "/v1/kv/open", b"")[0], 403)

    def token(self, name, rules):
        self.api("PUT", "/v1/acl/policy", {"Name": name, "Rules": rules})
        secret = self.api("PUT", "/v1/acl/token", {"Policies": [{"Name": name}]})["SecretID"]
        becomes("the new token", lambda: self.http.call("GET", "/v1/acl/token/self", headers={"X-Consul-Token": secret})[0], 200)
        return secret

    def nothing_refused(self):
        """For programs with a token: the rules that their own manual names are enough."""
        refusals = [line for line in self.running[0].log_text().splitlines() if "request refused" in line]
        has(refusals[0], "key:write 'open'")  # of deny_by_default
        same(refusals[1:], [])
        return "its token was enough for every request"

    def register(self, name, number, port, **more):
        """The instance NAME-NUMBER at 127.0.1.NUMBER, healthy until set_health says otherwise."""
        self.api("PUT", "/v1/agent/service/register", {"Name": name, "ID": f"{name}-{number}", "Address": f"127.0.1.{number}", "Port": port,
                                                       "Check": {"TTL": "1h", "Status": "passing"}, **more})

    def set_health(self, instance, status):
        self.api("PUT", f"/v1/agent/check/update/service:{instance}", {"Status": status})

    def deregister(self, instance):
        self.api("PUT", f"/v1/agent/service/deregister/{instance}")

    def healthy(self, service, query=""):
        return [row["Service"] for row in self.api("GET", f"/v1/health/service/{service}?passing{query}")]

    def dig(self, name, kind="A", *options, port=8600):
        return self.run(find("dig"), "@127.0.0.1", "-p", str(port), "+tries=1", dig_timeout(10), *options, name, kind, status=None)

    def records(self, name, kind="A", port=8600):
        return sorted(self.dig(name, kind, "+short", port=port).splitlines())
