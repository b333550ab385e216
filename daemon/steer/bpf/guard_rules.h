// Entries of the maps `guards` and `owner_guards` (guard.bpf.h). Values; any thread.
#pragma once

#include <map>
#include <vector>

#include "daemon/steer/network_key.h"
#include "model/service/service.h"

namespace mesh::steer {

enum class GuardRule : std::uint32_t { Refuse = 1, Count, Pass };  // NOLINT(performance-enum-size)
using GuardRules = std::map<NetworkKey, GuardRule>;

inline void add_guard_rules(GuardRules& rules, std::uint32_t owner, model::Exposure exposure,
                            const std::vector<net::IpNetwork>& exceptions) {
  const GuardRule closed = exposure == model::Exposure::Count ? GuardRule::Count : GuardRule::Refuse;
  rules[{.owner = owner}] = rules[NetworkKey::all_ipv4(owner)] =
      exposure == model::Exposure::Open ? GuardRule::Pass : closed;
  for (const net::IpNetwork& network : exceptions) rules[NetworkKey::of(owner, network)] = GuardRule::Pass;
}

}  // namespace mesh::steer
