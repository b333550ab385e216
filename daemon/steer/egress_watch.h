// Sees what egress policies refuse and count, for the agent's log and metrics: a look a second while there are policies. One thread.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "base/time.h"
#include "daemon/steer/bpf/egress_guard.h"

namespace mesh::steer {

inline constexpr Duration kEgressLookEvery = seconds(1);

class EgressWatch {
 public:
  explicit EgressWatch(const std::string& bpf_folder) : guard_(bpf_folder) {}

  // True: there is something to tell. What was there at the first look is not fresh.
  bool look(const std::vector<EgressPolicy>& policies, const std::string& trouble, const GuardReport& ports, bool has_rules, bool has_captures);
  [[nodiscard]] const EgressReport& report() const { return report_; }

 private:
  [[nodiscard]] std::vector<Departure> fresh(const std::vector<EgressPolicy>& policies);

  EgressGuard guard_;
  EgressReport report_;
  std::map<std::string, std::uint64_t> seen_;  // connections by target and destination
  bool looked_ = false;
};

}  // namespace mesh::steer
