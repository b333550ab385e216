#include "agent/reports/rollout_reports.h"

#include "net/loop/loop.h"

namespace mesh::agent {
namespace {

// An older leader responds with nothing, or with the result of storing the agent's level.
Result<model::RolloutReceipt> receipt_of(const Result<Bytes>& reply) {
  if (!reply.ok()) return reply.error();
  const auto receipt = decode<model::RolloutReceipt>(*reply);
  return receipt.ok() ? *receipt : model::RolloutReceipt{};
}

}  // namespace

void RolloutReports::update(const Replica& replica) {
  if (replica.ready()) update(replica.catalog(), replica.news());
}

void RolloutReports::update(const model::Catalog& catalog, const WatchNews& news) {
  const std::uint64_t hash = policy_hash(catalog);
  held_ = Policy{{catalog.index(), hash, model::kCommandLevel}, hash - catalog.table_hash(model::kTableAcl)};
  notice_ = news.notice;
  if (notice_) term_ = notice_->term;
  tell();
}

void RolloutReports::set_term(std::uint64_t term) {
  term_ = term;
  tell();
}

// The leader's requests arrive in notices, so without those every change is reported.
bool RolloutReports::is_due() const {
  if (!held_ || (notice_ && notice_->leader.empty())) return false;
  if (!told_ || told_term_ != term_ || told_->hash_without_acl != held_->hash_without_acl) return true;
  if (told_->report.hash == held_->report.hash) return false;
  return !on_request_ || !notice_ || told_->report.index < notice_->rollout_index;
}

void RolloutReports::tell() {
  constexpr Duration kTime = seconds(5);
  if (!is_due() || std::exchange(telling_, true)) return;
  auto done = [this, policy = *held_, term = term_](const Result<model::RolloutReceipt>& receipt) {
    telling_ = false;
    if (!receipt.ok()) return;
    told_ = policy;
    told_term_ = term;
    on_request_ = receipt->on_request;
    tell();
  };
  servers_.request({model::kRolloutReportPath}, encode(held_->report), loop_.now() + kTime,
                   [done](const Result<Bytes>& reply) { done(receipt_of(reply)); });
}

}  // namespace mesh::agent
