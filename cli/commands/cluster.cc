#include <charconv>

#include "base/text/time_text.h"
#include "cli/commands/commands.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "model/rpc/protocol.h"

namespace mesh::cli {
namespace {

constexpr Duration kSilenceMax = seconds(3);  // a leader hears everybody twenty times a second

std::string joined(const JsonValue& object, std::string_view name) {
  const JsonValue* list = object.find(name);
  std::string out;
  if (list == nullptr) return out;
  for (const JsonValue& item : list->items()) {
    out += out.empty() ? "" : ", ";
    out += item.string().value_or("");
  }
  return out;
}

// As exactly as a person wants to know.
std::string rounded(Duration time) {
  const Duration unit = time < seconds(1) ? Duration(milliseconds(1)) : Duration(seconds(1));
  return format_duration(time - time % unit);
}

void print_servers(Invocation& run, const JsonValue& cluster) {
  const JsonValue* servers = cluster.find("Servers");
  if (servers == nullptr || servers->items().empty()) return;
  Table table({"SERVER", "NAME", "ADDRESS", "ROLE", "HEARD", "LAG", "TROUBLE"});
  for (const JsonValue& server : servers->items()) {
    table.add({cell(server, "ID"), cell(server, "Name"), cell(server, "Address"), cell(server, "Role"), heard_cell(server), cell(server, "Lag"),
               trouble_cell(server)});
  }
  run.print("\n" + table.text());
}

// Empty: a server of an older release does not tell.
std::string size_of_keys(const JsonValue& cluster) {
  const auto bytes_in = [&](std::string_view name) {
    const JsonValue* value = cluster.find(name);
    return value == nullptr ? 0 : value->unsigned_integer().value_or(0);
  };
  const std::uint64_t bytes = bytes_in("KVBytes"), bytes_max = bytes_in("KVBytesMax");
  if (bytes_max == 0) return {};
  return fmt::format("keys             {} of {} MiB{}\n", bytes >> 20, bytes_max >> 20,
                     model::is_nearly_full(bytes, bytes_max) ? ": nearly full, 'meshctl doctor' tells what to do" : "");
}

// By the leader's word. Where a server is not well it comes with status 429, which is no failure here. Empty: not known.
std::string failures_left(Client& client) {
  std::string body;
  const auto keep = [&body](ByteView piece) -> Status {
    body += piece;
    return {};
  };
  (void)client.fetch("/v1/operator/autopilot/health", keep);
  const auto health = parse_json(body);
  const std::string count = health.ok() ? cell(*health, "FailureTolerance") : std::string();
  if (count.empty()) return {};
  return fmt::format("may still fail   {} server{}\n", count, count == "1" ? "" : "s");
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
                        leader.empty() ? "none is known" : leader, joined(cluster, "Voters"),
                        leader.empty() ? std::string() : failures_left(*client), cell(cluster, "Term"), cell(cluster, "CommitIndex"),
                        cell(cluster, "CommandLevel"),
                        size_of_keys(cluster)));
  print_servers(run, cluster);
  return {};
}

// Who leads now: the answer waits until somebody does.
Result<std::string> leader_name(Client& client) {
  MESH_TRY(cluster, client.get_json("/v1/mesh/cluster"));
  const JsonValue* servers = cluster.find("Servers");
  if (servers != nullptr) {
    for (const JsonValue& server : servers->items())
      if (cell(server, "Role") == "leader") return cell(server, "Name");
  }
  return error(Code::Unavailable, "leadership was handed over, and no server leads yet: 'meshctl cluster status' tells more");
}

Status transfer(Invocation& run) {
  MESH_TRY(client, run.client());
  const std::string target = run.argument_count() == 0 ? std::string() : "?id=" + url_escape(run.argument(0));
  MESH_TRY(answer, client->call(net::HttpMethod::Post, "/v1/operator/raft/transfer-leader" + target));
  MESH_TRY(done, parse_json(answer.body).context("while reading the agent's answer"));
  MESH_TRY(leader, leader_name(*client));
  const std::string before = cell(done, "Before");
  run.show(JsonValue(JsonMembers{{"Before", JsonValue(before)}, {"Leader", JsonValue(leader)}}),
           before == leader ? fmt::format("{} leads already\n", leader) : fmt::format("{} leads, {} no more\n", leader, before));
  return {};
}

Status remove_member(Invocation& run) {
  const std::string& node = run.argument(0);
  MESH_TRY(client, run.client());
  MESH_TRY(answer, client->call(net::HttpMethod::Delete, "/v1/mesh/members/" + url_escape(node)));
  run.show(JsonValue(JsonMembers{{"Removed", JsonValue(node)}}), fmt::format("{} is no member of the mesh any more\n", node));
  return {};
}

Result<std::uint64_t> uses_of(const Invocation& run) {
  if (!run.has("uses")) return std::uint64_t{0};
  const std::string text = run.flag("uses");
  std::uint64_t uses = 0;
  const auto [stop, fault] = std::from_chars(text.data(), text.data() + text.size(), uses);
  if (fault == std::errc() && stop == text.data() + text.size() && uses > 0) return uses;
  return error(Code::Invalid, "--uses: '{}' is not a number above 0", text);
}

