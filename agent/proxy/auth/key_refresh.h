// Lets workers request a jwt-provider's keys when no known key verifies a token, which is how a rotation
// shows (OpenID Connect Core 1.0, section 10.1.1). Any client can send such a token, so requests are
// rate-limited. Any thread.
#pragma once

#include <atomic>
#include <utility>

#include "base/function.h"
#include "base/time.h"

namespace mesh::proxy {

inline constexpr Duration kKeyRefreshInterval = seconds(10);
inline constexpr Duration kKeyRefreshWaitMax = seconds(2);
inline constexpr Duration kKeyRefreshPoll = milliseconds(20);

class KeyRefresh {
 public:
  // `fetch` is called on the requesting thread.
  explicit KeyRefresh(UniqueFunction<void()> fetch) : fetch_(std::move(fetch)) {}

  void request(MonoTime now) {
    MonoTime allowed = allowed_at_;
    if (now >= allowed && allowed_at_.compare_exchange_strong(allowed, now + kKeyRefreshInterval)) fetch_();
  }
  // Whether new keys may be about to arrive.
  [[nodiscard]] bool pending(MonoTime now) const {
    const MonoTime allowed = allowed_at_;
    return allowed != abandoned_.load() && now < allowed - kKeyRefreshInterval + kKeyRefreshWaitMax;
  }
  // The fetch brought no new keys.
  void abandon() { abandoned_ = allowed_at_.load(); }

 private:
  UniqueFunction<void()> fetch_;
  std::atomic<MonoTime> allowed_at_{MonoTime{}};  // of the next request; also identifies the last one
  std::atomic<MonoTime> abandoned_{MonoTime{}};
};

}  // namespace mesh::proxy
