#include "agent/callers/run_origins.h"

#include <algorithm>

#include "base/text/unit_name.h"

namespace mesh::agent {
namespace {

// A template stands for an instance beside the first one that is running.
std::string path_of_rule(const net::CgroupTree& tree, const proxy::ProcessRule& rule) {
  std::string path = rule.folder.substr(tree.root().size() + 1);
  if (!path.starts_with('/')) return path;
  const std::string unit = path.substr(1);
  const net::Cgroup* instance = tree.find_unit(unit);
  return instance == nullptr ? default_cgroup_of(unit)
                             : instance->path.substr(0, instance->path.rfind('/') + 1) + unit;
}

}  // namespace

std::map<std::string, model::RunOrigin> RunOrigins::find(const std::map<std::string, Service>& services,
                                                         UniqueFunction<const net::CgroupTree&()> tree) {
  std::erase_if(seen_, [&services](const auto& seen) {
    const auto service = services.find(seen.first);
    return service == services.end() || service->second.rules != seen.second.rules;
  });
  std::map<std::string, model::RunOrigin> origins;
  for (const auto& [name, service] : services) {
    Seen& seen = seen_[name];
    seen.rules = service.rules;
    if (const auto& now = service.listener) {
      if (now->cgroup_id && now->cgroup_id != seen.listener.cgroup_id) {
        if (const net::Cgroup* cgroup = tree().find(*now->cgroup_id))
          seen.path = cgroup->path;
        else if (const auto ids = tree().ids(); !ids.empty() && ids.front() == *now->cgroup_id)
          seen.path = "";
      }
      seen.listener = *now;
    }
    model::RunOrigin& origin = origins[name];
    origin.service = name;
    if (seen.path) origin.cgroups.push_back(*seen.path);
    // The workers of a listener that runs as root often have another user.
    if (seen.listener.uid.value_or(0) != 0) origin.uid = seen.listener.uid;
    for (const proxy::ProcessRule& rule : service.rules) {
      if (rule.uid && !origin.uid) origin.uid = rule.uid;
      if (rule.folder.empty() || origin.cgroups.size() == kRunOriginCgroupsMax) continue;
      const std::string_view folder = std::string_view(rule.folder).substr(tree().root().size() + 1);
      if (!seen.path || !net::cgroup_path_is_below(*seen.path, folder))
        origin.cgroups.push_back(path_of_rule(tree(), rule));
    }
  }
  return origins;
}

}  // namespace mesh::agent
