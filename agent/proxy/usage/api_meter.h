// What the workers of one proxy count about API requests: the quota ledger and the traffic since the last
// report. Any thread. An API request takes a few short locks; other requests take none.
#pragma once

#include <functional>
#include <map>

#include "agent/proxy/usage/api_call.h"
#include "agent/proxy/usage/quota_ledger.h"
#include "base/monitor.h"
#include "base/telemetry/metrics.h"
#include "model/reason_code.h"
#include "model/usage/api_traffic.h"

namespace mesh::proxy {

class ApiMeter {
 public:
  // The registry must outlive this object.
  explicit ApiMeter(MetricRegistry& registry);

  // QuotaLedger::take(), which also calls the function of set_on_urgent().
  [[nodiscard]] QuotaDecision take(const std::string& key, const model::ConsumerLimits& limits, MonoTime now);
  // Called on a worker's thread. May be null.
  void set_on_urgent(std::function<void()> on_urgent);
  // QuotaLedger::inherit(), which also calls that function.
  void inherit(model::QuotaBatch batch);
  // Returns use(QuotaLedger&), which runs under the lock.
  template <class Use>
  auto with_ledger(Use use) {
    return quotas_.change([&use](Quotas& quotas) { return use(quotas.ledger); },
                          Monitor<Quotas>::Wake::Nobody);
  }

  // This host's part of a gateway's hosts, by folded name. It is 1 until it is set.
  [[nodiscard]] double share(const std::string& gateway) const;
  void set_share(const std::string& gateway, double share);

  struct Ended {
    int status = 0;  // 0 without a response
    model::ReasonCode reason = model::ReasonCode::Connected;
    Duration took{};
  };
  void record(const ApiCall& call, const Ended& ended);
  [[nodiscard]] model::ApiTrafficReport take_traffic();

 private:
  struct Quotas {
    explicit Quotas(std::uint64_t session) : ledger(session) {}
    QuotaLedger ledger;
    std::function<void()> on_urgent;
  };
  struct Row {
    model::ApiCounts counts{};
    std::map<std::string_view, Counter> by_result;  // the keys are literals
    std::optional<Counter> invalid;
    std::optional<Histogram> seconds;
  };
  struct Tally {
    std::map<model::ApiSubject, Row> rows;
    bool truncated = false;
  };
  void count(Tally& tally, const model::ApiSubject& subject, bool invalid, const Ended& ended) const;

  CounterFamily requests_;
  CounterFamily invalid_;
  HistogramFamily seconds_;
  CounterFamily consumer_requests_;
  Monitor<Quotas> quotas_;
  Monitor<Tally> tally_;
  Monitor<std::map<std::string, double>> shares_;
};

}  // namespace mesh::proxy
