#include "daemon/steer/run_rules.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <set>

#include "base/text/unit_name.h"

namespace mesh::steer {
namespace {

// How narrowly the target names the process, as in capture.bpf.c: a deeper cgroup overrides a shallower one,
// and any cgroup overrides a user. Zero: it does not name it.
std::size_t precedence_of(const CaptureTarget& target, const UserIds& users, const model::RunOrigin& origin,
                          std::size_t place) {
  if (target.kind == CaptureTarget::Kind::User)
    return users.contains(target.name) && users.at(target.name) == origin.uid ? 1 : 0;
  if (place >= origin.cgroups.size()) return 0;
  const std::string& path = origin.cgroups[place];
  if (target.kind == CaptureTarget::Kind::Cgroup)
    return net::cgroup_path_is_below(path, target.name) ? 2 * target.name.size() + 1 : 0;
  for (std::size_t begin = 0, end = 0; begin < path.size(); begin = end + 1) {
    end = std::min(path.find('/', begin), path.size());
    if (net::is_slice_path(path.substr(0, end))) continue;
    return covers_unit(target.name, path.substr(begin, end - begin))
               ? 2 * end + (target.is_template() ? 0 : 1)
               : 0;
  }
  return 0;
}

RunRules rules_at(const CaptureList& list, const UserIds& users, const model::RunOrigin& origin,
                  std::size_t place) {
  RunRules rules;
  for (const CaptureTarget& target : list.targets)
    if (precedence_of(target, users, origin, place) != 0) rules.captured = true;
  std::size_t best = 1;
  for (const EgressPolicy& policy : list.egress) {
    const std::size_t precedence = precedence_of(policy.target, users, origin, place);
    if (precedence < best) continue;
    best = precedence;
    rules.egress = &policy;
  }
  return rules;
}

bool have_same_effect(const RunRules& a, const RunRules& b) {
  if (a.captured != b.captured) return false;
  if (a.egress == nullptr || b.egress == nullptr) return a.egress == b.egress;
  return a.egress->egress == b.egress->egress &&
         std::ranges::is_permutation(a.egress->networks, b.egress->networks);
}

// For a target that is not known to name the service's processes.
bool may_name_origin(const CaptureTarget& target, const model::RunOrigin& origin,
                     const net::CgroupTree& tree) {
  if (target.kind == CaptureTarget::Kind::User) return !origin.uid;
  if (origin.cgroups.empty()) return true;
  const std::string& main = origin.cgroups.front();
  if (main.empty()) return false;
  const bool is_slice = net::is_slice_path(main);
  if (target.kind == CaptureTarget::Kind::Unit)
    return is_slice || (is_template_unit(main.substr(main.rfind('/') + 1)) &&
                        main.ends_with("/" + template_of_unit(target.name)));
  // The Slice= of a stopped unit may be unknown.
  const bool is_elsewhere =
      net::is_slice_path(target.name) || target.name.ends_with(main.substr(main.rfind('/') + 1));
  return net::cgroup_path_is_below(target.name, main) || (is_elsewhere && tree.find_path(main) == nullptr);
}

}  // namespace

RunRules run_rules(const CaptureList& list, const UserIds& users, const model::RunOrigin& origin) {
  return rules_at(list, users, origin, 0);
}

std::vector<std::string> run_doubts(const CaptureList& list, const UserIds& users,
                                    const model::RunOrigin& origin, const net::CgroupTree& tree) {
  const RunRules rules = run_rules(list, users, origin);
  std::vector<std::string> doubts;
  for (std::size_t place = 1; place < origin.cgroups.size(); ++place)
    if (!have_same_effect(rules, rules_at(list, users, origin, place)))
      doubts.push_back(
          fmt::format("/{0} and /{1} differ in capture or egress policy; the command follows /{0}",
                      origin.cgroups.front(), origin.cgroups[place]));
  std::set<std::string> of_users;
  std::set<std::string> of_groups;
  const auto consider = [&](const CaptureTarget& target) {
    if (precedence_of(target, users, origin, 0) == 0 && may_name_origin(target, origin, tree))
      (target.kind == CaptureTarget::Kind::User ? of_users : of_groups).insert(target.to_string());
  };
  for (const CaptureTarget& target : list.targets)
    if (!rules.captured) consider(target);
  for (const EgressPolicy& policy : list.egress)
    if (rules.egress == nullptr || policy.target.kind != CaptureTarget::Kind::User) consider(policy.target);
  if (!of_users.empty())
    doubts.push_back(
        fmt::format("the user of {} is unknown, so the command may lack the capture or egress "
                    "policy of {}; specify --user",
                    origin.service, fmt::join(of_users, ", ")));
  if (!of_groups.empty())
    doubts.push_back(
        fmt::format("the agent has not seen where {} runs, so the command lacks the capture or "
                    "egress policy of {}; set process.unit, or start the service once",
                    origin.service, fmt::join(of_groups, ", ")));
  return doubts;
}

}  // namespace mesh::steer
