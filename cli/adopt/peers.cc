#include "cli/adopt/peers.h"

#include <netdb.h>

#include <fmt/ranges.h>

#include <algorithm>
#include <set>
#include <array>

#include "base/schema/message_json.h"
#include "cli/invocation.h"
#include "cli/self.h"
#include "model/catalog/address_index.h"
#include "model/names.h"
#include "model/service/port_ranges.h"
#include "net/host/own_address.h"
#include "net/mesh_range.h"
#include "net/socket/sockets.h"

namespace mesh::cli {
namespace {

// A mesh address says its service by DNS, and whoever dials one has the agent's DNS.
std::string service_at(const net::Address& mesh_address) {
  const net::SocketName name = net::to_socket_name(mesh_address);
  std::array<char, NI_MAXHOST> host{};
  if (getnameinfo(name.get(), name.size, host.data(), host.size(), nullptr, 0, NI_NAMEREQD) != 0) return {};
  const std::string_view found = host.data();
  const std::string_view service = found.substr(0, found.find('.'));
  return model::is_dns_label(service) ? std::string(service) : std::string();
}

Status name_callers(Client& client, const Self& self, Sight& sight) {
  if (sight.callers.empty()) return {};
  MESH_TRY(nodes, client.get_json("/v1/catalog/nodes?stale"));
  for (SeenCaller& caller : sight.callers) {
    const auto ip = net::IpAddress::parse(caller.address);
    if (ip.ok() && ip->is_loopback()) caller.node = self.node;
    for (const JsonValue& node : nodes.items())
      if (cell(node, "Address") == caller.address) caller.node = cell(node, "Node");
  }
  return {};
}

void name_call(SeenCall& call, const std::string& service, std::uint16_t mesh_port, const Self& self) {
  call.service = service;
  call.mesh_name = fmt::format("{}.{}:{}", service, self.domain, mesh_port);
}

// Selects the services at these addresses, because an agent with a partial catalog subscribes to each one that is read.
std::string address_filter(const std::vector<std::pair<SeenCall*, net::Address>>& calls, const Self& self) {
  constexpr std::size_t kFilteredAddressesMax = 32;
  std::set<std::string> terms;
  for (const auto& [call, address] : calls)
    terms.insert(address.ip.is_loopback() ? fmt::format("Node == `{}`", self.node)
                                          : fmt::format("Address == `{0}` or ServiceAddress == `{0}`", address.ip.to_string()));
  return terms.size() > kFilteredAddressesMax ? "" : "&filter=" + url_escape(fmt::format("{}", fmt::join(terms, " or ")));
}

enum class ServicesRead : std::uint8_t { AtAddresses, All };

Status name_calls(Client& client, const Self& self, Sight& sight, ServicesRead scope) {
  std::vector<std::pair<SeenCall*, net::Address>> open;
  for (SeenCall& call : sight.calls) {
    if (!call.service.empty()) continue;
    MESH_TRY(address, net::Address::parse(call.address));
    if (scope == ServicesRead::All && address.ip.is_loopback()) continue;
    if (!net::is_mesh_address(address.ip)) open.emplace_back(&call, address);
    else if (const std::string service = service_at(address); !service.empty()) name_call(call, service, address.port, self);
  }
  if (open.empty()) return {};
  MESH_TRY(services, client.get_json("/v1/catalog/services?stale&registered" + (scope == ServicesRead::All ? "" : address_filter(open, self))));
  const JsonMembers& names = services.members();
  for (std::size_t i = 0; i < names.size() && i < kServicesAskedMax; ++i) {
    MESH_TRY(instances, instances_of(client, self, names[i].first));
    for (const Registered& one : instances)
      for (const auto& [call, address] : open)
        if (const std::uint16_t port = mesh_port_for(one, address); port != 0 && call->service.empty()) name_call(*call, one.instance.name, port, self);
  }
  return {};
}

}  // namespace

Result<std::vector<Registered>> instances_of(Client& client, const Self& self, const std::string& service) {
  MESH_TRY(entries, client.get_json(fmt::format("/v1/health/service/{}?stale", url_escape(service))));
  std::vector<Registered> all;
  for (const JsonValue& entry : entries.items()) {
    const JsonValue* node = entry.find("Node");
    const JsonValue* instance = entry.find("Service");
    if (node == nullptr || instance == nullptr) return error(Code::Internal, "the agent's response has no Service or Node");
    Registered one;
    MESH_TRY(read, from_json<model::ServiceInstance>(*instance));
    one.instance = std::move(read);
    one.address = one.instance.address.empty() ? cell(*node, "Address") : one.instance.address;
    one.on_this_host = cell(*node, "Node") == self.node;
    one.critical = std::ranges::any_of(entry.at("Checks").items(), [](const JsonValue& check) { return cell(check, "Status") == "critical"; });
    all.push_back(std::move(one));
  }
  return all;
}

std::uint16_t mesh_port_for(const Registered& one, const net::Address& dialled) {
  const std::string ip = dialled.ip.to_string();
  const auto has_ip = [&ip](const auto& tag) { return (model::is_secondary_tag(tag.first) || tag.first == model::kHostAddressTag) && tag.second.address == ip; };
  if (dialled.ip.is_loopback() ? !one.on_this_host : ip != one.address && std::ranges::none_of(one.instance.tagged_addresses, has_ip)) return 0;
  const auto& ports = one.instance.ports;
  const auto port = std::find_if(ports.begin(), ports.end(), [&](const model::ServicePort& p) { return p.port == dialled.port; });
  if (port != ports.end()) return model::mesh_port_of(*port);
  return !dialled.ip.is_loopback() && model::in_ranges(model::reported_ranges(one.instance), dialled.port) ? dialled.port : std::uint16_t{0};
}

void match_registrations(const std::vector<model::ServiceInstance>& local, const std::vector<model::ServiceDefinition>& in_files,
                         const std::string& wanted, Sight& sight) {
  for (const model::ServiceInstance& one : local) {
    const auto defines = [&one](const model::ServiceDefinition& file) { return model::same_name(file.id.empty() ? file.name : file.id, one.id); };
    if (one.kind != model::ServiceKind::Typical || !model::is_dns_label(one.name) || std::ranges::any_of(in_files, defines)) continue;
    const auto port = std::ranges::find(sight.ports, one.port, &SeenPort::port);
    if (port == sight.ports.end()) continue;
    // An instance of a container or another host can have the same port.
    const auto ip = net::IpAddress::parse(one.address);
    if (ip.ok() && !ip->is_loopback() && !net::is_assigned(*ip)) continue;
    sight.registrations.push_back({.service = one.name, .port = one.port});
    // Spring Cloud also registers NAME-management.
    const bool is_shortest = sight.registered_as.empty() || one.name.size() < sight.registered_as.size();
    if (wanted.empty() ? is_shortest : model::same_name(wanted, one.name)) sight.registered_as = one.name;
  }
}

Result<std::vector<model::ServiceInstance>> local_instances(Client& client) {
  MESH_TRY(rows, client.get_json("/v1/agent/services"));
  std::vector<model::ServiceInstance> all;
  for (const auto& [id, row] : rows.members()) {
    MESH_TRY(instance, from_json<model::ServiceInstance>(row));
    all.push_back(std::move(instance));
  }
  return all;
}

Status find_other_nodes(Client& client, const std::string& service, Sight& sight) {
  MESH_TRY(self, read_self(client));
  MESH_TRY(rows, client.get_json(fmt::format("/v1/catalog/service/{}?stale", url_escape(service))));
  std::set<std::string> nodes;
  for (const JsonValue& row : rows.items()) {
    const std::string id = cell(row, "ServiceID");
    const bool own = cell(row, "Node") == self.node && (id == service || id.starts_with(service + "-port-"));  // from an earlier run
    if (!own && nodes.size() < kSeenCallersMax) nodes.insert(cell(row, "Node"));
  }
  sight.other_nodes.assign(nodes.begin(), nodes.end());
  return {};
}

Status name_peers(Client& client, Sight& sight) {
  MESH_TRY(self, read_self(client));
  MESH_TRY_STATUS(name_callers(client, self, sight));
  return name_calls(client, self, sight, ServicesRead::AtAddresses);
}

Status name_remaining_calls(Client& client, Sight& sight) {
  MESH_TRY(self, read_self(client));
  return name_calls(client, self, sight, ServicesRead::All);
}

}  // namespace mesh::cli
