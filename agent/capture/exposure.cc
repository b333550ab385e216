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

}  // namespace

std::vector<GuardedPort> guarded_ports(const std::vector<model::ServiceDefinition>& services) {
  std::map<std::uint16_t, GuardedPort> ports;
  for (const model::ServiceDefinition& service : services) {
    if (service.exposure == model::Exposure::Open) continue;
    const model::ServiceInstance instance = model::instance_of(service, model::NodeId());
    for (const model::ServicePort& port : instance.ports) {
      GuardedPort& guarded = ports[port.port];
      guarded.port = port.port;
      if (instance.exposure > guarded.exposure) guarded = {port.port, instance.exposure, exceptions_of(instance)};
      else if (instance.exposure == guarded.exposure) guarded.exceptions = common_networks(guarded.exceptions, exceptions_of(instance));
    }
  }
  std::vector<GuardedPort> out;
  for (auto& [number, port] : ports)
    if (number != 0) out.push_back(std::move(port));
  return out;
}

}  // namespace mesh::agent
