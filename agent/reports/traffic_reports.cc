#include "agent/reports/traffic_reports.h"

#include <algorithm>

#include "base/telemetry/log.h"
#include "model/names.h"
#include "model/peering/service_key.h"
#include "model/policy/principal.h"
#include "net/crypto/crypto.h"

namespace mesh::agent {
namespace {

// Their labels are direction, source, destination and, for some, the outcome.
constexpr const char* kHttpFailuresMetric = "meshd_proxy_http_failures_total";
constexpr std::array kPairMetrics = {"meshd_proxy_closed_total",         "meshd_proxy_http_requests_total",
                                     "meshd_proxy_grpc_calls_total",     "meshd_proxy_sent_bytes_total",
                                     "meshd_proxy_received_bytes_total", kHttpFailuresMetric};
constexpr Duration kTrafficCollectPauseMin = milliseconds(100);

}  // namespace

// A call counts at its source, except that only the denying agent records why an HTTP request was denied.
// A call from another site counts here, because its source reports to its own cluster.
void TrafficSampler::add(Pairs& pairs, const MetricSample& series) {
  const auto label = [&series](std::size_t i) {
    return i < series.labels.size() ? series.labels[i].second : std::string_view();
  };
  if (label(0) != "outbound" && series.name != kHttpFailuresMetric && !model::is_peer_key(label(1))) return;
  if (model::is_gateway_listener(label(2))) return;  // the call tally counts these by backend
  if (label(1) == model::kAnyPerson) return;         // and these by name
  key_ = series.name;
  for (const auto& [name, text] : series.labels) key_.append(1, '\0').append(text);
  Previous& previous = previous_[key_];
  const double value = series.value;
  if (value < previous.value) previous = {};  // the series expired and restarted
  previous.round = round_;
  if (value == previous.value) return;
  model::TrafficCounts& counts = pairs[{std::string(label(1)), std::string(label(2))}];
  model::count_traffic(counts, series.name, label(3), value - previous.value);
  previous.value = value;
}

model::TrafficReport TrafficSampler::sample(const MetricRegistry& metrics) {
  ++round_;
  Pairs pairs;
  for (const char* name : kPairMetrics)
    metrics.each_of(name, [&](const MetricSample& series) { add(pairs, series); });
  std::erase_if(previous_, [this](const auto& series) { return series.second.round != round_; });
  model::TrafficReport report;
  for (const auto& [names, counts] : pairs) {
    if (counts == model::TrafficCounts{}) continue;
    model::PairCounts& pair = report.pairs.emplace_back(model::PairCounts{names.first, names.second});
    pair.counts.reserve(counts.size());
    for (const double count : counts) pair.counts.push_back(static_cast<std::uint64_t>(count));
  }
  return report;
}

TrafficReports::TrafficReports(net::Loop& loop, net::RpcChannel& servers, MetricRegistry& metrics,
                               TakeCalls take_calls)
    : loop_(loop),
      servers_(servers),
      metrics_(metrics),
      sent_(metrics.counter({"meshd_traffic_reports_total", "Traffic reports sent to the leader."})),
      take_calls_(std::move(take_calls)),
      backlog_(read_be64(net::random_bytes(sizeof(std::uint64_t)))),
      timer_(loop, [this] { collect(); }),
      send_timer_(loop, [this] { send(); }),
      flush_timer_(loop, [this] { std::exchange(on_flushed_, nullptr)(); }) {}

void TrafficReports::flush(UniqueFunction<void()> done) {
  on_flushed_ = std::move(done);
  if (timer_.deadline() == kNever) return end_flush();
  flush_timer_.start_after(kTrafficFlushTimeMax);
  collect();
}

void TrafficReports::collect() {
  timer_.start_after(model::kTrafficStep);
  ++collecting_;
  take_calls_(callbacks_.bind([this](std::vector<model::PairCounts> calls) { report(std::move(calls)); }));
}

void TrafficReports::report(std::vector<model::PairCounts> parts) {
  --collecting_;
  // The observer looks for harm to services.
  const auto is_person = [](const model::PairCounts& pair) { return model::is_person_source(pair.source); };
  std::vector<model::PairCounts> people;
  std::ranges::copy_if(parts, std::back_inserter(people), is_person);
  std::erase_if(parts, is_person);
  if (observer_) observer_(parts);
  std::ranges::move(people, std::back_inserter(parts));
  model::TrafficReport sampled = sampler_.sample(metrics_);
  for (model::PairCounts& pair : sampled.pairs) parts.push_back(std::move(pair));
  const bool last = static_cast<bool>(on_flushed_);
  // An idle host gets no responses, so it drifts from the leader's schedule.
  if (!backlog_.add(std::move(parts), loop_.now(), last)) hold_ = {};
  may_retry_ = true;
  if (hold_ > Duration() && !last) return send_timer_.start_after(hold_);
  send();
}

void TrafficReports::send() {
  if (call_ != nullptr) return;
  const model::TrafficReport* traffic = backlog_.next(loop_.now());
  if (traffic == nullptr) return end_flush();
  if (!traffic->pairs.empty()) sent_.add();
  call_ = servers_.call({model::kTrafficReportPath}, encode(*traffic), loop_.now() + model::kTrafficStep / 2,
                        [this](const Result<Bytes>& reply) { on_reply(reply); });
}

void TrafficReports::on_reply(const Result<Bytes>& reply) {
  const std::unique_ptr<net::RpcCall> finished = std::move(call_);
  const auto response = reply.ok() ? decode<model::TrafficReportResponse>(*reply) : reply.error();
  if (response.ok()) {
    const Duration next = std::clamp(response->next, model::kTrafficStep / 2, model::kTrafficStep * 2);
    hold_ = std::clamp(response->hold, Duration(), model::kTrafficHoldMax);
    timer_.start_after(std::max<Duration>(next - hold_, kTrafficCollectPauseMin));
  } else {
    LOG_DEBUG("cannot report traffic to the leader", {"why", response.error()});
  }
  // A server would refuse an invalid report again.
  if (!reply.ok() && reply.error().code != Code::Invalid && reply.error().code != Code::Unsupported) {
    // Another server may still deliver it before the step closes.
    if (std::exchange(may_retry_, false)) send_timer_.start_after(model::kTrafficReportWindow / 4);
    return end_flush();
  }
  backlog_.acknowledge();
  send();
}

void TrafficReports::end_flush() {
  if (on_flushed_ && collecting_ == 0) flush_timer_.start_after(Duration{});
}

}  // namespace mesh::agent
