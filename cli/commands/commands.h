// The commands of each noun, for the table. To add a noun: a function here, its file, a line in command_table.cc.
#pragma once

#include <string>
#include <vector>

#include "base/text/json.h"
#include "cli/command.h"

namespace mesh::model {
struct ConfigSources;
struct Diagnosis;
struct FlowsResponse;
}

namespace mesh::cli {

class Client;

[[nodiscard]] std::vector<Command> cluster_commands();
[[nodiscard]] std::vector<Command> snapshot_commands();
[[nodiscard]] std::vector<Command> backup_commands();
[[nodiscard]] std::vector<Command> migrate_commands();
[[nodiscard]] std::vector<Command> peer_commands();
[[nodiscard]] std::vector<Command> token_commands();
[[nodiscard]] std::vector<Command> join_token_commands();  // token list, token revoke
[[nodiscard]] Command wait_command();
[[nodiscard]] std::vector<Command> acl_commands();
[[nodiscard]] std::vector<Command> people_commands();
[[nodiscard]] std::vector<Command> login_commands();    // and logout
[[nodiscard]] std::vector<Command> forward_commands();
[[nodiscard]] std::vector<Command> host_commands();     // join, leave
[[nodiscard]] Command cluster_init_command();           // of the noun cluster
[[nodiscard]] Command cluster_recover_command();        // the same
[[nodiscard]] Command cluster_replace_command();        // the same
[[nodiscard]] Command allowed_services_command();       // the same
[[nodiscard]] std::vector<Command> services_commands();
[[nodiscard]] std::vector<Command> adopt_commands();
[[nodiscard]] std::vector<Command> protect_commands();
[[nodiscard]] std::vector<Command> nodes_commands();
[[nodiscard]] std::vector<Command> members_commands();
[[nodiscard]] std::vector<Command> health_commands();
[[nodiscard]] std::vector<Command> kv_commands();
[[nodiscard]] std::vector<Command> kv_transfer_commands();  // kv export, kv import
[[nodiscard]] std::vector<Command> drain_commands();  // and undrain
[[nodiscard]] std::vector<Command> status_commands();
[[nodiscard]] std::vector<Command> maint_commands();
[[nodiscard]] std::vector<Command> logs_commands();
[[nodiscard]] std::vector<Command> workload_commands();
[[nodiscard]] Command services_import_command();
[[nodiscard]] std::vector<Command> lock_commands();
[[nodiscard]] std::vector<Command> run_commands();
[[nodiscard]] std::vector<Command> sessions_commands();
[[nodiscard]] std::vector<Command> intentions_commands();
[[nodiscard]] std::vector<Command> intention_file_commands();  // of the noun intentions
[[nodiscard]] Command intention_default_command();             // the same
[[nodiscard]] std::vector<Command> apply_commands();
[[nodiscard]] std::vector<Command> config_commands();
[[nodiscard]] std::vector<Command> history_commands();
[[nodiscard]] std::vector<Command> canary_commands();
[[nodiscard]] std::vector<Command> https_commands();
[[nodiscard]] std::vector<Command> rollout_commands();
[[nodiscard]] std::vector<Command> restart_commands();
[[nodiscard]] std::vector<Command> watch_commands();
[[nodiscard]] std::vector<Command> routes_commands();
[[nodiscard]] std::vector<Command> connections_commands();
[[nodiscard]] std::vector<Command> top_commands();      // and tax
[[nodiscard]] std::vector<Command> tap_commands();
[[nodiscard]] std::vector<Command> problems_commands();
[[nodiscard]] std::vector<Command> overview_commands();        // summary, ui
[[nodiscard]] std::vector<Command> flow_commands();            // flows, graph
[[nodiscard]] std::vector<Command> traffic_commands();
[[nodiscard]] std::vector<Command> api_commands();
[[nodiscard]] std::vector<Command> api_usage_commands();
[[nodiscard]] std::vector<Command> capture_commands();
[[nodiscard]] std::vector<Command> egress_commands();
[[nodiscard]] std::vector<Command> ca_commands();
[[nodiscard]] std::vector<Command> certificates_commands();
[[nodiscard]] std::vector<Command> keyring_commands();
[[nodiscard]] std::vector<Command> dns_commands();
[[nodiscard]] std::vector<Command> nomad_commands();
[[nodiscard]] std::vector<Command> kubernetes_commands();
// The members of a request for a join token that --services and --server-address set.
[[nodiscard]] JsonMembers join_token_options(const Invocation& run);
// "web,api-*" as a JSON list.
[[nodiscard]] JsonValue service_patterns(std::string_view patterns);
// `own`, followed by the flags that name meshd-steer's files.
[[nodiscard]] std::vector<Flag> with_capture_flags(std::vector<Flag> own);
// Runs `meshd-steer WORDS...` with those flags, and returns its output.
[[nodiscard]] Result<std::string> run_capture_verb(Invocation& run, std::vector<std::string> words);
[[nodiscard]] std::vector<Command> doctor_commands();
[[nodiscard]] Command debug_command();
[[nodiscard]] std::vector<Command> validate_commands();
[[nodiscard]] std::vector<Command> reload_commands();
[[nodiscard]] std::vector<Command> version_commands();
[[nodiscard]] std::vector<Command> completion_commands();

// Polls the agent until this host is ready. Errors: Timeout, with the unmet condition; Unsupported (an older agent).
[[nodiscard]] Status wait_until_ready(Invocation& run);

// Runs 'config edit'.
[[nodiscard]] Status edit_config_entry(Invocation& run);

// Run of 'members', which 'cluster members' is too.
[[nodiscard]] Status list_members(Invocation& run);

// The files that --config and --conf-dir name, or the usual ones.
[[nodiscard]] model::ConfigSources config_sources(const Invocation& run);
// The doctor's findings when the agent is unreachable; `why` is the connection error.
[[nodiscard]] model::Diagnosis look_without_agent(const Invocation& run, const Error& why);

// Has the host's resolver as it was before 'dns enable'; the places that were changed. Fine if there is nothing to take back.
[[nodiscard]] Result<std::vector<std::string>> restore_resolver();

// Two cells of 'cluster status' about a server in the answer to /v1/mesh/cluster: when the leader heard of it, and what is wrong with it.
[[nodiscard]] std::string heard_cell(const JsonValue& server);
[[nodiscard]] std::string trouble_cell(const JsonValue& server);

// Who called whom, as the leader knows it, of the time that --since says; service: that calls or is called, empty: all.
// Sets `hidden` if ACLs hide a caller of that service or, without one, any flow.
[[nodiscard]] Result<model::FlowsResponse> read_flows(Invocation& run, std::string_view service, bool* hidden = nullptr);
[[nodiscard]] Flag since_flag();
// Invocation::client() sends all of the command's requests to that datacenter.
[[nodiscard]] Flag dc_flag();
[[nodiscard]] Flag remote_node_flag();
// "&node=NAME" for --node, or empty. Errors: Unsupported (an older agent).
[[nodiscard]] Result<std::string> remote_node_query(const Invocation& run, Client& client);
// Unsupported if the agent is of a release that has no drains and relays no logs. `instead` completes the error.
[[nodiscard]] Status require_drain_support(Client& client, std::string_view instead);
// The instances with this service name or, if there is none, with this ID.
struct InstancePlace {
  std::string id;
  std::string node;
};
[[nodiscard]] Result<std::vector<InstancePlace>> find_instances(Client& client, const std::string& name);
// Run of 'rollout', and the end of 'apply --wait'.
[[nodiscard]] Status show_rollout(Invocation& run);
[[nodiscard]] Flag wait_flag();
// For a command that only reads; with it, main() runs the command by keep_showing(), which ends by an error alone.
[[nodiscard]] Flag watch_flag();
[[nodiscard]] Status keep_showing(const Command& command, Invocation& run);

}  // namespace mesh::cli
