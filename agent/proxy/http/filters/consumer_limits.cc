// The rate limit and quotas of the consumer that api_key.cc has identified.
#include "agent/proxy/http/call/http_call.h"
#include "agent/proxy/usage/api_meter.h"
#include "agent/proxy/worker_context.h"

namespace mesh::proxy {
namespace {

constexpr Duration kQuotaPollInterval = milliseconds(10);

std::string whole_seconds_text(Duration time) {
  return std::to_string(std::max<std::int64_t>(1, std::chrono::ceil<std::chrono::seconds>(time).count()));
}

void set_rate_limit_headers(net::HttpHeaders& headers, const QuotaDecision& state) {
  headers.set("ratelimit-limit", std::to_string(state.limit));
  headers.set("ratelimit-remaining", std::to_string(state.remaining));
  headers.set("ratelimit-reset", whole_seconds_text(state.reset));
}

EndReport over_consumer_limit(model::ReasonCode reason, const QuotaDecision& state, std::string text) {
  OwnAnswer response{.grpc_status = net::grpc_status_of(Code::Overloaded)};
  response.headers.add("retry-after", whole_seconds_text(state.reset));
  set_rate_limit_headers(response.headers, state);
  return answered_with(std::move(response), reason, std::move(text));
}

// The hosts of a gateway share the rate. Returns the time to wait if there is none left.
std::optional<Duration> take_consumer_rate(WorkerContext& worker, const std::string& gateway,
                                           const ApiCall& api) {
  const model::ConsumerLimits& limits = api.limits;
  const std::string key = model::consumer_key(api.provider, api.consumer);
  const std::uint32_t burst = limits.requests_max_burst;
  RequestLimits::Limit limit{
      "consumer " + key, {1.0 * limits.requests_per_second, burst != 0 ? burst : limits.requests_per_second}};
  const double share = worker.api_meter().share(gateway);
  if (share < 1 && worker.cluster_rates().has_room(gateway, limit.paths))
    return worker.cluster_rates().take(gateway, limit, key, share, worker.loop().now());
  limit.rate = {limit.rate.per_second * share,
                static_cast<std::uint32_t>(std::ceil(limit.rate.burst * share))};
  return worker.request_rates().take(gateway, limit, key, worker.loop().now());
}

class ConsumerMeter final : public StreamFilter {
 public:
  explicit ConsumerMeter(const ApiCall& api)
      : api_(api), key_(model::consumer_key(api.provider, api.consumer)) {}

 private:
  using Outcome = QuotaDecision::Outcome;

  // The last step before forwarding, so that rejected requests use no quota.
  Wait on_before_forward(StageContext& context, Resume resume) override {
    worker_ = &context.worker;
    call_ = &context.call;
    take();
    if (counted_) return Wait::None;
    resume_ = std::move(resume);
    deadline_ = worker_->loop().now() + kQuotaWaitMax;
    timer_ = std::make_unique<net::Timer>(worker_->loop(), [this] { poll(); });
    timer_->start_after(decision_.outcome == Outcome::Wait ? kQuotaPollInterval : Duration{});
    return Wait::Resume;
  }

  void take() {
    decision_ = worker_->api_meter().take(key_, api_.limits, worker_->loop().now());
    counted_ = decision_.outcome == Outcome::Admitted;
  }

  void poll() {
    if (decision_.outcome == Outcome::Wait) take();
    if (decision_.outcome == Outcome::Wait && worker_->loop().now() < deadline_)
      return timer_->start_after(kQuotaPollInterval);
    std::exchange(resume_, nullptr)(verdict());
  }

  [[nodiscard]] Verdict verdict() const {
    if (counted_) return std::nullopt;
    if (decision_.outcome == Outcome::Exceeded)
      return over_consumer_limit(model::ReasonCode::QuotaExceeded, decision_,
                                 fmt::format("{} has used its {} quota of {} requests", api_.consumer,
                                             decision_.monthly ? "monthly" : "daily", decision_.limit));
    OwnAnswer response{.grpc_status = net::grpc_status_of(Code::Unavailable)};
    response.headers.add("retry-after", whole_seconds_text(kQuotaWaitMax));
    return answered_with(std::move(response), model::ReasonCode::PolicyUnavailable,
                         fmt::format("the gateway cannot check the quota of {}; retry later", api_.consumer));
  }

  void on_response_headers(net::HttpResponse& response, const EndReport* local) override {
    if (!counted_) return;
    const auto rejected = local != nullptr ? std::optional(local->reason) : call_->record().refusal();
    if (rejected && *rejected != model::ReasonCode::Connected && !was_reached(*rejected)) {
      worker_->api_meter().with_ledger([this](QuotaLedger& ledger) { ledger.refund(key_); });
      counted_ = false;
      ++decision_.remaining;
    }
    if (decision_.limit != 0 && !response.headers.get("ratelimit-limit"))
      set_rate_limit_headers(response.headers, decision_);
  }

  void on_finish() override {
    if (timer_) timer_->stop();
    resume_ = nullptr;
  }

  const ApiCall& api_;
  const std::string key_;
  WorkerContext* worker_ = nullptr;
  const HttpCall* call_ = nullptr;
  QuotaDecision decision_;
  bool counted_ = false;
  Resume resume_;
  MonoTime deadline_{};
  std::unique_ptr<net::Timer> timer_;  // only for a request that is not admitted immediately
};

Verdict limit_consumer_rate(FilterContext& context) {
  const ApiCall* api = context.request.api.get();
  if (api == nullptr || api->limits.requests_per_second == 0 || context.worker == nullptr)
    return std::nullopt;
  const auto wait = take_consumer_rate(*context.worker, context.from.source.text(), *api);
  if (!wait) return std::nullopt;
  const std::uint32_t rate = api->limits.requests_per_second;
  return over_consumer_limit(
      model::ReasonCode::RateLimited, {.limit = rate, .reset = *wait},
      fmt::format("{} has exceeded its limit of {} requests per second", api->consumer, rate));
}

Verdict meter_consumer(FilterContext& context) {
  if (const ApiCall* api = context.request.api.get(); api != nullptr && !api->consumer.empty())
    context.chain->push_back(std::make_unique<ConsumerMeter>(*api));
  return std::nullopt;
}

}  // namespace

// The rate limit precedes the contract, so that it also bounds the work spent on invalid requests.
extern const HttpFilter kConsumerRateFilter{FilterPhase::Route, limit_consumer_rate};
extern const HttpFilter kConsumerLimitsFilter{FilterPhase::Route, meter_consumer};

}  // namespace mesh::proxy
