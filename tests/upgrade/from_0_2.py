"""The upgrade from release 0.2, which has command level 3."""

import dataset_0_2
from entry_features import EntryFeatures
from graceful_upgrade import GracefulUpgrade
from harness import expect
from http_features import HttpFeatures
from key_features import KeyFeatures
from people_features import PeopleFeatures
from secret_features import SecretFeatures


class From02(GracefulUpgrade):
    released_level, dataset, paths = 3, dataset_0_2, dataset_0_2.ALL_PATHS

    def __init__(self, network, new, old):
        super().__init__(network, new, old)
        self.entries = EntryFeatures(self)
        self.readable = SecretFeatures(self)
        self.keys = KeyFeatures(self)

    def steps(self):
        return [self.released_mesh, self.start_load, self.start_streams_and_peer_load,
                self.first_server_with_the_level_pinned, self.upgrade_with_the_level_pinned,
                self.readable.readable_secrets_need_level_4,
                self.entries.new_entries_need_level_4, self.compare_data,
                self.write_with_the_new_version, self.roll_back, self.compare_data,
                self.upgrade_the_servers, self.servers_cannot_roll_back,
                self.readable.readable_secrets_with_a_released_agent,
                self.released_agent_reads_the_history, self.first_agent,
                self.keys.long_keys_with_released_agents,
                self.entries.new_entries_with_released_agents,
                PeopleFeatures(self).people_with_released_agents, self.compare_data,
                *HttpFeatures(self).steps(), self.released_host_joins_and_restarts_offline,
                self.agents_can_still_roll_back, self.released_process_follows_policy_while_draining,
                # A new field makes draining gateways of the release close the connection to the peer.
                self.other_hosts, self.stop_load, self.entries.new_entries_work, self.compare_data,
                self.keys.long_keys_work, self.keys.long_keys_after_a_downgrade,
                self.restore_with_released_agents, self.policy_survives_a_full_disk]

    def mixed_versions(self):
        self.entries.new_entries_need_level_4()
        self.keys.long_keys_need_level_4()
        self.keys.hidden_listings_are_empty()

    def released_agent_reads_the_history(self):
        def kinds(host, *words):
            return {entry["Kind"] for entry in host.ctl_json("history", *words)["Entries"]}
        self.server.ctl("peer", "token", "north")
        self.server.ctl("peer", "delete", "north", "--yes")
        expect("peering" in kinds(self.server), "the peering is not in the history")
        released = kinds(self.agent, "--limit", "10000")
        expect("intention" in released and "peering" not in released, released)
        expect("intention" in kinds(self.agent, "at", "0s"), "the released agent cannot show a past state")
        return "it skips the entries about peers"

    def policy_survives_a_full_disk(self):
        return self.run_e2e_test("policy_restart")
