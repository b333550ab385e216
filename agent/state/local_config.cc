#include "agent/state/local_config.h"

#include <map>
#include <set>

#include "agent/capture/exposure.h"
#include "model/names.h"
#include "model/service/service_settings.h"

namespace mesh::agent {
namespace {

// Removes services that left the configuration, and checks that moved to another service.
void remove_unconfigured(LocalState& state, const std::vector<model::ServiceDefinition>& services) {
  const LocalState before = state;
  std::set<std::string, model::NameLess> configured;
  for (const model::ServiceDefinition& service : services) {
    if (!service.netns.empty()) continue;
    configured.insert(service.id.empty() ? service.name : service.id);
    for (const model::CheckDefinition& check : model::checks_of(service)) {
      const LocalCheck* old = before.checks().find(check.check_id);
      if (old != nullptr && old->source == Source::File &&
          !model::same_name(old->row.service_id, check.service_id))
        (void)state.remove_check(check.check_id);
    }
  }
  for (const auto& [id, service] : before.services()) {
    if (service.source == Source::File && !service.container && !configured.contains(id))
      (void)state.remove_service(id);
  }
}

}  // namespace

Result<LocalConfig> apply_local_config(const LocalConfig& previous,
                                       const std::vector<model::ServiceDefinition>& services,
                                       const std::vector<model::CheckDefinition>& checks, WallTime now,
                                       const std::vector<model::ServiceDefinition>& settings) {
  LocalConfig next{previous.state, {}};
  for (const std::string& id : previous.check_ids) (void)next.state.remove_check(id);
  remove_unconfigured(next.state, services);
  const AddServiceOptions options{.source = Source::File, .replace_existing_checks = true, .now = now};
  for (const model::ServiceDefinition& service : services) {
    if (!service.netns.empty()) continue;  // registered once meshd-netns has attached the namespace
    MESH_TRY_STATUS(next.state.add_service(service, options)
                        .context("while registering service '{}' from the configuration", service.name));
  }
  MESH_TRY_STATUS(next.state.configure_settings(settings, services, now));
  if (const std::vector<GuardedPort> guarded = guarded_ports(guarded_services(services, settings, {}));
      guarded.size() > kGuardedPortsMax) {
    return error(Code::Invalid,
                 "cannot enforce exposure on port {}: a host can guard at most {} ports; bind some services "
                 "to loopback instead",
                 guarded[kGuardedPortsMax].port, kGuardedPortsMax);
  }
  for (const model::CheckDefinition& check : checks) {
    const std::string& id = check.check_id.empty() ? check.name : check.check_id;
    MESH_TRY_STATUS(next.state.add_check(check, Source::File)
                        .context("while registering check '{}' from the configuration", id));
    if (const LocalCheck* old = previous.state.checks().find(id))
      (void)next.state.report_check(id, old->row.status, old->row.output);
    next.check_ids.push_back(id);
  }
  return next;
}

std::vector<model::ServiceDefinition> guarded_services(const std::vector<model::ServiceDefinition>& services,
                                                       const std::vector<model::ServiceDefinition>& settings,
                                                       const AddressesByInstance& found) {
  std::vector<model::ServiceDefinition> all = services;
  std::map<std::string, std::size_t, model::NameLess> by_name, by_id;
  for (std::size_t i = 0; i < services.size(); ++i)
    by_id.emplace(services[i].id.empty() ? services[i].name : services[i].id, i);
  for (const model::ServiceDefinition& entry : settings) {
    by_name.emplace(entry.name, all.size());
    all.push_back(model::declared_service(entry));
  }
  std::size_t count = guarded_ports(all).size();
  for (const auto& [id, addresses] : found) {
    const bool named = by_name.contains(addresses.service);
    if (addresses.own_ports.empty() || (!named && !by_id.contains(id))) continue;
    model::ServiceDefinition& source = all[named ? by_name[addresses.service] : by_id[id]];
    if (named) source.id = id;  // exposure_scope spares the addresses that were found for an instance
    count += addresses.own_ports.size();
    if (count > kGuardedPortsMax) break;
    model::ServiceDefinition instance = source;
    instance.port = 0;
    instance.ports.clear();
    for (const std::uint16_t port : addresses.own_ports) instance.ports.push_back({.port = port});
    all.push_back(std::move(instance));
  }
  return all;
}

}  // namespace mesh::agent
