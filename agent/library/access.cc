#include "agent/library/access.h"

#include <algorithm>
#include <set>

#include "agent/doctor/finding.h"
#include "agent/proxy/auth/caller.h"
#include "model/names.h"

namespace mesh::agent {

Status check_library_mode(const LocalState& local, std::string_view service) {
  bool found = false;
  for (const LocalService* each : local.claim_holders()) {
    if (!model::same_name(each->instance.name, service)) continue;
    if (!each->library_mode)
      return error(Code::Denied, "the instance {} of {} does not set library_mode", each->instance.id,
                   service);
    found = true;
  }
  if (!found) return error(Code::Denied, "the service {} is not registered on this host", service);
  return {};
}

bool needs_cgroup(const proxy::ProcessRules& rules) {
  return std::ranges::any_of(rules.rules(), [](const auto& rule) { return !rule.folder.empty(); });
}

Result<std::string> library_service_of(const LibraryCaller& caller, const proxy::ProcessRules& rules,
                                       const proxy::CgroupNow& cgroups, const LocalState& local) {
  const proxy::CallerFacts& facts = caller.facts;
  const auto denied = [&facts](std::string_view why) {
    return error(Code::Denied, "the caller ({}) has no identity: {}", proxy::describe(facts), why);
  };
  const auto& all = rules.rules();
  if (!facts.uid || (!facts.cgroup && needs_cgroup(rules)))
    return denied("the kernel does not report its user and cgroup");
  const proxy::ProcessRules::Match match = rules.match(facts, cgroups);
  if (match.rival != nullptr || match.unsure != nullptr) return denied("it may belong to several services");
  if (match.service == nullptr) return denied("it matches no service's process rule");
  const auto is_match = [&match](const proxy::ProcessRule& rule) { return &rule.service == match.service; };
  const proxy::ProcessRule& matched = *std::find_if(all.begin(), all.end(), is_match);
  if (caller.isolated && matched.folder.empty())
    return denied("a process in another namespace or on the TCP port requires a unit or cgroup rule");
  if (const Status allowed = check_library_mode(local, *match.service); !allowed.ok())
    return denied(allowed.error().message);
  // The rules lag behind `local`, so this one may belong to an API registration that was just removed.
  if (!matched.library_mode) return denied("its process rule belongs to an instance without library_mode");
  return *match.service;
}

std::vector<model::Finding> library_mode_findings(const LocalState& local, bool enabled) {
  std::set<std::string> services;
  for (const LocalService* each : local.claim_holders())
    if (each->library_mode) services.insert(model::fold_name(each->instance.name));
  std::vector<model::Finding> findings;
  for (const std::string& service : services) {
    const doctor::Place place{"library", service};
    const Status allowed = check_library_mode(local, service);
    if (!enabled)
      findings.push_back(doctor::warning(place, "library mode is not enabled on this host",
                                         "set library_mode.enabled to true, and restart the agent"));
    else if (!allowed.ok())
      findings.push_back(doctor::warning(place, allowed.error().message,
                                         "set library_mode for all local instances of the service"));
    else
      findings.push_back(doctor::ok(place, "its processes may use the Workload API and xDS"));
  }
  return findings;
}

}  // namespace mesh::agent
