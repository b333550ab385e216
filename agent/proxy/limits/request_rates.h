// How many requests an instance of this host takes (RateLimits of service-defaults), and who may make them when there are too many.
//
// A limit is a bucket: each request takes a place, places come back at the limit's rate, to all who hold some alike. Beside those that
// a caller alone can have there is a reserve, an eighth as many: who holds little finds one there, however much others ask. So each of
// N callers has an Nth of the rate at least, and more while others ask for less; with more callers than places at once it is luck.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "agent/proxy/snapshot/request_limits.h"
#include "base/monitor.h"
#include "base/time.h"

namespace mesh::proxy {

// A core: time is an argument. One thread.
class RateBucket {
 public:
  // Nothing: the request may pass. Otherwise it may not, and the caller's next place comes after this time. A rate other than the one
  // before holds from here on; who holds how much is remembered.
  [[nodiscard]] std::optional<Duration> take(const std::string& caller, const RequestRate& rate, MonoTime now);
  // As good as new.
  [[nodiscard]] bool idle(MonoTime now) const;

 private:
  void give_back(MonoTime now);
  void give_back(double places);

  RequestRate rate_;
  std::map<std::string, double> held_;  // by caller; more than 0
  double taken_ = 0;                    // the sum of that
  MonoTime counted_until_{};
};

// The buckets of this host's instances. Of all workers; any thread: a lock for each request to an instance that has limits.
class RequestRates {
 public:
  // As RateBucket::take().
  [[nodiscard]] std::optional<Duration> take(const std::string& instance, const RequestLimits::Limit& limit, const std::string& caller, MonoTime now);

 private:
  Monitor<std::map<std::string, RateBucket>> buckets_;  // by instance and paths; idle ones go when another is made
};

}  // namespace mesh::proxy
