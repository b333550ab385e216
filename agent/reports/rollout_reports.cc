#include "agent/reports/rollout_reports.h"

#include "net/loop/loop.h"

namespace mesh::agent {

void RolloutReports::update(const Replica& replica) {
  if (!replica.ready()) return;
  held_ = {replica.catalog().index(), policy_hash(replica.catalog()), model::kCommandLevel};
  tell();
}

void RolloutReports::set_term(std::uint64_t term) {
  term_ = term;
  tell();
}

void RolloutReports::tell() {
  constexpr Duration kTime = seconds(5);
  if (!held_ || told_ == std::pair(term_, held_->hash) || std::exchange(telling_, true)) return;
  servers_.request({model::kRolloutReportPath}, encode(*held_), loop_.now() + kTime, [this, news = std::pair(term_, held_->hash)](const Result<Bytes>& answer) {
    telling_ = false;
    if (!answer.ok()) return;
    told_ = news;
    tell();
  });
}

}  // namespace mesh::agent
