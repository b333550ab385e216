#include "agent/capture/exposure.h"

#include <algorithm>
#include <map>


namespace mesh::agent {

namespace {

std::vector<net::IpNetwork> exceptions_of(const model::ServiceInstance& instance) {
  return net::parse_networks(instance.exposure_except);  // an invalid entry exempts no host
}

// Two networks are either disjoint or nested. Networks beyond the limit are dropped, which only denies more.
std::vector<net::IpNetwork> common_networks(const std::vector<net::IpNetwork>& left, const std::vector<net::IpNetwork>& right) {
  std::vector<net::IpNetwork> out;
  for (const net::IpNetwork& a : left)
    for (const net::IpNetwork& b : right) {
      const net::IpNetwork& inner = a.bits > b.bits ? a : b;
      const bool listed = std::find(out.begin(), out.end(), inner) != out.end();
      if (a.holds(inner.ip) && b.holds(inner.ip) && !listed && out.size() < model::kExposureExceptMax) out.push_back(inner);
    }
  return out;
}

void tighten_guard(GuardedPort& guard, const model::ServiceInstance& instance) {
  if (instance.exposure < guard.exposure) return;
  guard.exceptions = instance.exposure > guard.exposure ? exceptions_of(instance) : common_networks(guard.exceptions, exceptions_of(instance));
  guard.exposure = instance.exposure;
}

std::set<net::Address> spared_addresses(const model::ServiceDefinition& service, const AddressesByInstance& found) {
  const auto own = found.find(service.id.empty() ? service.name : service.id);
  return service.exposure_scope == model::ExposureScope::Service && own != found.end() ? own->second.foreign : std::set<net::Address>();
}

}  // namespace

std::vector<GuardedPort> guarded_ports(const std::vector<model::ServiceDefinition>& services, const AddressesByInstance& found) {
  std::map<net::Address, GuardedPort> overrides;
  for (const model::ServiceDefinition& service : services)
    for (const net::Address& at : spared_addresses(service, found))
      if (service.exposure != model::Exposure::Open && overrides.size() < kGuardOverridesMax) overrides[at] = {.port = at.port, .address = at.ip};
  std::map<std::uint16_t, GuardedPort> ports;
  for (const model::ServiceDefinition& service : services) {
    if (service.exposure == model::Exposure::Open) continue;
    const model::ServiceInstance instance = model::instance_of(service, model::NodeId());
    const std::set<net::Address> spared = spared_addresses(service, found);
    for (const model::ServicePort& port : instance.ports) {
      ports[port.port].port = port.port;
      tighten_guard(ports[port.port], instance);
      for (auto& [at, guard] : overrides)
        if (at.port == port.port && !spared.contains(at)) tighten_guard(guard, instance);
    }
  }
  std::vector<GuardedPort> out;
  for (auto& [number, port] : ports)
    if (number != 0) out.push_back(std::move(port));
  for (auto& [at, guard] : overrides) out.push_back(std::move(guard));
  return out;
}

}  // namespace mesh::agent
