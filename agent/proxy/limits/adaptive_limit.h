// AdaptiveLimit: how many requests may be under way to a service, by the time that its answers take (Adaptive of UpstreamLimits). While they
// take as long as when few were under way, it rises; when they take longer, requests wait for each other there, and it falls in
// proportion, as Netflix's gradient limiter does (Netflix/concurrency-limits). What answers take by themselves is measured again now and
// then, with few under way for a moment, as Envoy has it: else the limit would get used to a queue.
//
// A core: time is an argument. One thread.
#pragma once

#include <cstdint>

#include "base/time.h"

namespace mesh::proxy {

class AdaptiveLimit {
 public:
  static constexpr std::uint32_t kFirst = 20;
  static constexpr std::uint32_t kMin = 4;
  static constexpr std::uint32_t kMax = 10'000;
  static constexpr std::uint32_t kAnswers = 100;                // that a look needs: by chance they take longer or shorter
  static constexpr std::uint32_t kAnswersAlone = 50;            // likewise, while few are under way
  static constexpr Duration kLookMin = milliseconds(100);       // and so long at least
  static constexpr Duration kMeasureEvery = seconds(30);
  static constexpr Duration kMeasureMax = seconds(1);           // or 3 answers by themselves: then those that came are enough
  static constexpr double kTolerance = 2;                       // of the time that answers take by themselves

  // Under way at a time, from now on.
  [[nodiscard]] std::uint32_t allowed() const { return allowed_; }
  // An answer has begun, or was not waited for any longer. under_way: requests, with this one.
  void answered(Duration took, std::uint32_t under_way, MonoTime now);

 private:
  void look(MonoTime now);
  void begin(MonoTime now, bool measures);

  double limit_ = kFirst;
  std::uint32_t allowed_ = kFirst;
  Duration alone_{};        // what an answer takes by itself; 0: not known yet
  MonoTime measured_at_{};
  // The present look.
  bool measures_ = true;
  MonoTime began_{};
  Duration sum_{};
  std::uint32_t answers_ = 0;
  std::uint32_t most_under_way_ = 0;
};

}  // namespace mesh::proxy
