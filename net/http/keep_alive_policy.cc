#include "net/http/keep_alive_policy.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "base/ascii.h"
#include "base/text/integer.h"
#include "base/text/scan.h"

namespace mesh::net {
namespace {

constexpr Duration kCloseNoticeTime = seconds(1);  // until every thread has read a server's close
constexpr Duration kKeptCheckIntervalMax = seconds(10);
constexpr Duration kShortestTimeout = milliseconds(100);          // earlier closes are more likely a restart
constexpr Duration kSurvivalMax = kKeptIdleTimeMax - seconds(1);  // checks fall on whole seconds

}  // namespace

Duration parse_keep_alive_timeout(std::string_view value) {
  while (!value.empty()) {
    std::string_view parameter = take_until(value, ',');
    if (same_text(trimmed(take_until(parameter, '=')), "timeout"))
      return seconds(parse_integer<std::uint32_t>(trimmed(parameter, " \t\"")).value_or(0));
  }
  return {};
}

// ---- capacity ----

Duration KeepAlivePolicy::on_dial() {
  ++open_;
  if (capacity_ < kKeepCapacityMin) return {};
  return open_ > capacity_ ? kStallTimeBeyondCapacity : kStallTimeWithinCapacity;
}

void KeepAlivePolicy::on_first_response(MonoTime now) {
  if (++served_ <= capacity_) return;
  capacity_ = served_;
  confirmed_at_ = now + kCloseNoticeTime;
}

void KeepAlivePolicy::on_gone(bool served) {
  --open_;
  if (!served || --served_ != 0) return;
  capacity_ = 0;
  survived_ = announced_ = {};
}

// The server may have closed this connection first, and only then served the one that raised the capacity.
void KeepAlivePolicy::on_lost(MonoTime now) {
  if (now < confirmed_at_) capacity_ = std::min(capacity_, served_);
}

bool KeepAlivePolicy::has_room() const {
  return capacity_ >= kKeepCapacityMin && open_ < capacity_ && kept_ < capacity_ / 2;
}

bool KeepAlivePolicy::try_keep() {
  if (capacity_ < kKeepCapacityMin || open_ >= capacity_) return false;
  ++kept_;
  return true;
}

std::size_t KeepAlivePolicy::surplus() const {
  if (capacity_ < kKeepCapacityMin) return kept_;
  const std::size_t over_half = kept_ - std::min(kept_, capacity_ / 2);
  const std::size_t over_spare = open_ < capacity_ ? 0 : open_ - capacity_ + 1;
  return std::min(kept_, std::max(over_half, over_spare));
}

// ---- timeout ----

void KeepAlivePolicy::on_announced(Duration timeout) {
  if (std::exchange(announced_, timeout) == timeout) return;
  // Once the server has closed a connection early, only survival raises the estimate.
  survived_ = lowered_at_ == MonoTime{} ? timeout : std::min(survived_, timeout);
  timeout_ = timeout;
  regular_ = timeout != Duration{} && survived_ == timeout;
}

// A connection that was idle before an early close may still have the server's former timeout.
void KeepAlivePolicy::on_survived(MonoTime idle_since, MonoTime now) {
  survived_ = std::max(survived_, now - std::max(idle_since, lowered_at_));
}

void KeepAlivePolicy::on_idle_close(Duration idle, MonoTime now) {
  const bool is_first = timeout_ == Duration{} && idle >= survived_ * 2 / 3;
  // Many servers look for expired connections only once a second.
  regular_ = idle >= timeout_ * 2 / 3 && idle <= timeout_ * 3 / 2 && idle >= survived_ * 2 / 3;
  timeout_ = idle;
  if (!regular_ && !is_first) capacity_ = 0;  // the server may be overloaded, or restarting
  if (idle < survived_ || !regular_) lowered_at_ = now;
  survived_ = regular_ ? std::min(survived_, idle) : Duration{};
}

Duration KeepAlivePolicy::idle_time_max() const {
  if (open_ > served_ && open_ > capacity_) return kYieldTime;
  const bool knows_timeout = (regular_ || timeout_ == announced_) && timeout_ >= kShortestTimeout;
  return knows_timeout ? std::max(timeout_, survived_) / 2 : kKeptIdleTimeMax;
}

Duration KeepAlivePolicy::safe_idle_time() const { return std::min(survived_, kKeptIdleTimeMax) / 2; }

bool KeepAlivePolicy::needs_witness() const {
  return survived_ < kSurvivalMax && !(regular_ && survived_ >= timeout_ / 2);
}

MonoTime KeepAlivePolicy::next_check(MonoTime idle_since, MonoTime now) const {
  const MonoTime end(std::chrono::floor<seconds>(idle_since + kKeptIdleTimeMax));
  if (now >= end) return kNever;
  const MonoTime new_record = std::max(idle_since, lowered_at_) + survived_ * 5 / 4;
  const MonoTime wanted = std::clamp(new_record, now, now + kKeptCheckIntervalMax);
  return std::min(end, MonoTime(std::chrono::floor<seconds>(wanted)) + seconds(1));
}

}  // namespace mesh::net
