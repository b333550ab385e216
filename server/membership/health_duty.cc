#include "server/membership/health_duty.h"

#include <algorithm>
#include <utility>

#include "base/telemetry/log.h"
#include "gossip/driver.h"
#include "model/catalog/silence_grace.h"
#include "server/rpc/validate.h"

namespace mesh::server {

HealthDuty::HealthDuty(ServiceParts parts, const NodeHealthOptions& options)
    : parts_(std::move(parts)), health_(options, parts_.node_id), timer_(parts_.loop, [this] { look(); }) {
  if (parts_.metrics == nullptr) return;
  verdicts_ = parts_.metrics->counters({.name = "meshd_health_verdicts_total",
                                        .help = "Changes of serfHealth that this leader proposed.",
                                        .labels = {"status"}});
  doubts_ = parts_.metrics->gauge({"meshd_health_doubts", "1 while most nodes appear to have failed and this leader suspects its own network"});
}

void HealthDuty::on_role() {
  const bool led = std::exchange(leads_, parts_.host.is_leader());
  if (leads_ && !led) health_.lead();
  if (leads_) return wake();
  timer_.stop();
  doubts_.set(0);
}

void HealthDuty::gossip_started() {
  health_.gossip_started(parts_.loop.now());
  wake();
}

void HealthDuty::on_member(const gossip::MemberEvent& event) {
  health_.on_member(event);
  const std::string id = event.member.id.to_string();
  const bool failed = event.member.state == gossip::MemberState::Failed && event.kind != gossip::MemberEventKind::Forgotten;
  if (failed && event.member.address.valid()) failed_.insert_or_assign(id, gossip::from_peer(event.member.address));
  else failed_.erase(id);
  if (leads_) health_.recheck(id);
  wake();
}

void HealthDuty::on_changes(const model::ChangeSet& changes) {
  if (!leads_) return;
  for (const model::RowChange& row : changes.rows) {
    if (row.table_id != model::kTableNodes || parts_.state().member(row.key) == nullptr) continue;
    health_.recheck(row.key);
    wake();
  }
}

void HealthDuty::on_loaded() {
  health_.rescan();
  wake();
}

// While a command is under way its result wakes.
void HealthDuty::wake() {
  if (leads_ && !proposing_) timer_.start_at(std::max(parts_.loop.now(), looked_at_ + pace_));
}

void HealthDuty::look() {
  looked_at_ = parts_.loop.now();
  model::NodeHealthCommand command;
  command.verdicts = health_.decide(looked_at_, parts_.state());
  const bool more_to_write = command.verdicts.size() == kVerdictsMax;
  const std::size_t steps = more_to_write ? 1 : 1 + health_.unsettled() / kHealthPaceNodes;
  pace_ = kHealthPace * static_cast<std::int64_t>(steps);
  if (health_.doubting() != std::exchange(doubted_, health_.doubting()) && doubted_)
    LOG_WARN("most nodes appear to have failed, possibly because of this server's network; waiting for confirmation before marking them critical");
  doubts_.set(doubted_ ? 1 : 0);
  if (command.verdicts.empty()) return timer_.start_at(std::min(looked_at_ + kHealthInterval, health_.next_deadline()));
  for (const model::NodeVerdict& verdict : command.verdicts) {
    const model::Check* stored = parts_.state().catalog().check(verdict.node_id, model::kSerfHealth);
    if (stored != nullptr && model::is_in_grace(*stored) && verdict.status == stored->status) continue;  // already reported
    verdicts_.with({enum_text(verdict.status)}).add();
    LOG_INFO("node health", {"node", verdict.node_id.text()}, {"serfHealth", enum_text(verdict.status)}, {"why", verdict.output});
  }
  proposing_ = true;
  parts_.propose(model::make_command(std::move(command)), [this](Result<Bytes> result) { on_result(status_of(result)); });
}

void HealthDuty::on_result(const Status& status) {
  proposing_ = false;
  if (!leads_) return;
  if (status.ok()) return wake();
  LOG_WARN("failed to write node health", {"why", status.error()});
  timer_.start_after(kHealthRetry);
}

}  // namespace mesh::server
