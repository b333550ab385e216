// Gives memory back to the system when many connections have ended, or shaken hands at once. The C library keeps what was freed between
// what is still in use: after 20,000 connections some 170 MB, after 128 handshakes 8 MB, for good.
//
// Thread: the loop; the memory is given back on the CPU pool. That takes a few milliseconds, during which workers may wait for
// memory: so only once a burst is over, and at most every kBurstLook.
#pragma once

#include <cstddef>
#include <cstdint>

#include "agent/service.h"
#include "base/function.h"
#include "base/telemetry/metrics.h"
#include "base/time.h"
#include "net/loop/work_queue.h"
#include "net/loop/loop.h"
#include "net/loop/timer.h"

namespace mesh::daemon {

inline constexpr Duration kBurstLook = seconds(5);
inline constexpr std::size_t kBurstConnections = 256;  // some 2 MB
inline constexpr std::size_t kSmallBytes = std::size_t{64} << 20;
inline constexpr std::size_t kSmallGrowthBytes = std::size_t{1} << 20;
inline constexpr std::size_t kSmallLooks = 12;

// Whether a burst is over, told by how many connections are open and how much memory is taken, now and then.
class BurstEnd {
 public:
  // True: less than half are left of the most since it was true last, and those were kBurstConnections or more. Or that was kSmallLooks
  // ago, and the process has less than kSmallBytes: there a burst that no look has seen matters, and giving back is quick.
  // Such a process also gives back as soon as it has stopped growing, if it grew by kSmallGrowthBytes.
  [[nodiscard]] bool is_over(std::size_t open, std::size_t bytes);

 private:
  std::size_t most_ = 0;
  std::size_t looks_ = 0;
  std::size_t last_bytes_ = SIZE_MAX;
  bool grew_ = false;
};

class BurstMemory final : public agent::AgentService {
 public:
  // open: how many connections are. A gauge reports what the process takes while there are none.
  BurstMemory(net::Loop& loop, UniqueFunction<std::size_t()> open, MetricRegistry& metrics);

 private:
  void look();

  net::WorkQueue trims_;
  UniqueFunction<std::size_t()> open_;
  Gauge idle_;
  BurstEnd end_;
  net::Timer timer_;
};

}  // namespace mesh::daemon
