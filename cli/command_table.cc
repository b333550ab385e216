#include "cli/commands/commands.h"
#include "cli/guidance/signposts.h"
#include "cli/spellings.h"

namespace mesh::cli {

namespace {

// Commands whose --timeout does not default to 10s. Their flag replaces the common one in the help.
void add_timeout_flags(std::vector<Command>& commands) {
  const struct {
    std::vector<std::string_view> paths;  // a noun stands for all its commands
    std::string_view help;
  } timeouts[] = {
      {{"restart"}, "time limit for the replacement (default: 7m, or 10s with --status)"},
      {{"wait", "cluster init", "backup restore", "identity claim"}, "how long to wait until the host is ready (default: 1m)"},
      {{"join"}, "how long to retry unreachable servers (default: 30s), and to wait until the host is ready (default: 1m)"},
      {{"protect"}, "how long to wait for the hosts to apply a change (default: 1m30s)"},
      {{"drain"}, "how long to wait for open calls (default: 5m)"},
      {{"undrain"}, "how long to wait for passing checks (default: 1m)"},
      {{"cluster replace"}, "time limit for each request (default: 15s)"},
      {{"reload"}, "time limit for the request (default: 25s)"},
      {{"nomad setup"}, "time limit for each request (default: 25s)"},
      {{"nomad bootstrap", "nomad cni"}, "how long to wait for the agent, and for meshd-netns (default: 20s)"},
      {{"keyring rotate", "peer token", "peer join"}, "time limit for each request (default: 30s)"},
      {{"top", "tax"}, "time limit for each request (default: 10s, or 30s with --node)"},
      {{"kv export", "kv import", "migrate"}, "time limit for each request (default: 1m)"},
      {{"snapshot save", "snapshot restore", "backup save"}, "time limit for the transfer (default: 10m)"},
      {{"tap"}, "time limit for the stream (default: 1h10s)"},
      {{"workload"}, "how long to wait for a certificate without --watch (default: 30s)"},
      {{"logs"}, "time limit for the stream (default: one year)"}};
  for (Command& command : commands)
    for (const auto& [paths, help] : timeouts)
      for (const std::string_view path : paths)
        if (command.path == path || command.path.substr(0, command.path.find(' ')) == path)
          command.flags.push_back({.name = "timeout", .value = "TIME", .help = help});
}

// The commands that call confirm_on_terminal().
void add_yes_flags(std::vector<Command>& commands) {
  for (Command& command : commands)
    for (const std::string_view path : {"acl policy delete", "acl role delete", "acl role set", "acl token delete", "acl token update", "apply",
                                        "ca revoke", "cluster remove", "config delete", "drain", "kv delete", "leave", "snapshot restore"})
      if (command.path == path) command.flags.push_back({.name = "yes", .help = "do not prompt for confirmation on a terminal"});
}

std::vector<Command> all_commands() {
  std::vector<Command> all;
  for (auto* list : {cluster_commands, snapshot_commands, backup_commands, migrate_commands, peer_commands, token_commands, join_token_commands, acl_commands, people_commands, login_commands, forward_commands, host_commands, restart_commands, services_commands, adopt_commands, run_commands, protect_commands, nomad_commands, kubernetes_commands, capture_commands, egress_commands, nodes_commands, members_commands, health_commands, drain_commands, maint_commands, kv_commands, kv_transfer_commands, lock_commands, sessions_commands, intentions_commands,
                     apply_commands, api_commands, api_usage_commands, config_commands, history_commands, rollout_commands, watch_commands, routes_commands, canary_commands, connections_commands, top_commands, traffic_commands, flow_commands, tap_commands, logs_commands, status_commands, overview_commands,
                     ca_commands, certificates_commands, https_commands, keyring_commands, workload_commands, dns_commands, problems_commands, doctor_commands, validate_commands, reload_commands, version_commands, completion_commands}) {
    auto part = list();
    std::move(part.begin(), part.end(), std::back_inserter(all));
  }
  add_yes_flags(all);
  add_timeout_flags(all);
  for (Command& command : all) add_spellings(command);
  return all;
}

}  // namespace

const Program& meshctl() {
  static const Program program = {
      .name = "meshctl",
      .summary = "inspect and manage the service mesh",
      .exit_status = "0 ok, 1 error, 2 usage or invalid input, 3 not found, 4 denied, 5 agent or servers unreachable, 6 timeout",
      .common = {{.name = "json", .help = "print JSON instead of a table"},
                 {.name = "address",
                  .value = "ADDRESS",
                  .help = "agent's [https://]HOST:PORT or unix:/PATH (env: MESHD_HTTP_ADDR)"},
                 {.name = "secret-file",
                  .value = "FILE",
                  .help = "file containing the ACL token (env: MESHD_TOKEN_FILE)"},
                 {.name = "timeout", .value = "TIME", .help = "time limit for the request (default: 10s; some commands wait longer)"},
                 {.name = "ca-file", .value = "FILE", .help = "CA of the agent's HTTPS certificate (env: MESHD_CACERT)"},
                 {.name = "client-cert", .value = "FILE", .help = "client certificate for HTTPS (env: MESHD_CLIENT_CERT)"},
                 {.name = "client-key", .value = "FILE", .help = "private key of the client certificate (env: MESHD_CLIENT_KEY)"},
                 {.name = "tls-server-name", .value = "NAME", .help = "name in the agent's certificate (env: MESHD_TLS_SERVER_NAME)"},
                 {.name = "help", .help = "show this command's help"}},
      .commands = all_commands(),
      .topics = help_topics(),
      .first_commands = first_commands(),
      .listing_nouns = {"services", "intentions", "sessions", "certificates", "people"},
      .equivalents = consul_equivalents()};
  return program;
}

Exit exit_of(Code code) {
  switch (code) {
    case Code::Invalid: return Exit::Usage;
    case Code::NotFound: return Exit::NotFound;
    case Code::Denied:
    case Code::Unauthenticated: return Exit::Denied;
    case Code::Unavailable: return Exit::Unreachable;
    case Code::Timeout: return Exit::Timeout;
    default: return Exit::Error;
  }
}

}  // namespace mesh::cli
