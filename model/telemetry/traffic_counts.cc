#include "model/telemetry/traffic_counts.h"

#include <algorithm>
#include <limits>

#include "model/telemetry/call_result.h"
#include "model/telemetry/metric_text.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(TrafficRates, MESH_TRAFFIC_RATES_FIELDS)

namespace {

bool was_established(std::string_view outcome) {
  const std::optional<ReasonCode> reason = enum_from_text<ReasonCode>(outcome);
  return reason && has_trait(*reason, ReasonTrait::Established);
}

double ratio_or_zero(double part, double all) { return all <= 0 ? 0 : part / all; }

std::map<double, double> cumulative_latency(const TrafficCounts& counts) {
  std::map<double, double> below;
  double total = 0;
  for (std::size_t i = 0; i <= kTrafficLatencyBounds.size(); ++i) {
    const double count = counts.at(TrafficColumn::Latency + i);
    total += count;
    const double bound =
        i < kTrafficLatencyBounds.size() ? kTrafficLatencyBounds[i] : std::numeric_limits<double>::infinity();
    below.emplace_hint(below.end(), bound, total);
  }
  return below;
}

void count_http_status(TrafficCounts& counts, double status, double growth) {
  counts[TrafficColumn::Requests] += growth;
  if (status == 0 || status >= 500) counts[TrafficColumn::Failed] += growth;
  if (status == 401 || status == 403 || status == 429) counts[TrafficColumn::Rejected] += growth;
}

void count_response_times(TrafficCounts& counts, std::string_view metric, double growth) {
  const std::string_view family = metric.substr(0, metric.rfind('_'));
  const bool turns = family == "meshd_proxy_turn_seconds";
  if (!turns && family != "meshd_proxy_http_request_seconds" && family != "meshd_gateway_request_seconds")
    return;
  if (metric.ends_with("_sum")) counts[TrafficColumn::Micros] += growth * 1e6;
  if (!metric.ends_with("_count")) return;
  counts[TrafficColumn::Timed] += growth;
  if (turns) counts[TrafficColumn::Turns] += growth;
}

}  // namespace

void count_traffic(TrafficCounts& counts, std::string_view metric, std::string_view outcome, double growth) {
  if (outcome == enum_text(ReasonCode::DeniedByIntention) ||
      outcome == enum_text(ReasonCode::DeniedByDefault))
    counts[TrafficColumn::Denied] += growth;
  if (metric == "meshd_proxy_closed_total") {
    counts[TrafficColumn::Connections] += growth;
    if (!was_established(outcome)) counts[TrafficColumn::NotConnected] += growth;
  } else if (metric == "meshd_proxy_http_requests_total") {
    count_http_status(counts, number_of(outcome), growth);
  } else if (metric == "meshd_proxy_grpc_calls_total") {
    if (is_grpc_server_error(static_cast<int>(number_of(outcome)))) counts[TrafficColumn::Failed] += growth;
  } else if (metric == "meshd_proxy_calls_total") {
    counts[TrafficColumn::Calls] += growth;
    if (outcome != enum_text(CallResult::Succeeded)) counts[TrafficColumn::Errors] += growth;
  } else if (metric == "meshd_proxy_sent_bytes_total") {
    counts[TrafficColumn::Sent] += growth;
  } else if (metric == "meshd_proxy_received_bytes_total") {
    counts[TrafficColumn::Received] += growth;
  } else if (metric == "meshd_proxy_replies_total") {
    counts[TrafficColumn::Replies] += growth;
    if (outcome == "error") counts[TrafficColumn::ErrorReplies] += growth;
  } else {
    count_response_times(counts, metric, growth);
  }
}

void complete_counts(TrafficCounts& counts) {
  const double requests = counts[TrafficColumn::Requests];
  const double not_connected = counts[TrafficColumn::NotConnected];
  const double calls = requests > 0 ? requests + not_connected : counts[TrafficColumn::Connections];
  counts[TrafficColumn::Calls] = calls;
  counts[TrafficColumn::Errors] = std::min(calls, counts[TrafficColumn::Failed] + not_connected);
}

std::optional<double> mean_time(double timed, double micros, Duration period) {
  if (timed > 0) return micros / timed / 1e6;
  if (micros <= 0) return std::nullopt;
  return std::min(micros / 1e6, std::chrono::duration<double>(period).count());
}

TrafficRates traffic_rates(const TrafficCounts& counts, Duration period) {
  const double time = std::chrono::duration<double>(period).count();
  const double requests = counts[TrafficColumn::Requests];
  const double connections = counts[TrafficColumn::Connections];
  const double not_connected = counts[TrafficColumn::NotConnected];
  const double rejected = counts[TrafficColumn::Rejected];
  const double replies = counts[TrafficColumn::Replies];
  const std::map<double, double> latency = cumulative_latency(counts);
  return {.requests = ratio_or_zero(requests, time),
          .connections = ratio_or_zero(connections, time),
          .failed = std::min(1.0, ratio_or_zero(counts[TrafficColumn::Failed], requests)),
          .refused =
              ratio_or_zero(not_connected + rejected, rejected == 0 ? connections : not_connected + requests),
          .denied = ratio_or_zero(counts[TrafficColumn::Denied], time),
          .median = quantile(latency, 0.5),
          .p99 = quantile(latency, 0.99),
          .sent = ratio_or_zero(counts[TrafficColumn::Sent], time),
          .received = ratio_or_zero(counts[TrafficColumn::Received], time),
          .calls = ratio_or_zero(counts[TrafficColumn::Calls], time),
          .errors = ratio_or_zero(counts[TrafficColumn::Errors], counts[TrafficColumn::Calls]),
          .mean = mean_time(counts[TrafficColumn::Timed], counts[TrafficColumn::Micros], period),
          .turns = ratio_or_zero(counts[TrafficColumn::Turns], time),
          .error_replies = replies > 0
                               ? std::optional(std::min(1.0, counts[TrafficColumn::ErrorReplies] / replies))
                               : std::nullopt};
}

}  // namespace mesh::model
