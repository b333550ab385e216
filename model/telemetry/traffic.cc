#include "model/telemetry/traffic.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <map>
#include <tuple>

#include "model/telemetry/metric_text.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(PairTraffic, MESH_PAIR_TRAFFIC_FIELDS)
MESH_MESSAGE_TABLE(Traffic, MESH_TRAFFIC_FIELDS)

namespace {

constexpr std::string_view kPrefix = "meshd_proxy_";
constexpr auto kCameAbout = std::to_array<std::string_view>({"CONNECTED", "RESET_BY_SOURCE", "RESET_BY_DESTINATION", "IDLE_TIMEOUT", "HALF_CLOSE_TIMEOUT",
                                                                "DRAINING", "HOST_LOST", "NO_LONGER_ALLOWED", "PEER_NO_LONGER_TRUSTED", "INSTANCE_REPLACED"});

// Those that are the called side's: UNKNOWN, DEADLINE_EXCEEDED, UNIMPLEMENTED, INTERNAL, UNAVAILABLE, DATA_LOSS.
constexpr auto kGrpcFailures = std::to_array<std::string_view>({"2", "4", "12", "13", "14", "15"});

struct FlowSums {
  double ended = 0, refused = 0, requests = 0, turned_down = 0, failed = 0, sent = 0, received = 0;
  std::map<double, double> took;  // requests by the bound of their seconds; each holds those before it, too
};
using PairKey = std::tuple<std::string, std::string, std::string>;  // direction, source, destination

void add(std::map<PairKey, FlowSums>& pairs, const MetricSeries& series, double value) {
  if (!series.name.starts_with(kPrefix) || !series.labels.contains("source")) return;
  const std::string_view name = series.name.substr(kPrefix.size());
  FlowSums& sums = pairs[{series.label("direction"), series.label("source"), series.label("destination")}];
  if (name == "closed_total") {
    sums.ended += value;
    const bool came_about = std::find(kCameAbout.begin(), kCameAbout.end(), series.label("reason")) != kCameAbout.end();
    if (!came_about) sums.refused += value;
  } else if (name == "http_requests_total") {
    sums.requests += value;
    const double status = number_of(series.label("code"));
    if (status == 0 || status >= 500) sums.failed += value;
    if (status == 401 || status == 403 || status == 429) sums.turned_down += value;
  } else if (name == "grpc_calls_total") {
    if (std::find(kGrpcFailures.begin(), kGrpcFailures.end(), series.label("code")) != kGrpcFailures.end()) sums.failed += value;
  } else if (name == "http_request_seconds_bucket") {
    sums.took[number_of(series.label("le"))] += value;
  } else if (name == "sent_bytes_total") {
    sums.sent += value;
  } else if (name == "received_bytes_total") {
    sums.received += value;
  }
}

double share(double part, double all) { return all <= 0 ? 0 : part / all; }

}  // namespace

Traffic traffic_between(std::string_view before, std::string_view after, Duration apart) {
  std::map<PairKey, FlowSums> pairs;
  for_each_growth(before, after, [&](const MetricSeries& series, double grown) { add(pairs, series, grown); });
  const double time = std::chrono::duration<double>(apart).count();
  Traffic out;
  for (const auto& [pair, sums] : pairs) {
    if (sums.ended <= 0 && sums.requests <= 0 && sums.sent + sums.received <= 0) continue;
    PairTraffic& row = out.pairs.emplace_back();
    std::tie(row.direction, row.source, row.destination) = pair;
    row.connections = sums.ended / time;
    row.refused = share(sums.refused + sums.turned_down, sums.turned_down == 0 ? sums.ended : sums.refused + sums.requests);
    row.requests = sums.requests / time;
    row.failed = share(sums.failed, sums.requests);
    row.median = quantile(sums.took, 0.5);
    row.p99 = quantile(sums.took, 0.99);
    row.sent = sums.sent / time;
    row.received = sums.received / time;
  }
  const auto rank = [](const PairTraffic& row) { return std::tuple(row.requests + row.connections, row.sent + row.received); };
  std::stable_sort(out.pairs.begin(), out.pairs.end(), [&](const PairTraffic& a, const PairTraffic& b) { return rank(a) > rank(b); });
  return out;
}

}  // namespace mesh::model
