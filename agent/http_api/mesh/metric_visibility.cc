#include "agent/http_api/mesh/metric_visibility.h"

#include <algorithm>
#include <array>

namespace mesh::agent {

// Their labels `service` and `node` can name anything in the cluster.
constexpr auto kClusterWideFamilies =
    std::to_array<std::string_view>({"meshd_problems_info", "meshd_raft_server_info"});

bool may_read_series(const model::Rights& rights, const MetricSample& series) {
  if (std::ranges::count(kClusterWideFamilies, series.name) == 0) return true;
  return std::ranges::all_of(series.labels, [&rights](const auto& label) {
    const auto& [key, value] = label;
    if (value.empty() || (key != "service" && key != "node")) return true;
    return rights.allows(
        model::to_read(key == "node" ? model::AclResource::Node : model::AclResource::Service, value));
  });
}

void hide_unreadable_series(std::string& text, const MetricRegistry& metrics, const model::Rights& rights) {
  for (const std::string_view family : kClusterWideFamilies) {
    bool readable = true;
    metrics.each_of(std::string(family), [&](const MetricSample& series) {
      readable = readable && may_read_series(rights, series);
    });
    if (readable) continue;
    const std::string line_start = "\n" + std::string(family) + "{";
    for (std::size_t at = text.find(line_start); at != std::string::npos; at = text.find(line_start, at))
      text.erase(at, text.find('\n', at + 1) - at);
  }
}

}  // namespace mesh::agent
