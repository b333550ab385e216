#include "tests/sim/calls/shared_rate.h"

#include <algorithm>
#include <cmath>
#include <string>

#include "agent/proxy/limits/cluster_rates.h"
#include "base/rng.h"
#include "server/traffic/rate_shares.h"
#include "tests/sim/event_queue.h"

namespace mesh::sim {

namespace {

constexpr Duration kWay = milliseconds(1);  // of a message
constexpr double kClose = 0.1;              // of the limit
constexpr std::int64_t kWarmUp = 10;        // seconds

proxy::RequestLimits limits_of(const RatePlan& plan) {
  model::RateLimitLevel declared;
  declared.requests_per_second = static_cast<std::uint32_t>(plan.limit);
  return proxy::RequestLimits(declared);
}

class RateRun {
 public:
  explicit RateRun(const RatePlan& plan)
      : plan_(plan), limits_(limits_of(plan)), rng_(plan.seed), hosts_(plan.hosts.size()), shares_(MonoTime{}), seconds_(static_cast<std::size_t>(plan.lasts / seconds(1)) + 1) {}

  RateFigures take() {
    for (std::size_t at = 0; at < hosts_.size(); ++at) {
      next_request(at);
      queue_.after(Duration(static_cast<std::int64_t>(rng_.below(static_cast<std::uint64_t>(model::kRateReportEvery.count())))), [this, at] { report(at); });
    }
    if (plan_.leader_lost_at != kNever) queue_.at(plan_.leader_lost_at + plan_.leaderless, [this] { shares_ = server::RateShares(queue_.now()); });
    queue_.run_until(queue_.now() + plan_.lasts);
    return figures();
  }

 private:
  struct Second {
    double asked = 0;
    double passed = 0;
  };

  [[nodiscard]] double rate_of(std::size_t at) const { return queue_.now() < plan_.changes_at ? plan_.hosts[at].rate : plan_.hosts[at].rate_later; }

  void next_request(std::size_t at) {
    const double rate = rate_of(at);
    if (rate == 0) return queue_.after(milliseconds(100), [this, at] { next_request(at); });
    const double exponential = -std::log((static_cast<double>(rng_.below(1U << 30)) + 1) / (1U << 30));
    queue_.after(Duration(static_cast<std::int64_t>(exponential * 1e9 / rate)), [this, at] {
      Second& second = seconds_[static_cast<std::size_t>(queue_.now().time_since_epoch() / seconds(1))];
      ++second.asked;
      if (!hosts_[at].take("web", *limits_.find("/"), "shop", 1.0 / static_cast<double>(hosts_.size()), queue_.now())) ++second.passed;
      next_request(at);
    });
  }

  [[nodiscard]] bool reaches_leader(std::size_t at) const {
    const MonoTime now = queue_.now();
    const bool leaderless = now >= plan_.leader_lost_at && now < plan_.leader_lost_at + plan_.leaderless;
    return !leaderless && (now < plan_.cut_off_at || at >= plan_.cut_off);
  }

  void report(std::size_t at) {
    queue_.after(model::kRateReportEvery, [this, at] { report(at); });
    const model::RateReport report = hosts_[at].report(queue_.now());
    if (!reaches_leader(at)) return;
    queue_.after(kWay, [this, at, report] {
      model::RateGrants grants;
      for (const model::RateNeed& need : report.needs) grants.parts.push_back(shares_.take(std::to_string(at), need, queue_.now()).value());
      queue_.after(kWay, [this, at, report, grants] { hosts_[at].granted(report, grants, queue_.now()); });
    });
  }

  // In parts of the limit.
  [[nodiscard]] double off(const Second& second) const { return (second.passed - std::min(second.asked, plan_.limit)) / plan_.limit; }
  [[nodiscard]] double mean(std::size_t from, std::size_t to) const {
    double sum = 0;
    for (std::size_t i = from; i < to; ++i) sum += seconds_[i].passed;
    return sum * 100 / plan_.limit / static_cast<double>(to - from);
  }

  [[nodiscard]] RateFigures figures() const {
    const MonoTime trouble = std::min({plan_.changes_at, plan_.leader_lost_at, plan_.cut_off_at, MonoTime{} + plan_.lasts / 2});
    const auto at = static_cast<std::size_t>(trouble.time_since_epoch() / seconds(1));
    const std::size_t end = seconds_.size() - 1;
    RateFigures out;
    out.before = mean(kWarmUp, at);
    for (std::size_t i = at; i < end; ++i) {
      out.too_much = std::max(out.too_much, off(seconds_[i]) * 100);
      out.too_little = std::max(out.too_little, -off(seconds_[i]) * 100);
      if (std::abs(off(seconds_[i])) > kClose) out.settled = seconds(static_cast<std::int64_t>(i - at + 1));
    }
    out.after = mean(end - 10, end);
    return out;
  }

  const RatePlan& plan_;
  const proxy::RequestLimits limits_;
  Rng rng_;
  EventQueue queue_;
  std::vector<proxy::ClusterRates> hosts_;  // never moved
  server::RateShares shares_;
  std::vector<Second> seconds_;
};

}  // namespace

RateFigures run_shared_rate(const RatePlan& plan) { return RateRun(plan).take(); }

}  // namespace mesh::sim
