#include "daemon/host_config.h"

#include <fts.h>
#include <pwd.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <memory>

#include "agent/identity/host_binding.h"
#include "agent/identity/node_files.h"
#include "daemon/process/process.h"
#include "model/config/host_markers.h"
#include "model/names.h"
#include "net/address.h"
#include "net/host/own_address.h"

namespace mesh::daemon {
namespace {

constexpr const char* kUser = "meshd";

// A host behind NAT may have its public address there, although packets arrive at another one.
bool is_on_loopback_interface(const net::IpAddress& ip) {
  const auto all = net::assigned_addresses();
  return !all.ok() || std::ranges::any_of(*all, [&ip](const auto& own) { return own.ip == ip && own.on_loopback_interface; });
}

// The address that the node joined or last started with. Empty if the host no longer has it.
std::string last_own_address(const model::Config& config) {
  if (!config.advertise.empty()) return {};  // the stored address is the advertised one
  const agent::NodeFiles files(config.data_dir);
  const auto record = files.read_record();
  const auto binding = record.ok() ? agent::read_binding(files, record->node_id) : std::nullopt;
  if (!binding) return {};
  const auto ip = net::IpAddress::parse(binding->last_address);
  return ip.ok() && net::is_assigned(*ip) ? ip->to_string() : std::string();
}

}  // namespace

bool binds_advertised_address(const model::Config& config) {
  const auto ip = net::IpAddress::parse(config.advertise);
  return config.bind.empty() && ip.ok() && !ip->is_any() && net::is_assigned(*ip) && (ip->is_loopback() || !is_on_loopback_interface(*ip));
}

std::optional<net::IpAddress> other_source_towards(const std::vector<std::string>& servers, const Result<net::IpAddress>& usual) {
  std::optional<net::IpAddress> other;
  for (const std::string& server : servers) {
    const auto address = net::Address::parse(server);
    const auto source = address.ok() ? net::source_towards(address->ip) : address.error();
    if (!source.ok() || source->is_loopback() || source->is_any()) continue;
    if (usual.ok() && *source == *usual) return std::nullopt;
    if (!other) other = *source;
  }
  return other;
}

std::vector<std::string> route_servers(const model::Config& config) {
  if (!config.advertise.empty() || access(model::server_route_path(config.data_dir).c_str(), F_OK) != 0) return {};
  const auto record = agent::NodeFiles(config.data_dir).read_record();
  return record.ok() ? record->servers : std::vector<std::string>();
}

Status complete(model::Config& config) { return complete(config, route_servers(config)); }

Status complete(model::Config& config, const std::vector<std::string>& servers) {
  if (config.node.empty()) config.node = host_name();
  if (!model::is_agent_name(config.node))
    return error(Code::Precondition, "this host's name \"{}\" is not a valid node name; set node in meshd.yaml, or --node", config.node);
  if (binds_advertised_address(config)) config.bind = config.advertise;
  if (config.bind.empty()) {
    auto own = net::own_address();
    if (const auto other = other_source_towards(servers, own); other && config.advertise.empty()) own = *other;
    config.bind = own.ok() ? own->to_string() : last_own_address(config);
    if (config.bind.empty())
      return error(Code::Precondition, "cannot determine this host's address ({}); set bind in meshd.yaml, or --bind",
                   own.error().message);
  }
  if (config.advertise.empty()) config.advertise = config.bind;
  return {};
}

std::string rpc_address(const model::Config& config) {
  const auto ip = net::IpAddress::parse(config.advertise);
  CHECK(ip.ok(), "advertise: {}", config.advertise);
  return net::Address{*ip, static_cast<std::uint16_t>(config.ports.rpc)}.to_string();
}

bool allows_remote_diagnostics(const model::Config& config) {
  const bool new_host = access(model::remote_diagnostics_path(config.data_dir).c_str(), F_OK) == 0;
  return config.http_config.remote_diagnostics.value_or(new_host);
}

bool infers_ipv6_listeners(const model::Config& config) {
  return access(model::ipv6_loopback_path(config.data_dir).c_str(), F_OK) == 0;
}

Status give_to_daemon_user(const std::string& folder) {
  passwd entry{};
  passwd* found = nullptr;
  std::array<char, 16 * 1024> buffer{};
  if (geteuid() != 0 || getpwnam_r(kUser, &entry, buffer.data(), buffer.size(), &found) != 0 || found == nullptr) return {};
  char* const roots[] = {const_cast<char*>(folder.c_str()), nullptr};
  const std::unique_ptr<FTS, int (*)(FTS*)> walk(fts_open(roots, FTS_PHYSICAL | FTS_NOCHDIR, nullptr), fts_close);
  if (walk == nullptr) return io_error(fmt::format("while reading {}", folder), errno);
  while (const FTSENT* at = fts_read(walk.get())) {
    if (at->fts_info == FTS_DP) continue;  // seen on the way down
    if (lchown(at->fts_path, entry.pw_uid, entry.pw_gid) != 0)
      return io_error(fmt::format("while changing the owner of {} to {}", at->fts_path, kUser), errno);
  }
  return {};
}

}  // namespace mesh::daemon
