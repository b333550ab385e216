#include "agent/doctor/bypasses.h"

#include <fmt/core.h>

#include <algorithm>
#include <map>

#include "agent/reports/host_ports.h"
#include "net/host/cgroup_tree.h"
#include "net/ip_network.h"

namespace mesh::agent::doctor {
namespace {

constexpr std::size_t kNamedClientsMax = 5;

std::string describe_clients(const std::map<net::IpAddress, std::uint64_t>& open) {
  std::string text;
  std::size_t named = 0;
  for (const auto& [client, count] : open) {
    if (named == kNamedClientsMax) return fmt::format("{} and {} more", text, open.size() - named);
    text += fmt::format("{}{} from {}", named++ == 0 ? "" : ", ", count, client.to_string());
  }
  return text;
}

bool is_excepted_client(const model::ServiceInstance& instance, const net::IpAddress& client) {
  return std::ranges::any_of(net::parse_networks(instance.exposure_except),
                             [&](const net::IpNetwork& network) { return network.holds(client); });
}

}  // namespace

Findings inbound_bypass_findings(const LocalState& local, std::span<const DirectClient> clients) {
  const GuardedServices guarded(local);
  std::map<std::string, std::vector<const DirectClient*>> by_service;
  for (const DirectClient& client : clients)
    for (const std::string& service : guarded.at_address(client.local))
      if (client.open != 0) by_service[service].push_back(&client);
  Findings out;
  for (const auto& [id, service] : local.services()) {
    const model::ServiceInstance& instance = service.instance;
    if (instance.exposure == model::Exposure::Open) continue;
    const auto own = by_service.extract(model::fold_name(instance.name));
    if (own.empty()) continue;
    std::map<net::IpAddress, std::uint64_t> open;
    for (const DirectClient* client : own.mapped())
      if (!is_excepted_client(instance, client->client)) open[client->client] += client->open;
    if (open.empty()) continue;
    const bool closed = instance.exposure == model::Exposure::Mesh;
    out.push_back(
        warning({"exposure", own.key()},
                fmt::format("open connections bypass the mesh, and their clients {}: {}",
                            closed ? "are refused when they reconnect" : "would be refused by a closed port",
                            describe_clients(open)),
                "allow each caller with an intention, capture it on its host, and then restart it"));
  }
  return out;
}

Findings inbound_bypass_findings(const LocalState& local) {
  const auto clients = list_direct_clients(GuardedServices(local).tcp_ports());
  if (!clients.ok()) return {model::not_checked("exposure", "open connections", clients.error())};
  return inbound_bypass_findings(local, *clients);
}

Findings captured_bypass_findings(const CaptureScope& captures, std::span<const Dials> calls) {
  std::map<std::string, std::vector<Dials>> by_unit;
  for (const Dials& call : calls) {
    if (!captures.covers(call.cgroup, call.uid)) continue;
    const bool has_group = call.cgroup.size() > 1;
    by_unit[has_group ? unit_or_cgroup(call.cgroup) : fmt::format("user:{}", call.uid)].push_back(call);
  }
  Findings out;
  for (const auto& [unit, held] : by_unit) {
    const bool is_service = !unit.starts_with('/') && unit.ends_with(".service");
    out.push_back(
        warning({"services", unit},
                fmt::format("is captured, but still holds {}; intentions apply only when it reconnects",
                            describe_calls(held)),
                "make sure that an intention allows its calls, then " +
                    (is_service ? fmt::format("run 'systemctl restart {}'", shell_word(unit))
                                : "restart its processes")));
  }
  return out;
}

Findings captured_bypass_findings(const CaptureScope& captures, const proxy::RegisteredTable& registered) {
  const auto is_captured = [&](const net::Address& to) {
    return is_captured_address(registered, to) && !captures.exempts(to.ip);
  };
  const auto calls = list_direct_calls(is_captured, net::CgroupTree::find_root().value_or(""));
  if (!calls.ok()) return {model::not_checked("services", "captured applications", calls.error())};
  return captured_bypass_findings(captures, *calls);
}

}  // namespace mesh::agent::doctor
