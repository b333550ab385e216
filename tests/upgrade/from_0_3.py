"""The upgrade from release 0.3, which has command level 4."""

import dataset_0_3
from echo_clients import eventually, rejected
from entry_features import EntryFeatures
from graceful_upgrade import GracefulUpgrade
from harness import expect
from http_features import HttpFeatures
from key_features import KeyFeatures
from people_features import PeopleFeatures
from secret_features import SecretFeatures


class From03(GracefulUpgrade):
    released_level, dataset, paths = 4, dataset_0_3, dataset_0_3.ALL_PATHS

    def __init__(self, network, new, old):
        super().__init__(network, new, old)
        self.agent.add_service_file("settings", dataset_0_3.AGENT_SETTINGS)

    def steps(self):
        return [self.released_mesh, self.record_histories, self.start_load, self.start_streams_and_peer_load,
                self.first_server_with_the_level_pinned, self.upgrade_with_the_level_pinned,
                self.compare_data, self.write_with_the_new_version, self.roll_back, self.compare_data,
                self.upgrade_the_servers,
                self.servers_cannot_roll_back if self.raises_level else self.servers_can_still_roll_back,
                self.first_agent, self.drain_with_released_agents, self.mixed_versions,
                self.released_callers_are_not_measured,
                PeopleFeatures(self).people_with_released_agents, self.compare_data,
                *HttpFeatures(self).steps(),
                self.released_host_joins_and_restarts_offline, self.agents_can_still_roll_back,
                self.released_process_follows_policy_while_draining, self.other_hosts, self.stop_load,
                self.compare_data, self.restore_with_released_agents, self.port_ranges_with_released_hosts]

    def port_ranges_with_released_hosts(self):
        return self.run_e2e_test("port_ranges")

    def drain_with_released_agents(self):
        upgraded, released = self.backends
        for command in ("drain", "undrain", "logs"):
            error = rejected(self.server, command, "--node", released.name)
            expect(f"{released.name} runs an older release" in error, error)
        preview = self.server.ctl_json("drain", "--node", upgraded.name, "--dry-run")
        expect(preview["Instances"], preview)
        return error.strip()

    def released_callers_are_not_measured(self):
        """Both callers send the same load to a TCP service."""
        def mean_from(caller):
            lines = self.server.ctl("traffic", "opaque", "--source", f"node/{caller.name}", "--since", "20s")
            rows = [line.split() for line in lines.splitlines()]
            return rows[1][rows[0].index("MEAN")] if len(rows) > 1 else ""
        eventually("the upgraded caller is measured", lambda: mean_from(self.server).endswith("ms"))
        eventually("the released caller is not measured", lambda: mean_from(self.agent) == "n/a")
        return "a TCP service's response time is n/a for a released caller"

    def record_histories(self):
        """Steps of 10 s could expire during the test."""
        self.histories = dataset_0_3.read_histories(self.servers, [60])
        return "every server has a minute of traffic history"

    def mixed_versions(self):
        for host in (self.server, self.agent):
            EntryFeatures(self).expect_level_4_entries(host)
            KeyFeatures(self).expect_long_keys(host)
            SecretFeatures(self).expect_readable_secrets(host)
        dataset_0_3.expect_histories(self.server, self.histories)
        return "both versions write and read data of level 4"

    def compare_data(self):
        dataset_0_3.expect_histories(self.server, self.histories)
        return super().compare_data()

    def servers_can_still_roll_back(self):
        for programs in (self.old, self.new):
            self.switch(self.servers[1], programs)
        return "no pin is needed while both versions have the same command level"
