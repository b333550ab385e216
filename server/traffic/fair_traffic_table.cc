#include "server/traffic/fair_traffic_table.h"

#include "model/peering/service_key.h"

namespace mesh::server {

bool FairTrafficTable::admit(const std::string& member, const model::PairCounts& pair, WallTime now) {
  std::pair key(pair.source, pair.destination);
  if (const auto known = leases_.find(key); known != leases_.end()) {
    known->second.renewed = now;
    return true;
  }
  // A peer can invent callers at many members, so all remote callers draw on one separate share.
  const std::string holder = model::is_peer_key(pair.source) ? std::string(model::kPeerPrefix) : member;
  FairQuota::Slot slot = quota_.acquire(holder);
  if (slot == nullptr) return false;
  leases_.emplace(std::move(key), Lease{std::move(slot), now});
  return true;
}

void FairTrafficTable::add(const std::string& member, model::TrafficReport report, WallTime now) {
  // The table expires its pairs on the same schedule.
  if (now - swept_ >= minutes(1)) {
    swept_ = now;
    std::erase_if(leases_,
                  [now](const auto& lease) { return lease.second.renewed < now - model::kTrafficPeriodMax; });
  }
  if (std::erase_if(report.pairs, [&](const auto& pair) { return !admit(member, pair, now); }) != 0)
    dropped_ = now;
  table_.add(report, now);
}

model::TrafficHistory FairTrafficTable::read(const model::TrafficQuery& query, model::Rights rights,
                                             WallTime now) const {
  model::TrafficHistory history = table_.read(query, std::move(rights), now);
  history.truncated = history.truncated || dropped_ >= history.from;
  return history;
}

}  // namespace mesh::server
