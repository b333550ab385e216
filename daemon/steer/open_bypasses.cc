#include "daemon/steer/open_bypasses.h"

#include <fmt/core.h>

#include <algorithm>
#include <optional>
#include <set>

#include "agent/capture/direct_calls.h"
#include "base/text/shell.h"

namespace mesh::steer {
namespace {

// An override replaces the port's guard at its address.
bool is_guarded_client(const std::vector<agent::GuardedPort>& guards, const agent::DirectClient& client) {
  const agent::GuardedPort* guard = nullptr;
  for (const agent::GuardedPort& one : guards)
    if (one.key() == client.local.port && (one.address ? *one.address == client.local.ip : guard == nullptr))
      guard = &one;
  return guard != nullptr && guard->exposure != model::Exposure::Open &&
         std::ranges::none_of(guard->exceptions,
                              [&](const net::IpNetwork& network) { return network.holds(client.client); });
}

// Those of any process, to the addresses that capture redirects.
std::optional<std::vector<agent::Dials>> calls_to_captured_addresses(const Capture& capture,
                                                                     const agent::CaptureScope& scope) {
  const auto registered = capture.registered();
  if (!registered || !registered->addresses_known) return std::nullopt;
  std::set<net::Address> addresses;
  for (const agent::RegisteredAddress& one : registered->addresses)
    if (!one.udp && !scope.exempts(one.address.ip)) addresses.insert(one.address);
  auto calls = agent::list_direct_calls([&](const net::Address& to) { return addresses.contains(to); },
                                        capture.places().cgroup_root);
  if (!calls.ok()) return std::nullopt;
  return std::move(*calls);
}

std::string restart_command(const CaptureTarget& target) {
  if (target.kind != CaptureTarget::Kind::Unit) return "restart its processes";
  std::string unit = target.name;
  if (target.is_template()) unit.insert(unit.find('@') + 1, "*");
  return "restart it: systemctl restart " + shell_word(unit);
}

}  // namespace

agent::CaptureScope Capture::scope(const std::optional<CaptureTarget>& only) const {
  agent::CaptureScope out;
  if (!enforced_.capture) return out;
  for (const CaptureTarget& target : list_.targets) {
    if (only && target != *only) continue;
    const auto user = users_.find(target.name);
    if (target.kind == CaptureTarget::Kind::Unit) out.units.push_back(target.name);
    if (target.kind == CaptureTarget::Kind::Cgroup) out.cgroups.push_back(agent::cgroup_name(target.name));
    if (target.kind == CaptureTarget::Kind::User && user != users_.end()) out.users.push_back(user->second);
  }
  for (const net::IpNetwork& network : list_.exceptions) out.exceptions.push_back(network.to_string());
  out.agent_cgroup = agent::cgroup_name(agent_cgroup_);
  return out;
}

Status add_open_outsiders(const std::vector<agent::GuardedPort>& guards, std::vector<Outsider>& outsiders) {
  std::set<std::uint16_t> ports;
  for (const agent::GuardedPort& guard : guards)
    if (!guard.udp) ports.insert(guard.port);
  MESH_TRY(clients, agent::list_direct_clients(ports));
  for (const agent::DirectClient& client : clients) {
    if (client.open == 0 || !is_guarded_client(guards, client)) continue;
    auto known = std::ranges::find_if(outsiders, [&](const Outsider& one) {
      return !one.udp && one.port == client.local.port && one.from == client.client;
    });
    if (known == outsiders.end())
      known = outsiders.insert(known, {.port = client.local.port, .from = client.client});
    known->open += client.open;
    known->connections = std::max(known->connections, known->open);
  }
  return {};
}

HeldAddresses held_addresses(const Capture& capture, const CaptureStatus& status) {
  if (status.captures.empty()) return {};
  agent::CaptureScope scope;
  for (const net::IpNetwork& network : status.exceptions) scope.exceptions.push_back(network.to_string());
  const auto calls = calls_to_captured_addresses(capture, scope);
  if (!calls) return {};
  HeldAddresses held;
  for (const CaptureState& one : status.captures) {
    if (one.target.kind != CaptureTarget::Kind::Unit) continue;
    scope.units = {one.target.name};
    std::set<std::string>& addresses = held[one.target.to_string()];
    for (const agent::Dials& call : *calls)
      if (scope.covers(call.cgroup, call.uid)) addresses.insert(call.address);
  }
  return held;
}

std::string restart_advice(const Capture& capture, const CaptureTarget& target) {
  const std::string unchecked =
      fmt::format("Connections that {} already holds stay outside the mesh. If it is running, {}\n",
                  target.to_string(), restart_command(target));
  const agent::CaptureScope scope = capture.scope(target);
  auto calls = calls_to_captured_addresses(capture, scope);
  if (!calls) return unchecked;
  std::erase_if(*calls, [&](const agent::Dials& call) { return !scope.covers(call.cgroup, call.uid); });
  if (calls->empty()) return {};
  return fmt::format("{} still holds {}. Capture applies only to new connections, so {}\n",
                     target.to_string(), agent::describe_calls(*calls), restart_command(target));
}

}  // namespace mesh::steer
