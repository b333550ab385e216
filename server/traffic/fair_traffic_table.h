// The traffic history, with its pairs shared fairly among the members that report. No I/O; one thread.
#pragma once

#include "base/fair_quota.h"
#include "model/telemetry/traffic_history.h"

namespace mesh::server {

class FairTrafficTable {
 public:
  explicit FairTrafficTable(WallTime now) : table_(now) {}

  // A pair counts against the member that reported it first. New pairs beyond its share are dropped.
  void add(const std::string& member, model::TrafficReport report, WallTime now);
  [[nodiscard]] model::TrafficHistory read(const model::TrafficQuery& query, model::Rights rights,
                                           WallTime now) const;

 private:
  struct Lease {
    FairQuota::Slot slot;
    WallTime renewed;
  };

  [[nodiscard]] bool admit(const std::string& member, const model::PairCounts& pair, WallTime now);

  model::TrafficTable table_;
  FairQuota quota_{model::kTrafficPairsMax};
  std::map<std::pair<std::string, std::string>, Lease> leases_;  // by source and destination
  WallTime swept_{};
  WallTime dropped_{};
};

}  // namespace mesh::server
