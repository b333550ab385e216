#include "daemon/process/burst_memory.h"

#include <malloc.h>

#include <algorithm>
#include <utility>

#include "daemon/process/process_metrics.h"

namespace mesh::daemon {

bool BurstEnd::is_over(std::size_t open, std::size_t bytes) {
  most_ = std::max(most_, open);
  const bool have_ended = most_ >= kBurstConnections && open < most_ / 2;
  const bool grows = bytes > last_bytes_ && bytes - last_bytes_ >= kSmallGrowthBytes;
  const bool has_grown = std::exchange(grew_, grows) && !grows;
  last_bytes_ = bytes;
  const bool is_time = (++looks_ >= kSmallLooks || has_grown) && bytes < kSmallBytes;
  if (!have_ended && !is_time) return false;
  looks_ = 0;
  most_ = open;
  return true;
}

BurstMemory::BurstMemory(net::Loop& loop, UniqueFunction<std::size_t()> open, MetricRegistry& metrics)
    : trims_(loop.ref(), net::WorkerPool::cpu()), open_(std::move(open)),
      idle_(metrics.gauge({"meshd_proxy_idle_memory_bytes", "Resident memory when this host last had no connection to carry; 0: it always had one"})),
      timer_(loop, [this] { look(); }) {
  timer_.start_after(kBurstLook);
}

void BurstMemory::look() {
  timer_.start_after(kBurstLook);
  const std::size_t open = open_();
  const Resident memory = resident();
  if (open == 0) idle_.set(static_cast<double>(memory.bytes));
  if (end_.is_over(open, memory.anonymous_bytes)) trims_.run_latest("trim", [] { return malloc_trim(0); }, [](int) {});
}

}  // namespace mesh::daemon
