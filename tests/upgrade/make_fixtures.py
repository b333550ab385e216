#!/usr/bin/env python3
"""Writes the fixtures of a release, with that release's programs. See README.md.

    make_fixtures.py RELEASED-BUILD-FOLDER...
"""

import json
import os
import signal
import sys
import tarfile
import time
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "e2e"))
import dataset  # noqa: E402
import dataset_0_2  # noqa: E402
import dataset_0_3  # noqa: E402
import dataset_0_4  # noqa: E402
import identity_provider  # noqa: E402
from echo_clients import eventually  # noqa: E402
from harness import expect  # noqa: E402
from mesh import MeshHost, Programs, run_steps  # noqa: E402
from shifted_clock import clock_variables  # noqa: E402

PASSPHRASE = "fixture passphrase"


def without_logs(entry):
    """RocksDB's text logs describe the machine and are not data."""
    return None if Path(entry.name).name.startswith("LOG") else entry


class Fixtures:
    """Subclasses supply `paths`, fill_data() and stop()."""

    def __init__(self, network, programs):
        self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.server, self.agent, self.removed, self.west = self.hosts
        self.archived = {"server": self.server, "agent": self.agent}
        self.expected = {}
        self.output = HERE / "fixtures" / dataset.release_of(programs)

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
        self.secrets = self.fill_data()
        self.server.ctl("intentions", "allow", f"node/{self.server.name}", "registered")
        eventually("a service certificate", Path(self.agent.host.path("data/certs/registered.pem")).exists)
        self.server.ctl("rollout", "--wait")
        return "a server, an agent and a removed host"

    def save(self):
        """A clean stop flushes the tables. Writes between it and the kill exist only in the Raft log."""
        self.output.mkdir(parents=True, exist_ok=True)
        expected = {"secrets": self.secrets, "agent_services": self.agent.http.json("/v1/agent/services"),
                    "mesh_address": eventually("a mesh address", lambda: self.agent.dig("registered.mesh"))}
        self.stop()
        self.restart_server()
        self.server.ctl("kv", "put", "data/only-in-the-log", "replayed")
        self.server.ctl("intentions", "allow", "node/*", "replayed")
        expected |= self.expected
        expected |= {"data": dataset.read(self.server, self.paths), "time": int(time.time())}
        self.save_state()
        self.server.kill()
        for name, host in self.archived.items():
            with tarfile.open(self.output / f"{name}.tar.xz", "w:xz") as archive:
                archive.add(host.host.path("data"), "data", filter=without_logs)
        (self.output / "expected.json").write_text(json.dumps(expected, indent=1, sort_keys=True) + "\n")
        return str(self.output)

    def restart_server(self):
        self.server.start_daemon("server")

    def save_state(self):
        self.server.ctl("snapshot", "save", str(self.output / "state.snapshot"))


class Fixtures01(Fixtures):
    paths = dataset.ALL_PATHS

    def fill_data(self):
        dataset.add_inactive_rules(self.server)
        return dataset.fill(self.server, self.agent)

    def stop(self):
        self.server.daemon.stop(signal.SIGTERM, 40)
        self.agent.daemon.stop(signal.SIGTERM, 40)


class Fixtures02(Fixtures):
    dataset, paths = dataset_0_2, dataset_0_2.ALL_PATHS

    def fill_data(self):
        self.archived["peer"] = self.west
        return self.dataset.fill(self.server, self.agent, self.west) | {"passphrase": PASSPHRASE}

    def is_cached(self, file, text):
        path = Path(self.agent.host.path("data", "cache", file))
        return path.exists() and text.encode() in path.read_bytes()

    def stop(self):
        """The agent is killed, because a clean stop would merge its journal into the base file."""
        self.dataset.expect_in_effect(self.server, self.agent, self.secrets)
        self.server.http.put("/v1/catalog/register", {
            "Node": "external", "SkipNodeUpdate": True,
            "Service": {"Service": "journaled", "Port": 80, "Address": "10.77.0.202"}})
        eventually("the agent subscribes", lambda: self.agent.dig("journaled.service.mesh"))
        eventually("the journal has the instance", lambda: self.is_cached("catalog.journal", "10.77.0.202"))
        self.stop_cluster()
        self.west.daemon.stop(signal.SIGTERM, 40)
        expect(not self.is_cached("catalog", "10.77.0.202"), "the base file has the instance too")

    def stop_cluster(self):
        self.server.daemon.stop(signal.SIGTERM, 40)
        self.agent.kill()

    def save_state(self):
        super().save_state()
        passphrase = Path(self.server.host.path("passphrase"))
        passphrase.write_text(PASSPHRASE)
        words = ["backup", "save", str(self.output / "mesh.backup"), "--passphrase-file", str(passphrase)]
        self.server.host.run([self.server.programs.meshctl, *words, *self.server.place], timeout=120)


