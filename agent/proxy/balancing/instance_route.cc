#include "agent/proxy/balancing/instance_route.h"

#include <algorithm>
#include <vector>

#include "base/hash.h"
#include "net/mesh_range.h"

namespace mesh::proxy {
namespace {

// Below the first address that the servers assign.
constexpr net::Address kUnroutedAddress{net::IpAddress::v4(net::kMeshNetwork + 1), 1};

// Several instances have the same registered address if several hosts forward to one external machine.
std::optional<InstanceRoute> captured_route(const ServiceEndpoints& service, const net::IpAddress& service_ip,
                                            const net::Address& dialed) {
  const DirectAddress* best = nullptr;
  for (const DirectAddress& direct : service.direct) {
    if (direct_capture_address(service_ip, direct.registered) != dialed) continue;
    if (best != nullptr && best->registered != direct.registered) return std::nullopt;  // a hash collision
    if (best == nullptr || direct.preference > best->preference) best = &direct;
  }
  if (best == nullptr) return std::nullopt;
  return InstanceRoute{best->instance, best->port, best->registered};
}

// Clustered applications advertise the port that they listen on, so it precedes the service's mesh ports.
std::optional<InstanceRoute> named_route(const ServiceEndpoints& service, const net::Address& dialed,
                                         const Route* by_mesh_port) {
  const auto main_ports = service.ports.find("");
  if (main_ports == service.ports.end()) return std::nullopt;
  const auto owner =
      model::instance_at_address(dialed.ip.v4_value(), addressed_endpoints(main_ports->second));
  if (!owner) return std::nullopt;
  std::optional<InstanceRoute> route;
  for (const auto& [port, endpoints] : service.ports) {
    const auto endpoint = std::ranges::find(endpoints, *owner, hash_of);
    if (port.empty() || endpoint == endpoints.end()) continue;
    if (endpoint->port == dialed.port) return InstanceRoute{*owner, port};
    if (by_mesh_port != nullptr && by_mesh_port->port == port) route = InstanceRoute{*owner, port};
  }
  return route || !service.has_port_ranges ? route : InstanceRoute{*owner, std::string(kAnyPort)};
}

}  // namespace

net::Address direct_capture_address(const net::IpAddress& service, const net::Address& registered) {
  const auto block = model::InstanceBlock::of_service(service.v4_value());
  if (!block) return kUnroutedAddress;
  const std::uint64_t hash = xxh3_64(registered.to_string());
  return {net::IpAddress::v4(block->address_at(hash)),
          static_cast<std::uint16_t>(1 + ((hash >> 32) % 65535))};
}

std::optional<net::IpAddress> find_block_service_ip(const ProxySnapshot& snapshot, const net::IpAddress& ip) {
  const auto service =
      ip.is_v4() ? model::service_address_for(ip.v4_value(), *snapshot.chunk_owners) : std::nullopt;
  return service ? std::optional(net::IpAddress::v4(*service)) : std::nullopt;
}

std::vector<model::AddressedInstance> addressed_endpoints(const std::vector<MeshEndpoint>& endpoints) {
  std::vector<model::AddressedInstance> all;
  all.reserve(endpoints.size());
  for (const MeshEndpoint& endpoint : endpoints) all.push_back({hash_of(endpoint), endpoint.stored_address});
  return all;
}

const ServiceName* find_block_service(const ProxySnapshot& snapshot, const net::IpAddress& ip) {
  const auto service_ip = find_block_service_ip(snapshot, ip);
  if (!service_ip) return nullptr;
  const net::Address first{*service_ip, 0};
  const auto found = snapshot.routes->lower_bound(first);
  if (found == snapshot.routes->end()) return nullptr;
  const auto& [address, route] = *found;
  return address.ip == first.ip ? &route.service : nullptr;
}

std::optional<InstanceRoute> find_instance_route(const ProxySnapshot& snapshot, const std::string& service,
                                                 const net::Address& dialed) {
  const auto service_ip = find_block_service_ip(snapshot, dialed.ip);
  const auto endpoints = find_endpoints(snapshot, service);
  if (!service_ip || endpoints == nullptr) return std::nullopt;
  if (auto route = captured_route(*endpoints, *service_ip, dialed)) return route;
  return named_route(*endpoints, dialed, find_route(snapshot, {*service_ip, dialed.port}));
}

std::shared_ptr<const model::RouteWay> pinned_way(const model::RouteChain::Rule& rule,
                                                  const std::string& service) {
  const model::RouteDestination& to = rule.route->destination;
  if (!to.service.empty() && !model::same_name(to.service, service)) return nullptr;
  auto way = std::make_shared<model::RouteWay>(*rule.shares.front().way);
  way->targets = {model::RouteTarget{service}};
  way->told = way->told.starts_with("route ") ? way->told.substr(0, way->told.find(',')) : std::string();
  way->canaries.clear();
  way->sticky_by.clear();
  // The other header changes belong to a share of a splitter.
  std::erase_if(way->request_headers, [&to](const auto& one) { return one.get() != &to.request_headers; });
  std::erase_if(way->response_headers, [&to](const auto& one) { return one.get() != &to.response_headers; });
  return way;
}

}  // namespace mesh::proxy
