
#include "base/text/integer.h"
#include "base/text/time_text.h"
#include "cli/commands/commands.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "model/rpc/protocol.h"

namespace mesh::cli {
namespace {

constexpr Duration kSilenceMax = seconds(3);  // a leader hears everybody twenty times a second

// As exactly as a person wants to know.
std::string rounded(Duration time) {
  const Duration unit = time < seconds(1) ? Duration(milliseconds(1)) : Duration(seconds(1));
  return format_duration(time - time % unit);
}

void print_servers(Invocation& run, const JsonValue& cluster) {
  const JsonList& servers = cluster.at("Servers").items();
  if (servers.empty()) return;
  Table table({"SERVER", "NAME", "ADDRESS", "ROLE", "HEARD", "LAG", "TROUBLE"});
  for (const JsonValue& server : servers) {
    table.add({cell(server, "ID"), cell(server, "Name"), cell(server, "Address"), cell(server, "Role"), heard_cell(server), cell(server, "Lag"),
               trouble_cell(server)});
  }
  run.print("\n" + table.text());
}

// Empty: a server of an older release does not tell.
std::string size_of_keys(const JsonValue& cluster) {
  const std::uint64_t bytes = cluster.unsigned_at("KVBytes"), bytes_max = cluster.unsigned_at("KVBytesMax");
  if (bytes_max == 0) return {};
  return fmt::format("keys             {} of {} MiB{}\n", bytes >> 20, bytes_max >> 20,
                     model::is_nearly_full(bytes, bytes_max) ? ": nearly full; run 'meshctl doctor'" : "");
}

// By the leader's word. Where a server is not well it comes with status 429, which is no failure here. Empty: not known.
std::string failures_left(Client& client) {
  const auto response = client.call(net::HttpMethod::Get, "/v1/operator/autopilot/health");
  const auto health = parse_json(response.ok() ? response->body : client.error_body());
  const std::string count = health.ok() ? cell(*health, "FailureTolerance") : std::string();
  if (count.empty()) return {};
  return fmt::format("fault tolerance  {} server{}\n", count, count == "1" ? "" : "s");
}

Status cluster_status(Invocation& run) {
  MESH_TRY(client, run.client());
  MESH_TRY(cluster, client->get_json("/v1/mesh/cluster"));
  if (run.json()) {
    run.print_json(cluster);
    return {};
  }
  const std::string leader = cell(cluster, "Leader");
  run.print(fmt::format("cluster          {}\ndatacenter       {}\ndefault action   {}\nleader           {}\n"
                        "voters           {}\n{}term             {}\ncommitted        {}\ncommand level    {}\n{}",
                        cell(cluster, "ClusterID"), cell(cluster, "Datacenter"), cell(cluster, "DefaultAction"),
                        leader.empty() ? "unknown" : leader, joined(cluster.at("Voters"), ", "),
                        leader.empty() ? std::string() : failures_left(*client), cell(cluster, "Term"), cell(cluster, "CommitIndex"),
                        cell(cluster, "CommandLevel"),
                        size_of_keys(cluster)));
  const bool is_partial = cluster.at("PartialCatalog").boolean().value_or(false);
  run.print(is_partial ? fmt::format("local catalog    partial, {} subscriptions\n", cell(cluster, "Subscriptions")) : "local catalog    complete\n");
  print_servers(run, cluster);
  return {};
}

// Who leads now: the answer waits until somebody does.
Result<std::string> leader_name(Invocation& run) {
  MESH_TRY(cluster, run.get_json("/v1/mesh/cluster"));
  for (const JsonValue& server : cluster.at("Servers").items())
    if (cell(server, "Role") == "leader") return cell(server, "Name");
  return error(Code::Unavailable, "the leader stepped down, but no new leader has been elected yet; check 'meshctl cluster status'");
}

Status transfer(Invocation& run) {
  const std::string target = run.argument_count() == 0 ? std::string() : "?id=" + url_escape(run.argument(0));
  MESH_TRY(done, run.call_json(net::HttpMethod::Post, "/v1/operator/raft/transfer-leader" + target));
  MESH_TRY(leader, leader_name(run));
  const std::string before = cell(done, "Before");
  run.show(JsonValue(JsonMembers{{"Before", JsonValue(before)}, {"Leader", JsonValue(leader)}}),
           before == leader ? fmt::format("{} is already the leader\n", leader) : fmt::format("{} is now the leader, replacing {}\n", leader, before));
  return {};
}

// The details are optional, because the caller may not be able to read them.
Status confirm_removal(Invocation& run, const std::string& node) {
  const auto read = [&run](const std::string& path) {
    auto json = run.get_json(path);
    return json.ok() ? std::move(*json) : JsonValue();
  };
  const JsonValue host = read("/v1/catalog/node/" + url_escape(node));
  const std::string name = host.is_object() ? cell(host.at("Node"), "Node") : node;
  const JsonValue checks = read("/v1/health/node/" + url_escape(name));
  std::string text;
  for (const auto& [id, service] : host.at("Services").members()) text += printable(fmt::format("{} will be deregistered.", id)) + '\n';
  for (const JsonValue& check : checks.items())
    if (cell(check, "CheckID") == "serfHealth" && cell(check, "Status") == "passing") text += "The host is still running.\n";
  return confirm(run, fmt::format("{}Remove {} and revoke its certificate? It needs a new join token to return.", text, printable(name)));
}

Status remove_member(Invocation& run) {
  const std::string& node = run.argument(0);
  if (can_prompt(run)) MESH_TRY_STATUS(confirm_removal(run, node));
  MESH_TRY(answer, run.call(net::HttpMethod::Delete, "/v1/mesh/members/" + url_escape(node)));
  run.show(JsonValue(JsonMembers{{"Removed", JsonValue(node)}}), fmt::format("{} was removed from the mesh\n", node));
  return {};
}

Result<std::uint64_t> uses_of(const Invocation& run) {
  if (!run.has("uses")) return std::uint64_t{0};
  const std::string text = run.flag("uses");
  if (const std::uint64_t uses = parse_integer<std::uint64_t>(text).value_or(0); uses > 0) return uses;
  return error(Code::Invalid, "--uses: '{}' is not a positive integer", text);
}

std::string join_token_body(const Invocation& run, std::uint64_t uses) {
  JsonMembers body = join_token_options(run);
  body.emplace_back("Kind", std::string(run.has("server") ? "server" : "agent"));
  if (run.has("ephemeral")) body.emplace_back("Ephemeral", true);
  if (uses != 0) body.emplace_back("Uses", uses);
  if (run.has("life")) body.emplace_back("Life", run.flag("life"));
  if (run.has("description")) body.emplace_back("Description", run.flag("description"));
  return json_text(JsonValue(std::move(body)));
}

Status cluster_replication(Invocation& run) {
  constexpr const char* kRoute = "/v1/operator/replication";
  if (run.argument_count() == 0) {
    MESH_TRY(current, run.get_json(kRoute));
    run.show(current, cell(current, "Replication") + "\n");
    return {};
  }
  const auto mode = enum_from_text<model::Replication>(run.argument(0));
  if (!mode)
    return error(Code::Invalid, "\"{}\" is not a valid mode; specify full, auto or subscriptions", run.argument(0));
  const std::string word(enum_text(*mode));
  MESH_TRY_STATUS(run.call(net::HttpMethod::Put, kRoute, fmt::format(R"({{"Replication":"{}"}})", word)));
  run.show(JsonValue(JsonMembers{{"Replication", JsonValue(word)}}), fmt::format("Replication is set to {}.\n", word));
  return {};
}

Status cluster_reset_time(Invocation& run) {
  MESH_TRY(result, run.call_json(net::HttpMethod::Post, "/v1/operator/reset-time"));
  run.show(JsonValue(JsonMembers{{"Reset", result}}), result.boolean().value_or(false)
                                                          ? "The cluster's time was reset to the servers' clocks.\n"
                                                          : "The cluster's time is not in the future; nothing was changed.\n");
  return {};
}

Status token_join(Invocation& run) {
  MESH_TRY(uses, uses_of(run));
  MESH_TRY(made, run.call_json(net::HttpMethod::Post, "/v1/mesh/join-tokens", join_token_body(run, uses)));
  if (run.has("ephemeral") && cell(made.at("Token"), "Ephemeral") != "true")
    return error(Code::Unsupported, "--ephemeral is not supported by this agent or the servers; upgrade them first");
  run.show(made, cell(made, "Text") + "\n");
  return {};
}

}  // namespace

JsonMembers join_token_options(const Invocation& run) {
  JsonMembers body;
  if (run.has("services")) body.emplace_back("Services", service_patterns(run.flag("services")));
  if (run.has("server-address")) body.emplace_back("ServerAddresses", json_list(run.flags("server-address")));
  return body;
}

// Without a leader nobody knows.
std::string heard_cell(const JsonValue& server) {
  if (cell(server, "Role") == "leader") return "-";
  const auto silence = parse_duration(cell(server, "LastContact"));
  return silence ? rounded(*silence) + " ago" : "not known";
}

std::string trouble_cell(const JsonValue& server) {
  std::string trouble = cell(server, "Trouble");
  const Duration silence = parse_duration(cell(server, "LastContact")).value_or(Duration{});
  if (silence > kSilenceMax) trouble += fmt::format("{}no contact for {}", trouble.empty() ? "" : ", ", rounded(silence));
  return trouble.empty() ? "-" : trouble;
}

std::vector<Command> cluster_commands() {
  return {cluster_init_command(),
          {.path = "cluster status",
           .summary = "Show the leader, the voters and each server's health",
           .examples = {{"meshctl cluster status", "show the cluster as this host's agent sees it"}},
           .run = cluster_status},
          {.path = "cluster transfer",
           .summary = "Transfer leadership to another server",
           .details = "No writes are lost; clients see a pause of a few milliseconds. Fails if the\n"
                      "target server is too far behind.",
           .arguments = {{.name = "SERVER", .help = "server name, node ID or server ID (default: the most up-to-date follower)", .optional = true}},
           .examples = {{"meshctl cluster transfer", "prepare the current leader for maintenance"},
                        {"meshctl cluster transfer host-b", "make host-b the leader"}},
           .run = transfer},
          {.path = "cluster replication",
           .summary = "Show or set how much of the catalog agents hold",
           .details = "With 'full', every agent holds the whole catalog. With 'subscriptions', an agent\n"
                      "holds only the services that its host uses. 'auto' turns subscriptions on above\n"
                      "5,000 instances. A new cluster starts with 'auto' and an upgraded one with\n"
                      "'full'. Agents too old for subscriptions always hold the whole catalog.",
           .arguments = {{.name = "MODE", .help = "full, auto or subscriptions; omit it to show the mode", .optional = true}},
           .examples = {{"meshctl cluster replication auto", "opt in after an upgrade"}},
           .run = cluster_replication},
          {.path = "cluster reset-time",
           .summary = "Reset a cluster time that is in the future",
           .details = "Run it when 'meshctl doctor' says so, after correcting the servers' clocks.\n"
                      "Tokens and grants that had expired at the false time are removed first, and the\n"
                      "history is dated again. Three or more servers do this automatically. Requires\n"
                      "operator:write.",
           .examples = {{"meshctl cluster reset-time", "recover after a server's clock was ahead"}},
           .run = cluster_reset_time},
          {.path = "cluster remove",
           .summary = "Forcibly remove another host from the mesh",
           .details = "Revokes the host's certificate and deregisters its services. A server is also\n"
                      "removed from Raft, unless it is the last one or the rest would have no quorum.\n"
                      "To remove a healthy host, run 'meshctl leave' on it instead.\n\n"
                      "The host still has the gossip key. If it may be compromised, run 'meshctl\n"
                      "keyring rotate'.",
           .arguments = {{.name = "NODE", .help = "node name or ID"}},
           .examples = {{"meshctl cluster remove host-c", "remove a server that lost its disk, before joining a replacement"}},
           .run = remove_member},
          allowed_services_command(),
          cluster_replace_command(),
          cluster_recover_command(),
          {.path = "cluster members",
           .summary = "List gossip members (alias for 'members')",
           .examples = {{"meshctl cluster members", "print one line per agent"}},
           .run = list_members}};
}

std::vector<Command> token_commands() {
  return {{.path = "token join",
           .summary = "Create a join token for new hosts",
           .details = "Requires root or group mesh on a server, or a token with acl:write. Prints only\n"
                      "the token, so the output can be piped. The token is a secret and is shown only\n"
                      "once. On the new host, run 'meshctl join --token-file -' and paste it.",
           .flags = {{.name = "server", .help = "join the host as a server"},
                     {.name = "ephemeral", .help = "remove the hosts permanently once they are down for reap.ephemeral_after (default: 5m)"},
                     {.name = "services", .value = "PATTERNS", .help = "services the host may register, such as web,api-* (default: all)"},
                     {.name = "uses", .value = "N", .help = "number of hosts that may join with the token (default: 1)"},
                     {.name = "server-address", .value = "HOST[:PORT]", .help = "additional DNS name or address of the servers; repeatable", .repeated = true},
                     {.name = "life", .value = "TIME", .help = "token lifetime (default: 24h)"},
                     {.name = "description", .value = "TEXT", .help = "human-readable description"}},
           .examples = {{"meshctl token join", "admit one agent within 24 hours"},
                        {"meshctl token join --server", "admit an additional server"}},
           .run = token_join}};
}

}  // namespace mesh::cli
