"""A real cluster without root: each host has a loopback address of its own, made of this process's id."""

import json
import os
import signal

from cases import MESHCTL, MESHD, Agent, ctl, get, run, soon, write
from harness import Daemon
from patterns import Has

PORTS = {"http": 21500, "dns": 21600, "rpc": 21300, "gossip": 21301, "mesh": 21303}
HTTPS_PORT = 21501


def own_address(number):
    """number: 1 to 3. All lie below the mesh's own addresses."""
    pid = os.getpid()
    return f"127.{64 + (pid >> 14) % 64}.{(pid >> 6) % 256}.{pid % 64 * 4 + number}"


class Host:
    """Once it runs it is asked by `tcp`, as anybody does, or by `socket`, as root does."""

    def __init__(self, suite, name, number, **config):
        self.suite, self.name, self.address = suite, name, own_address(number)
        config = {"node": name, "data_dir": suite.path(name, "data"), "run_dir": suite.path(name, "run"), "bind": self.address,
                  "client": self.address, "ports": PORTS, **config}
        self.node = config["node"]
        for folder in ("run", "conf.d"):
            os.makedirs(suite.path(name, folder))
        self.place = ["--config", suite.path(name, "meshd.yaml"), "--conf-dir", suite.path(name, "conf.d")]
        write(self.place[1], json.dumps(config))

    def be_first(self, default, *flags):
        """The management token is kept as @root."""
        made = run([MESHCTL, "cluster", "init", "--no-start", "--json", "--default", default, *self.place], 30)[1]
        self.suite.kept["root"] = json.loads(made)["ManagementToken"]
        return self.start("server", *flags)

    def join(self, server):
        token = write(self.suite.path(self.name, "token"), ctl("", "token join")(server.socket), 0o600)
        run([MESHCTL, "join", "--no-start", "--token-file", token, *self.place], 30)
        return self.start("agent")

    def start(self, verb, *flags):
        self.daemon = self.suite.own(Daemon([MESHD, verb, *self.place, *flags], self.suite.log_path()))
        dns = f"{self.address}:{PORTS['dns']}"
        self.tcp = Agent(self.daemon, f"{self.address}:{PORTS['http']}", dns, self.suite.kept)
        self.socket = Agent(self.daemon, "unix:" + self.suite.path(self.name, "run", "agent.sock"), dns, self.suite.kept)
        soon(get("", f"health/node/{self.node}?consistent", Has({"CheckID": "serfHealth", "Status": "passing"})), 30)(self.socket)
        return self

    def stop(self):
        self.daemon.stop(signal.SIGTERM, 30)

    def kill(self):
        self.daemon.stop(signal.SIGKILL)

    def holding(self, token):
        return Agent(self.daemon, self.tcp.http.address, self.tcp.dns, self.suite.kept, token)
