#include "agent/capture/registered_feed.h"

#include <algorithm>
#include <map>
#include <utility>

namespace mesh::agent {

namespace {

// The mesh port of an instance's port: its own number if that is one, else the first of that name. 0: none.
std::uint16_t mesh_port_of(const model::Name& name, const model::ServicePort& port) {
  std::uint16_t found = 0;
  for (const model::NamePort& one : name.ports) {
    if (one.name != port.name) continue;
    if (one.mesh_port == port.port) return one.mesh_port;
    if (found == 0) found = one.mesh_port;
  }
  return found;
}

bool can_be_led(const net::IpAddress& ip) { return !ip.is_loopback() && !ip.is_any() && !ip.is_multicast(); }

}  // namespace

bool RegisteredFeed::update(const model::Catalog& catalog) {
  // Addresses do not depend on health, which changes far more often.
  const std::uint64_t latest = std::max(catalog.instances_index(), catalog.mesh_names_index());
  if (std::exchange(index_, latest) == latest) return false;
  std::unordered_map<std::string, Service> next;
  bool changed = false;
  for (const model::Name* name : catalog.mesh_names()) {
    const std::uint64_t index = catalog.service_index(name->service);
    const auto before = services_.find(name->service);
    if (before != services_.end() && before->second.index == index && before->second.names_index == catalog.mesh_names_index()) {
      next.insert(services_.extract(before));
      continue;
    }
    next[name->service] = {index, catalog.mesh_names_index(), claims_of(catalog, *name)};
    changed = true;
  }
  changed = changed || !services_.empty();  // what is left there is gone
  services_ = std::move(next);
  if (!changed) return false;
  proxy::RegisteredAddresses settled = settle(catalog);
  if (settled == *addresses_) return false;
  addresses_ = std::make_shared<const proxy::RegisteredAddresses>(std::move(settled));
  return true;
}

std::vector<RegisteredFeed::Claim> RegisteredFeed::claims_of(const model::Catalog& catalog, const model::Name& name) {
  std::vector<Claim> claims;
  const auto mesh = net::IpAddress::parse(name.address);
  if (!mesh.ok()) return claims;
  for (const model::InstanceView& view : catalog.instances_of(name.service)) {
    const std::string& own = view.node->address;
    const std::string& declared = view.instance->address;
    const auto ip = net::IpAddress::parse(declared.empty() ? own : declared);
    if (!ip.ok() || !can_be_led(*ip)) continue;
    for (const model::ServicePort& port : view.instance->ports)
      if (const std::uint16_t mesh_port = mesh_port_of(name, port); mesh_port != 0)
        claims.push_back({{{*ip, port.port}, {*mesh, mesh_port}}, declared.empty() || declared == own});
  }
  return claims;
}

proxy::RegisteredAddresses RegisteredFeed::settle(const model::Catalog& catalog) {
  std::map<net::Address, Claim> winners;
  for (const model::Name* name : catalog.mesh_names())
    for (const Claim& claim : services_[name->service].claims) {
      const auto [at, fresh] = winners.emplace(claim.pair.address, claim);
      if (!fresh && claim.of_node && !at->second.of_node) at->second = claim;
    }
  proxy::RegisteredAddresses settled;
  for (const auto& [address, claim] : winners) {
    if (settled.size() == kRegisteredMax) break;
    settled.push_back(claim.pair);
  }
  return settled;
}

}  // namespace mesh::agent
