#!/usr/bin/env python3
"""Writes the fixtures of a release, with that release's programs. See README.md.

    make_fixtures.py RELEASED-BUILD-FOLDER OUTPUT-FOLDER
"""

import json
import signal
import sys
import tarfile
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "e2e"))
import dataset  # noqa: E402
from echo_clients import eventually  # noqa: E402
from mesh import MeshHost, run_steps  # noqa: E402


def without_logs(entry):
    """RocksDB's text logs describe the machine and are not data."""
    return None if Path(entry.name).name.startswith("LOG") else entry


class Fixtures:
    def __init__(self, network, programs):
        self.server, self.agent, self.removed = self.hosts = [MeshHost(h, programs) for h in network.hosts]
        self.output = Path(sys.argv[2]).resolve()

    def steps(self):
        return [self.fill, self.save]

    def fill(self):
        self.server.be_first()
        self.agent.enter(self.server)
        self.removed.join(self.server.ctl("token", "join").strip())
        self.removed.start_daemon("agent")
        eventually("three nodes", lambda: len(self.server.http.json("/v1/catalog/nodes")) == 3)
        self.removed.kill()
        self.server.ctl("cluster", "remove", self.removed.name)
        self.secrets = dataset.fill(self.server, self.agent)
        self.server.ctl("intentions", "allow", f"node/{self.server.name}", "registered")
        eventually("a service certificate", Path(self.agent.host.path("data/certs/registered.pem")).exists)
        self.server.ctl("rollout", "--wait")
        return "a server, an agent and a removed host"

    def save(self):
        """A clean stop flushes the tables. Writes between it and the kill exist only in the Raft log."""
        self.output.mkdir(parents=True, exist_ok=True)
        expected = {"secrets": self.secrets, "agent_services": self.agent.http.json("/v1/agent/services"),
                    "mesh_address": eventually("a mesh address", lambda: self.agent.dig("registered.mesh"))}
        self.server.daemon.stop(signal.SIGTERM, 40)
        self.agent.daemon.stop(signal.SIGTERM, 40)
        self.server.start_daemon("server")
        self.server.ctl("kv", "put", "data/only-in-the-log", "replayed")
        self.server.ctl("intentions", "allow", "node/*", "replayed")
        expected |= {"data": dataset.read(self.server), "time": int(time.time())}
        self.server.ctl("snapshot", "save", str(self.output / "state.snapshot"))
        self.server.kill()
        for name, host in (("server", self.server), ("agent", self.agent)):
            with tarfile.open(self.output / f"{name}.tar.xz", "w:xz") as archive:
                archive.add(host.host.path("data"), "data", filter=without_logs)
        (self.output / "expected.json").write_text(json.dumps(expected, indent=1, sort_keys=True) + "\n")
        return str(self.output)


run_steps("fixture", 3, Fixtures)
