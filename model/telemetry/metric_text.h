// What an agent counted between two readings of its metrics in the Prometheus text format (docs/reference/metrics.md). Pure; any thread.
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "base/function.h"

namespace mesh::model {

// A line of the text format: NAME{LABEL="VALUE",...} NUMBER
struct MetricSeries {
  std::string_view name;
  std::map<std::string_view, std::string> labels{};
  double value = 0;

  [[nodiscard]] const std::string& label(std::string_view key) const;  // empty: it has none
};

// Each series of `after`, and by how much it has grown since `before`: all of it where the agent has begun anew meanwhile. What is no series
// is left out.
void for_each_growth(std::string_view before, std::string_view after, UniqueFunction<void(const MetricSeries&, double grown)> take);

[[nodiscard]] double number_of(std::string_view text);  // 0: it is none

// Of a histogram: how many fell below each bound; each holds those before it, too. As Prometheus' histogram_quantile: evenly spread
// between two bounds.
[[nodiscard]] double quantile(const std::map<double, double>& below, double share);

}  // namespace mesh::model
