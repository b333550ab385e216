#include "agent/capture/exposure.h"

#include <algorithm>
#include <map>

#include "model/service/udp_ports.h"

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

template <class Guard>
void tighten_guard(Guard& guard, model::Exposure exposure, const std::vector<net::IpNetwork>& exceptions) {
  if (exposure < guard.exposure) return;
  guard.exceptions = exposure > guard.exposure ? exceptions : common_networks(guard.exceptions, exceptions);
  guard.exposure = exposure;
}

template <class Guard>
void tighten_guard(Guard& guard, const model::ServiceInstance& instance) {
  tighten_guard(guard, instance.exposure, exceptions_of(instance));
}

FoundAddresses found_for(const model::ServiceDefinition& service, const AddressesByInstance& found) {
  const auto own = found.find(service.id.empty() ? service.name : service.id);
  return own != found.end() ? own->second : FoundAddresses();
}

using PortAtAddress = std::pair<std::uint32_t, net::IpAddress>;  // GuardedPort::key()

std::set<PortAtAddress> spared_addresses(const model::ServiceDefinition& service, const AddressesByInstance& found) {
  if (service.exposure_scope != model::ExposureScope::Service) return {};
  const FoundAddresses own = found_for(service, found);
  std::set<PortAtAddress> spared;
  for (const net::Address& at : own.foreign) spared.emplace(at.port, at.ip);
  for (const net::Address& at : own.foreign_udp) spared.emplace(at.port | kUdpGuard, at.ip);
  return spared;
}

// A port that a file declares has that definition's exposure, even if it is in another service's range. Counting
// connections to it must not close it either.
std::set<std::uint16_t> ports_of_open_services(const std::vector<model::ServiceDefinition>& services) {
  std::set<std::uint16_t> ports;
  for (const model::ServiceDefinition& service : services) {
    const bool may_be_elsewhere = !service.netns.empty() || !service.socket_path.empty() || !service.address.empty();
    if (service.exposure == model::Exposure::Mesh || may_be_elsewhere) continue;
    ports.insert(service.port);
    for (const model::ServicePort& port : service.ports) ports.insert(port.port);
  }
  return ports;
}

// A range's listener tightens the guard that a protection has put on its port, but not one from the files.
void add_listener_guards(const std::map<std::uint32_t, GuardedPort>& listeners, const std::vector<model::ServiceDefinition>& files,
                         std::map<std::uint32_t, GuardedPort>& ports, std::map<PortAtAddress, GuardedPort>& overrides) {
  if (listeners.empty()) return;
  std::set<std::uint16_t> declared = ports_of_open_services(files);
  for (const model::ServiceDefinition& service : files)
    if (service.exposure != model::Exposure::Open)
      for (const model::ServicePort& port : model::instance_of(service, model::NodeId()).ports) declared.insert(port.port);
  for (const auto& [key, listener] : listeners) {
    if (declared.contains(listener.port) || (ports.size() >= kGuardedPortsMax && !ports.contains(key))) continue;
    tighten_guard(ports.try_emplace(key, GuardedPort{.port = listener.port}).first->second, listener.exposure, listener.exceptions);
    for (auto& [at, guard] : overrides)
      if (at.first == key) tighten_guard(guard, listener.exposure, listener.exceptions);
  }
}

}  // namespace

std::vector<GuardedPort> guarded_ports(const std::vector<model::ServiceDefinition>& services, const AddressesByInstance& found,
                                       const std::vector<model::ServiceDefinition>& files) {
  std::map<PortAtAddress, GuardedPort> overrides;
  for (const model::ServiceDefinition& service : services)
    for (const auto& [key, ip] : spared_addresses(service, found))
      if (service.exposure != model::Exposure::Open && overrides.size() < kGuardOverridesMax)
        overrides[{key, ip}] = {.port = static_cast<std::uint16_t>(key), .address = ip, .udp = (key & kUdpGuard) != 0};
  std::map<std::uint32_t, GuardedPort> ports;
  std::map<std::uint32_t, GuardedPort> listeners;
  const auto tighten = [](auto& guards, const GuardedPort& port, const model::ServiceInstance& instance) {
    if (port.port != 0) tighten_guard(guards.try_emplace(port.key(), port).first->second, instance);
  };
  for (const model::ServiceDefinition& service : services) {
    if (service.exposure == model::Exposure::Open) continue;
    const model::ServiceInstance instance = model::instance_of(service, model::NodeId());
    if (service.exposure_scope == model::ExposureScope::Host)
      for (const std::uint16_t port : found_for(service, found).range_listeners) tighten(listeners, {.port = port}, instance);
    const std::set<PortAtAddress> spared = spared_addresses(service, found);
    std::vector<GuardedPort> declared;
    for (const model::ServicePort& port : instance.ports) declared.push_back({.port = port.port});
    for (const model::UdpPort& port : model::udp_ports_of(instance)) declared.push_back({.port = port.port, .udp = true});
    for (const GuardedPort& port : declared) {
      tighten(ports, port, instance);
      for (auto& [at, guard] : overrides)
        if (at.first == port.key() && !spared.contains(at)) tighten_guard(guard, instance);
    }
  }
  add_listener_guards(listeners, files, ports, overrides);
  std::vector<GuardedPort> out;
  for (auto& [key, port] : ports) out.push_back(std::move(port));
  for (auto& [at, guard] : overrides) out.push_back(std::move(guard));
  return out;
}

std::vector<GuardedProcess> guarded_processes(const std::vector<model::ServiceDefinition>& services,
                                              const std::vector<model::ServiceDefinition>& files) {
  std::vector<GuardedProcess> out;
  for (const model::ServiceDefinition& service : services) {
    const model::PortRanges ranges = model::port_ranges_of(service);
    if (ranges.empty() || service.exposure == model::Exposure::Open) continue;
    const model::ServiceInstance instance = model::instance_of(service, model::NodeId());
    for (model::ProcessMatch& process : instance.process->alternatives()) {
      if (process.cgroup.starts_with('/')) process.cgroup.erase(0, 1);
      const auto known = std::ranges::find(out, process, &GuardedProcess::process);
      GuardedProcess& guard = known != out.end() ? *known : out.emplace_back(GuardedProcess{.process = process});
      guard.ranges.insert(guard.ranges.end(), ranges.begin(), ranges.end());
      guard.ranges = model::merged(std::move(guard.ranges));
      tighten_guard(guard, instance);
    }
  }
  for (const std::uint16_t port : ports_of_open_services(files))
    for (GuardedProcess& guard : out) model::remove_port(guard.ranges, port);
  std::erase_if(out, [](const GuardedProcess& guard) { return guard.ranges.empty(); });
  return out;
}

}  // namespace mesh::agent
