#include "agent/claims/closed_ports.h"

#include "agent/capture/registered.h"
#include "model/acl/address_claims.h"
#include "model/service/udp_ports.h"

namespace mesh::agent {
namespace {

bool approves_sharing(const LocalService& service, const LocalService& other) {
  const auto& names = service.claims.approved;
  return names.size() == kClaimListMax || std::ranges::count(names, model::kAnyService) != 0 ||
         std::ranges::count(names, model::fold_name(other.instance.name)) != 0;
}

std::set<std::uint32_t> application_ports_of(const LocalService& service) {
  std::set<std::uint32_t> ports;
  for (const model::ServicePort& port : service.instance.ports) ports.insert(port.port);
  if (service.sidecar_target) ports.insert(service.sidecar_target->port);
  for (const model::UdpPort& port : model::udp_ports_of(service.instance))
    ports.insert(port.port | kUdpGuard);
  ports.erase(0);
  return ports;
}

bool leads_to_holder(const LocalState& local, const std::string& address, const LocalService& holder) {
  const std::string host = model::canonical_host(address);
  const auto ip = net::IpAddress::parse(host);
  return model::is_host_of(local.node(), host) || host == model::canonical_host(holder.instance.address) ||
         (ip.ok() ? ip->is_loopback() : !local.host_address(address).empty());
}

}  // namespace

bool share_deliberately(const LocalService& a, const LocalService& b) {
  return model::same_name(a.instance.name, b.instance.name) ||
         (a.source == Source::File && b.source == Source::File) || approves_sharing(a, b) ||
         approves_sharing(b, a);
}

ClosedPorts::ClosedPorts(const LocalState& local, const model::Catalog& catalog) : local_(local) {
  if (catalog.acl_mode() != model::AclMode::Deny) return;
  for (const LocalService* holder : local.claim_holders()) {
    const LocalService& service = *holder;
    if (service.source != Source::File || service.container ||
        service.instance.exposure != model::Exposure::Mesh)
      continue;
    std::set<std::uint32_t> ports = application_ports_of(service);
    if (const auto found = local.found_addresses()->find(service.instance.id);
        found != local.found_addresses()->end())
      ports.insert(found->second.range_listeners.begin(), found->second.range_listeners.end());
    for (const std::uint32_t port : ports) holders_.emplace(port, &service);
  }
}

std::vector<const LocalService*> ClosedPorts::winners_over(const LocalService& service) const {
  std::vector<const LocalService*> winners;
  if (holders_.empty() || service.source != Source::Api || service.in_namespace || service.link)
    return winners;
  const auto& target = service.sidecar_target;
  for (const std::uint32_t port : application_ports_of(service))
    for (auto [it, end] = holders_.equal_range(port); it != end; ++it) {
      const LocalService& holder = *it->second;
      if (share_deliberately(service, holder)) continue;
      const bool via_target =
          target && (target->port == 0 || target->port == port || port != service.instance.port);
      if (leads_to_holder(local_, service.instance.address, holder) ||
          (via_target && leads_to_holder(local_, target->address, holder)))
        winners.push_back(&holder);
    }
  return winners;
}

}  // namespace mesh::agent
