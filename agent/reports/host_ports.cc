#include "agent/reports/host_ports.h"

#include <fmt/core.h>

#include <algorithm>
#include <optional>

#include "agent/capture/registered.h"
#include "base/hash.h"
#include "model/service/udp_ports.h"

namespace mesh::agent {
namespace {

using model::Exposure;
using model::PortReach;
using ListenersByPort = std::map<std::uint32_t, std::vector<const net::SocketEntry*>>;

// As in GuardedPort::key(). A Unix socket has none.
std::vector<std::uint32_t> guard_keys_of(const model::ServiceInstance& instance) {
  std::vector<std::uint32_t> keys;
  for (const model::ServicePort& port : instance.ports)
    if (port.port != 0) keys.push_back(port.port);
  for (const model::UdpPort& port : model::udp_ports_of(instance)) keys.push_back(port.port | kUdpGuard);
  return keys;
}

ListenersByPort index_listeners(const HostSockets& sockets) {
  ListenersByPort index;
  for (const net::SocketEntry& socket : sockets.tcp) index[socket.local.port].push_back(&socket);
  for (const net::SocketEntry& socket : sockets.udp)
    if (socket.listening) index[socket.local.port | kUdpGuard].push_back(&socket);
  return index;
}

// The ports that the services with Exposure::Mesh close, also for other services that use them.
class ClosedPorts {
 public:
  explicit ClosedPorts(const LocalState& local) {
    for (const LocalService* service : local.claim_holders()) {
      if (service->instance.exposure != Exposure::Mesh || service->in_namespace) continue;
      for (const std::uint32_t key : guard_keys_of(service->instance)) declared_.insert(key);
      const auto found = local.found_addresses()->find(service->instance.id);
      if (found != local.found_addresses()->end())
        in_ranges_.insert(found->second.range_listeners.begin(), found->second.range_listeners.end());
    }
  }

  // As in guarded_ports().
  [[nodiscard]] bool has_port_of_another(const LocalService& service, std::uint32_t key) const {
    if (service.instance.exposure == Exposure::Mesh) return false;
    const bool is_local_file = service.source == Source::File && service.instance.address.empty();
    const bool leaves_ranges = is_local_file || service.declared_exposure().exposure != Exposure::Open;
    return declared_.contains(key) || (!leaves_ranges && in_ranges_.contains(key));
  }

 private:
  std::set<std::uint32_t> declared_;
  std::set<std::uint32_t> in_ranges_;
};

// Another application may use the same port at another address.
PortReach reach_of_port(const std::vector<const net::SocketEntry*>& listeners, const net::IpAddress& dialed) {
  const auto closeness = [&](const net::SocketEntry* socket) {
    const net::IpAddress& ip = socket->local.ip;
    if (ip == dialed) return 4;
    if (ip.is_any() && (ip.is_v4() == dialed.is_v4() || (ip.is_v6() && !socket->v6_only))) return 3;
    if (ip.is_loopback()) return dialed.is_loopback() ? 2 : 0;
    return 1;
  };
  const net::SocketEntry& own = **std::ranges::max_element(listeners, {}, closeness);
  const bool is_exposed = std::ranges::any_of(listeners, [&own](const net::SocketEntry* socket) {
    return !socket->local.ip.is_loopback() && socket->facts.device != net::kLoopbackDevice &&
           socket->facts.uid == own.facts.uid && socket->facts.cgroup_id == own.facts.cgroup_id;
  });
  return is_exposed ? PortReach::Network : PortReach::Local;
}

bool files_declare(const LocalService& service, std::uint32_t key) {
  if (!service.has_file_ports()) return false;
  if (!service.settings) return true;
  const model::ServiceDefinition& given = service.settings->given;
  if ((key & kUdpGuard) != 0) return !given.udp_ports.empty();
  return service.has_file_rule() || given.port == key ||
         std::ranges::any_of(given.ports, [key](const model::ServicePort& port) { return port.port == key; });
}

// Combines the ports of a service's instances.
class PortSummary {
 public:
  void add_reach(PortReach reach) { reaches_.insert(reach); }
  void add_declared(Exposure exposure) { declared_ = std::max(declared_, exposure); }
  void add_undeclared() { all_declared_ = false; }
  void add_enforced(Exposure exposure) { enforced_ = std::min(enforced_, exposure); }
  void add_fault(std::string fault) {
    if (fault_.empty()) fault_ = std::move(fault);
  }
  void add_counted(std::string what) { counted_.insert(std::move(what)); }

