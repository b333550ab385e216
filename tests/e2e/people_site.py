"""A mesh that people reach from a workstation without an agent (docs/people.md).

    site = PeopleSite(network, programs)      # four hosts
    site.back.add_service_file("db", "services: [{name: db, port: 5432}]")
    site.start()
    alice = site.sign_in("alice")             # or site.issue_token("dave"), which needs no provider
    site.server.ctl("intentions", "allow", "person/alice@example.com", "db")
    with alice.forward("db") as db, db.connect() as connection:
        ...
"""

import contextlib
import ctypes
import itertools
import json
import os
import re
import signal
import socket
import subprocess
import urllib.parse
from pathlib import Path

from deadlines import scaled
from harness import Failed, Http, expect, wait_until
from mesh import MeshHost
from oidc_provider import USERS, Provider, client, issue_certificate

FORWARD_PORT, PROVIDER_PORT = 8443, 9443
USER = 4800
CALLBACK = "http://localhost:8550/oidc/callback"
LIBC = ctypes.CDLL(None)


class ForwardingAddress:
    """Configures ports.forward on a host, for its next start."""

    def __init__(self, mesh_host):
        self.ip, self.port = mesh_host.host.address, FORWARD_PORT
        self.url = f"https://{self.ip}:{self.port}"
        self.ca_file, certificate, key = issue_certificate(mesh_host.host.folder, self.ip)
        self.settings = {"ports": {"forward": self.port}, "https": {"certificate": certificate, "key": key}}
        mesh_host.add_service_file("forward", json.dumps(self.settings))


class Workstation:
    """A host of hosts.py on which meshctl runs as an unprivileged user."""

    def __init__(self, host, programs, address):
        self.host, self.programs, self.address = host, programs, address
        self.numbers = itertools.count(1)

    def confine(self, *reachable):
        """Rejects every packet that is not for loopback, the forwarding address or an (address, port)."""
        allowed = "".join(f"ip daddr {ip} tcp dport {port} accept; "
                          for ip, port in ((self.address.ip, self.address.port), *reachable))
        self.host.run(["nft", "table inet workstation { chain out { type filter hook output priority 0; "
                       f"oif lo accept; {allowed}reject with tcp reset; reject; }}; }}"])

    @contextlib.contextmanager
    def network(self, user=0):
        """The sockets that this thread creates in the block are on the workstation, and belong to `user`."""
        with open("/proc/thread-self/ns/net") as previous:
            self.host.enter()
            LIBC.setfsuid(user)
            try:
                yield
            finally:
                LIBC.setfsuid(0)
                LIBC.setns(previous.fileno(), 0)

    def connect(self, address, user=USER):
        with self.network(user):
            connection = socket.socket()
        connection.settimeout(scaled(15))
        try:
            connection.connect(address)
        except OSError:
            connection.close()
            raise
        return connection

    def session(self, secret=None, user=USER):
        return Session(self, secret, user)


class Session:
    """A home folder on the workstation, and so one login. `secret` is a token from an operator."""

    def __init__(self, workstation, secret, user):
        self.workstation, self.host, self.user = workstation, workstation.host, user
        self.home = Path(self.host.path(f"home-{next(workstation.numbers)}"))
        self.home.mkdir(mode=0o700)
        os.chown(self.home, user, user)
        self.variables = {"HOME": self.home, "XDG_CONFIG_HOME": self.home / ".config",
                          "MESHD_HTTP_ADDR": workstation.address.url, "NO_PROXY": "*", "no_proxy": "*",
                          "MESHD_CACERT": workstation.address.ca_file}
        self.token_file = self.home / "token"
        if secret:
            self.token_file.touch(0o600)
            self.token_file.write_text(secret)
            os.chown(self.token_file, user, user)
            self.variables["MESHD_TOKEN_FILE"] = self.token_file

    @property
    def secret(self):
        if self.token_file.exists():
            return self.token_file.read_text()
        saved, = (self.home / ".config" / "meshd" / "logins").iterdir()
        return json.loads(saved.read_text())["SecretID"]

    def command(self, *words):
        variables = [f"{name}={value}" for name, value in self.variables.items()]
        return ["env", *variables, self.workstation.programs.meshctl, *words]

    def ctl(self, *words, check=True, timeout=30.0):
        """Returns meshctl's exit status, standard output and standard error."""
        return self.host.run(self.command(*words), timeout, check, self.user)

    def start(self, *words):
        name = f"{words[0]}-{next(self.workstation.numbers)}"
        return self.host.start(self.command(*words), name, self.user, stdin=subprocess.DEVNULL)

    def log_in(self, provider, account):
        """Runs `meshctl login`, and plays the browser. Returns the command's output."""
        login = self.start("login", "--no-browser", "--callback-port", "0")

        def printed_url():
            expect(login.process.poll() is None, f"meshctl login exited: {login.log_tail()}")
            return re.search(r"(https://\S+)\n", login.log_text())
        url = wait_until("the login's URL", printed_url, 30)[1]
        with self.workstation.network():
            callback = urllib.parse.urlsplit(provider.log_in(url, account))
            Http(f"127.0.0.1:{callback.port}").call("GET", f"{callback.path}?{callback.query}")
        expect(login.process.wait(30) == 0, f"meshctl login failed: {login.log_tail()}")
        return login.process.stdout.read().decode() + login.log_text()

    def forward(self, *words):
        return Forward(self, words)


