// The open step of the traffic history, shared fairly among the members that report. No I/O; one thread.
#pragma once

#include "base/fair_quota.h"
#include "server/traffic/traffic_merge.h"

namespace mesh::server {

inline constexpr std::uint64_t kTrafficLeaseSteps = 360;  // an idle pair leaves its member's share

class FairTrafficTable {
 public:
  // A pair counts against the member that reported it first. New pairs beyond its share are dropped.
  // REQUIRES pairs that passed sanitize_pair().
  void add(const std::string& member, const model::TrafficReport& report);
  // Returns everything that was added since the previous call.
  [[nodiscard]] model::TrafficStep close(WallTime start);

 private:
  struct Lease {
    FairQuota::Slot slot;
    std::uint64_t renewed;
  };

  [[nodiscard]] bool admit(const std::string& holder, const model::PairCounts& pair);

  TrafficMerger merger_;
  FairQuota quota_{model::kTrafficPairsMax};
  std::map<std::pair<std::string, std::string>, Lease> leases_;  // by source and destination
  std::map<std::string, std::size_t> slice_bytes_;               // by holder
  std::uint64_t steps_ = 0;
  bool dropped_ = false;
};

}  // namespace mesh::server
