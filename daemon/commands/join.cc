// `meshd join` and `meshd leave`.
#include <unistd.h>

#include <cstdio>
#include <optional>

#include "agent/capture/registered.h"
#include "agent/identity/join.h"
#include "agent/identity/node_files.h"
#include "agent/rpc/server_channel.h"
#include "base/os/file.h"
#include "base/text/json.h"
#include "base/text/time_text.h"
#include "cli/fence.h"
#include "daemon/commands/membership.h"
#include "daemon/host_config.h"
#include "daemon/process/process.h"
#include "daemon/replace/protocol.h"
#include "model/config/host_markers.h"
#include "model/config/join_source.h"
#include "model/identity/join_ticket.h"
#include "model/identity/spiffe.h"
#include "net/host/own_address.h"
#include "net/loop/loop.h"
#include "net/rpc/rpc_http2.h"
#include "net/rpc/rpc_tls.h"

namespace mesh::daemon {
namespace {

constexpr ByteCount kTokenFileBytesMax{model::kJoinTicketTextMax + 1024};
constexpr ByteCount kJwtFileBytesMax{12 * 1024};  // a join request holds 16 KiB
constexpr Duration kRemovalQueryTime = seconds(3);  // for all servers together
constexpr Duration kRemovalQueryServerTime = seconds(1);

// A token is one line; empty ones before it do not count.
bool has_line(std::string_view text) {
  const auto begin = text.find_first_not_of(" \t\r\n");
  return begin != std::string_view::npos && text.find('\n', begin) != std::string_view::npos;
}

Result<std::string> read_input() {
  std::string text;
  char buffer[4096];
  for (;;) {
    const ssize_t size = read(STDIN_FILENO, buffer, sizeof buffer);
    if (size < 0) return io_error("while reading the join token from standard input", errno);
    if (size == 0) return text;
    text.append(buffer, static_cast<std::size_t>(size));
    if (has_line(text)) return text;  // pasted at a terminal: no Ctrl-D is needed
    if (ByteCount(text.size()) > kTokenFileBytesMax) return error(Code::Invalid, "standard input is too long for a join token");
  }
}

enum class Outcome : std::uint8_t { Changed, Unchanged };

void print(const agent::NodeRecord& record, Outcome outcome = Outcome::Changed) {
  const JsonList services(record.services.begin(), record.services.end());
  const JsonValue result(JsonMembers{{"ClusterID", JsonValue(record.cluster_id)},
                                     {"AllowedServices", JsonValue(services)},
                                     {"Node", JsonValue(record.name)},
                                     {"NodeID", JsonValue(record.node_id)},
                                     {"Kind", JsonValue(std::string(enum_text(record.kind)))},
                                     {"Changed", JsonValue(outcome == Outcome::Changed)}});
  std::printf("%s\n", json_text(result).c_str());
}

Error needs_server_program(std::string_view why) {
  return error(Code::Precondition, "{}: install the package meshd-server, or put its executable in the same directory as meshd", why);
}

bool holds_server(const model::Config& config) { return access((config.data_dir + "/server.json").c_str(), F_OK) == 0; }

// The node id of a join that was begun and can go on; empty: there is none.
std::string begun_node(const agent::NodeFiles& files) {
  const auto record = files.read_record();
  return record.ok() ? record->node_id : std::string();
}

Result<agent::JoinOptions> join_options(const model::Config& config, const model::JoinTicket& ticket, OpenServerFolder open_folder) {
  agent::JoinOptions options;
  options.data_dir = config.data_dir;
  options.node_name = config.node;
  if (ticket.kind != model::JoinKind::Server) {
    if (!holds_server(config)) return options;
    return error(Code::Conflict, "{} is a server's data directory; run 'meshctl leave' first, or use another --data-dir", config.data_dir);
  }
  if (open_folder == nullptr) return needs_server_program("this is a server join token");
  std::shared_ptr<ServerFolder> folder = open_folder(config.data_dir);
  MESH_TRY_STATUS(folder->check(ticket.cluster_id, begun_node(agent::NodeFiles(config.data_dir))));
  options.rpc_address = rpc_address(config);
  options.keep = [folder](const agent::NodeRecord& record, const model::JoinResponse& response) {
    return folder->make(record, response);
  };
  return options;
}

Status set_patience(const std::string& timeout, agent::JoinOptions& options) {
  options.on_retry = [](const std::string& why, Duration pause) {
    std::fprintf(stderr, "meshd: cannot join yet (%s); retrying in %s s\n", why.c_str(),
                 fmt::format("{:.2g}", std::chrono::duration<double>(pause).count()).c_str());
  };
  if (timeout.empty()) return {};
  const auto time = parse_duration(timeout);
  if (!time || *time <= Duration{}) return error(Code::Invalid, "--timeout: '{}' is not a duration such as 10s or 500ms", timeout);
  options.time_max = *time;
  options.server_time_max = std::min(options.server_time_max, *time);
  return {};
}

void set_discovery(const model::Config& config, const model::JoinTicket& ticket, agent::JoinOptions& options) {
  const agent::DiscoverySources sources{.join = config.join, .server_names = ticket.server_names, .known = ticket.servers};
  if (sources.empty()) return;
  options.discover = [sources](Duration timeout) { return agent::discover_servers(sources, timeout); };
}

// The first join may have been interrupted before its last step. A daemon that has run needs no such repair.
Status finish_ownership(const agent::NodeFiles& files) {
  if (access((files.data_dir() + "/agent.lock").c_str(), F_OK) == 0) return {};
  return give_to_daemon_user(files.data_dir());
}

Result<model::StatusResponse> query_status(net::Loop& loop, net::RpcDialer& dialer, const std::string& server) {
  MESH_TRY(endpoint, net::Endpoint::parse(server));
  const MonoTime deadline = loop.now() + kRemovalQueryServerTime;
  std::optional<Result<Bytes>> reply;
  std::unique_ptr<net::RpcHttp2Channel> channel;
  std::unique_ptr<net::RpcCall> call;
  const auto dial = dialer.dial(endpoint, deadline, [&](Result<std::unique_ptr<net::ByteStream>> stream) {
    if (!stream.ok()) {
      reply.emplace(std::move(stream).error());
      return;
    }
    channel = std::make_unique<net::RpcHttp2Channel>(std::move(*stream), net::RpcHttp2ChannelOptions{}, [](const Status&) {});
    call = channel->call({model::kStatusPath}, encode(model::StatusRequest{}), deadline,
                         [&reply](Result<Bytes> result) { reply = std::move(result); });
  });
  (void)loop.run_until([&reply] { return reply.has_value(); }, 2 * kRemovalQueryServerTime);
  if (!reply) return error(Code::Timeout, "no response from {}", server);
  MESH_TRY(bytes, std::move(*reply));
  return decode<model::StatusResponse>(bytes);
}

// A host that was removed while its agent was stopped has no record of that. False if no server responds.
bool servers_report_removal(const agent::NodeIdentity& node, const model::JoinTicket& ticket) {
  net::HandshakePool pool({.threads = 1});
  const auto loop = net::Loop::create("join");
  if (!loop.ok()) return false;
  const std::string trust_domain = agent::trust_domain_of(node.record);
  net::TlsDialer dialer(**loop, pool, [&] {
    net::TlsClientOptions options{.identity = node.identity, .trust = node.trust};
    options.server_name = model::server_sni(node.record.datacenter, trust_domain);
    options.verify = [cluster = model::ClusterName{trust_domain, node.record.datacenter}](const net::CertificateInfo& peer) {
      return agent::verify_server(peer, cluster);
    };
    return options;
  });
  const MonoTime deadline = (*loop)->now() + kRemovalQueryTime;
  for (const std::string& server : ticket.servers) {
    if ((*loop)->now() >= deadline) break;
    if (const auto status = query_status(**loop, dialer, server); status.ok()) return status->removed;
  }
  return false;
}

// Does not present the token, so it also succeeds with one that has since been used up or has expired.
Status repeat_join(const agent::NodeFiles& files, const model::JoinTicket& ticket) {
  MESH_TRY(node, files.read());
  const agent::NodeRecord& record = node.record;
  if (record.cluster_id != ticket.cluster_id) {
    return error(Code::Conflict, "{} belongs to node {} of cluster {}, but the token is for cluster {}; run 'meshctl leave' first",
                 files.data_dir(), record.name, record.cluster_id, ticket.cluster_id);
  }
  if (record.kind != ticket.kind) {
    return error(Code::Conflict, "node {} has the role {}, but the token is for the role {}; run 'meshctl leave' first",
                 record.name, enum_text(record.kind), enum_text(ticket.kind));
  }
  if (access((files.data_dir() + "/cache/removed").c_str(), F_OK) == 0 || servers_report_removal(node, ticket))
    return error(Code::Precondition, "node {} was removed from the cluster; run 'meshctl leave --force', then join again", record.name);
  MESH_TRY_STATUS(finish_ownership(files));
  print(record, Outcome::Unchanged);
  return {};
}

}  // namespace

Status run_join(model::Config config, const JoinWish& wish, OpenServerFolder open_folder) {
  const std::string& token_file = wish.token_file;
  set_tls(config);
  if (token_file.empty()) return error(Code::Invalid, "'join' needs --token-file FILE, or - for standard input");
  MESH_TRY(text, token_file == "-" ? read_input() : read_input_file(token_file, kTokenFileBytesMax));
  MESH_TRY(ticket, model::JoinTicket::parse(text));
  const bool selects_address = config.bind.empty() && config.advertise.empty();
  MESH_TRY_STATUS(complete(config, ticket.servers));
  ticket.server_names.insert(ticket.server_names.end(), wish.server_names.begin(), wish.server_names.end());
  MESH_TRY_STATUS(model::check_server_names(ticket.server_names));
  const agent::NodeFiles files(config.data_dir);
  if (const auto reason = cli::fence_reason(config.data_dir)) return cli::fenced_error(*reason);
  MESH_TRY(state, files.state());
  if (state == agent::JoinState::Joined) return repeat_join(files, ticket);
  MESH_TRY(options, join_options(config, ticket, open_folder));
  MESH_TRY_STATUS(set_patience(wish.timeout, options));
  set_discovery(config, ticket, options);
  if (!wish.jwt_file.empty()) {
    MESH_TRY(jwt, read_input_file(wish.jwt_file, kJwtFileBytesMax));
    options.jwt = jwt.substr(0, jwt.find_first_of("\r\n"));
  }
  MESH_TRY(joined, agent::join_cluster(ticket, options));
  if (const std::string warning = agent::clock_warning(joined.clock_ahead); !warning.empty())
    std::fprintf(stderr, "meshd: %s\n", warning.c_str());
  if (selects_address && other_source_towards(joined.record.servers, net::own_address()))
    MESH_TRY_STATUS(write_file_atomic(model::server_route_path(config.data_dir), ""));
  MESH_TRY_STATUS(bind_identity(config, joined.record.node_id));
  MESH_TRY_STATUS(give_to_daemon_user(config.data_dir));
  print(joined.record);
  return {};
}

Status run_leave(model::Config config, OpenServerFolder open_folder) {
  const agent::NodeFiles files(config.data_dir);
  if (const auto joined = files.state(); joined.ok() && *joined == agent::JoinState::None)
    return error(Code::Precondition, "{} does not belong to a mesh: there is nothing to leave", config.data_dir);
  MESH_TRY(record, files.read_record());
  MESH_TRY_STATUS(remove_identity(config, open_folder));
  print(record);
  return {};
}

// The agent's file for meshd-steer has the guards of the configuration and of `meshctl protect`, and outlasts the agent.
Status run_leave_preview(const model::Config& config) {
  MESH_TRY(text, read_file(fmt::format("{}/{}", config.run_dir, agent::kRegisteredFile), agent::kRegisteredBytesMax));
  MESH_TRY(registered, agent::parse_registered(text));
  JsonList ports;
  for (const agent::GuardedPort& guard : registered.guards)
    if (guard.exposure == model::Exposure::Mesh && !guard.address) ports.emplace_back(fmt::format("{}/{}", guard.port, guard.udp ? "udp" : "tcp"));
  for (const agent::GuardedProcess& guard : registered.processes)
    for (const model::PortRange& range : guard.ranges)
      if (guard.exposure == model::Exposure::Mesh) ports.emplace_back(range.to_string() + "/tcp");
  std::printf("%s\n", json_text(JsonValue(JsonMembers{{"ClosedPorts", JsonValue(std::move(ports))}})).c_str());
  return {};
}

Status remove_identity(const model::Config& config, OpenServerFolder open_folder) {
  if (holds_server(config) && open_folder == nullptr) return needs_server_program("this host is a server");
  {
    const auto lock = FileLock::acquire(config.data_dir + "/agent.lock");
    if (!lock.ok() && lock.error().code == Code::Conflict)
      return error(Code::Conflict, "meshd is still running on this host ({}); stop it, then run 'meshctl leave --force' or 'meshctl identity reset'", lock.error().message);
    if (!lock.ok()) return lock.error();
    if (open_folder != nullptr) MESH_TRY_STATUS(open_folder(config.data_dir)->remove());
    MESH_TRY_STATUS(agent::NodeFiles(config.data_dir).remove_all());
    MESH_TRY_STATUS(remove_tree(cli::fence_path(config.data_dir)));
    MESH_TRY_STATUS(remove_tree(cli::unclaimed_path(config.data_dir)));
    // A daemon that answers here has another data directory. A log that stays is never replayed.
    if (!config.run_dir.empty() && !net::PacketSocket::connect(main_socket_path(config.run_dir)).ok())
      (void)remove_tree(config.run_dir + "/policy");
  }
  return remove_tree(config.data_dir + "/agent.lock");
}

}  // namespace mesh::daemon
