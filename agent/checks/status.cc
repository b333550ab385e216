#include "agent/checks/status.h"

#include <algorithm>
#include <limits>
#include <utility>

namespace mesh::agent {

using model::CheckStatus;

namespace {

constexpr std::uint32_t kFlapFallsDefault = 4;
constexpr int kFlapWithinIntervals = 30;
constexpr int kFlapHoldIntervals = 6;

std::uint32_t or_one(std::uint32_t count) { return std::max(count, 1U); }

void count_up(std::uint32_t& count) {
  if (count < std::numeric_limits<std::uint32_t>::max()) ++count;
}

}  // namespace

StatusCore::Rules StatusCore::rules_of(const model::CheckDefinition& definition) {
  const std::uint32_t for_critical = or_one(definition.failures_before_critical);
  const model::Flap& flap = definition.flap;
  const std::uint32_t for_warning = definition.failures_before_warning;
  return {.successes_for_passing = or_one(definition.success_before_passing),
          .failures_for_warning = for_warning == 0 ? for_critical : for_warning,
          .failures_for_critical = for_critical,
          .deregister_after = definition.service_id.empty() ? Duration{} : definition.deregister_after,
          .falls = flap.off || definition.service_id.empty() ? 0 : flap.falls != 0 ? flap.falls : kFlapFallsDefault,
          .within = flap.within != Duration{} ? flap.within : kFlapWithinIntervals * interval_of(definition),
          .hold = flap.hold != Duration{} ? flap.hold : kFlapHoldIntervals * interval_of(definition),
          .is_ttl = definition.ttl != Duration{}};
}

StatusCore::StatusCore(const model::CheckDefinition& definition, CheckStatus status, MonoTime now)
    : rules_(rules_of(definition)), status_(status), critical_since_(now) {}

void StatusCore::redefine(const model::CheckDefinition& definition) {
  rules_ = rules_of(definition);
  successes_ = failures_ = 0;
  falls_.clear();
  held_until_ = {};
}

std::optional<CheckStatus> StatusCore::on_result(MonoTime now, CheckStatus result, const std::function<bool()>& may_hold) {
  if (result == CheckStatus::Critical) {
    confirm(now);
    count_up(failures_);
    successes_ = 0;
  } else {
    count_up(successes_);
    failures_ = 0;
  }
  auto status = judge(result);
  if (result == CheckStatus::Critical) note_failure(now, status == CheckStatus::Critical && (status_ != CheckStatus::Critical || held_));
  if (held_) critical_since_ = now;
  // Also called for a failure, which gives a partial catalog time to load the other instances.
  const bool can_hold = now < held_until_ && may_hold();
  held_ = can_hold && result != CheckStatus::Critical && status_ == CheckStatus::Critical;
  if (held_) status = CheckStatus::Critical;
  if (status) set_status(now, *status);
  return status;
}

void StatusCore::note_failure(MonoTime now, bool falls) {
  if (rules_.falls == 0) return;
  if (falls) falls_.push_back(now);
  if (falls_.size() > rules_.falls) falls_.erase(falls_.begin());
  const bool flaps = falls_.size() == rules_.falls && now - falls_.front() <= rules_.within;
  if (flaps || now < held_until_) held_until_ = now + rules_.hold;
}

std::optional<CheckStatus> StatusCore::judge(CheckStatus result) const {
  if (result != CheckStatus::Critical)
    return successes_ >= rules_.successes_for_passing ? std::optional(result) : std::nullopt;
  if (failures_ >= rules_.failures_for_critical) return CheckStatus::Critical;
  if (failures_ < rules_.failures_for_warning || status_ == CheckStatus::Critical) return std::nullopt;
  return CheckStatus::Warning;
}

void StatusCore::set_status(MonoTime now, CheckStatus status) {
  if (status == CheckStatus::Critical && status_ != CheckStatus::Critical) critical_since_ = now;
  status_ = status;
}

void StatusCore::confirm(MonoTime now) {
  if (!std::exchange(confirmed_, true)) critical_since_ = now;
}

MonoTime StatusCore::expires_at() const {
  if (rules_.is_ttl ? !confirmed_ : failures_ == 0) return kNever;
  if (status_ != CheckStatus::Critical || held_ || rules_.deregister_after == Duration{}) return kNever;
  return rules_.deregister_after >= kNever - critical_since_ ? kNever : critical_since_ + rules_.deregister_after;
}

}  // namespace mesh::agent