  [[nodiscard]] ServicePortState finish(const std::string& service) const {
    ServicePortState state;
    state.ports.service = service;
    state.ports.exposure = enforced_;
    if (all_declared_) state.ports.declared = declared_;
    state.ports.reach = reaches_.contains(PortReach::Local)     ? PortReach::Local
                        : reaches_.contains(PortReach::Unknown) ? PortReach::Unknown
                                                                : PortReach::Network;
    state.ports.all_local = reaches_ == std::set{PortReach::Local};
    state.ports.fault = fault_;
    for (const std::string& what : counted_) state.counting_hash += xxh3_64(what);
    return state;
  }

 private:
  std::set<PortReach> reaches_;
  std::set<std::string> counted_;
  Exposure enforced_ = Exposure::Mesh;
  Exposure declared_ = Exposure::Open;
  bool all_declared_ = true;
  std::string fault_;
};

void add_guard(PortSummary& summary, const ConfirmedGuards& guards, std::uint32_t key, Exposure wanted) {
  Exposure enforced = guards.denied.contains(key)    ? Exposure::Mesh
                      : guards.counted.contains(key) ? Exposure::Count
                                                     : Exposure::Open;
  if (key == kProcessGuardKey) enforced = std::min(enforced, wanted);  // the report does not tell them apart
  summary.add_enforced(enforced);
  summary.add_counted(std::to_string(key));
  if (enforced >= wanted) return;
  const std::string what = key == kProcessGuardKey  ? "the port ranges"
                           : (key & kUdpGuard) != 0 ? fmt::format("UDP port {}", key & ~kUdpGuard)
                                                    : fmt::format("port {}", key);
  summary.add_fault(guards.failure.empty() ? "meshd-steer has not confirmed the rule for " + what
                                           : guards.failure);
}

void add_unguardable(PortSummary& summary, const LocalService& service) {
  summary.add_undeclared();
  summary.add_enforced(Exposure::Open);
  summary.add_reach(PortReach::Unknown);
  if (service.instance.exposure != Exposure::Open)
    summary.add_fault(fmt::format("{} is not an address of this host", service.instance.address));
}

void add_local_ports(PortSummary& summary, const LocalService& service, const net::IpAddress& dialed,
                     const ConfirmedGuards& guards, const ListenersByPort& listeners) {
  const model::ServiceInstance& instance = service.instance;
  if (!service.has_file_ports()) summary.add_undeclared();
  if (!service.socket_path.empty()) {
    summary.add_reach(PortReach::Local);
    summary.add_enforced(instance.exposure);
  }
  for (const std::uint32_t key : guard_keys_of(instance)) {
    add_guard(summary, guards, key, instance.exposure);
    if (!files_declare(service, key)) summary.add_undeclared();
    const auto found = listeners.find(key);
    summary.add_reach(found == listeners.end() ? PortReach::Unknown : reach_of_port(found->second, dialed));
  }
  if (!service.ranges.empty()) add_guard(summary, guards, kProcessGuardKey, instance.exposure);
  if (instance.exposure == Exposure::Count)
    for (const std::string& network : instance.exposure_except) summary.add_counted("except " + network);
}

}  // namespace

std::optional<net::IpAddress> application_ip(const LocalState& local, const std::string& address,
                                             const OwnAddresses& own) {
  if (address.empty() || model::same_name(address, "localhost")) return net::IpAddress::loopback();
  const std::string resolved = local.host_address(address);
  const auto ip = net::IpAddress::parse(resolved.empty() ? address : resolved);
  if (!ip.ok() || own.is_other_host(*ip)) return std::nullopt;
  return ip->is_any() ? net::IpAddress::loopback() : *ip;
}

std::vector<ServicePortState> port_states(const LocalState& local, const ConfirmedGuards& guards,
                                          const HostSockets& sockets) {
  const ListenersByPort listeners = index_listeners(sockets);
  const ClosedPorts closed(local);
  std::map<std::string, PortSummary> summaries;
  for (const auto& [id, service] : local.services()) {
    if (service.socket_path.empty() && guard_keys_of(service.instance).empty()) continue;
    PortSummary& summary = summaries[model::fold_name(service.instance.name)];
    summary.add_declared(service.declared_exposure().exposure);
    summary.add_fault(sockets.failure);
    if (model::has_udp_ports(service.instance)) summary.add_fault(sockets.udp_failure);
    const auto ip = application_ip(local, service.instance.address, sockets.own);
    if (!ip || service.in_namespace) {
      add_unguardable(summary, service);
      continue;
    }
    add_local_ports(summary, service, *ip, guards, listeners);
    for (const std::uint32_t key : guard_keys_of(service.instance))
      if (closed.has_port_of_another(service, key)) summary.add_declared(Exposure::Mesh);
  }
  std::vector<ServicePortState> states;
  states.reserve(summaries.size());
  for (const auto& [name, summary] : summaries) states.push_back(summary.finish(name));
  return states;
}

std::vector<model::HostPorts> reported_ports(std::vector<ServicePortState> states,
                                             const std::string& count_fault) {
  std::vector<model::HostPorts> rows;
  for (ServicePortState& state : states) {
    model::HostPorts& row = rows.emplace_back(std::move(state.ports));
    if (count_fault.empty()) continue;
    row.counted_since = {};
    if (row.exposure == Exposure::Count && row.fault.empty()) row.fault = count_fault;
  }
  return rows;
}

GuardedServices::GuardedServices(const LocalState& local) {
  for (const LocalService* service : local.claim_holders()) {
    const model::ServiceInstance& instance = service->instance;
    if (instance.exposure == Exposure::Open || service->in_namespace) continue;
    counts_ = counts_ || instance.exposure == Exposure::Count;
    const std::string name = model::fold_name(instance.name);
    for (const std::uint32_t key : guard_keys_of(instance)) by_port_[key].insert(name);
    if (!service->ranges.empty()) ranges_.emplace_back(name, service->ranges);
    const auto found = local.found_addresses()->find(instance.id);
    if (found == local.found_addresses()->end()) continue;
    for (const std::uint16_t port : found->second.range_listeners) by_port_[port].insert(name);
    for (const net::Address& at : found->second.foreign) foreign_.emplace(name, at);
  }
}

std::set<std::uint16_t> GuardedServices::tcp_ports() const {
  std::set<std::uint16_t> ports;
  for (const auto& [key, services] : by_port_)
    if ((key & kUdpGuard) == 0) ports.insert(static_cast<std::uint16_t>(key));
  return ports;
}

std::set<std::string> GuardedServices::at_port(std::uint32_t port) const {
  if (const auto found = by_port_.find(port); found != by_port_.end()) return found->second;
  std::set<std::string> services;
  for (const auto& [name, ranges] : ranges_)
    if ((port & kUdpGuard) == 0 && model::in_ranges(ranges, static_cast<std::uint16_t>(port)))
      services.insert(name);
  return services;
}

std::set<std::string> GuardedServices::at_address(const net::Address& local) const {
  std::set<std::string> services = at_port(local.port);
  std::erase_if(services, [&](const std::string& name) { return foreign_.contains({name, local}); });
  return services;
}

}  // namespace mesh::agent