std::string join_token_body(const Invocation& run, std::uint64_t uses) {
  std::string body;
  JsonWriter out(body);
  out.begin_object();
  out.key("Kind");
  out.string(run.has("server") ? "server" : "agent");
  if (run.has("services")) {
    out.key("Services");
    out.begin_list();
    const std::string patterns = run.flag("services");
    for (std::size_t from = 0; from <= patterns.size();) {
      const auto comma = std::min(patterns.find(',', from), patterns.size());
      out.string(patterns.substr(from, comma - from));
      from = comma + 1;
    }
    out.end_list();
  }
  if (run.has("ephemeral")) {
    out.key("Ephemeral");
    out.boolean(true);
  }
  if (uses != 0) {
    out.key("Uses");
    out.unsigned_integer(uses);
  }
  if (run.has("server-address")) {
    out.key("ServerAddresses");
    out.begin_list();
    for (const std::string& address : run.flags("server-address")) out.string(address);
    out.end_list();
  }
  for (const auto& [flag, name] : {std::pair{"life", "Life"}, std::pair{"description", "Description"}}) {
    if (!run.has(flag)) continue;
    out.key(name);
    out.string(run.flag(flag));
  }
  out.end_object();
  return body;
}

Status token_join(Invocation& run) {
  MESH_TRY(uses, uses_of(run));
  MESH_TRY(client, run.client());
  MESH_TRY(answer, client->call(net::HttpMethod::Post, "/v1/mesh/join-tokens", join_token_body(run, uses)));
  MESH_TRY(made, parse_json(answer.body).context("while reading the agent's answer"));
  const JsonValue* token = made.find("Token");
  if (run.has("ephemeral") && (token == nullptr || cell(*token, "Ephemeral") != "true"))
    return error(Code::Unsupported, "--ephemeral is not supported by this agent or the servers; upgrade them first");
  run.show(made, cell(made, "Text") + "\n");
  return {};
}

}  // namespace

// Without a leader nobody knows.
std::string heard_cell(const JsonValue& server) {
  if (cell(server, "Role") == "leader") return "-";
  const auto silence = parse_duration(cell(server, "LastContact"));
  return silence ? rounded(*silence) + " ago" : "not known";
}

std::string trouble_cell(const JsonValue& server) {
  std::string trouble = cell(server, "Trouble");
  const Duration silence = parse_duration(cell(server, "LastContact")).value_or(Duration{});
  if (silence > kSilenceMax) trouble += fmt::format("{}not heard for {}", trouble.empty() ? "" : ", ", rounded(silence));
  return trouble.empty() ? "-" : trouble;
}

std::vector<Command> cluster_commands() {
  return {cluster_init_command(),
          {.path = "cluster status",
           .summary = "The servers of the mesh: leader, voters, term, and how each is",
           .examples = {{"meshctl cluster status", "who leads, as this host's agent knows it"}},
           .run = cluster_status},
          {.path = "cluster transfer",
           .summary = "Hand leadership over to another server",
           .details = "Nothing is lost and clients notice a pause of some milliseconds. It is refused while the other one is too far behind.",
           .arguments = {{.name = "SERVER", .help = "name, node id or number; without it the one that lacks least", .optional = true}},
           .examples = {{"meshctl cluster transfer", "before work on the host that leads"},
                        {"meshctl cluster transfer host-b", "to this one"}},
           .run = transfer},
          {.path = "cluster remove",
           .summary = "Take another host out of the mesh: one that is dead, or must go",
           .details = "Its certificate counts no more and its services leave the catalog. A server leaves the cluster as well, unless it\n"
                      "is the last one or too few of the others would be left to agree. A host that lives leaves by 'meshctl leave'.\n"
                      "It still knows the key of gossip: if others may have it now, run 'meshctl keyring rotate'.",
           .arguments = {{.name = "NODE", .help = "name or id of the node"}},
           .examples = {{"meshctl cluster remove host-c", "a server whose disk is gone; then join another with a server token"}},
           .run = remove_member},
          cluster_replace_command(),
          cluster_recover_command(),
          {.path = "cluster members",
           .summary = "The same as 'members'",
           .examples = {{"meshctl cluster members", "one line for each agent"}},
           .run = list_members}};
}

std::vector<Command> token_commands() {
  return {{.path = "token join",
           .summary = "Make a join token, which lets further hosts in",
           .details = "Needs root or group mesh on a server, or a token with acl:write. The output is the token and nothing else,\n"
                      "so that it can be piped; it is a secret and is shown this once.",
           .flags = {{.name = "server", .help = "the host becomes a server"},
                     {.name = "ephemeral", .help = "remove the hosts permanently once they are down for reap.ephemeral_after (default: 5m)"},
                     {.name = "services", .value = "PATTERNS", .help = "what the host may run: web,api-* (default: all)"},
                     {.name = "uses", .value = "N", .help = "how many hosts may join with it (default: 1)"},
                     {.name = "server-address", .value = "HOST[:PORT]", .help = "additional DNS name or address of the servers; repeatable", .repeated = true},
                     {.name = "life", .value = "TIME", .help = "how long it is good for (default: 24h)"},
                     {.name = "description", .value = "TEXT", .help = "for people"}},
           .examples = {{"meshctl token join", "one host, within a day"},
                        {"meshctl token join --server", "for a second or third server"}},
           .run = token_join}};
}

}  // namespace mesh::cli
