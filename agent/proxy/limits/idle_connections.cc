#include "agent/proxy/limits/idle_connections.h"

#include <algorithm>
#include <utility>

namespace mesh::proxy {

// The reserves reject a single caller of a single service at about three quarters of the limit.
IdleConnections::IdleConnections(const std::atomic<std::size_t>& open, const ProxyLimits& limits)
    : open_(open),
      open_max_(limits.connections_max / 3 * 2),
      idle_min_(std::max<std::size_t>(1, limits.connections_max / 16 / limits.workers)) {}

void IdleConnections::make_room() {
  if (idle_.size() <= idle_min_ || open_.load(std::memory_order_relaxed) <= open_max_) return;
  Entry& oldest = *idle_.front();
  oldest.set_busy();
  std::exchange(oldest.close_, nullptr)();
}

void IdleConnections::Entry::set_idle() {
  if (!close_) return;
  owner_.idle_.splice(owner_.idle_.end(), node_);
  owner_.make_room();
}

void IdleConnections::Entry::set_busy() {
  if (node_.empty()) node_.splice(node_.end(), owner_.idle_, position_);
}

}  // namespace mesh::proxy
