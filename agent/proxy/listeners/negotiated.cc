#include "agent/proxy/listeners/negotiated.h"

#include <algorithm>

#include "agent/proxy/transport/listener_guard.h"
#include "agent/proxy/transport/shown_addresses.h"
#include "net/host/own_address.h"
#include "net/mesh_range.h"

namespace mesh::proxy {
namespace {

// The narrowest range is the likeliest to have the port.
std::vector<NegotiatedCall::Target> captured_targets(const ProxySnapshot& snapshot,
                                                     const net::Address& dialed) {
  const RegisteredRanges& all = snapshot.registered->ranges->all;
  std::vector<const RegisteredRange*> found;
  auto at = std::ranges::lower_bound(all, dialed.ip, {}, &RegisteredRange::ip);
  for (; at != all.end() && at->ip == dialed.ip; ++at)
    if (at->ports.holds(dialed.port)) found.push_back(&*at);
  std::ranges::stable_sort(found, std::greater(), [](const RegisteredRange* range) {
    return range->ports.last - range->ports.first;
  });
  std::vector<NegotiatedCall::Target> targets;
  targets.reserve(found.size());
  for (const RegisteredRange* range : found)
    targets.push_back({ServiceName::local(range->service), range->instance});
  return targets;
}

// Whether the socket that would accept a connection to `at` is the instance's, and not bound to loopback.
bool is_own_listener(const ProxySnapshot& snapshot, const CgroupNow& cgroups, const LocalInstance& instance,
                     const net::Address& at) {
  const auto socket = find_local_listener(at);
  if (!socket.ok() || (at.ip.is_loopback() && !socket->wildcard)) return false;
  const auto owner = snapshot.processes->match({.uid = socket->uid, .cgroup = socket->cgroup_id}, cgroups);
  // The kernel also names a wildcard listener for an address of another host.
  return owner.service != nullptr && *owner.service == instance.service && owner.rival == nullptr &&
         owner.unsure == nullptr && is_host_address(at.ip);
}

// One process can listen for several instances, each with its own intentions and protocol.
bool is_declared_by_another(const ProxySnapshot& snapshot, const LocalInstance& instance,
                            std::uint16_t port) {
  return std::ranges::any_of(*snapshot.instances, [&](const auto& other) {
    return &other.second != &instance && keeps_port(other.second, port, instance.service);
  });
}

std::optional<net::Address> find_own_listener(const ProxySnapshot& snapshot, const CgroupNow& cgroups,
                                              const LocalInstance& instance, const net::Address& wanted) {
  const net::Address usual{wanted.ip.is_any() || instance.in_namespace ? instance.ranges_ip : wanted.ip,
                           wanted.port};
  if (instance.in_namespace || is_own_listener(snapshot, cgroups, instance, usual)) return usual;
  if (!wanted.ip.is_any()) return std::nullopt;
  // A copy, because is_own_listener() may refresh the list.
  for (const net::IpAddress& ip : std::vector(recent_host_addresses()))
    if (is_own_listener(snapshot, cgroups, instance, {ip, wanted.port})) return net::Address{ip, wanted.port};
  return std::nullopt;
}

}  // namespace

std::unique_ptr<NegotiatedCall> plan_negotiated_call(const ProxySnapshot& snapshot,
                                                     const net::Address& dialed, bool in_container) {
  NegotiatedCall call{.dialed = dialed};
  const std::uint32_t offset = dialed.ip.is_v4() ? dialed.ip.v4_value() - kRangeCaptureNetwork : UINT32_MAX;
  const auto& hosts = snapshot.registered->ranges->hosts;
  const auto host = hosts.find(static_cast<std::uint16_t>(offset));
  const bool by_bpf = offset < 2 * kRangeCaptureMeshOnly && host != hosts.end();
  if (by_bpf) call.dialed.ip = host->second;
  call.captured = !net::is_mesh_address(call.dialed.ip);
  if (call.captured) {
    // Bypassing must not widen a caller's access to the network. So it is not for containers, and only while
    // the BPF hook keeps processes, this one included, from dialing the numbered addresses themselves.
    call.may_bypass = !in_container &&
                      (!by_bpf || (offset < kRangeCaptureMeshOnly && !net::source_towards(dialed.ip).ok()));
    call.targets = captured_targets(snapshot, call.dialed);
  } else if (const Route* route = find_main_route(snapshot, call.dialed.ip)) {
    if (has_port_ranges(snapshot, route->service) || !is_loaded(snapshot, route->service))
      call.targets.push_back({route->service});
  }
  return call.targets.empty() ? nullptr : std::make_unique<NegotiatedCall>(std::move(call));
}

std::string port_number_name(const net::Address& dialed, bool with_ip) {
  return with_ip ? dialed.to_string() : fmt::format(":{}", dialed.port);
}

LocalPort select_listener(const ProxySnapshot& snapshot, const CgroupNow& cgroups,
                          const LocalInstance* instance, std::string_view port, net::Endpoint& storage) {
  LocalPort named = select_port(instance, port, Payload::Opaque);
  if (instance == nullptr || instance->ranges.empty()) return named;
  if (named.address != nullptr) {
    // An application announces a negotiated port, and listens for it, at the address where it was called.
    if (named.address->is_unix() || !named.address->address().ip.is_loopback()) return named;
    storage = net::Address{instance->ranges_ip, named.address->address().port};
    if (is_own_listener(snapshot, cgroups, *instance, storage.address())) named.address = &storage;
    return named;
  }
  const auto wanted =
      net::Address::parse(port.starts_with(':') ? fmt::format("0.0.0.0{}", port) : std::string(port));
  if (!wanted.ok() || !model::in_ranges(instance->ranges, wanted->port)) return named;
  // Its number must not bypass what a declared port requires.
  for (const auto& [name, address] : instance->dial)
    if (!address.is_unix() && address.address().port == wanted->port)
      if (LocalPort declared = select_port(instance, name, Payload::Opaque); declared.address == nullptr)
        return declared;
  if (instance->requires_http && instance->protocols.empty()) return named;
  if (!instance->in_namespace && is_declared_by_another(snapshot, *instance, wanted->port)) return named;
  const auto listener = find_own_listener(snapshot, cgroups, *instance, *wanted);
  if (!listener)
    return {nullptr, model::ReasonCode::PortUnknown,
            "no process of the service listens on this port at a non-loopback address"};
  storage = *listener;
  return {&storage, model::ReasonCode::Connected, {}};
}

}  // namespace mesh::proxy
