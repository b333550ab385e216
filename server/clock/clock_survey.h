// ClockSurvey: the time that the servers agree on, from this server's clock and samples of the others'.
//
// The agreed time is the median of the clocks, so one wrong clock among three has no effect. Two clocks
// cannot outvote each other. The earlier one counts then, unless the cluster has already passed it. A sample
// advances with the monotonic clock, so a step of the local wall clock does not move it.
//
// A core without I/O; any one thread.
#pragma once

#include <cstddef>
#include <map>
#include <optional>

#include "base/time.h"
#include "raft/types.h"

namespace mesh::server {

inline constexpr Duration kClockTolerance = seconds(10);  // clocks that differ by no more agree
inline constexpr Duration kClockSampleLife = minutes(1);

class ClockSurvey {
 public:
  struct Reading {
    MonoTime mono;
    WallTime wall;          // this server's clock
    WallTime command_time;  // of this server's state
  };

  // `clock` was read on that server shortly before `received`. An implausible value is ignored.
  void record(raft::ServerId server, WallTime clock, MonoTime received);
  // Drops the samples that have expired, and those of servers that have left.
  void prune(MonoTime now, const raft::Configuration& members);

  [[nodiscard]] bool has_samples() const { return !samples_.empty(); }
  // This server's own clock if it agrees, because that is more precise than a sample.
  [[nodiscard]] WallTime agreed(const Reading& now) const;
  // How far another server's clock is ahead of the agreed time; absent without a sample.
  [[nodiscard]] std::optional<Duration> ahead(raft::ServerId server, const Reading& now) const;
  // Whether there are at least three servers, and the clocks of most of them show the agreed time.
  [[nodiscard]] bool is_confirmed(const Reading& now, std::size_t servers) const;

 private:
  struct Sample {
    WallTime clock;
    MonoTime received;
    [[nodiscard]] WallTime at(MonoTime now) const { return clock + (now - received); }
  };

  std::map<raft::ServerId, Sample> samples_;
};

}  // namespace mesh::server
