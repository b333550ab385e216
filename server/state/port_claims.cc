#include "server/state/port_claims.h"

#include "model/service/sidecar.h"

namespace mesh::server {
namespace {

std::vector<PortClaimOrder> port_claims_of(const model::ServiceInstance& row) {
  std::vector<PortClaimOrder> claims;
  const auto add = [&](std::uint16_t mesh_port, PortClaimKind kind, std::size_t position) {
    claims.push_back({{row.name}, mesh_port, kind, row.node_id, {row.id}, position});
  };
  if (row.connect->native || model::direct_address_of(row) != nullptr) add(0, PortClaimKind::Tls, 0);
  for (std::size_t i = 0; i < row.ports.size(); ++i)
    if (const std::uint16_t port = model::mesh_port_of(row.ports[i]); port != 0)
      add(port, PortClaimKind::Declared, i);
  if (!row.ports.empty() && row.ports[0].protocol == model::Protocol::Http)
    add(model::kHttpMeshPort, PortClaimKind::HttpAlias, 0);
  return claims;
}

}  // namespace

void PortClaims::replace(const InstancePtr& before, const InstancePtr& after) {
  if (before)
    for (const PortClaimOrder& claim : port_claims_of(*before)) claims_.erase(claim);
  if (after)
    for (const PortClaimOrder& claim : port_claims_of(*after))
      claims_.set(PersistentRef<Claim>::make(0, after, claim));
}

std::vector<model::NamePort> PortClaims::ports_of(const model::Catalog& catalog,
                                                  std::string_view service) const {
  std::vector<model::NamePort> ports;
  for (std::uint32_t next = 1; next <= UINT16_MAX;) {
    const Claim* claim = first_claim(catalog, {{service}, static_cast<std::uint16_t>(next)});
    if (claim == nullptr) break;
    const model::ServicePort& declared = claim->row->ports[claim->position];
    model::NamePort& port = ports.emplace_back();
    port.mesh_port = claim->mesh_port;
    port.name = declared.name;
    port.protocol = declared.protocol;
    next = std::uint32_t{claim->mesh_port} + 1;
  }
  return ports;
}

bool PortClaims::takes_tls(const model::Catalog& catalog, std::string_view service) const {
  const Claim* claim = first_claim(catalog, {{service}});
  return claim != nullptr && claim->kind == PortClaimKind::Tls;
}

const PortClaims::Claim* PortClaims::first_claim(const model::Catalog& catalog,
                                                 const PortClaimOrder& from) const {
  for (auto it = claims_.lower_bound(from); it != claims_.end() && it->key().service == from.service; ++it)
    if (catalog.node(it->row->node_id) != nullptr) return &*it;
  return nullptr;
}

}  // namespace mesh::server
