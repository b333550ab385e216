#include "agent/proxy/usage/api_meter.h"

#include "net/crypto/crypto.h"

namespace mesh::proxy {
namespace {

using model::ApiColumn;

constexpr std::size_t kApiSeriesMax = 4096;  // per counter
constexpr std::size_t kApiHistogramsMax = 1024;

MetricOptions api_metric(std::string name, std::string help, std::vector<std::string> labels,
                         std::size_t series_max = kApiSeriesMax) {
  return {std::move(name), std::move(help), std::move(labels), series_max, true};
}

std::uint64_t random_quota_session() {
  std::uint64_t session = 0;
  for (const char byte : net::random_bytes(sizeof session))
    session = session << 8 | static_cast<unsigned char>(byte);
  return session;
}

// 0 to 3 for 2xx to 5xx. A client that left counts as 4xx, like nginx's 499.
int status_class_of(const ApiMeter::Ended& ended) {
  if (ended.status != 0) return std::clamp(ended.status / 100, 2, 5) - 2;
  return ended.reason == model::ReasonCode::ResetBySource ? 2 : 3;
}

}  // namespace

ApiMeter::ApiMeter(MetricRegistry& registry)
    : requests_(registry.counters(api_metric("meshd_api_requests_total",
                                             "Requests by OpenAPI contract, operation and status class. The "
                                             "operation is empty if none matched.",
                                             {"api", "operation", "result"}))),
      invalid_(registry.counters(api_metric("meshd_api_invalid_requests_total",
                                            "Requests that violate their contract, also in audit mode.",
                                            {"api", "operation"}))),
      seconds_(registry.histograms(
          api_metric("meshd_api_request_seconds",
                     "Time from the request headers to the end of the response, by operation.",
                     {"api", "operation"}, kApiHistogramsMax),
          HistogramScale::latency())),
      consumer_requests_(registry.counters(
          api_metric("meshd_api_consumer_requests_total",
                     "Requests with a valid API key at this gateway. The result is a status class, "
                     "rate_limited, quota_exceeded or policy_unavailable.",
                     {"provider", "consumer", "result"}))),
      quotas_(random_quota_session()) {}

QuotaDecision ApiMeter::take(const std::string& key, const model::ConsumerLimits& limits, MonoTime now) {
  std::function<void()> notify;
  const QuotaDecision decision = quotas_.change(
      [&, wall = wall_now()](Quotas& quotas) {
        const QuotaDecision taken = quotas.ledger.take(key, limits, now, wall);
        if (taken.report_now) notify = quotas.on_urgent;
        return taken;
      },
      Monitor<Quotas>::Wake::Nobody);
  if (notify) notify();
  return decision;
}

void ApiMeter::set_on_urgent(std::function<void()> on_urgent) {
  quotas_.change([&](Quotas& quotas) { quotas.on_urgent = std::move(on_urgent); });
}

void ApiMeter::inherit(model::QuotaBatch batch) {
  const auto notify = quotas_.change([&batch](Quotas& quotas) {
    quotas.ledger.inherit(std::move(batch));
    return quotas.on_urgent;
  });
  if (notify) notify();
}

double ApiMeter::share(const std::string& gateway) const {
  return shares_.read([&gateway](const auto& shares) {
    const auto found = shares.find(gateway);
    return found == shares.end() ? 1.0 : found->second;
  });
}

void ApiMeter::set_share(const std::string& gateway, double share) {
  shares_.change([&](auto& shares) { shares[gateway] = share; });
}

void ApiMeter::record(const ApiCall& call, const Ended& ended) {
  const model::ApiSubject operation{false, model::fold_name(call.api),
                                    call.operation.substr(0, model::kApiOperationBytesMax)};
  const model::ApiSubject consumer{true, model::fold_name(call.provider), model::fold_name(call.consumer)};
  tally_.change(
      [&](Tally& tally) {
        for (const model::ApiSubject* subject : {&operation, &consumer})
          if (!subject->entry.empty()) count(tally, *subject, call.invalid, ended);
      },
      Monitor<Tally>::Wake::Nobody);
}

void ApiMeter::count(Tally& tally, const model::ApiSubject& subject, bool invalid, const Ended& ended) const {
  Row overflow;  // only its metrics are kept
  const bool fits = tally.rows.size() < model::kApiTrafficRowsMax || tally.rows.contains(subject);
  tally.truncated |= !fits;
  Row& row = fits ? tally.rows[subject] : overflow;
  const int status_class = status_class_of(ended);
  ++row.counts[ApiColumn::Requests];
  ++row.counts[ApiColumn::Status2xx + status_class];
  ++row.counts[model::api_latency_column(ended.took)];
  row.counts[ApiColumn::Invalid] += invalid ? 1 : 0;
  row.counts[ApiColumn::RateLimited] += ended.reason == model::ReasonCode::RateLimited ? 1 : 0;
  row.counts[ApiColumn::QuotaExceeded] += ended.reason == model::ReasonCode::QuotaExceeded ? 1 : 0;

  static constexpr std::string_view kClasses[] = {"2xx", "3xx", "4xx", "5xx"};
  std::string_view result = kClasses[status_class];
  if (subject.is_consumer) {
    if (ended.reason == model::ReasonCode::RateLimited) result = "rate_limited";
    if (ended.reason == model::ReasonCode::QuotaExceeded) result = "quota_exceeded";
    if (ended.reason == model::ReasonCode::PolicyUnavailable) result = "policy_unavailable";
  }
  const auto [counter, first] = row.by_result.try_emplace(result);
  if (first)
    counter->second =
        (subject.is_consumer ? consumer_requests_ : requests_).with({subject.entry, subject.name, result});
  counter->second.add();
  if (subject.is_consumer) return;
  if (!row.seconds) row.seconds = seconds_.with({subject.entry, subject.name});
  row.seconds->observe(ended.took);
  if (invalid && !row.invalid) row.invalid = invalid_.with({subject.entry, subject.name});
  if (invalid) row.invalid->add();
}

model::ApiTrafficReport ApiMeter::take_traffic() {
  const Tally taken = tally_.change([](Tally& tally) { return std::exchange(tally, {}); });
  model::ApiTrafficReport report{.truncated = taken.truncated};
  for (const auto& [subject, row] : taken.rows)
    report.rows.push_back(
        {subject.is_consumer, subject.entry, subject.name, {row.counts.begin(), row.counts.end()}});
  return report;
}

}  // namespace mesh::proxy
