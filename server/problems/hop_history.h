// The recent and usual measurements of one pair's calls. No I/O; one thread at a time.
#pragma once

#include "model/problems/problem.h"
#include "model/telemetry/traffic_history.h"

namespace mesh::server {

// The starts of the first and the last step.
struct StepRange {
  WallTime since;
  WallTime until;

  // NOLINTNEXTLINE(modernize-use-nullptr): it misreads the comparison with 0
  friend auto operator<=>(const StepRange&, const StepRange&) = default;
};

// Sums over some steps.
struct HopTally {
  float steps = 0;
  float calls = 0;  // requests, or TCP connections
  float errors = 0;
  float timed = 0;      // requests or turns that ended
  float waited = 0;     // seconds, including those of calls that are still waiting
  float estimated = 0;  // the part of `timed` for which a released agent reported only a histogram
  float replies = 0;
  float error_replies = 0;
  float round_trips = 0;
  float round_trip_seconds = 0;
  float segments = 0;
  float retransmits = 0;

  [[nodiscard]] static HopTally of_step(const model::PairCounts& pair);
  [[nodiscard]] static HopTally of_slice(const model::TrafficSlice& slice);
  void add(const HopTally& more, float weight = 1);

  [[nodiscard]] bool is_timed() const { return timed > 0 || waited > 0; }
  [[nodiscard]] float per_second(float sum) const { return steps > 0 ? sum / (steps * kStepSeconds) : 0; }
  [[nodiscard]] float mean() const { return waited / std::max(1.0F, timed); }
  [[nodiscard]] float round_trip() const { return round_trips > 0 ? round_trip_seconds / round_trips : 0; }
  [[nodiscard]] float error_share() const { return calls > 0 ? errors / calls : 0; }
  [[nodiscard]] float error_reply_share() const { return replies > 0 ? error_replies / replies : 0; }
  [[nodiscard]] model::HopFigures figures() const;

  static constexpr float kStepSeconds = std::chrono::duration<float>(model::kTrafficStep).count();
};

// A wait is in seconds per second, which is the mean number of waiting calls. Unlike a time per call, it can
// be compared between hops with different rates.
struct HopChange {
  HopTally before;
  HopTally now;

  // Whether a call takes this many times as long as before, and at least `floor` seconds longer.
  [[nodiscard]] bool is_slower(float factor, float floor) const;
  // What slower calls add, but not what more calls add.
  [[nodiscard]] float added_wait() const;
  // The parts of that which longer round trips and retransmissions explain.
  [[nodiscard]] float delay_wait() const;
  [[nodiscard]] float loss_wait() const;
  [[nodiscard]] bool is_lossy() const;
  // Per second; zero unless they are well above their usual share.
  [[nodiscard]] float added_error_replies() const;
  [[nodiscard]] bool fails_more() const {
    return now.error_share() > 2 * before.error_share() || added_error_replies() > 0;
  }
};

class HopHistory {
 public:
  void add(WallTime start, const HopTally& step);
  [[nodiscard]] HopTally before(WallTime since) const;
  // Compares the last steps of the range with the time before it.
  [[nodiscard]] HopChange compare(StepRange range) const;
  // Keeps the steps of an incident from becoming usual.
  void exclude(StepRange range);

 private:
  struct Step {
    WallTime start;
    HopTally tally;
    bool excluded = false;
  };
  std::array<Step, 12> recent_{};  // newest first
  HopTally usual_;                 // of the older steps, which fade
};

}  // namespace mesh::server
