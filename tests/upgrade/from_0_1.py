"""The upgrade from release 0.1, which is a plain restart and raises the command level from 2."""

import dataset
from echo_clients import eventually, rejected
from entry_features import EntryFeatures
from federation_features import FederationFeatures
from fleet_features import FleetFeatures
from harness import expect
from http_features import HttpFeatures
from key_features import KeyFeatures
from manager import Manager
from mesh_api_features import MeshApiFeatures
from mixed_mesh import MixedMesh
from people_features import PeopleFeatures
from replication_features import ReplicationFeatures
from security_features import SecurityFeatures

NEW_SERVER_SETTINGS = "reap: {ephemeral_after: 30s}\nautopilot: {remove_dead_servers_after: 5m}\n"


class From01(MixedMesh):
    paths = dataset.ALL_PATHS

    def __init__(self, network, new, old):
        super().__init__(network, new, old)
        self.managers = {host: Manager(host) for host in self.hosts[:6]}

    def steps(self):
        features = SecurityFeatures(self)
        return [self.released_mesh, self.start_load, self.first_server,
                ReplicationFeatures(self).subscriptions_need_upgraded_servers,
                MeshApiFeatures(self).mesh_api_with_released_servers, self.other_servers,
                self.first_agent, self.tls_versions, self.compare_data, *HttpFeatures(self).steps(),
                EntryFeatures(self).new_entries_with_released_agents, *FleetFeatures(self).steps(),
                KeyFeatures(self).long_keys_with_released_agents,
                PeopleFeatures(self).people_with_released_agents,
                MeshApiFeatures(self).remote_diagnostics_need_opt_in,
                MeshApiFeatures(self).relay_with_released_agents,
                ReplicationFeatures(self).subscriptions_with_released_agents,
                *FederationFeatures(self).steps(),
                *features.with_released_agents(), self.other_agents, self.compare_data, self.stop_load,
                *features.after_the_upgrade(), self.restore_and_probe_with_released_agents]

    def switch(self, host, programs):
        """Restarts the helper and the daemon from other programs, as a package upgrade does."""
        host.programs = programs
        if host in self.servers:
            host.add_service_file("new-settings", NEW_SERVER_SETTINGS if programs is self.new else "{}")
        self.restart_steer(host)
        self.managers[host].replace()
        self.await_serving(host)

    def fill(self):
        dataset.add_inactive_rules(self.server)
        return dataset.fill(self.server, self.agent)

    def first_server(self):
        """Each version leads the other, and the upgrade can still be rolled back."""
        for programs in (self.new, self.old, self.new):
            self.switch(self.server, programs)
        for leader in (self.servers[1], self.server):
            self.make_leader(leader)
            EntryFeatures(self).new_entries_need_level_4()
            KeyFeatures(self).long_keys_need_level_4()
            for words in (("default", "allow", "--yes"), ("deny", "node/*", "web")):
                error = rejected(self.server, "intentions", *words)
                expect("command level 3" in error, error)
            update = {"Node": "external", "Coord": {"Vec": [0] * 8}}
            response = self.server.http.call("PUT", "/v1/coordinate/update", update)
            expect(response[0] == 501, response)
        return "upgraded, rolled back and upgraded again; new commands are rejected under either leader"

    def other_servers(self):
        for host in self.servers[1:]:
            self.switch(host, self.new)
        eventually("the command level rises", lambda: self.cluster()["CommandLevel"] > 3)
        return f"command level {self.cluster()['CommandLevel']}"

    def first_agent(self):
        self.switch(self.backends[0], self.new)
        names = [self.backends[1].name, self.agent.name]
        eventually("two outdated hosts", lambda: self.outdated() == names)
        begin_migration = bytes([0x2a, 2, 8, 1])  # a batch with only a report; meshctl would stop at the keys
        error = self.server.http.call("PUT", "/v1/mesh/migration/rows", begin_migration)[2].decode()
        expect("migration from Consul: " + ", ".join(names) in error, error)
        return f"still on the release: {', '.join(names)}"

    def tls_versions(self):
        name = f"web.dc1.{self.server.http.json('/v1/agent/connect/ca/roots')['TrustDomain']}"
        for host, version in zip(self.backends, ("TLSv1.3", "TLSv1.2")):
            command = f"openssl s_client -alpn h2 -servername {name} -connect {host.host.address}:8303"
            output = self.agent.host.run(["sh", "-c", f"{command} </dev/null"], check=False)[1]
            expect(f"New, {version}" in output, f"{host.name}: {output}")
        return "the upgraded backend prefers TLS 1.3, and the released one has TLS 1.2"

    def other_agents(self):
        self.switch(self.backends[1], self.new)
        self.write_through(self.backends[0])
        self.switch(self.agent, self.new)
        eventually("no outdated host", lambda: not self.outdated())
        return "all hosts run the new version"

    def restore_and_probe_with_released_agents(self):
        """These tests destroy servers and block ports, so each builds a separate mixed cluster."""
        return "; ".join(map(self.run_e2e_test, ("backup", "probe")))
