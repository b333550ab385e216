#include "agent/state/local_config.h"

#include <set>

#include "agent/capture/exposure.h"
#include "model/names.h"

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
                                       const std::vector<model::CheckDefinition>& checks, WallTime now) {
  LocalConfig next{previous.state, {}};
  for (const std::string& id : previous.check_ids) (void)next.state.remove_check(id);
  remove_unconfigured(next.state, services);
  const AddServiceOptions options{.source = Source::File, .replace_existing_checks = true, .now = now};
  for (const model::ServiceDefinition& service : services) {
    if (!service.netns.empty()) continue;  // registered once meshd-netns has attached the namespace
    MESH_TRY_STATUS(next.state.add_service(service, options)
                        .context("while registering service '{}' from the configuration", service.name));
  }
  if (const std::vector<GuardedPort> guarded = guarded_ports(services); guarded.size() > kGuardedPortsMax) {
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

}  // namespace mesh::agent
