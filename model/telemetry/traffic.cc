#include "model/telemetry/traffic.h"

#include <algorithm>
#include <map>
#include <tuple>

#include "model/telemetry/metric_text.h"
#include "model/telemetry/traffic_counts.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(PairTraffic, MESH_PAIR_TRAFFIC_FIELDS)
MESH_MESSAGE_TABLE(Traffic, MESH_TRAFFIC_FIELDS)

namespace {

constexpr std::string_view kPrefix = "meshd_proxy_";

struct FlowSums {
  TrafficCounts counts{};
  std::map<double, double> took;  // requests by the bound of their seconds; each holds those before it, too
};
using PairKey = std::tuple<std::string, std::string, std::string>;  // direction, source, destination

void add(std::map<PairKey, FlowSums>& pairs, const MetricSeries& series, double value) {
  if (!series.name.starts_with(kPrefix) || !series.labels.contains("source")) return;
  const std::string_view name = series.name.substr(kPrefix.size());
  FlowSums& sums = pairs[{series.label("direction"), series.label("source"), series.label("destination")}];
  if (name == "http_request_seconds_bucket") sums.took[number_of(series.label("le"))] += value;
  else count_traffic(sums.counts, series.name, series.label(name == "closed_total" ? "reason" : name == "calls_total" ? "result" : "code"), value);
}

}  // namespace

Traffic traffic_between(std::string_view before, std::string_view after, Duration apart) {
  std::map<PairKey, FlowSums> pairs;
  for_each_growth(before, after, [&](const MetricSeries& series, double grown) { add(pairs, series, grown); });
  Traffic out;
  const bool counts_calls = after.find("meshd_proxy_calls_total") != std::string_view::npos;  // released agents do not
  for (auto& [pair, sums] : pairs) {
    if (!counts_calls) complete_counts(sums.counts);
    const TrafficRates rates = traffic_rates(sums.counts, apart);
    if (rates.connections <= 0 && rates.requests <= 0 && rates.calls <= 0 && rates.sent + rates.received <= 0) continue;
    const auto& [direction, source, destination] = pair;
    out.pairs.push_back({direction, source, destination, rates.connections, rates.refused, rates.requests, rates.failed,
                         quantile(sums.took, 0.5), quantile(sums.took, 0.99), rates.sent, rates.received, rates.calls, rates.errors});
  }
  const auto rank = [](const PairTraffic& row) { return std::tuple(row.requests + row.connections, row.sent + row.received); };
  std::stable_sort(out.pairs.begin(), out.pairs.end(), [&](const PairTraffic& a, const PairTraffic& b) { return rank(a) > rank(b); });
  return out;
}

}  // namespace mesh::model
