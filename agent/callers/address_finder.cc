#include "agent/callers/address_finder.h"

#include <algorithm>

#include "model/catalog/address_index.h"
#include "model/service/udp_ports.h"

namespace mesh::agent {
namespace {

// eth0 for the label eth0:1.
std::string_view device_of(const net::AssignedAddress& address) {
  return std::string_view(address.interface).substr(0, address.interface.find(':'));
}

// Other interfaces, such as a container bridge or a crossover link, often have one address on many hosts.
bool is_on_service_interface(const DeclaredAddresses& declared, const std::vector<AddressListener>& all,
                             const net::AssignedAddress& address) {
  return std::ranges::any_of(all, [&](const AddressListener& other) {
    const net::IpAddress& ip = other.address.ip;
    return !ip.is_loopback() && (ip == declared.node || ip == declared.registered) &&
           device_of(other.address) == device_of(address);
  });
}

}  // namespace

DeclaredAddresses declared_addresses(const model::Node& node, const model::ServiceInstance& instance,
                                     const std::string& address) {
  DeclaredAddresses out;
  if (const auto ip = net::IpAddress::parse(node.address); ip.ok()) out.node = *ip;
  const auto declared = net::IpAddress::parse(address);
  out.registered = declared.ok() && !declared->is_any() ? *declared : out.node;
  for (const auto& [tag, at] : instance.tagged_addresses)
    if (const auto ip = net::IpAddress::parse(at.address); ip.ok() && !tag.starts_with("meshd_"))
      out.tagged.insert(*ip);
  for (const model::ServicePort& port : instance.ports) out.ports.push_back(port.port);
  for (const model::UdpPort& port : model::udp_ports_of(instance)) out.udp_ports.insert(port.port);
  out.is_guarded = instance.exposure != model::Exposure::Open;
  out.has_secondary = instance.exposure == model::Exposure::Mesh || model::has_dialed_directly(instance) ||
                      model::is_declared_interchangeable(instance);
  return out;
}

void find_addresses(const DeclaredAddresses& declared, const PortListeners& listeners,
                    const FoundAddresses& before, FoundAddresses& found) {
  const auto& own = listeners.own;
  for (const auto& [address, socket] : listeners.all) {
    const net::Address at{address.ip, listeners.port};
    if (at.ip.is_loopback()) continue;
    const bool tagged = declared.tagged.contains(at.ip);
    const bool same_owner = socket && own && socket->uid == own->uid && socket->cgroup_id == own->cgroup_id;
    // A wildcard listener, or one that may be the service's, never opens an address.
    const bool is_other = socket && !socket->wildcard && !same_owner &&
                          (listeners.has_rule ? listeners.unmatched.contains(at.ip) : own.has_value());
    if (is_other && !tagged && at.ip != declared.registered) found.foreign.insert(at);

    // The mesh delivers to `own`. Another socket, even of the same process, may serve something else.
    const bool is_own = same_owner && (socket->inode == own->inode || (socket->wildcard && own->wildcard));
    const bool discovered = is_own && is_on_service_interface(declared, listeners.all, address);
    const bool reaches =
        own ? discovered || (tagged && (!socket || same_owner)) : !socket && before.secondary.contains(at);
    const bool is_primary = at.ip == declared.node && at.ip == declared.registered;
    if (declared.has_secondary && reaches && !is_primary && found.secondary.size() < kSecondaryAddressesMax)
      found.secondary.insert(at);
  }
}

void find_port_ranges(const model::PortRanges& declared, const std::set<std::uint16_t>& own,
                      const std::set<std::uint16_t>& others, FoundAddresses& found) {
  found.ranges = declared;
  for (const std::uint16_t port : others)
    if (!own.contains(port) && found.ranges.size() < model::kReportedRangesMax)
      model::remove_port(found.ranges, port);
  for (const std::uint16_t port : own)
    if (model::in_ranges(declared, port) && found.range_listeners.size() < kRangeListenersMax)
      found.range_listeners.insert(port);
}

}  // namespace mesh::agent
