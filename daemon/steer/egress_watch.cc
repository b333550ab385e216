#include "daemon/steer/egress_watch.h"

#include <utility>

#include <fmt/core.h>

namespace mesh::steer {

bool EgressWatch::look(const std::vector<EgressPolicy>& policies, const std::string& trouble, const GuardReport& ports, bool has_rules, bool has_captures) {
  if (policies.empty()) looked_ = true;
  EgressReport now;
  now.trouble = trouble;
  now.guard = ports;
  now.no_rules = !has_rules;
  now.no_captures = !has_captures;
  const std::vector<std::uint64_t> connections = guard_.connections(policies);
  for (std::size_t n = 0; n < policies.size(); ++n) {
    EgressState& state = now.states.emplace_back();
    state.target = policies[n].target.to_string();
    state.egress = policies[n].egress;
    state.connections = connections[n];
  }
  report_.fresh.clear();
  if (now == report_) return false;
  now.fresh = fresh(policies);
  report_ = std::move(now);
  return true;
}

std::vector<Departure> EgressWatch::fresh(const std::vector<EgressPolicy>& policies) {
  std::vector<Departure> out;
  std::map<std::string, std::uint64_t> seen;
  for (const Departure& one : guard_.departures(policies)) {
    const std::string key = fmt::format("{} {} {} {}", one.target, enum_text(one.egress), one.address, one.protocol);  // each policy counts anew
    seen[key] = one.connections;
    const auto before = seen_.find(key);
    const bool more = before == seen_.end() || before->second < one.connections;
    if (looked_ && more && out.size() < kDeparturesToldMax) out.push_back(one);
  }
  seen_ = std::move(seen);
  looked_ = true;
  return out;
}

}  // namespace mesh::steer
