// Servers close a connection on which too many streams are reset (CVE-2023-44487), which fails the requests
// of all its callers. A connection therefore takes another request only while every open one could be reset
// within the server's limit. Web servers also limit the number of its requests. Pure.
#pragma once

#include <cstddef>
#include <cstdint>

#include "base/time.h"
#include "net/http2/session.h"

namespace mesh::net {

class ResetBudget {
 public:
  explicit ResetBudget(Http2ResetLimit limit) : by_ratio_(limit == Http2ResetLimit::RateAndRatio) {}

  void on_request() {
    credit_ += kRequestCredit;
    ++requests_;
  }
  void on_reset(MonoTime now) {
    credit_ -= kResetCost;
    previous_ = recent(now) - (now < period_end_ ? current_ : 0);
    if (now >= period_end_) {
      current_ = 0;
      period_end_ = now + kPeriod;
    }
    ++current_;
  }
  // Charges for a SETTINGS frame. False if it would endanger one of the `open` streams.
  [[nodiscard]] bool take_settings(std::size_t open) {
    if (by_ratio_ && open > 1 && credit_ < kSettingsCost) return false;
    credit_ -= kSettingsCost;
    return true;
  }
  [[nodiscard]] bool admits(std::size_t open, MonoTime now) const {
    if (by_ratio_ && (requests_ >= kRequestsMax || credit_ < kResetCost * static_cast<std::int64_t>(open)))
      return false;
    return current_ == 0 || recent(now) + open < kResetsMax;
  }
  // Whether an idle connection should be replaced.
  [[nodiscard]] bool is_spent(MonoTime now) const {
    return (by_ratio_ && (requests_ >= kRequestsMax || credit_ < 0)) || recent(now) >= kResetsMax / 2;
  }

 private:
  // Netty allows 200 resets in 30 s, and Jetty 128 in a second.
  static constexpr std::size_t kResetsMax = 100;
  static constexpr Duration kPeriod = seconds(30);
  // Tomcat's overhead count, with its sign reversed. It starts at 100, and each of our settings costs 10.
  static constexpr std::int64_t kInitialCredit = 50;
  static constexpr std::int64_t kRequestCredit = 20;
  static constexpr std::int64_t kResetCost = 50;
  static constexpr std::int64_t kSettingsCost = 10;
  // Hypercorn closes a connection after 1,000 requests, without finishing its open streams.
  static constexpr std::size_t kRequestsMax = 900;

  // Includes at least the last kPeriod.
  [[nodiscard]] std::size_t recent(MonoTime now) const {
    if (now < period_end_) return current_ + previous_;
    return now < period_end_ + kPeriod ? current_ : 0;
  }

  bool by_ratio_;
  std::int64_t credit_ = kInitialCredit;
  std::size_t requests_ = 0;
  MonoTime period_end_{};
  std::size_t current_ = 0;
  std::size_t previous_ = 0;
};

}  // namespace mesh::net
