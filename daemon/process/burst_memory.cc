#include "daemon/process/burst_memory.h"

#include <malloc.h>

#include <algorithm>
#include <utility>

#include "daemon/process/memory_limit.h"
#include "daemon/process/process_metrics.h"
#include "daemon/process/startup_pages.h"

namespace mesh::daemon {

void configure_allocator() {
  mallopt(M_MXFAST, 0);
  mallopt(M_MMAP_THRESHOLD, kArenaTopBytesMax / 2);
  mallopt(M_TRIM_THRESHOLD, kArenaTopBytesMax);
}

bool BurstEnd::is_over(std::size_t open, std::size_t bytes) {
  most_ = std::max(most_, open);
  const bool have_ended = most_ >= kBurstConnections && open < most_ / 2;
  const bool grows = bytes > last_bytes_ && bytes - last_bytes_ >= (bytes < kSmallBytes ? kSmallGrowthBytes : last_bytes_ / 8);
  const bool has_grown = std::exchange(grew_, grows) && !grows;
  last_bytes_ = bytes;
  least_bytes_ = std::min(least_bytes_, bytes);
  if (grows || bytes < kSmallBytes) interval_ = kSmallLooks;
  const bool is_time = ++looks_ >= interval_ && (bytes < kSmallBytes || bytes - least_bytes_ >= least_bytes_ / 4);
  if (!have_ended && !has_grown && !is_time) return false;
  if (is_time) interval_ = std::min(2 * interval_, kLargeLooksMax);
  looks_ = 0;
  most_ = open;
  return true;
}

BurstMemory::BurstMemory(net::Loop& loop, proxy::Proxy& proxy, std::uint32_t buffer_mib, MetricRegistry& metrics)
    : trims_(loop.ref(), net::WorkerPool::cpu()), proxy_(proxy), buffer_mib_(buffer_mib),
      idle_(metrics.gauge({"meshd_proxy_idle_memory_bytes", "Resident memory when this host last had no connection to carry; 0: it always had one"})),
      timer_(loop, [this] { look(); }) {
  timer_.start_after(kBurstLook);
}

void BurstMemory::look() {
  timer_.start_after(kBurstLook);
  const std::size_t open = proxy_.open_connections();
  const Resident memory = resident();
  if (baseline_.bytes == 0) {
    baseline_ = memory;
    if (memory.bytes != 0) release_startup_pages();
  }
  const bool can_read_limits = memory.bytes != 0;  // not while descriptors are exhausted
  if (buffer_mib_ == 0 && can_read_limits) proxy_.set_queued_bytes_max(queued_bytes_within(usable_memory(baseline_), 0));
  if (open == 0) idle_.set(static_cast<double>(memory.bytes));
  const std::size_t load = open + proxy_.queued_bytes() / kBurstBytesPerConnection;
  if (end_.is_over(load, memory.anonymous_bytes)) trims_.run_latest("trim", [] { return malloc_trim(0); }, [](int) {});
}

}  // namespace mesh::daemon
