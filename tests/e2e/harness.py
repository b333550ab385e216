"""What end-to-end tests and the demo share: real daemons, real clients, steps that say what they did.

Everything started here is stopped by pid; every wait is bounded and says what it waited for.
"""

import functools
import http.client
import json
import os
import pwd
import re
import select
import signal
import socket
import subprocess
import sys
import time
import urllib.parse

from deadlines import TIME_SCALE, dig_timeout, scaled, scaled_wait
from processes import Process, audit, run_process
from shared_folders import share, with_shared_folders

READY_SECONDS_MAX = 10.0
PAUSE_MIN, PAUSE_MAX = 0.01, 0.25  # seconds between the probes of a wait
VENV_PYTHON = os.path.normpath(os.path.join(os.path.abspath(__file__), "../../../build/venv/bin/python3"))
# For the tests' own programs. The virtual environment has tests/requirements.txt; the demo runs without it.
PYTHON = VENV_PYTHON if os.path.exists(VENV_PYTHON) else os.path.realpath(sys.executable)
DEBIAN_PYTHON = "/usr/bin/python3"  # for Debian's software under test; what it runs must be valid Python 3.11
NODE_MODULES = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "build", "node", "node_modules")

share(os.path.dirname(os.path.dirname(os.path.realpath(PYTHON))))  # the installation, which may be in a private home
share(sys.base_prefix)
share(sys.prefix)


class Failed(Exception):
    """A step that did not hold; the text says what was expected and what came."""


def expect(condition, text):
    if not condition:
        raise Failed(text)


def run(command, timeout=10.0, check=True, env=None):
    """Runs a program to its end; returns (exit status, stdout, stderr) as text."""
    done = run_process(command, capture_output=True, text=True, timeout=timeout, env=env)
    if check and done.returncode != 0:
        raise Failed(f"{' '.join(command)} ended with {done.returncode}: {done.stderr.strip() or done.stdout.strip()}")
    return done.returncode, done.stdout, done.stderr


def need_node_modules():
    """What tests/e2e/node/package.json names."""
    expect(os.path.isdir(NODE_MODULES), "npm's packages are missing: . scripts/lib.sh; node_packages")


def as_user(user):
    """Words before a command that make it run as this user, in a folder that every user may enter; None: as it is. A number need not
    be a user of this machine. The user can reach the checkout, the build folders and Python, wherever they are."""
    if user is None:
        return []
    groups = [f"--regid={user}", "--clear-groups"] if isinstance(user, int) else [f"--regid={pwd.getpwnam(user).pw_gid}", "--init-groups"]
    shared = [] if user in (0, "root") else with_shared_folders()
    return [*shared, "env", "--chdir=/", "setpriv", f"--reuid={user}", *groups]


def wait_until(what, probe, seconds=5.0, pause=None, tolerate=()):
    """Returns the first true result of probe(), or raises Failed after the scaled deadline.

    The interval between probes grows, except without a time scale, as in benchmarks. `pause` fixes it.
    The exception types in `tolerate` count as a false result.
    """
    seconds = scaled_wait(seconds)
    end = time.monotonic() + seconds
    backoff, last_error = PAUSE_MIN, ""
    while True:
        try:
            if value := probe():
                return value
        except tolerate as error:
            last_error = f"; last error: {error}"
        left = end - time.monotonic()
        if left < 0:
            raise Failed(f"{what} did not happen within {seconds:g} s{last_error}")
        time.sleep(min(backoff, left) if pause is None else pause)
        if TIME_SCALE > 1:
            backoff = min(2 * backoff, PAUSE_MAX)


def waiter(seconds, tolerate=()):
    """wait_until with another default deadline."""
    return functools.partial(wait_until, seconds=seconds, tolerate=tolerate)


class UnixConnection(http.client.HTTPConnection):
    """HTTP over a unix socket, where the agent knows by the kernel's word who asks."""

    def __init__(self, path, timeout):
        super().__init__("localhost", timeout=timeout)
        self.path = path

    def connect(self):
        self.sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self.sock.settimeout(self.timeout)
        self.sock.connect(self.path)


class Http:
    """A plain HTTP client of one agent (HOST:PORT or unix:PATH); remembers nothing but the address."""

    def __init__(self, address):
        self.address = address

    def connection(self, timeout):
        timeout = scaled(timeout)
        if self.address.startswith("unix:"):
            return UnixConnection(self.address[len("unix:"):], timeout)
        host, port = self.address.rsplit(":", 1)
        return http.client.HTTPConnection(host, int(port), timeout=timeout)

    def call(self, method, path, body=None, headers=None, timeout=15.0):
        """Returns (status, headers as a dict with lower-case names, body bytes). An agent gives a write up after 10 s, and says so."""
        connection = self.connection(timeout)
        try:
            data = json.dumps(body).encode() if isinstance(body, (dict, list)) else body
            connection.request(method, path, body=data, headers=headers or {})
            answer = connection.getresponse()
            return answer.status, {k.lower(): v for k, v in answer.getheaders()}, answer.read()
        finally:
            connection.close()

    def json(self, path, **query):
        if query:
            path += "?" + urllib.parse.urlencode(query)
        status, _, body = self.call("GET", path)
        expect(status == 200, f"GET {path} gave {status}: {body[:200]!r}")
        return json.loads(body)

    def put(self, path, body=None):
        status, _, answer = self.call("PUT", path, body)
        expect(status == 200, f"PUT {path} gave {status}: {answer[:200]!r}")
        return answer


