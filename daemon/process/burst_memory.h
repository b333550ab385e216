// Gives memory back to the system after a burst of connections, streams or handshakes. The C library keeps what was freed between
// what is still in use: after 20,000 connections some 170 MB, after 128 handshakes 8 MB, for good.
// Also refits the budget for slow readers, because the limits of a running process can change.
//
// Thread: the loop; the memory is given back on the CPU pool. That takes a few milliseconds, during which workers may wait for
// memory: so only once a burst is over, and at most every kBurstLook.
#pragma once

#include <cstddef>
#include <cstdint>

#include "agent/proxy/proxy.h"
#include "agent/service.h"
#include "base/telemetry/metrics.h"
#include "base/time.h"
#include "daemon/process/process_metrics.h"
#include "net/loop/work_queue.h"
#include "net/loop/loop.h"
#include "net/loop/timer.h"

namespace mesh::daemon {

inline constexpr Duration kBurstLook = seconds(5);
inline constexpr std::size_t kBurstConnections = 256;  // some 2 MB
inline constexpr std::size_t kBurstBytesPerConnection = 8 << 10;  // so many queued bytes count as one
inline constexpr std::size_t kSmallBytes = std::size_t{64} << 20;
inline constexpr std::size_t kSmallGrowthBytes = std::size_t{1} << 20;
inline constexpr std::size_t kSmallLooks = 12;
inline constexpr std::size_t kLargeLooksMax = 16 * kSmallLooks;
inline constexpr int kArenaTopBytesMax = 2 << 20;

// Turns off glibc's fastbins and fixes its thresholds. Call it before any thread starts.
//
// Only free() shrinks the top of a thread's arena, and not for a block that goes to a fastbin. malloc_trim() merges such blocks into
// the top, with all the free memory between them, and then skips it. An idle thread would keep that memory indefinitely.
// A top below glibc's trim threshold still stays. By default, freeing one large block raises that to as much as 64 MiB.
void configure_allocator();

// Whether a burst is over, from periodic samples of the load (in connections) and of the memory.
class BurstEnd {
 public:
  // True in three cases:
  // - The load has halved from a peak of at least kBurstConnections.
  // - The process has just stopped growing. If it is larger than kSmallBytes, it must have grown by an eighth.
  // - It was last true kSmallLooks ago, and the process is small or a quarter above its smallest size. This covers idle streams and
  //   other bursts that the load does not show. For a large process the interval doubles up to kLargeLooksMax, until it grows again.
  [[nodiscard]] bool is_over(std::size_t open, std::size_t bytes);

 private:
  std::size_t most_ = 0;
  std::size_t looks_ = 0;
  std::size_t last_bytes_ = SIZE_MAX;
  std::size_t interval_ = kSmallLooks;
  std::size_t least_bytes_ = SIZE_MAX;
  bool grew_ = false;
};

class BurstMemory final : public agent::AgentService {
 public:
  // A gauge reports what the process takes while the proxy has no connections. `buffer_mib` is the setting.
  BurstMemory(net::Loop& loop, proxy::Proxy& proxy, std::uint32_t buffer_mib, MetricRegistry& metrics);

 private:
  void look();

  net::WorkQueue trims_;
  proxy::Proxy& proxy_;
  const std::uint32_t buffer_mib_;
  Resident baseline_;  // at the first look, when the threads have started
  Gauge idle_;
  BurstEnd end_;
  net::Timer timer_;
};

}  // namespace mesh::daemon
