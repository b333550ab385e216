#include "agent/reports/direct_reports.h"

namespace mesh::agent {
namespace {

constexpr Duration kDirectPause = seconds(5);

}  // namespace

DirectReports::Changes DirectReports::compare(std::span<const model::DirectFlow> rows) const {
  Changes changes;
  std::size_t retained = 0;
  for (const model::DirectFlow& row : rows) {
    const auto known = reported_.find(key(row));
    if (known == reported_.end()) {
      changes.urgent = true;
      continue;
    }
    ++retained;
    const model::DirectFlow& before = known->second;
    const bool began = row.count != before.count;
    changes.counts = changes.counts || began;
    changes.urgent = changes.urgent || row.open != before.open || row.captured != before.captured ||
                     (began && row.last_seen - before.last_seen >= kDirectPause);
  }
  changes.removed = retained != reported_.size();
  return changes;
}

std::vector<model::DirectFlow> DirectReports::take(std::span<const model::DirectFlow> rows, bool whole) {
  if (whole) reported_.clear();
  std::vector<model::DirectFlow> changed;
  for (const model::DirectFlow& row : rows) {
    model::DirectFlow& known = reported_[key(row)];
    if (known != row) changed.push_back(known = row);
  }
  return changed;
}

}  // namespace mesh::agent
