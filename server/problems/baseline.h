// What is usual for the calls of one pair, and how a step differs from it. No I/O; one thread at a time.
#pragma once

#include "server/problems/hop_history.h"

namespace mesh::server {

using LatencyCounts = std::array<float, model::kTrafficLatencyBounds.size() + 1>;

[[nodiscard]] float pair_column(const model::PairCounts& pair, std::size_t column);
[[nodiscard]] float slice_extra(const model::TrafficSlice& slice, model::SliceCount which);
[[nodiscard]] bool slice_is(const model::TrafficSlice& slice, model::TrafficDimension dimension);
[[nodiscard]] float calls_from_bucket(std::span<const std::uint64_t> latencies, std::size_t first);
// The upper bound of the bucket that holds the quantile, or 0 without calls.
[[nodiscard]] float quantile_bound(const LatencyCounts& counts, float quantile);
// The calls that are not errors, but got no 1xx, 2xx or 304 response either.
[[nodiscard]] float unsuccessful_calls(const model::TrafficSlice& slice);

// A quantity's level, and the latest run of steps in which it was far higher than before.
struct Trend {
  float usual = 0;
  StepRange rise;
  float from = 0;
  float to = 0;

  // A rise of under `floor` is noise.
  void add(float value, float factor, float floor, WallTime start);
  // Whether the rise began about when the range did, and lasted about as long.
  [[nodiscard]] bool rises_in(StepRange range) const;
};

// Notices a destination that stops responding, although no call ends.
class ResponseFlow {
 public:
  struct Step {
    float sent = 0;      // bytes that await a response
    float received = 0;  // bytes, or HTTP responses
    float stuck = 0;     // calls or connections that have been waiting for seconds
    bool http = false;   // otherwise the caller's last message may need no response
  };
  void add(const Step& step, WallTime start);

  [[nodiscard]] bool unresponsive() const;
  // Whether two steps in a row, up to about `step`, had no response.
  [[nodiscard]] bool was_silent(WallTime step) const;
  [[nodiscard]] const Step& usual() const { return usual_; }
  [[nodiscard]] StepRange silence() const { return silence_; }

 private:
  StepRange silence_;
  Step usual_;
  std::uint8_t answered_steps_ = 0;    // since the last unanswered one
  std::uint8_t unanswered_steps_ = 0;  // in a row
  bool awaited_ = false;               // the caller surely expects a response
};

class StatusBaseline {
 public:
  // Returns how many of the step's unsuccessful calls count as failures. `calls` excludes its errors.
  float add(const model::PairCounts& pair, float calls, float errors, bool learn);
  // For a pair that has never succeeded, but takes over the calls of another.
  void inherit(float successes) { *this = {}, successes_ = successes; }
  [[nodiscard]] float successes() const { return successes_; }

 private:
  float calls_ = 0;  // decayed sums, for the paths that have worked
  float unsuccessful_ = 0;
  float surplus_ = 0;    // their CUSUM statistic
  float deficit_ = 0;    // likewise, of the successes that strays replace
  float successes_ = 0;  // per step
  float strays_ = 0;     // per step: redirects, and 4xx on paths that have never worked
};

class LatencyBaseline {
 public:
  struct Verdict {
    LatencyCounts counts{};  // without the paths that have always been slow, such as long polls
    std::size_t bucket = 0;  // the first that is slow, compared with the past or with the other instances
    float slow = 0;
    std::size_t mean_bucket = 0;  // the first above the mean if that has doubled, and otherwise zero

    // Also counts the calls from this bucket on as slow.
    void count_from(std::size_t first);
  };
  [[nodiscard]] Verdict judge(const model::PairCounts& pair, bool was_slow);
  void learn(const model::PairCounts& pair, const Verdict& verdict);
  [[nodiscard]] bool has_long_polls() const;
  // The step's requests on the other paths, and the time that these would usually take.
  [[nodiscard]] HopChange without_long_polls(const model::PairCounts& pair);

 private:
  struct Path {
    std::uint16_t hash = 0;
    std::uint16_t fast_calls = 0;  // in a row, until there are enough
    float timed = 0;               // these two fade
    float waited = 0;

    [[nodiscard]] bool is_long_poll() const { return waited > 2.5F * timed; }
  };
  [[nodiscard]] Path* path_of(const model::TrafficSlice& slice);

  LatencyCounts counts_{};
  std::vector<Path> paths_;
  float ceiling_ = 0;  // of the slow bucket; it rises so slowly that a gradual slowdown is not learned
  std::uint8_t steps_ = 0;
};

}  // namespace mesh::server
