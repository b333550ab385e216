#include "model/telemetry/traffic.h"

#include <algorithm>
#include <map>
#include <tuple>

#include "model/names.h"
#include "model/policy/principal.h"
#include "model/telemetry/call_result.h"
#include "model/telemetry/metric_text.h"
#include "model/telemetry/traffic_counts.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(PairTraffic, MESH_PAIR_TRAFFIC_FIELDS)
MESH_MESSAGE_TABLE(Traffic, MESH_TRAFFIC_FIELDS)

namespace {

constexpr std::string_view kPrefix = "meshd_proxy_";
constexpr std::string_view kGatewayMetricPrefix = "meshd_gateway_";
constexpr Duration kWaitingShownMin = seconds(1);

struct FlowSums {
  TrafficCounts counts{};
  double failed_calls = 0;
  std::map<double, double> took;  // requests by the bound of their seconds; each holds those before it, too
};
using PairKey = std::tuple<std::string, std::string, std::string>;  // direction, source, destination

void add_gateway_series(std::map<PairKey, FlowSums>& pairs, const MetricSeries& series, double value) {
  const std::string_view name = series.name.substr(kGatewayMetricPrefix.size());
  FlowSums& sums = pairs[{"outbound", series.label("source"), series.label("destination")}];
  if (name == "request_seconds_bucket") sums.took[number_of(series.label("le"))] += value;
  if (name == "sent_bytes_total") sums.counts[TrafficColumn::Sent] += value;
  if (name == "received_bytes_total") sums.counts[TrafficColumn::Received] += value;
  if (name == "request_seconds_sum" || name == "request_seconds_count") count_traffic(sums.counts, series.name, {}, value);
  if (name != "requests_total") return;
  const std::string result = series.label("result");
  count_traffic(sums.counts, "meshd_proxy_calls_total", result, value);
  sums.counts[TrafficColumn::Requests] += value;
  if (result == enum_text(CallResult::Failed)) sums.counts[TrafficColumn::Failed] += value;
  if (result == enum_text(CallResult::Rejected)) sums.counts[TrafficColumn::Rejected] += value;
}

// The gateway metrics have a listener's requests by backend. Only its rejected connections remain its own.
bool is_counted_by_backend(const MetricSeries& series) {
  if (!is_gateway_listener(series.label("destination"))) return false;
  TrafficCounts counts{};
  count_traffic(counts, series.name, series.label("reason"), 1);
  return counts[TrafficColumn::NotConnected] == 0;
}

void add(std::map<PairKey, FlowSums>& pairs, const MetricSeries& series, double value) {
  if (!series.name.starts_with(kPrefix) || !series.labels.contains("source")) return;
  const std::string_view name = series.name.substr(kPrefix.size());
  FlowSums& sums = pairs[{series.label("direction"), series.label("source"), series.label("destination")}];
  if (name == "calls_total" && series.label("result") == enum_text(CallResult::Failed)) sums.failed_calls += value;
  if (name == "http_request_seconds_bucket") sums.took[number_of(series.label("le"))] += value;
  else count_traffic(sums.counts, series.name, series.label(name == "closed_total" ? "reason" : name == "calls_total" || name == "replies_total" ? "result" : "code"), value);
}

// Statuses miss the requests that a client gave up on or whose response broke off. Failed calls include those, but
// also the pair's TCP connections.
void count_all_failed_requests(FlowSums& sums) {
  const double connections = std::max(0.0, sums.counts[TrafficColumn::Calls] - sums.counts[TrafficColumn::Requests]);
  sums.counts[TrafficColumn::Failed] = std::max(sums.counts[TrafficColumn::Failed], sums.failed_calls - connections);
}

}  // namespace

Traffic traffic_between(std::string_view before, std::string_view after, Duration apart) {
  std::map<PairKey, FlowSums> pairs;
  const bool has_backends = after.find("meshd_gateway_requests_total") != std::string_view::npos;  // released agents lack it
  for_each_growth(before, after, [&](const MetricSeries& series, double grown) {
    if (series.name.starts_with(kGatewayMetricPrefix)) add_gateway_series(pairs, series, grown);
    else if (!has_backends || !is_counted_by_backend(series)) add(pairs, series, grown);
  });
  Traffic out;
  const bool counts_calls = after.find("meshd_proxy_calls_total") != std::string_view::npos;  // released agents do not
  for (auto& [pair, sums] : pairs) {
    if (!counts_calls) complete_counts(sums.counts);
    count_all_failed_requests(sums);
    const TrafficRates rates = traffic_rates(sums.counts, apart);
    if (rates.connections <= 0 && rates.requests <= 0 && rates.calls <= 0 && rates.turns <= 0 && rates.sent + rates.received <= 0) continue;
    const auto& [direction, source, destination] = pair;
    out.pairs.push_back({direction, source, destination, rates.connections, rates.refused, rates.requests, rates.failed,
                         quantile(sums.took, 0.5), quantile(sums.took, 0.99), rates.sent, rates.received, rates.calls, rates.errors,
                         rates.mean, rates.turns, rates.error_replies});
  }
  const auto rank = [](const PairTraffic& row) { return std::tuple(row.requests + row.connections + row.turns, row.sent + row.received); };
  std::stable_sort(out.pairs.begin(), out.pairs.end(), [&](const PairTraffic& a, const PairTraffic& b) { return rank(a) > rank(b); });
  return out;
}

void add_waiting_calls(Traffic& traffic, const LiveConnections& open) {
  std::map<PairKey, Duration> longest;
  for (const LiveConnection& one : open.connections) {
    if (one.waiting < kWaitingShownMin) continue;
    const std::string source(is_person_source(one.source) ? kAnyPerson : std::string_view(one.source));  // as in the metrics
    Duration& time = longest[{one.side == ConnectionSide::Source ? "outbound" : "inbound", source, one.destination}];
    time = std::max(time, one.waiting);
  }
  const auto as_seconds = [](Duration time) { return std::chrono::duration<double>(time).count(); };
  for (PairTraffic& row : traffic.pairs)
    if (const auto found = longest.extract({row.direction, row.source, row.destination})) row.waiting = as_seconds(found.mapped());
  std::vector<PairTraffic> hanging;
  for (const auto& [pair, time] : longest)
    hanging.push_back({.direction = std::get<0>(pair), .source = std::get<1>(pair), .destination = std::get<2>(pair), .waiting = as_seconds(time)});
  traffic.pairs.insert(traffic.pairs.begin(), hanging.begin(), hanging.end());
}

}  // namespace mesh::model