class Daemon:
    """A long-running program, often meshd. Its log goes to a file that a failed step can show."""

    stop_signal = signal.SIGTERM  # what ends it in order

    def __init__(self, command, log_path, env=None, pass_fds=(), stdin=None):
        self.log_path = log_path
        self.started = time.monotonic()
        self.process = Process(command, log_path, env, stdin=stdin, stdout=subprocess.PIPE, pass_fds=pass_fds)
        self.first_line = b""

    @property
    def pid(self):
        return self.process.pid

    def allow_exit(self, *statuses):
        """Declares exit statuses of the current process that the test provokes. A negative one is a signal."""
        self.process.allow_exit(*statuses)

    def read_ready_line(self, seconds=READY_SECONDS_MAX):
        """The line a daemon prints on stdout when it serves clients."""
        seconds = scaled(seconds)
        end = time.monotonic() + seconds
        while b"\n" not in self.first_line:
            left = end - time.monotonic()
            readable, _, _ = select.select([self.process.stdout], [], [], max(left, 0))
            chunk = os.read(self.process.stdout.fileno(), 4096) if readable else b""
            if not chunk:
                raise Failed(f"the daemon was not ready within {seconds:g} s; its log ends:\n{self.log_tail()}")
            self.first_line += chunk
        self.ready_seconds = time.monotonic() - self.started
        return self.first_line.split(b"\n")[0].decode()

    def log_tail(self, lines=20):
        with open(self.log_path, errors="replace") as log:
            return "".join(log.readlines()[-lines:])

    def log_text(self):
        with open(self.log_path, errors="replace") as log:
            return log.read()

    def await_log(self, text):
        """A thread writes the log, so a line can appear after the response to the request that caused it."""
        wait_until(f"the log line {text!r}", lambda: text in self.log_text(), 30)

    def complaints(self, lines=12):
        """The last warnings and errors that meshd wrote (levels as journald knows them, docs in base/telemetry/log.h)."""
        return "".join([line for line in self.log_text().splitlines(keepends=True) if re.match(r"<[0-4]>", line)][-lines:])

    def stop(self, how=signal.SIGINT, seconds=10.0):
        """Signals the process and waits; returns its exit status."""
        if not self.process.stop(how, seconds):
            raise Failed(f"the daemon did not end within {scaled(seconds):g} s of {how.name}; its log ends:\n{self.log_tail()}")
        self.process.stdout.close()
        return self.process.returncode

    def memory_mib(self, part="VmRSS"):
        """Resident set size; "RssAnon": without the pages of files, which the kernel takes back as it likes."""
        with open(f"/proc/{self.pid}/status") as status:
            return int(re.search(rf"{part}:\s+(\d+)", status.read()).group(1)) / 1024

    def cpu_seconds(self):
        with open(f"/proc/{self.pid}/stat") as stat:
            fields = stat.read().rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


class DevDaemon(Daemon):
    """`meshd dev` on ports of its own choice."""

    def __init__(self, meshd, log_path, arguments=(), env=None, user=None):
        super().__init__([*as_user(user), meshd, "dev", "--http-port", "0", "--dns-port", "0", *arguments], log_path, env)
        line = self.read_ready_line()
        found = re.search(r"HTTP (\S+), DNS (\S+), data (\S+)", line)
        if not found:
            self.stop(signal.SIGKILL)
            raise Failed(f"the ready line is not understood: {line!r}")
        self.http_address, self.dns_address, self.data_dir = found.groups()
        self.http = Http(self.http_address)

    def dig(self, name, kind="A", *options):
        """The lines of `dig +short`."""
        host, port = self.dns_address.rsplit(":", 1)
        _, out, _ = run(["dig", f"@{host}", "-p", port, "+tries=1", dig_timeout(2), "+short", *options, name, kind])
        return out.split("\n")[:-1]

    def dig_status(self, name, kind="A"):
        """The response code that dig shows, e.g. NOERROR or NXDOMAIN."""
        host, port = self.dns_address.rsplit(":", 1)
        _, out, _ = run(["dig", f"@{host}", "-p", port, "+tries=1", dig_timeout(2), name, kind])
        return re.search(r"status: (\w+)", out).group(1)


class Steps:
    """Runs named steps in order, one line each; counts what held. A step returns the text of what came out.

    show: what of a daemon's log is shown when a step fails.
    """

    def __init__(self, show=Daemon.log_tail):
        self.show = show
        self.passed = 0
        self.failed = 0
        self.skipped = 0
        self.daemons = []

    def step(self, name, function):
        try:
            outcome = function()
            self.passed += 1
            print(f"ok    {name}" + ("" if outcome is None else f": {outcome}"), flush=True)
            return True
        except (Failed, subprocess.TimeoutExpired, OSError, AssertionError) as failure:
            self.failed += 1
            print(f"FAIL  {name}: {failure}", flush=True)
            for daemon in self.daemons:
                lines = self.show(daemon)
                if lines:
                    print(f"      log of {daemon.log_path}:\n{lines}", flush=True)
            return False

    def summary(self):
        return f"{self.passed} passed, {self.failed} failed" + (f", {self.skipped} skipped" if self.skipped else "")

    def finish(self):
        self.failed += len(audit())
        print(self.summary(), flush=True)
        sys.exit(1 if self.failed or not self.passed else 0)
