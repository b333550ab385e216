"""Hosts for the tests of joining, clones and address changes."""

import json
import re

from harness import expect
from mesh import MeshHost

ALIVE = 1


class LifecycleHost(MeshHost):
    def __init__(self, host, programs):
        super().__init__(host, programs)
        self.configure("bind", None)
        self.start_steer()

    def configure(self, key, value):
        """Sets a top-level key of meshd.yaml; None removes it."""
        with open(self.config) as file:
            text = re.sub(rf"(?m)^{key}:.*\n", "", file.read())
        with open(self.config, "w") as file:
            file.write(text if value is None else f"{text}{key}: {json.dumps(value)}\n")

    def write(self, name, text):
        path = self.host.path(name)
        with open(path, "w") as file:
            file.write(text)
        return path

    def attempt(self, *words):
        """Runs meshctl and returns its exit status and all of its output."""
        command = [self.programs.meshctl, *words, "--address", self.socket]
        status, out, err = self.host.run(command, check=False, timeout=70)
        return status, out + err

    def fails(self, words, status, text):
        actual, output = self.attempt(*words)
        expect(actual == status and text in output, f"{words}: exit status {actual}: {output}")
        return output

    def local(self, *words):
        """The words of a command that works on this host's files."""
        return [*words, "--no-start", *self.place]

    def join_words(self, token, *more):
        return self.local("join", "--token-file", self.write("token", token), *more)

    def start(self, verb):
        self.start_daemon(verb)
        self.wait()

    def wait(self):
        self.ctl("wait", timeout=70)

    def token(self, *flags):
        return self.ctl("token", "join", *flags).strip()

    def problems(self, check):
        """Doctor's warnings and errors of one check, as text."""
        findings = json.loads(self.ctl("doctor", "--json", *self.place, check=False))["Findings"]
        return "\n".join(f"{finding['Where']}: {finding['What']}: {finding['Fix']}" for finding in findings
                         if finding["Check"] == check and finding["Level"] != "ok")

    def renumber(self, address):
        self.host.run(["ip", "-4", "addr", "flush", "dev", "eth0"])
        self.host.run(["ip", "addr", "add", f"{address}/24", "dev", "eth0"])
        self.host.run(["ip", "route", "replace", "default", "dev", "eth0"])
        self.host.address = address

    def sees(self, name, address):
        """Whether both the catalog and gossip have the node, alive, at that address."""
        nodes = {node["Node"]: node["Address"] for node in self.http.json("/v1/catalog/nodes", stale="")}
        members = [(m["Name"], m["Addr"], m["Status"]) for m in self.http.json("/v1/agent/members")]
        return nodes.get(name) == address and (name, address, ALIVE) in members
