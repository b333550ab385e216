#include "model/routing/canary.h"

#include <algorithm>
#include <cmath>

namespace mesh::model {

MESH_MESSAGE_TABLE(Canary, MESH_CANARY_FIELDS)
MESH_ENUM_TABLE(CanaryState, MESH_CANARY_STATE_VALUES)
MESH_MESSAGE_TABLE(CanaryChange, MESH_CANARY_CHANGE_FIELDS)
MESH_MESSAGE_TABLE(CanaryStatus, MESH_CANARY_STATUS_FIELDS)
MESH_MESSAGE_TABLE(CanarySide, MESH_CANARY_SIDE_FIELDS)
MESH_MESSAGE_TABLE(CanaryCounts, MESH_CANARY_COUNTS_FIELDS)
MESH_MESSAGE_TABLE(CanaryReport, MESH_CANARY_REPORT_FIELDS)

Canary with_defaults(Canary canary) {
  if (canary.steps.empty()) canary.steps = {5, 25, 50, 100};
  if (canary.interval == Duration{}) canary.interval = minutes(1);
  if (canary.min_requests == 0) canary.min_requests = 100;
  if (!canary.max_error_increase) canary.max_error_increase = 1;
  if (canary.max_latency_ratio == 0) canary.max_latency_ratio = 1.5;
  return canary;
}

std::size_t latency_bucket(Duration took) {
  if (took <= kLatencyFloor) return 0;
  const double doubled = std::log2(static_cast<double>(took.count()) / static_cast<double>(kLatencyFloor.count()));
  return std::min(kLatencyBuckets - 1, static_cast<std::size_t>(std::ceil(doubled * kLatencyBucketsPerDouble)));
}

}  // namespace mesh::model
