// A token that may read one host's metrics must not learn the names of other hosts and their services from
// them. Pure; any thread.
#pragma once

#include <string>
#include <string_view>

#include "base/telemetry/metrics.h"
#include "model/acl/rights.h"

namespace mesh::agent {

[[nodiscard]] bool may_read_series(const model::Rights& rights, const MetricSample& series);

// `text` has just been rendered from `metrics`. Removes the series of each family in which `rights` may not
// read one.
void hide_unreadable_series(std::string& text, const MetricRegistry& metrics, const model::Rights& rights);

}  // namespace mesh::agent
