#include "agent/proxy/limits/request_rates.h"

#include <algorithm>
#include <chrono>
#include <cmath>

namespace mesh::proxy {

namespace {

constexpr double kNothing = 1e-6;            // what rounding may leave of a place
constexpr std::uint32_t kPartKept = 8;       // one place in so many
constexpr double kPartsOfBurst = 64;         // of large ones several places come back together: that costs a step for each caller

}  // namespace

// ---- one limit ----

std::optional<Duration> RateBucket::take(const std::string& caller, const RequestRate& rate, MonoTime now) {
  give_back(now);
  rate_ = rate;
  const double reserve = (rate.burst + kPartKept - 1) / kPartKept;
  const double all = rate.burst + reserve;
  if (taken_ > all) {  // the limit was higher: everybody's part of what there is stays
    for (auto& [name, held] : held_) held *= all / taken_;
    taken_ = all;
  }
  const double free = all - taken_ + kNothing;
  const auto known = held_.find(caller);
  const double held = known == held_.end() ? 0 : known->second;
  const bool holds_little = held + 1 <= std::max(1.0, free - 1) + kNothing;
  if (free < 1 || (free - 1 < reserve && !holds_little)) {
    const std::size_t callers = held_.size() + (known == held_.end() ? 1 : 0);
    return std::chrono::duration_cast<Duration>(std::chrono::duration<double>(static_cast<double>(callers) / rate.per_second));
  }
  held_[caller] = held + 1;
  taken_ += 1;
  return std::nullopt;
}

bool RateBucket::idle(MonoTime now) const { return std::chrono::duration<double>(now - counted_until_).count() * rate_.per_second >= taken_; }

void RateBucket::give_back(MonoTime now) {
  if (held_.empty()) {
    counted_until_ = now;
    return;
  }
  const double together = std::max(1.0, std::floor(std::min<double>(rate_.burst, rate_.per_second) / kPartsOfBurst));
  const double places = std::floor(std::chrono::duration<double>(now - counted_until_).count() * rate_.per_second / together + kNothing) * together;
  if (places < 1) return;
  counted_until_ += std::chrono::duration_cast<Duration>(std::chrono::duration<double>(places / rate_.per_second));
  give_back(places);
}

// To each the same; what one does not hold is for the others.
void RateBucket::give_back(double places) {
  while (places > kNothing && !held_.empty()) {
    const double each = places / static_cast<double>(held_.size());
    for (auto it = held_.begin(); it != held_.end();) {
      const double given = it->second <= each + kNothing ? it->second : each;
      it->second -= given;
      taken_ -= given;
      places -= given;
      it = it->second == 0 ? held_.erase(it) : std::next(it);
    }
  }
  if (held_.empty()) taken_ = 0;
}

// ---- those of a host ----

std::optional<Duration> RequestRates::take(const std::string& instance, const RequestLimits::Limit& limit, const std::string& caller, MonoTime now) {
  const std::string key = instance + ' ' + limit.name(caller);
  return buckets_.change([&](std::map<std::string, RateBucket>& buckets) {
    auto found = buckets.find(key);
    if (found == buckets.end()) {
      std::erase_if(buckets, [now](const auto& entry) { return entry.second.idle(now); });
      found = buckets.emplace(key, RateBucket()).first;
    }
    return found->second.take(caller, limit.rate, now);
  }, decltype(buckets_)::Wake::Nobody);
}

}  // namespace mesh::proxy
