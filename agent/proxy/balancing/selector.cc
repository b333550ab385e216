#include "agent/proxy/balancing/selector.h"

#include <algorithm>

#include "agent/proxy/limits/budgets.h"
#include "base/check.h"
#include "model/releases.h"

namespace mesh::proxy {

using model::ReasonCode;

void EndpointSelector::release(const std::string& service) {
  const auto found = services_.find(service);
  CHECK(found != services_.end() && found->second.users != 0, "{} is not retained", service);
  --found->second.users;
}

void EndpointSelector::prune() {
  std::erase_if(services_, [this](const auto& entry) {
    return entry.second.users == 0 && !snapshot_->endpoints->contains(entry.first);
  });
}

Candidates* EndpointSelector::candidates(const Asked& asked, const std::string& pool, const std::string& port,
                                         MonoTime now) {
  const ServiceEndpoints* endpoints = borrow_endpoints(*snapshot_, pool);
  if (endpoints == nullptr) return nullptr;
  if (endpoints->default_target != nullptr && asked.pinned == model::kAnyInstance)
    return candidates(asked, endpoints->default_target->text(), port, now);
  const auto* list = endpoints->at_port(port, asked.udp);
  if (list == nullptr) return nullptr;
  // A caller with its own passive health check must not eject instances for other callers.
  const bool separate = asked.upstream != nullptr && asked.upstream->passive_health_check;
  auto& pools = services_[asked.service].pools;
  // Nor must people, whose connections can fail where those of services do not.
  const bool for_person = asked.caller != nullptr && asked.caller->is_person();
  if (for_person && !std::ranges::all_of(*list, &MeshEndpoint::admits_people)) {
    auto open = std::make_shared<std::vector<MeshEndpoint>>();
    std::ranges::copy_if(*list, std::back_inserter(*open), &MeshEndpoint::admits_people);
    auto& own = pools[Party{std::string(model::kAnyPerson), pool}.name()];
    Candidates& found = own.try_emplace(port, options_).first->second;
    found.take(std::move(open), now);
    found.set_policy(endpoints->balancer);
    return &found;
  }
  auto& ports = for_person ? pools[Party{std::string(model::kAnyPerson), pool}.name()]
                : separate ? pools[Party{asked.caller->text(), pool}.name()]
                           : pools[pool];
  Candidates& found = ports.try_emplace(port, options_).first->second;
  if (!found.has_list(*list)) {
    // Each call retains its endpoint, so the list gets a reference count that only this worker writes.
    const auto owner =
        std::make_shared<std::shared_ptr<const ServiceEndpoints>>(find_endpoints(*snapshot_, pool));
    found.take(EndpointList(owner, list), now);
  }
  found.set_policy(endpoints->balancer);
  if (separate) found.set_options(options_with(options_, *asked.upstream->passive_health_check));
  return &found;
}

std::string EndpointSelector::why_closed_to_people(const ServiceName& service, const std::string& pool,
                                                   const std::string& port) const {
  if (service.is_remote()) return "a person cannot connect to a peer's service";
  const ServiceEndpoints* endpoints = borrow_endpoints(*snapshot_, pool);
  const auto* list = endpoints == nullptr ? nullptr : endpoints->at_port(port);
  if (list == nullptr) return {};
  const auto older =
      std::ranges::find_if(*list, [](const MeshEndpoint& one) { return one.usable() && !one.admits_people; });
  if (older == list->end()) return {};
  return fmt::format(
      "{} runs on {}, whose meshd is too old to accept people; upgrade that host to {} or later", service,
      node_name(*snapshot_, older->node_id.text()), model::first_release_with(model::kPeopleLevel));
}

LocalPort select_port(const LocalInstance* instance, std::string_view port, Payload payload) {
  if (instance == nullptr)
    return {nullptr, ReasonCode::InstanceUnknown, "no such instance of the service on this node"};
  const net::Endpoint* address = find_dial(*instance, port);
  if (address == nullptr) return {nullptr, ReasonCode::PortUnknown, "the instance has no such port"};
  if (payload == Payload::Http && protocol_of(*instance, port) == model::Protocol::Tcp)
    return {nullptr, ReasonCode::PortUnknown,
            "the port is not declared as HTTP on this node; set protocol: http in the service's definition"};
  if (payload == Payload::Opaque && instance->is_told_caller &&
      protocol_of(*instance, port) != model::Protocol::Tcp)
    return {nullptr, ReasonCode::PortUnknown,
            "the port accepts only HTTP because client_cert_header is set; declare the protocol on every "
            "instance"};
  if (payload == Payload::Opaque && instance->requires_http &&
      (instance->protocols.empty() || protocol_of(*instance, port) != model::Protocol::Tcp))
    return {nullptr, ReasonCode::PortUnknown,
            "the port accepts only HTTP because service-defaults set MaxRequestBytes or OpenAPI; declare the "
            "protocol on every instance"};
  return {address, ReasonCode::Connected, {}};
}

}  // namespace mesh::proxy
