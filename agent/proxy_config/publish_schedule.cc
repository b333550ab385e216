#include "agent/proxy_config/publish_schedule.h"

#include <algorithm>

namespace mesh::agent {
namespace {

// In a large catalog, updates may use a tenth of the loop's time.
constexpr std::size_t kInstancesUnpaced = 500;
constexpr int kUpdatePeriodFactor = 10;

// Expensive publishes may use a fifth.
constexpr Duration kCheapPublish = milliseconds(1);
constexpr int kPublishPeriodFactor = 5;

// On a busy host, the measured cost includes waiting for a processor, which must not be multiplied.
constexpr Duration kPublishPauseMax = milliseconds(250);

MonoTime next_turn(MonoTime started, Duration cost, int factor) {
  return started + std::min(factor * cost, cost + kPublishPauseMax);
}

}  // namespace

void PublishSchedule::on_updated(MonoTime started, Duration cost, std::size_t instances) {
  if (instances > kInstancesUnpaced) next_update_ = next_turn(started, cost, kUpdatePeriodFactor);
}

MonoTime PublishSchedule::next_publish(const Sources& sources) const {
  // Connections may be queued from before a restart. They would fail against an incomplete first snapshot.
  if (!sources.has_catalog || (sources.loading && !published_)) return kNever;
  return next_publish_;
}

void PublishSchedule::on_published(MonoTime started, Duration cost) {
  published_ = true;
  if (cost > kCheapPublish) next_publish_ = next_turn(started, cost, kPublishPeriodFactor);
}

MonoTime PublishSchedule::rebuild_time(MonoTime now, WallTime server_now, WallTime expiry) {
  return expiry == WallTime::max() ? kNever : now + (expiry - server_now);
}

}  // namespace mesh::agent
