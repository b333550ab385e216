// Diagnoses the data plane: retests paths that failed recently and verifies local applications' protocols.
// The caller runs the probes. Pure; any thread.
#pragma once

#include <map>
#include <span>
#include <utility>
#include <vector>

#include "agent/doctor/path.h"
#include "agent/proxy/telemetry/recent_failures.h"

namespace mesh::agent::doctor {

inline constexpr std::size_t kRetestedPathsMax = 4;
inline constexpr std::size_t kProtocolChecksMax = 64;
inline constexpr Duration kFailureWarningAge = minutes(1);  // for failures that cannot be retested

class TrafficCheck {
 public:
  TrafficCheck(proxy::ProxySnapshotPtr snapshot, std::vector<proxy::RecentFailure> failures, MonoTime now,
               std::shared_ptr<const model::Catalog> catalog = nullptr);

  [[nodiscard]] const std::vector<proxy::ProbeTarget>& targets() const { return targets_; }
  // REQUIRES one result per target, in order.
  [[nodiscard]] Findings findings(std::span<const proxy::ProbeResult> results,
                                  std::string_view interface) const;

 private:
  struct Retest {
    Findings explanation;
    std::size_t first_target;
    std::size_t target_count;
  };

  [[nodiscard]] model::Finding judge(const proxy::RecentFailure& failure,
                                     std::span<const proxy::ProbeResult> results,
                                     std::string_view interface) const;

  proxy::ProxySnapshotPtr snapshot_;
  std::shared_ptr<const model::Catalog> catalog_;  // may be null
  std::vector<proxy::RecentFailure> failures_;
  MonoTime now_;
  std::vector<proxy::ProbeTarget> targets_;
  std::map<std::pair<std::string, std::string>, Retest> retests_;  // by source and destination
};

}  // namespace mesh::agent::doctor
