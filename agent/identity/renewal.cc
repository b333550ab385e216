#include "agent/identity/renewal.h"

#include <algorithm>

#include "model/identity/ca_config.h"

namespace mesh::agent {

namespace {

bool is_premature(Validity validity, TwoClocks now) { return std::max(now.wall, now.wall - now.ahead) < validity.not_before; }
bool is_expired(Validity validity, TwoClocks now) { return std::min(now.wall, now.wall - now.ahead) >= validity.not_after; }

}  // namespace

void RenewalPlan::want(const std::string& subject) { entries_.try_emplace(subject); }

void RenewalPlan::drop(std::string_view subject) {
  if (const auto found = entries_.find(subject); found != entries_.end()) entries_.erase(found);
}

void RenewalPlan::on_certificate(TwoClocks now, const std::string& subject, Validity validity) {
  const Duration life = std::max(Duration{}, validity.not_after - validity.not_before);
  // A seventh of a short life would be over on arrival, because certificates are backdated.
  const Duration share = std::max(life / kRenewalShare, life < model::kLeafTtlMin ? Duration{} : 2 * model::kLeafBackdating);
  Entry& entry = entries_[subject];
  const bool asked = entry.asking;
  const Duration backoff = std::min(entry.backoff, kRenewalIntervalMin);
  entry = Entry{};
  entry.validity = validity;
  entry.renew_at = validity.not_before + rng_.between(share * 4 / 5, share);
  entry.retry_at = entry.rest_until = now.mono;
  if (!asked) return;
  if (is_premature(validity, now)) {  // the signer's clock is still wrong
    entry.retry_at += backoff;
    entry.backoff = 2 * backoff;
  } else {
    (is_expired(validity, now) ? entry.retry_at : entry.rest_until) += kRenewalIntervalMin;
  }
}

void RenewalPlan::renew_within(TwoClocks now, std::string_view subject, Duration spread) {
  const auto found = entries_.find(subject);
  if (found == entries_.end() || !found->second.renew_at) return;
  found->second.renew_at = std::min(*found->second.renew_at, now.wall + rng_.between(Duration{}, spread));
}

void RenewalPlan::renew_now(TwoClocks now, std::string_view subject) {
  renew_within(now, subject, {});
  const auto found = entries_.find(subject);
  if (found != entries_.end() && found->second.backoff == kRenewalBackoffMin) found->second.retry_at = found->second.rest_until = now.mono;
}

void RenewalPlan::on_failed(TwoClocks now, std::string_view subject) {
  const auto found = entries_.find(subject);
  if (found == entries_.end()) return;
  Entry& entry = found->second;
  entry.asking = false;
  // It stays due if the clock is set back, because only a success clears the failure that doctor reports.
  if (entry.renew_at) entry.renew_at = std::min(*entry.renew_at, entry.validity.not_before);
  entry.retry_at = now.mono + rng_.between(entry.backoff / 2, entry.backoff);
  entry.backoff = std::min(entry.backoff * 2, kRenewalBackoffMax);
}

void RenewalPlan::retry_failed(TwoClocks now) {
  for (auto& [subject, entry] : entries_) {
    if (entry.backoff == kRenewalBackoffMin) continue;
    entry.backoff = kRenewalBackoffMin;
    entry.retry_at = std::min(entry.retry_at, now.mono + kRenewalBackoffMin);
  }
}

std::size_t RenewalPlan::asking() const {
  return static_cast<std::size_t>(std::count_if(entries_.begin(), entries_.end(), [](const auto& e) { return e.second.asking; }));
}

Duration RenewalPlan::time_until_due(const Entry& entry, TwoClocks now) {
  const Duration retry = entry.retry_at - now.mono;
  if (!entry.renew_at || is_premature(entry.validity, now) || is_expired(entry.validity, now)) return retry;
  return std::max({retry, entry.rest_until - now.mono, *entry.renew_at - now.wall});
}

std::vector<std::string> RenewalPlan::take_due(TwoClocks now) {
  const std::size_t room = kAsksMax - std::min(kAsksMax, asking());
  std::multimap<std::optional<WallTime>, std::string> due;  // what has no certificate comes first
  for (const auto& [subject, entry] : entries_) {
    if (due.size() == room && (room == 0 || !due.rbegin()->first)) break;
    if (entry.asking || time_until_due(entry, now) > Duration{}) continue;
    due.emplace(entry.renew_at, subject);
    if (due.size() > room) due.erase(std::prev(due.end()));
  }
  std::vector<std::string> taken;
  for (auto& [renew_at, subject] : due) {
    entries_.find(subject)->second.asking = true;
    taken.push_back(std::move(subject));
  }
  return taken;
}

MonoTime RenewalPlan::next_deadline(TwoClocks now) const {
  if (asking() >= kAsksMax) return kNever;
  MonoTime next = kNever;
  for (const auto& [subject, entry] : entries_) {
    if (entry.asking) continue;
    next = std::min(next, now.mono + std::clamp(time_until_due(entry, now), Duration{}, kRenewalLookInterval));
    if (next == now.mono) break;
  }
  return next;
}

}  // namespace mesh::agent
