#include "agent/proxy/auth/client_ip.h"

#include "base/hash.h"
#include "model/catalog/catalog.h"

namespace mesh::proxy {
namespace {

ClientIp remote_client_at(const net::IpAddress& ip) {
  return is_plausible_client(ip) ? ClientIp{.ip = ip} : ClientIp{};
}

// An ingress has clients anywhere, and a pod has one address. Other workloads leave their host from its
// address, as they do without the mesh. Any registration can imitate a pod's, but not a Kubernetes node.
std::optional<ClientIp> confirm_reported_ip(const model::Catalog& catalog, const ReportedCall& call,
                                            const net::IpAddress& reported) {
  const model::Node* node = catalog.node(call.node_id);
  const bool runs_pods = node != nullptr && node->meta.contains(model::kContainersOnlyMeta);
  bool has_other_workload = false;
  for (const model::ServiceInstance* instance : catalog.instances_on(call.node_id)) {
    if (instance->owner != model::Owner::Agent || !model::same_name(instance->name, call.source.text()))
      continue;
    if (!instance->ingress.empty()) return remote_client_at(reported);
    const auto pod_ip = instance->meta.find(std::string(model::kPodIpMeta));
    if (!runs_pods || pod_ip == instance->meta.end())
      has_other_workload = true;
    else if (pod_ip->second == reported.to_string())
      return remote_client_at(reported);
  }
  return has_other_workload ? std::optional(remote_client_at(call.agent)) : std::nullopt;
}

}  // namespace

ClientIp person_client(const CallerName& source) {
  return {.origin = ClientIp::Origin::Person, .person = xxh3_64(source.text())};
}

ClientIp connected_client(const net::Endpoint& address) {
  return address.is_unix() ? ClientIp{} : remote_client_at(address.address().ip);
}

ClientIp local_client(const ProxySnapshot& snapshot, const net::Endpoint& address,
                      const std::optional<net::IpAddress>& container) {
  if (container)
    return is_plausible_client(*container) ? ClientIp{*container, ClientIp::Origin::Container} : ClientIp{};
  // A mirrored request may be an ingress client's.
  if (!address.is_unix() && !is_host_address(address.address().ip)) return connected_client(address);
  if (snapshot.callers == nullptr || snapshot.callers->node_ip.is_any()) return {};
  return {snapshot.callers->node_ip, ClientIp::Origin::Host};
}

std::optional<ClientIp> reported_client(const ProxySnapshot& snapshot, const ReportedCall& call) {
  if (call.source.is_person()) return person_client(call.source);
  // A peer's addresses may overlap with this site's, and its connections come from a local gateway.
  if (call.source.is_remote()) return ClientIp{.ip = net::pseudo_address(call.source.peer())};
  const auto reported = net::Address::parse(call.reported);
  if (!reported.ok() || reported->ip.is_loopback() || reported->ip == call.agent ||
      call.source.is_local_node())
    return remote_client_at(call.agent);
  if (snapshot.callers == nullptr || call.node_id.empty()) return ClientIp{};
  if (snapshot.demand != nullptr) snapshot.demand->use(call.source.text());
  return confirm_reported_ip(*snapshot.callers->catalog, call, reported->ip);
}

std::unique_ptr<ServiceWait> await_reported_client(net::Loop& loop, ServiceLoader& loader,
                                                   const ProxySnapshot& snapshot, const ReportedCall& call,
                                                   UniqueFunction<void()> then) {
  const bool offline = snapshot.demand != nullptr && snapshot.demand->connected_until != kNever;
  auto is_known = [source = call.source, node_id = std::string(call.node_id), agent = call.agent,
                   reported = std::string(call.reported)](const ProxySnapshot& latest) {
    return reported_client(latest, {source, node_id, agent, reported}).has_value();
  };
  return std::make_unique<ServiceWait>(
      loop, loader, call.source.text(), std::move(is_known), offline ? Duration{} : kCallerLookupWaitMax,
      [next = std::move(then)](const std::optional<EndReport>&) mutable { next(); });
}

}  // namespace mesh::proxy
