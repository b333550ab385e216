// `meshctl peer`: creates, inspects and deletes peerings, and exports services to them.
#include <fmt/ranges.h>

#include <climits>

#include "base/clock.h"
#include "base/os/file.h"
#include "base/schema/message_json.h"
#include "base/text/encoding.h"
#include "base/text/secret_text.h"
#include "base/text/time_text.h"
#include "cli/commands/commands.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "cli/peer/export_edit.h"
#include "model/names.h"
#include "model/peering/api.h"
#include "model/peering/token.h"
#include "model/policy/intention.h"

namespace mesh::cli {
namespace {

constexpr ByteCount kPeerTokenFileBytesMax{std::size_t{512} << 10};

std::string peering_path(const Invocation& run) { return "/v1/peering/" + url_escape(run.argument(0)); }

Result<JsonValue> read_peering(Invocation& run) {
  if (run.argument(0).empty()) return error(Code::Invalid, "the peer's name is empty");
  MESH_TRY(client, run.client());
  auto json = client->get_json(peering_path(run) + (run.has("stale") ? "?stale" : ""));
  if (json.ok() || json.error().code != Code::NotFound) return json;
  return error(Code::NotFound, "there is no peer '{}'; see 'meshctl peer list'", run.argument(0));
}

// Only the settings that were given. Unlike PeeringBody, this can send the empty list that clears a setting.
Result<JsonMembers> peering_settings(const Invocation& run) {
  using Names = std::pair<const char*, const char*>;
  JsonMembers body;
  for (const auto& [flag, field] : {Names{"mode", "Mode"}, {"network", "Network"}, {"role", "Role"}})
    if (run.has(flag)) body.emplace_back(field, JsonValue(run.flag(flag)));
  for (const auto& [flag, field] : {Names{"external-address", "ServerExternalAddresses"},
                                    {"remote-address", "RemoteAddresses"},
                                    {"capture-network", "CaptureNetworks"}}) {
    std::vector<std::string> addresses = run.flags(flag);
    std::erase(addresses, "");
    if (run.has(flag)) body.emplace_back(field, json_list(addresses));
  }
  if (run.has("max-rows")) {
    const auto rows = parse_json(run.flag("max-rows"));
    if (!rows.ok() || !rows->unsigned_integer())
      return error(Code::Invalid, "--max-rows: '{}' is not a number of rows", run.flag("max-rows"));
    body.emplace_back("MaxImportedRows", *rows);
  }
  return body;
}

Result<JsonValue> post_peering(Invocation& run, std::string_view path, JsonMembers body) {
  MESH_TRY(client, run.client(model::kPeeringEstablishTimeout + seconds(10)));
  body.emplace_back("PeerName", JsonValue(run.argument(0)));
  MESH_TRY(response, client->call(net::HttpMethod::Post, path, json_text(JsonValue(std::move(body)))));
  return parse_json(response.body);
}

// Not an error, because the role can be created later.
void warn_of_missing_role(Invocation& run) {
  const std::string name = run.flag("role");
  auto client = run.client();
  if (name.empty() || !client.ok()) return;
  const auto role = (*client)->get_json("/v1/acl/role/name/" + url_escape(name));
  if (role.ok() || role.error().code != Code::NotFound) return;
  fmt::print(stderr, "warning: the ACL role '{}' does not exist; create it with 'meshctl acl role set'\n",
             printable(name));
}

// A new token keeps the settings of the previous one, which can grant more than the command line suggests.
void warn_of_retained_mode(Invocation& run) {
  if (run.has("mode")) return;
  const auto peering = read_peering(run);
  if (!peering.ok() || cell(*peering, "Mode") != enum_text(model::PeerMode::Sibling)) return;
  fmt::print(stderr,
             "warning: {0} remains a sibling and sees every service; to change that, run "
             "'meshctl peer update {0} --mode partner'\n",
             cell(*peering, "Name"));
}

// An agent of release 0.2 ignores the field.
Status check_capture_networks_stored(Invocation& run) {
  std::vector<std::string> networks = run.flags("capture-network");
  std::erase(networks, "");
  if (networks.empty()) return {};
  MESH_TRY(json, read_peering(run));
  MESH_TRY(peer, from_json<model::PeeringInfo>(json));
  if (!peer.capture_networks.empty()) return {};
  return error(Code::Unsupported,
               "the agent runs an older release and ignored --capture-network; upgrade it, then run "
               "'meshctl peer update {} --capture-network NETWORK'",
               peer.name);
}

// Not an error, because a service can be exported before it is deployed.
void warn_of_unregistered_exports(Client& client, const std::vector<std::string>& services) {
  for (const std::string& service : services) {
    if (service == model::kAnyService) continue;
    const auto instances = client.get_json("/v1/catalog/service/" + url_escape(service));
    if (instances.ok() && instances->items().empty())
      fmt::print(stderr, "warning: '{}' is not registered (or ACLs hide it); check its spelling\n",
                 printable(service));
  }
}

// The file holds the output of `peer token`, with or without --json.
Result<std::string> read_peer_token(const std::string& path) {
  if (path.starts_with(model::kPeeringTokenPrefix) && path.size() > NAME_MAX)
    return error(Code::Invalid, "--token-file takes a file name, not the token; use - for standard input");
  MESH_TRY(bytes, read_input_file(path == "-" ? "/dev/stdin" : path, kPeerTokenFileBytesMax));
  std::string token = decode_secret_text(bytes);
  if (token.empty())
    return error(Code::Invalid, "the token is empty; run 'meshctl peer token NAME' on the other cluster");
  const auto json = parse_json(token);
  if (json.ok() && json->find("PeeringToken") != nullptr) return cell(*json, "PeeringToken");
  return token;
}

Status generate_peer_token(Invocation& run) {
  MESH_TRY(body, peering_settings(run));
  if (run.has("life")) {
    if (parse_duration(run.flag("life")).value_or(Duration{}) <= Duration{})
      return error(Code::Invalid, "--life: '{}' is not a duration such as 30m or 24h", run.flag("life"));
    body.emplace_back("TTL", JsonValue(run.flag("life")));
  }
  MESH_TRY(token, post_peering(run, "/v1/peering/token", std::move(body)));
  MESH_TRY_STATUS(check_capture_networks_stored(run));
  warn_of_missing_role(run);
  warn_of_retained_mode(run);
  run.show(token, cell(token, "PeeringToken") + "\n");
  return {};
}

Status join_peer(Invocation& run) {
  const std::string path = run.flag("token-file");
  if (path.empty())
    return error(Code::Invalid, "'peer join' needs --token-file FILE, or --token-file - for standard input");
  MESH_TRY(body, peering_settings(run));
  MESH_TRY(token, read_peer_token(path));
  body.emplace_back("PeeringToken", JsonValue(std::move(token)));
  if (const auto joined = post_peering(run, "/v1/peering/establish", std::move(body)); !joined.ok()) {
    Error failure = joined.error();
    if (failure.cause == ErrorCause::PeerUnreachable)
      failure.message += "; check the firewall, or give the peer's public address with --remote-address";
    return failure;
  }
  MESH_TRY_STATUS(check_capture_networks_stored(run));
  warn_of_missing_role(run);
  MESH_TRY(peering, read_peering(run).context("the peering was created, but reading it failed"));
  const std::string name = cell(peering, "Name");
  std::string text = fmt::format("Peered with {} as a {}.\n", name, cell(peering, "Mode"));
  if (cell(peering, "Mode") == enum_text(model::PeerMode::Partner))
    text += fmt::format("To share a service, run 'meshctl peer export {} SERVICE'.\n", name);
  run.show(peering, text);
  return {};
}

std::string peer_link_text(const model::PeeringInfo& peer) {
  if (peer.state == model::PeeringState::Pending) return "-";
  if (!peer.reachable) return "down";
  return peer.rtt_ms == 0 ? "up" : fmt::format("up, {} ms", peer.rtt_ms);
}

Status list_peers(Invocation& run) {
  MESH_TRY(list, run.get_json(run.has("stale") ? "/v1/peerings?stale" : "/v1/peerings"));
  Table table({"NAME", "STATE", "MODE", "NETWORK", "LINK", "IMPORTED", "EXPORTED"});
  for (const JsonValue& json : list.items()) {
    MESH_TRY(peer, from_json<model::PeeringInfo>(json));
    table.add({peer.name, cell(json, "State"), cell(json, "Mode"), cell(json, "Network"),
               peer_link_text(peer),
               peer.stream ? std::to_string(peer.stream->imported_services.size()) : "-",
               peer.stream ? std::to_string(peer.stream->exported_services.size()) : "-"});
  }
  run.show(list, table.text());
  return {};
}

std::string describe_peer(const model::PeeringInfo& peer) {
  std::string text;
  const auto line = [&text](std::string_view label, std::string_view value) {
    if (!value.empty()) text += fmt::format("{:<20}{}\n", label, printable(value));
  };
  const auto list_line = [&line](std::string_view label, const std::vector<std::string>& values) {
    line(label, fmt::format("{}", fmt::join(values, ", ")));
  };
  const auto time_line = [&line](std::string_view label, const std::optional<WallTime>& value) {
    if (value) line(label, format_time(std::chrono::floor<seconds>(*value)));
  };
  line("Name:", peer.name);
  line("State:", enum_text(peer.state));
  line("Error:", peer.error);
  time_line("Stale since:", peer.stale_since);
  time_line(peer.token_expires_at > wall_now() ? "Token expires:" : "Token expired:", peer.token_expires_at);
  line("Link:", peer_link_text(peer));
  line("Mode:", enum_text(peer.mode));
  line("Network:", enum_text(peer.network));
  line("ACL role:", peer.role);
  line("Trust domain:", peer.trust_domain);
  line("Datacenter:", peer.remote.datacenter);
  list_line("Gateways:", peer.gateways);
  list_line("Remote addresses:", peer.remote_addresses);
  list_line("External addresses:", peer.external_addresses);
  list_line("Capture networks:", peer.capture_networks);
  if (peer.rows_max != 0) line("Row quota:", std::to_string(peer.rows_max));
  if (!peer.stream) return text;
  time_line("Last heartbeat:", peer.stream->last_heartbeat);
  line("Imported rows:", std::to_string(peer.stream->imported_rows));
  list_line("Imported services:", peer.stream->imported_services);
  list_line("Exported services:", peer.stream->exported_services);
  return text;
}

Status show_peer(Invocation& run) {
  MESH_TRY(json, read_peering(run));
  MESH_TRY(peer, from_json<model::PeeringInfo>(json));
  run.show(json, describe_peer(peer));
  return {};
}

// Normalizes line endings, so that the text equals the peer's own copy.
Result<std::string> read_peer_root(const std::string& path) {
  MESH_TRY(pem, read_input_file(path == "-" ? "/dev/stdin" : path, kPeerTokenFileBytesMax));
  pem = decode_text(pem);
  std::erase(pem, '\r');
  pem.erase(0, pem.find_first_not_of(" \n"));
  pem.erase(pem.find_last_not_of(" \n") + 1);
  if (pem.starts_with("-----BEGIN CERTIFICATE-----")) return pem + '\n';
  return error(Code::Invalid,
               "--root-file: '{}' is not a PEM certificate; use the active RootCert from the peer's "
               "/v1/connect/ca/roots",
               path);
}

// An agent of release 0.3 or earlier ignores the field.
Status check_peer_root_stored(Invocation& run, const std::string& root) {
  MESH_TRY(json, read_peering(run));
  MESH_TRY(peer, from_json<model::PeeringInfo>(json));
  if (std::ranges::count(peer.roots, root) != 0) return {};
  return error(Code::Unsupported,
               "the root was not stored; if the agent runs an older release, upgrade it and retry");
}

Status update_peer(Invocation& run) {
  MESH_TRY(body, peering_settings(run));
  MESH_TRY(root,
           run.has("root-file") ? read_peer_root(run.flag("root-file")) : Result<std::string>(std::string()));
  if (!root.empty()) body.emplace_back("RootCert", JsonValue(root));
  if (body.empty())
    return error(Code::Invalid, "specify a setting to change; see 'meshctl peer update --help'");
  MESH_TRY_STATUS(read_peering(run));
  MESH_TRY_STATUS(run.call(net::HttpMethod::Put, peering_path(run), json_text(JsonValue(std::move(body)))));
  MESH_TRY_STATUS(check_capture_networks_stored(run));
  if (!root.empty()) MESH_TRY_STATUS(check_peer_root_stored(run, root));
  warn_of_missing_role(run);
  return show_peer(run);
}

Status delete_peer(Invocation& run) {
  MESH_TRY(peering, read_peering(run));
  const std::string name = cell(peering, "Name");
  MESH_TRY_STATUS(confirm(run, fmt::format("Delete the peer {} and close all connections with it?", name)));
  MESH_TRY_STATUS(run.call(net::HttpMethod::Delete, peering_path(run)));
  run.show(JsonValue(JsonMembers{{"Deleted", JsonValue(name)}}),
           fmt::format("Deleted the peer {}.\n"
                       "Its exports and intentions remain, and apply to any new peer with that name.\n",
                       name));
  return {};
}

Status change_peer_exports(Invocation& run, bool exported) {
  const std::string peer = model::fold_name(run.argument(0));
  const auto peering = read_peering(run);
  // Exports outlive their peering, so they can be removed without one.
  if (!peering.ok() && (exported || peering.error().code != Code::NotFound)) return peering.error();
  if (!exported && peering.ok() && cell(*peering, "Mode") == enum_text(model::PeerMode::Sibling))
    return error(
        Code::Conflict,
        "{0} is a sibling and sees every service; first run 'meshctl peer update {0} --mode partner'", peer);
  std::vector<std::string> services;
  for (std::size_t i = 1; i < run.argument_count(); ++i) services.push_back(run.argument(i));
  MESH_TRY(client, run.client());
  MESH_TRY_STATUS(write_export_edit(*client, {peer, services, exported}));
  if (exported) warn_of_unregistered_exports(*client, services);
  std::string text =
      fmt::format("{} to {}: {}\n", exported ? "Exported" : "Not exported", peer, fmt::join(services, ", "));
  if (exported)
    text += fmt::format("To allow a caller, run 'meshctl intentions allow peer/{}/CALLER SERVICE'.\n", peer);
  run.show(JsonValue(JsonMembers{{"Peer", JsonValue(peer)},
                                 {exported ? "Exported" : "Unexported", json_list(services)}}),
           text);
  return {};
}

constexpr Argument kPeerNameArgument{.name = "NAME", .help = "this cluster's name for the other cluster"};

std::vector<Flag> with_peering_flags(std::vector<Flag> flags) {
  flags.insert(
      flags.end(),
      {{.name = "mode",
        .value = "MODE",
        .help = "how much to trust the peer; initially partner",
        .choices = {"partner", "sibling"}},
       {.name = "network",
        .value = "NETWORK",
        .help = "how to reach the peer's hosts; initially gateways",
        .choices = {"gateways", "overlapping", "direct"}},
       {.name = "role", .value = "ROLE", .help = "ACL role for requests that a sibling forwards"},
       {.name = "external-address",
        .value = "HOST:PORT",
        .help = "public address of a local gateway; repeatable",
        .repeated = true},
       {.name = "remote-address",
        .value = "HOST:PORT",
        .help = "additional address of the peer's gateways; repeatable",
        .repeated = true},
       {.name = "capture-network",
        .value = "NETWORK",
        .help = "let transparent capture redirect the peer's addresses in this network; repeatable",
        .repeated = true},
       {.name = "max-rows", .value = "COUNT", .help = "quota of imported rows; 0 selects the default"}});
  return flags;
}

std::vector<Command> peer_setup_commands() {
  return {
      {.path = "peer token",
       .summary = "Create a token with which another cluster peers with this one",
       .details = "Run this in a cluster whose gateways the other cluster can reach on TCP\n"
                  "port 8304. The token is a secret and works once. Requires peering:write and\n"
                  "acl:write. See docs/federation.md.",
       .arguments = {kPeerNameArgument},
       .flags =
           with_peering_flags({{.name = "life", .value = "TIME", .help = "token lifetime (default: 24h)"}}),
       .examples = {{"meshctl peer token west > west.token", "invite a cluster and name it west"}},
       .run = generate_peer_token},
      {.path = "peer join",
       .summary = "Peer with the cluster that created a token",
       .details = "This cluster can be behind NAT. Requires peering:write and acl:write.",
       .arguments = {kPeerNameArgument},
       .flags = with_peering_flags({{.name = "token-file",
                                     .value = "FILE",
                                     .help = "file containing the peering token, or - for standard input"}}),
       .examples = {{"meshctl peer join east --token-file west.token", "name the inviting cluster east"}},
       .run = join_peer},
      {.path = "peer update",
       .summary = "Change this cluster's settings for a peer",
       .details = "Omitted settings are unchanged. An empty value clears a role or address list.",
       .arguments = {kPeerNameArgument},
       .flags = with_peering_flags({{.name = "root-file",
                                     .value = "FILE",
                                     .help = "replace the peer's trusted roots with this PEM certificate"}}),
       .examples = {{"meshctl peer update west --mode sibling", "share all services with west"}},
       .run = update_peer},
      {.path = "peer delete",
       .summary = "Stop trusting a peer and close its connections",
       .details = "Works even if the peer is unreachable. Also invalidates an unused token.",
       .arguments = {kPeerNameArgument},
       .flags = {{.name = "yes", .help = "do not prompt for confirmation"}},
       .examples = {{"meshctl peer delete west", "remove west and its imported services"}},
       .run = delete_peer}};
}

}  // namespace

Flag dc_flag() {
  return {.name = "dc", .value = "NAME", .help = "use this peer instead of the local cluster"};
}

std::vector<Command> peer_commands() {
  const Flag stale{.name = "stale", .help = "use the agent's cached catalog, even without a leader"};
  const Argument services{.name = "SERVICE", .help = "service name, or the wildcard *", .rest = true};
  std::vector<Command> commands = peer_setup_commands();
  commands.insert(
      commands.end(),
      {{.path = "peer list",
        .summary = "List peers and their state",
        .flags = {stale},
        .examples = {{"meshctl peer list", "print one line per peer"}},
        .run = list_peers},
       {.path = "peer show",
        .summary = "Show a peer's state, settings and shared services",
        .arguments = {kPeerNameArgument},
        .flags = {stale},
        .examples = {{"meshctl peer show west", "includes the error if the peering is failing"}},
        .run = show_peer},
       {.path = "peer export",
        .summary = "Make services visible to a peer",
        .details = "Edits the exported-services entry. The peer's callers also need an intention.",
        .arguments = {kPeerNameArgument, services},
        .examples = {{"meshctl peer export west db cache", "let west discover db and cache"}},
        .run = [](Invocation& run) { return change_peer_exports(run, true); }},
       {.path = "peer unexport",
        .summary = "Hide services from a peer and close its connections to them",
        .details = "Removing the wildcard does not affect services that are exported by name.",
        .arguments = {kPeerNameArgument, services},
        .examples = {{"meshctl peer unexport west cache", "stop sharing cache with west"}},
        .run = [](Invocation& run) { return change_peer_exports(run, false); }}});
  return commands;
}

}  // namespace mesh::cli
