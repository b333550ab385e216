#include "model/telemetry/tax.h"

#include <algorithm>
#include <map>
#include <tuple>

#include "model/telemetry/metric_text.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(PairTax, MESH_PAIR_TAX_FIELDS)
MESH_MESSAGE_TABLE(Tax, MESH_TAX_FIELDS)

namespace {

// What costs the data plane as much as a request (docs/reference/benchmarks.md): so many bytes, half a connection.
constexpr double kBytesOfRequest = 32 * 1024;
constexpr double kRequestsOfConnection = 2;

struct Sums {
  double requests = 0, connections = 0, bytes = 0;
  std::map<std::string, std::map<double, double>> parts;  // of the time: how many took less than each bound

  [[nodiscard]] double weight() const { return requests + kRequestsOfConnection * connections + bytes / kBytesOfRequest; }
};
using Pairs = std::map<std::tuple<std::string, std::string, std::string>, Sums>;  // direction, source, destination

struct Process {
  double cpu = 0, open = 0, resident = 0, idle = 0;
};

void add(Pairs& pairs, const MetricSeries& series, double grown) {
  constexpr std::string_view kTimes = "meshd_proxy_http_time_seconds_bucket";
  if (!series.name.starts_with("meshd_proxy_") || !series.labels.contains("source")) return;
  const std::string& direction = series.name == kTimes ? "outbound" : series.label("direction");
  if (direction.empty()) return;
  Sums& sums = pairs[{direction, series.label("source"), series.label("destination")}];
  if (series.name == kTimes) sums.parts[series.label("part")][number_of(series.label("le"))] += grown;
  else if (series.name == "meshd_proxy_http_requests_total") sums.requests += grown;
  else if (series.name == "meshd_proxy_closed_total") sums.connections += grown;
  else if (series.name == "meshd_proxy_sent_bytes_total" || series.name == "meshd_proxy_received_bytes_total") sums.bytes += grown;
}

void add(Process& process, const MetricSeries& series, double grown) {
  if (series.name == "meshd_proxy_cpu_seconds_total") process.cpu = grown;
  else if (series.name == "meshd_proxy_open_connections") process.open += series.value;
  else if (series.name == "meshd_proxy_idle_memory_bytes") process.idle = series.value;
  else if (series.name == "process_resident_memory_bytes") process.resident = series.value;
}

PairTax row_of(const Pairs::value_type& pair, double cpu_of_weight) {
  const Sums& sums = pair.second;
  PairTax row;
  std::tie(row.direction, row.source, row.destination) = pair.first;
  row.requests = sums.requests;
  const auto times = [&](const char* part, double& median, double& p99) {
    const auto found = sums.parts.find(part);
    if (found == sums.parts.end()) return;
    median = quantile(found->second, 0.5);
    p99 = quantile(found->second, 0.99);
  };
  times("mesh", row.mesh_median, row.mesh_p99);
  times("application", row.application_median, row.application_p99);
  times("network", row.network_median, row.network_p99);
  row.cpu = cpu_of_weight * sums.weight();
  if (sums.requests > 0) row.cpu_per_thousand = 1000 * row.cpu / sums.requests;
  return row;
}

}  // namespace

Tax tax_between(std::string_view before, std::string_view after, std::string_view service) {
  Pairs pairs;
  Process process;
  for_each_growth(before, after, [&](const MetricSeries& series, double grown) {
    add(pairs, series, grown);
    add(process, series, grown);
  });
  double all = 0;
  for (const auto& [pair, sums] : pairs) all += sums.weight();
  Tax tax;
  tax.cpu = process.cpu;
  tax.connections = process.open;
  if (process.open >= kConnectionsTold && process.idle > 0) tax.memory_per_connection = std::max(process.resident - process.idle, 0.0) / process.open;
  for (const auto& pair : pairs) {
    const bool wanted = service.empty() || std::get<1>(pair.first) == service || std::get<2>(pair.first) == service;
    if (wanted && !std::get<2>(pair.first).empty() && pair.second.weight() > 0) tax.pairs.push_back(row_of(pair, process.cpu / all));
  }
  std::stable_sort(tax.pairs.begin(), tax.pairs.end(), [](const PairTax& a, const PairTax& b) { return a.cpu > b.cpu; });
  return tax;
}

}  // namespace mesh::model
