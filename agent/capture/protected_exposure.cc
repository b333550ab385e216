#include "agent/capture/protected_exposure.h"

#include <algorithm>
#include <iterator>

#include "agent/capture/exposure.h"
#include "agent/state/local_config.h"
#include "model/names.h"
#include "model/service/service_settings.h"

namespace mesh::agent {

PortExposure protected_exposure(const PortExposure& declared, const Protections& protections,
                                std::string_view service) {
  if (protections.empty() || declared.exposure == model::Exposure::Mesh) return declared;
  const auto found = protections.find(model::fold_name(service));
  if (found == protections.end()) return declared;
  const model::Protection& protection = found->second;
  if (protection.is_public || protection.stage == model::ProtectionStage::Open) return declared;
  // The exceptions of `exposure: count` would hide callers that closing the port cuts off.
  if (protection.stage == model::ProtectionStage::Observed) return {.exposure = model::Exposure::Count};
  PortExposure closed{.exposure = model::Exposure::Mesh};
  for (const std::string& network : protection.except)
    if (closed.except.size() < model::kExposureExceptMax && net::IpNetwork::parse(network).ok())
      closed.except.push_back(network);
  return closed;
}

bool identifies_ports(const model::ServiceDefinition& settings) {
  return settings.process != model::ProcessMatch{} || settings.port != 0 ||
         (!settings.ports.empty() && settings.ports[0].port != 0);
}

DeclaredServices with_protections(DeclaredServices declared, const Protections& protections,
                                  const LocalAddresses& local) {
  if (protections.empty()) return declared;
  std::size_t ports = guarded_ports(guarded_services(declared.services, declared.settings, {})).size();
  const auto protect = [&](model::ServiceDefinition& definition) {
    const PortExposure before{definition.exposure, definition.exposure_except};
    const PortExposure after = protected_exposure(before, protections, definition.name);
    if (after == before) return;
    model::ServiceDefinition changed = definition;
    changed.exposure = after.exposure;
    changed.exposure_except = after.except;
    const bool is_new = before.exposure == model::Exposure::Open;
    const std::size_t added = is_new ? guarded_ports({model::declared_service(changed)}).size() : 0;
    if (ports + added > kGuardedPortsMax) return;
    ports += added;
    definition = std::move(changed);
  };
  for (model::ServiceDefinition& service : declared.services)
    if (service.netns.empty() && is_local_address(local, service.address)) protect(service);
  for (model::ServiceDefinition& entry : declared.settings)
    if (identifies_ports(entry)) protect(entry);
  return declared;
}

// Open services stay in both lists, since they keep their ports out of ranges. Open settings do not, and
// neither do the ports that are found only because a protection applies.
GuardedDefinitions guarded_definitions(DeclaredServices declared, DeclaredServices in_effect,
                                       const AddressesByInstance& found) {
  const auto is_open = [](const auto& one) { return one.exposure == model::Exposure::Open; };
  std::erase_if(in_effect.settings, is_open);
  if (in_effect.settings.empty() && std::ranges::all_of(in_effect.services, is_open)) return {};
  std::erase_if(declared.settings, is_open);
  std::vector<model::ServiceDefinition> open;
  std::ranges::copy_if(declared.services, std::back_inserter(open), is_open);
  std::erase_if(declared.services, is_open);
  GuardedDefinitions out{.services = guarded_services(in_effect.services, in_effect.settings, found),
                         .files = guarded_services(declared.services, declared.settings, found),
                         .finds_ports = !in_effect.settings.empty()};
  std::ranges::move(open, std::back_inserter(out.files));
  return out;
}

}  // namespace mesh::agent
