#include "server/traffic/fair_traffic_table.h"

#include "model/peering/service_key.h"

namespace mesh::server {

bool FairTrafficTable::admit(const std::string& holder, const model::PairCounts& pair) {
  std::pair key(pair.source, pair.destination);
  if (const auto known = leases_.find(key); known != leases_.end()) {
    known->second.renewed = steps_;
    return true;
  }
  FairQuota::Slot slot = quota_.acquire(holder);
  if (slot == nullptr) return false;
  leases_.emplace(std::move(key), Lease{std::move(slot), steps_});
  return true;
}

void FairTrafficTable::add(const std::string& member, const model::TrafficReport& report) {
  // A peer can invent callers at many members, so all remote callers draw on one separate share.
  const std::string peers(model::kPeerPrefix);
  for (const model::PairCounts& pair : report.pairs) {
    const std::string& holder = model::is_peer_key(pair.source) ? peers : member;
    if (!admit(holder, pair)) {
      dropped_ = true;
      continue;
    }
    std::size_t& held = slice_bytes_[holder];
    held += merger_.add(pair, held);
  }
}

model::TrafficStep FairTrafficTable::close(WallTime start) {
  model::TrafficStep step = merger_.take();
  step.start = start;
  step.recorded = 1;
  step.truncated = std::exchange(dropped_, false) || step.truncated;
  slice_bytes_.clear();
  ++steps_;
  std::erase_if(leases_,
                [this](const auto& lease) { return steps_ - lease.second.renewed > kTrafficLeaseSteps; });
  return step;
}

}  // namespace mesh::server
