"""Steps for releases from 0.2: graceful replacement, a released peer and a rollback at the pinned level."""

import copy
import signal
from pathlib import Path

import dataset
import dataset_0_2
import long_streams
from echo_clients import OpenConnection, eventually, rejected
from harness import expect
from hosts import Load
from manager import Adopted
from mixed_mesh import MixedMesh

STREAM_SERVICES = f"""services:
  - {{name: site, port: {long_streams.HTTP_PORT}, protocol: http}}
  - {{name: rpc, port: {long_streams.GRPC_PORT}, protocol: grpc}}
"""


class GracefulUpgrade(MixedMesh):
    """Besides the shared load, `agent` serves long streams to the first server, and a peer calls in.

    Subclasses supply `released_level`, the `dataset` module, its `paths`, steps(), and mixed_versions(),
    which runs under a leader of each version.
    """

    denied_grpc_status = "UNAVAILABLE"  # how the release ends a stream that the policy no longer allows

    def __init__(self, network, new, old):
        super().__init__(network, new, old)
        self.west, self.newcomer = self.spares[2:4]
        self.raises_level = dataset.CURRENT_LEVEL > self.released_level
        for host in self.hosts:
            self.install(host, old)

    @staticmethod
    def install(host, programs):
        """Replaces the file that the daemon was started from, as a package does."""
        link = Path(host.host.path("meshd"))
        link.unlink(missing_ok=True)
        link.symlink_to(programs.meshd)
        host.programs = copy.copy(programs)
        host.programs.meshd = str(link)

    def replace(self, host, programs):
        """Returns the previous process."""
        self.install(host, programs)
        self.restart_steer(host)
        previous = self.replace_gracefully(host)
        version = host.ctl_json("restart", "--status")["Main"]["Version"]
        expect(version.startswith(dataset.release_of(programs)), f"{host.name} runs {version}")
        return previous

    def switch(self, host, programs):
        carries_streams = host in (self.server, self.agent)
        if carries_streams:
            self.streams.open()
        if host is self.agent:
            self.write_through(self.backends[0])
        previous = self.replace(host, programs)
        self.await_serving(host)
        if carries_streams:
            expect(previous.poll() is None, "the previous process did not wait for its streams")
            self.streams.expect_complete()
        if host is self.agent:
            self.write_through(self.agent)
        if host not in self.servers:  # a server also drains the connections through its mesh gateway
            eventually("the previous process exits", lambda: previous.poll() is not None)
            expect(previous.returncode == 0, host.daemon.log_tail())

    def fill(self):
        secrets = self.dataset.fill(self.server, self.agent, self.west)
        self.agent.add_service_file("streams", STREAM_SERVICES)
        self.agent.ctl("reload")
        for source, service in ((f"node/{self.server.name}", "site"), (f"node/{self.server.name}", "rpc"),
                                ("peer/west/node/*", "web")):
            self.server.ctl("intentions", "allow", source, service)
        for service in ("site", "rpc"):
            eventually("the service", lambda: self.server.http.json(f"/v1/catalog/service/{service}"))
        return secrets

    def compare_data(self):
        self.dataset.expect_in_effect(self.server, self.agent, self.secrets)
        return super().compare_data()

    def level(self):
        return self.cluster()["CommandLevel"]

    def await_outdated(self, released):
        """A released host is outdated only if its command level is lower."""
        names = released if self.raises_level else []
        eventually(f"the outdated hosts are {names}", lambda: self.outdated() == names)
        rollout = self.server.http.json(f"/v1/mesh/rollout?min-level={self.released_level}")
        expect("Outdated" not in rollout, f"hosts are too old for their own release's features: {rollout}")
        if self.released_level >= 4:
            for host in (self.server, self.agent):
                rollout = host.http.json("/v1/mesh/rollout")
                expect("Outdated" not in rollout, f"0.3.0 would withhold its own features: {rollout}")

    def start_streams_and_peer_load(self):
        self.streams = long_streams.Streams(self.server.host, self.agent.host)
        url = "http://web.east.mesh:8080/"
        eventually("west calls east", lambda: self.west.curl(url, check=False)[0] == 0)
        self.loads["http from west"] = Load(self.west.host, "http", ("http", url, "--rate", "10"))
        self.connections.append(OpenConnection(self.agent, "remote.west", dataset_0_2.REMOTE_PORT))
        return "downloads, uploads, events and gRPC streams; calls in both directions with a released peer"

    def first_server_with_the_level_pinned(self):
        for host in self.servers:
            host.add_service_file("pin", f"autopilot: {{command_level_max: {self.released_level}}}")
        self.switch(self.server, self.new)
        for leader in (self.servers[1], self.server):
            self.make_leader(leader)
            self.mixed_versions()
            self.stop_writes()
            self.expect_equal_hashes()
            self.write_through(self.agent)
        return "each version leads the other, and their states are equal"

    def upgrade_with_the_level_pinned(self):
        for host in (*self.servers[1:], *self.backends, self.agent):
            self.switch(host, self.new)
        for leader in self.servers:
            self.make_leader(leader)
        expect(self.level() == self.released_level, f"the command level rose to {self.level()}")
        return f"all hosts run the new version at command level {self.released_level}"

    def write_with_the_new_version(self):
        self.server.ctl("kv", "put", "data/while-pinned", "value")
        self.server.ctl("intentions", "deny", "batch", "web")
        self.server.http.put("/v1/config", {"Kind": "service-defaults", "Name": "later", "Protocol": "grpc"})
        self.server.ctl("keyring", "rotate", "--timeout", "60s", timeout=90)
        self.snapshot = self.server.host.path("pinned.snapshot")
        self.server.ctl("snapshot", "save", self.snapshot)
        self.data = dataset.read(self.server, self.paths)
        return "keys, policy, a gossip key and a snapshot"

    def roll_back(self):
        for host in (self.agent, *self.backends, *self.servers):
            self.switch(host, self.old)
        expect(self.level() == self.released_level, f"the command level is {self.level()}")
        written, self.data = self.data, dataset.read(self.server, self.paths)
        changes = list(dataset.differences(self.data, written))  # the release may omit newer fields
        expect(not changes, changes)
        self.server.ctl("snapshot", "inspect", self.snapshot)
        self.stop_writes()
        self.expect_equal_hashes()
        self.write_through(self.agent)
        return "all hosts run the release again, with the data that the new version wrote"

    def upgrade_the_servers(self):
        for host in self.servers:
            expect(self.level() == self.released_level, "the level rose before the last server's upgrade")
            host.remove_service_file("pin")
            self.switch(host, self.new)
        eventually("this version's command level", lambda: self.level() == dataset.CURRENT_LEVEL)
        return f"without the pin, the command level is {self.level()}"

    def servers_cannot_roll_back(self):
        host = next(host for host in self.servers[1:] if host is not self.leader())
        self.install(host, self.old)
        error = rejected(host, "restart")
        expect("command level" in error or "is of a later release" in error, error)  # a table of level 5
        pid = host.ctl_json("restart", "--status")["Main"]["PID"]
        host.daemon.process = Adopted(pid, host.daemon.process.stdout)
        self.install(host, self.new)
        self.await_serving(host)
        return f"the new version keeps serving: {error.strip()}"

    def first_agent(self):
        self.switch(self.backends[0], self.new)
        names = [self.backends[1].name, self.agent.name]
        self.await_outdated(names)
        self.server.ctl("rollout", "--wait", "--timeout", "25s")
        return f"still on the release: {', '.join(names)}"

    def released_host_joins_and_restarts_offline(self):
        host = self.newcomer
        host.join(self.secrets["join_token"])
        host.start_steer()
        host.start_daemon("agent")
        addresses = sorted(backend.host.address for backend in self.backends)
        eventually("the new host resolves names", lambda: sorted(host.dig("web.service.mesh")) == addresses)
        host.daemon.stop(signal.SIGTERM, 40)
        self.network.partition(host.host, True)
        host.start_daemon("agent")
        eventually("it uses its cache", lambda: sorted(host.dig("web.service.mesh")) == addresses)
        host.kill()
        self.server.ctl("cluster", "remove", host.name)
        return "the release can use a partial catalog that came from upgraded servers"

    def agents_can_still_roll_back(self):
        host = self.backends[0]
        self.switch(host, self.old)
        self.await_outdated([each.name for each in (*self.backends, self.agent)])
        self.switch(host, self.new)
        return f"at command level {self.level()}"

    def released_process_follows_policy_while_draining(self):
        self.write_through(self.backends[0])
        self.streams.open(["grpc"])
        self.streams.open(["download"])
        previous = self.replace(self.agent, self.new)
        self.compare_data()  # the denial changes the expected data
        self.server.ctl("intentions", "deny", f"node/{self.server.name}", "rpc")
        self.streams.expect_cut(self.denied_grpc_status)
        expect(previous.poll() is None, "the previous process did not wait for its streams")
        self.streams.expect_complete()
        self.data = dataset.read(self.server, self.paths)
        return "it closes the denied stream and finishes the allowed one"

    def other_hosts(self):
        self.switch(self.backends[1], self.new)
        eventually("no outdated host", lambda: not self.outdated())
        self.replace(self.west, self.new)
        return "all hosts and the peer run the new version"

    def stop_load(self):
        result = super().stop_load()
        for process in (self.streams.client.process, *(each.process for each in self.connections)):
            process.kill()  # a stopping daemon would wait for its connections
        return result

    def restore_with_released_agents(self):
        return self.run_e2e_test("backup")