class Fixtures03(Fixtures02):
    dataset, paths = dataset_0_3, dataset_0_3.ALL_PATHS

    def __init__(self, network, programs):
        super().__init__(network, programs)
        self.agent.add_service_file("settings", dataset_0_3.AGENT_SETTINGS)
        self.services = Path(self.agent.host.path("data", "services"))

    def steps(self):
        return [self.fill, self.histories, self.service_files, self.save]

    def fill_data(self):
        secrets = super().fill_data()
        secrets["host_jwt"] = identity_provider.sign(self.west.host.path("provider.pem"), sub="bound")
        return secrets

    def histories(self):
        print("      waiting up to 10 minutes for the traffic history", flush=True)
        self.expected["histories"] = dataset_0_3.read_histories([self.server], [10, 60, 600])
        return "traffic in steps of each length, and the history of peers"

    def service_files(self):
        register = "/v1/agent/service/register"
        self.agent.http.put(register, {
            "ID": "_nomad-task-00000000-0000-4000-8000-000000000001-group-app-job", "Name": "job",
            "Port": 9003, "Connect": {"SidecarService": {"Port": 25000}}})
        (self.services / "local.tmp").mkdir()  # services/local can no longer be replaced
        self.agent.http.put(register, {"Name": "reserved", "Port": 9004})
        eventually("the service", lambda: self.server.http.json("/v1/catalog/service/reserved"))
        expect(b"reserved" not in (self.services / "local").read_bytes(), "services/local has the service")
        return "a Nomad service, and a registration that only services/reserve has"

    def stop_cluster(self):
        """The journal has just been written, so its next record is 5 s away."""
        self.server.ctl("intentions", "allow", "only-in-the-policy-log", "registered")
        eventually("the policy log has the rule", lambda: self.is_cached("policy", "only-in-the-policy-log"))
        self.agent.kill()
        self.server.daemon.stop(signal.SIGTERM, 40)
        (self.services / "local.tmp").rmdir()
        for file in ("catalog", "catalog.journal"):
            expect(not self.is_cached(file, "only-in-the-policy-log"), f"{file} has the rule too")

    def restart_server(self):
        """Leaves commands of level 4 in the Raft log, including a provisional and a final time reset."""
        server = self.server
        server.environment = {**os.environ, **clock_variables(server.host.folder, 120)}
        server.start_daemon("server")
        server.ctl("intentions", "allow", "from-the-future", "replayed")
        server.kill()
        server.environment = None
        server.start_daemon("server")
        server.http.put(f"/v1/kv/{dataset_0_3.LONG_KEY}2", b"replayed")
        dataset_0_3.post(server, "/v1/operator/reset-time", None)
        server.http.put("/v1/acl/token", {"Description": "replayed"})
        server.http.put("/v1/connect/ca/configuration",
                        {"Provider": "consul", "Config": {"LeafCertTTL": "120h", "CSRMaxPerSecond": 8}})


class Fixtures04(Fixtures03):
    dataset, paths = dataset_0_4, dataset_0_4.ALL_PATHS

    def __init__(self, network, programs):
        super().__init__(network, programs)
        dataset_0_4.steer_with_cgroup(self.server, self.agent)

    def restart_server(self):
        """Also leaves commands of level 5 in the Raft log."""
        super().restart_server()
        self.server.http.put("/v1/config", {"Kind": "service-defaults", "Name": "replayed",
                                            "Protocol": "http", "MaxRequestBytes": 128})
        [silence] = self.server.http.json("/v1/mesh/silences")
        self.server.ctl("problems", "unsilence", silence["ID"])
        dataset_0_4.add_silence(self.server)


def writer_for(build):
    programs = Programs(build)
    release = dataset.release_of(programs)
    writers = {"0.1.0": Fixtures01, "0.2.0": Fixtures02, "0.3.0": Fixtures03, "0.4.0": Fixtures04}
    if release not in writers:
        sys.exit(f"{build} has version {release}; use a build of {' or '.join(writers)}")
    return lambda network, _: writers[release](network, programs)


run_steps("fixture", 4, *map(writer_for, sys.argv[1:]))
