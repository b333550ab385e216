#include "agent/rollout_reports.h"

#include "net/loop.h"

namespace mesh::agent {

void RolloutReports::update(const Replica& replica) {
  if (!replica.ready()) return;
  const model::RolloutReport held{replica.catalog().index(), policy_hash(replica.catalog())};
  due_ = due_ || !held_ || held_->hash != held.hash;
  held_ = held;
  tell();
}

void RolloutReports::set_term(std::uint64_t term) {
  const bool again = std::exchange(failed_, false);
  due_ = std::exchange(term_, term) != term || again || due_;
  tell();
}

void RolloutReports::tell() {
  constexpr Duration kTime = seconds(5);
  if (!due_ || telling_ || !held_) return;
  due_ = false;
  telling_ = true;
  servers_.report_rollout(*held_, loop_.now() + kTime, [this](const Result<Bytes>& told) {
    telling_ = false;
    failed_ = !told.ok();
    tell();
  });
}

}  // namespace mesh::agent
