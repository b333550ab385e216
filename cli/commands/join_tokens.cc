// `token list`, `token revoke` and `cluster allowed-services`.
#include <fmt/ranges.h>

#include <algorithm>

#include "base/clock.h"
#include "base/os/file.h"
#include "base/schema/message_json.h"
#include "base/text/time_text.h"
#include "base/uuid.h"
#include "cli/commands/commands.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "model/identity/join_ticket.h"
#include "model/names.h"
#include "model/rpc/protocol.h"

namespace mesh::cli {
namespace {

Result<model::JoinTokenListResponse> read_join_tokens(Client& client) {
  MESH_TRY(json, client.get_json("/v1/mesh/join-tokens"));
  return read_response<model::JoinTokenListResponse>(json);
}

std::vector<std::string> hosts_admitted_by(const model::JoinTokenListResponse& list, std::string_view id) {
  std::vector<std::string> names;
  for (const model::JoinTokenHost& host : list.hosts)
    if (host.token_id == id) names.push_back(host.name);
  std::sort(names.begin(), names.end());
  return names;
}

std::string join_token_state(const model::JoinToken& token) {
  if (token.uses_left == 0) return "used";
  return token.expires_at <= wall_now() ? "expired" : "active";
}

Status list_join_tokens(Invocation& run) {
  MESH_TRY(client, run.client());
  MESH_TRY(list, read_join_tokens(*client));
  if (!run.has("all"))
    std::erase_if(list.tokens, [](const auto& token) { return join_token_state(token) != "active"; });
  std::sort(list.tokens.begin(), list.tokens.end(),
            [](const auto& a, const auto& b) { return a.create_index < b.create_index; });
  Table table({"ID", "KIND", "STATE", "USES LEFT", "HOSTS", "EXPIRES", "SERVICES", "DESCRIPTION"});
  for (const model::JoinToken& token : list.tokens) {
    table.add({token.id, std::string(enum_text(token.kind)), join_token_state(token),
               std::to_string(token.uses_left), std::to_string(hosts_admitted_by(list, token.id).size()),
               format_time(std::chrono::floor<seconds>(token.expires_at)),
               fmt::format("{}", fmt::join(token.services, ",")), token.description});
  }
  run.print(run.json() ? to_json(list) + "\n" : table.text());
  return {};
}

Result<std::string> join_token_id(const Invocation& run) {
  if (run.has("token-file") == (run.argument_count() == 1))
    return error(Code::Invalid, "specify either a token ID or --token-file");
  if (run.argument_count() == 1) {
    if (Uuid::parse(run.argument(0)).ok()) return model::fold_name(run.argument(0));
    return error(Code::Invalid,
                 "the argument is not a token ID; use an ID from 'meshctl token list', or pass the token "
                 "itself with --token-file");
  }
  const std::string path = run.flag("token-file");
  MESH_TRY(text,
           read_input_file(path == "-" ? "/dev/stdin" : path, ByteCount{2 * model::kJoinTicketTextMax}));
  MESH_TRY(ticket, model::JoinTicket::parse(text));
  return ticket.token_id;
}

Status revoke_join_token(Invocation& run) {
  MESH_TRY(id, join_token_id(run));
  MESH_TRY(client, run.client());
  MESH_TRY_STATUS(client->call(net::HttpMethod::Delete, "/v1/mesh/join-tokens/" + id));
  // Read afterwards, so that a host that joined at the last moment is included.
  MESH_TRY(list, read_join_tokens(*client).context("the token is revoked, but listing its hosts failed"));
  const std::vector<std::string> hosts = hosts_admitted_by(list, id);
  std::string text = fmt::format("Revoked join token {}\n", id);
  if (!hosts.empty()) {
    text += fmt::format(
        "These hosts joined with it and remain members: {}\n"
        "Remove any that you do not recognize with 'meshctl cluster remove NODE'.\n",
        printable(fmt::format("{}", fmt::join(hosts, ", "))));
  }
  run.show(JsonValue(JsonMembers{{"Revoked", JsonValue(id)}, {"Hosts", json_list(hosts)}}), text);
  return {};
}

Status show_allowed_services(Invocation& run) {
  MESH_TRY(client, run.client());
  MESH_TRY(list, read_join_tokens(*client));
  if (list.members.empty())
    return error(Code::Unsupported,
                 "this agent or the servers do not report allowed services; upgrade them first");
  std::ranges::sort(list.members, {}, &model::AllowedServices::name);
  Table table({"NODE", "SERVICES"});
  JsonList rows;
  for (const model::AllowedServices& member : list.members) {
    if (run.argument_count() != 0 && !model::same_name(member.name, run.argument(0))) continue;
    table.add({member.name, fmt::format("{}", fmt::join(member.services, ","))});
    rows.emplace_back(
        JsonMembers{{"Node", JsonValue(member.name)}, {"Services", json_list(member.services)}});
  }
  if (rows.empty()) return error(Code::NotFound, "the mesh has no node {}", run.argument(0));
  run.show(JsonValue(std::move(rows)), table.text());
  return {};
}

Status allowed_services(Invocation& run) {
  if (run.argument_count() < 2) {
    if (run.has("force")) return error(Code::Invalid, "--force needs a node and its new patterns");
    return show_allowed_services(run);
  }
  const std::string& node = run.argument(0);
  const std::string& patterns = run.argument(1);
  const JsonValue services = service_patterns(patterns);
  const JsonValue body(JsonMembers{{"Services", services}, {"Force", JsonValue(run.has("force"))}});
  MESH_TRY(applied, run.call_json(net::HttpMethod::Put, "/v1/mesh/allowed-services/" + url_escape(node),
                                  json_text(body)));
  const bool changed = applied.boolean().value_or(false);
  run.show(JsonValue(JsonMembers{
               {"Node", JsonValue(node)}, {"Services", services}, {"Changed", JsonValue(changed)}}),
           changed ? fmt::format("{} may now register {}; its agent follows within a few seconds\n", node,
                                 patterns)
                   : fmt::format("{} may already register {}; nothing changed\n", node, patterns));
  return {};
}

}  // namespace

std::vector<Command> join_token_commands() {
  return {{.path = "token list",
           .summary = "List join tokens, without their secrets",
           .details = "Requires the same permissions as 'token join'.",
           .flags = {{.name = "all", .help = "include used and expired tokens"}},
           .examples = {{"meshctl token list", "tokens that can still admit a host"}},
           .run = list_join_tokens},
          {.path = "token revoke",
           .summary = "Revoke a join token",
           .details = "Hosts that already joined with the token remain members; the output lists them.",
           .arguments = {{.name = "ID", .help = "token ID from 'meshctl token list'", .optional = true}},
           .flags = {{.name = "token-file",
                      .value = "FILE",
                      .help = "file containing the join token, or - for standard input"}},
           .examples = {{"meshctl token revoke --token-file leaked.txt", "revoke a token without its ID"}},
           .run = revoke_join_token}};
}

JsonValue service_patterns(std::string_view patterns) {
  JsonList services;
  for (std::size_t from = 0; from <= patterns.size();) {
    const auto comma = std::min(patterns.find(',', from), patterns.size());
    services.emplace_back(std::string(patterns.substr(from, comma - from)));
    from = comma + 1;
  }
  return JsonValue(std::move(services));
}

Command allowed_services_command() {
  return {
      .path = "cluster allowed-services",
      .summary = "Show or change the services that a host may register",
      .details =
          "A host starts with the patterns of its join token. PATTERNS replaces them, and the\n"
          "host stays in the mesh. Its agent registers the configured services that are now\n"
          "allowed. Its certificates for services that are no longer allowed are revoked.\n"
          "Requires the same permissions as 'token join'.",
      .arguments = {{.name = "NODE", .help = "node name; omit it to list all hosts", .optional = true},
                    {.name = "PATTERNS",
                     .help = "the complete new list, such as web,api-*, or * for all",
                     .optional = true}},
      .flags = {{.name = "force", .help = "deregister the host's services that are no longer allowed"}},
      .examples = {{"meshctl cluster allowed-services", "list the patterns of each host"},
                   {"meshctl cluster allowed-services app1 wiki,jobs", "let app1 register wiki and jobs"}},
      .run = allowed_services};
}

}  // namespace mesh::cli