class Forward:
    """A running `meshctl forward`. `address` is the loopback address that it printed."""

    def __init__(self, session, words):
        self.session = session
        self.program = session.start("forward", *words)
        line = self.program.read_ready_line(30)
        if not (found := re.search(r"(127\.[\d.]+):(\d+)", line)):
            raise Failed(f"meshctl forward printed no address: {line!r}")
        self.address = found[1], int(found[2])

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.program.stop(signal.SIGTERM)

    def connect(self, user=None):
        return self.session.workstation.connect(self.address, self.session.user if user is None else user)


class PeopleSite:
    """`server`, the forwarding host `door`, the host `back` for services, and `workstation`.

    The workstation can reach only the forwarding address and the provider.
    """

    HOSTS = 4

    def __init__(self, network, programs):
        self.network = network
        self.hosts = [MeshHost(host, programs) for host in network.hosts[:3]]
        self.server, self.door, self.back = self.hosts
        self.address = ForwardingAddress(self.door)
        self.workstation = Workstation(network.hosts[3], programs, self.address)
        self.provider = None

    def start(self, default="deny", users=USERS, enable=True, reachable=()):
        """Without `users`, there is no provider."""
        self.token = self.server.be_first(default)["ManagementToken"]
        for host in (self.door, self.back):
            host.enter(self.server)
        self.workstation.confine((self.server.host.address, PROVIDER_PORT), *reachable)
        if users:
            self.start_provider(users)
        for host in (self.door, self.back):
            host.ctl("wait", timeout=70)
        if enable:
            self.operator("people", "enable", self.door.name)

    def start_provider(self, users):
        host = self.server.host
        clients = [client("mesh", "s3cret", [CALLBACK], device=True, application_type="native")]
        self.provider = Provider(host.folder, clients, users, tls=True, address=host.address,
                                 port=PROVIDER_PORT, prefix=host.inside([]))
        host.programs.append(self.provider)
        self.api("PUT", "/v1/acl/auth-method", {"Name": "corp", "Type": "oidc", "Config": {
            "OIDCDiscoveryURL": self.provider.url, "OIDCDiscoveryCACert": self.provider.ca_pem,
            "OIDCClientID": "mesh", "OIDCClientSecret": "s3cret", "OIDCScopes": ["email", "groups"],
            "AllowedRedirectURIs": [CALLBACK], "ListClaimMappings": {"groups": "groups"}}})
        self.api("PUT", "/v1/acl/binding-rule",
                 {"AuthMethod": "corp", "BindType": "templated-policy", "BindName": "builtin/person"})

    def api(self, method, path, body=None, token=None):
        """A request to the server, by default with the management token."""
        status, _, text = self.server.http.call(method, path, body, {"X-Consul-Token": token or self.token})
        expect(status == 200, f"{method} {path} returned {status}: {text[:300]!r}")
        return json.loads(text) if text else None

    def operator(self, *words):
        """Runs meshctl on the server, and waits until the agents have applied the change."""
        output = self.server.ctl(*words)
        self.server.ctl("rollout", "--wait")
        return output

    def sign_in(self, account):
        session = self.workstation.session()
        session.log_in(self.provider, account)
        return session

    def issue_token(self, name, *flags):
        token = json.loads(self.operator("acl", "token", "create", "--person", name, *flags, "--json"))
        return self.workstation.session(token["SecretID"])
