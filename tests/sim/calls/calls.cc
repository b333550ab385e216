#include "tests/sim/calls/calls.h"

#include <algorithm>
#include <cmath>
#include <deque>
#include <limits>
#include <memory>

#include "agent/proxy/balancing/answer_times.h"
#include "agent/proxy/limits/breaker.h"
#include "agent/proxy/limits/retry_budget.h"
#include "base/hash.h"
#include "base/rng.h"
#include "tests/sim/event_queue.h"

namespace mesh::sim {

namespace {

constexpr Duration kConnectTimeMax = seconds(2);   // ProxyLimits::attempt_time
constexpr Duration kFailureTime = microseconds(200);
constexpr std::size_t kInstancesTriedMax = 3;      // ProxyLimits::attempts_max

// One instance that is asked. Its caller may have given it up.
struct Try {
  proxy::Candidate chosen{};
  MonoTime asked{};
  bool over = false;
};
struct Call {
  MonoTime began{};
  std::optional<std::uint64_t> sticky{};
  std::vector<std::uint32_t> tried{};
  std::vector<Try> tries{};
  std::uint32_t retries = 0;
  proxy::BreakerPlace place{};
  bool low = false;
  bool over = false;
  [[nodiscard]] bool waits() const {
    return std::any_of(tries.begin(), tries.end(), [](const Try& one) { return !one.over; });
  }
};
struct Attempt {
  std::shared_ptr<Call> call;
  std::size_t number;
  [[nodiscard]] Try& own() const { return call->tries[number]; }
  [[nodiscard]] bool counts() const { return !call->over && !own().over; }
};

class Run {
 public:
  explicit Run(const CallPlan& plan) : plan_(plan), rng_(plan.seed), candidates_(plan.candidates), called_(plan.instances.size()) {
    std::vector<proxy::MeshEndpoint> endpoints;
    for (std::size_t n = 0; n < plan.instances.size(); ++n) {
      proxy::MeshEndpoint one;
      one.instance_id = std::to_string(n);
      one.healthy = plan.instances[n].healthy;
      endpoints.push_back(std::move(one));
    }
    candidates_.take(std::make_shared<const std::vector<proxy::MeshEndpoint>>(std::move(endpoints)), queue_.now());
  }

  CallFigures take() {
    if (plan_.stops_at != kNever) queue_.at(plan_.stops_at + plan_.stops_for, [this] { go_on(); });
    next_call();
    queue_.run_until(queue_.now() + plan_.lasts + plan_.try_time_max);
    const double all = static_cast<double>(calls_);
    std::sort(times_.begin(), times_.end());
    const auto at = [this](double share) { return times_.empty() ? Duration{} : times_[static_cast<std::size_t>(share * static_cast<double>(times_.size() - 1))]; };
    return {static_cast<double>(times_.size()) * 100 / all, static_cast<double>(refused_) * 100 / all, at(0.5), at(0.99), asked_};
  }

 private:
  struct Called {
    std::uint32_t busy = 0;
    std::deque<Attempt> waiting{};
  };

  [[nodiscard]] double exponential() { return -std::log((static_cast<double>(rng_.below(1U << 30)) + 1) / (1U << 30)); }
  [[nodiscard]] bool stopped() const { return queue_.now() >= plan_.stops_at && queue_.now() < plan_.stops_at + plan_.stops_for; }

  void next_call() {
    const auto pause = Duration(static_cast<std::int64_t>(exponential() * 1e9 / plan_.rate));
    if (queue_.now() + pause > MonoTime{} + plan_.lasts) return;
    queue_.after(pause, [this] {
      begin();
      next_call();
    });
  }

  void begin() {
    const auto call = std::make_shared<Call>();
    call->low = plan_.low > 0 && rng_.chance_ppm(static_cast<std::uint32_t>(plan_.low * 1e6));
    calls_ += !call->low;
    call->began = queue_.now();
    if (plan_.clients != 0) call->sticky = xxh3_64({}, rng_.below(plan_.clients));
    const std::uint32_t max = plan_.adaptive ? breaker_->allowed() : plan_.requests_max.value_or(std::numeric_limits<std::uint32_t>::max());
    const auto priority = call->low && plan_.low_is_known ? model::Priority::Low : model::Priority::Normal;
    if (!breaker_->take(proxy::BreakerKind::Requests, proxy::limit_for(priority, max))) return void(refused_ += !call->low);
    call->place = proxy::BreakerPlace(breaker_, proxy::BreakerKind::Requests);
    budget_.request();
    ask(call);
    if (plan_.hedge_percentile == 0) return;
    if (const auto usual = times_usual_.value()) queue_.after(*usual, [this, call] { hedge(call); });
  }

  // Another instance than those before.
  void ask(const std::shared_ptr<Call>& call) {
    proxy::Candidate chosen = candidates_.choose(call->tried, queue_.now(), rng_, call->sticky);
    if (chosen.endpoint == nullptr || call->tried.size() == kInstancesTriedMax) return call->waits() ? void() : end(*call);
    for (Try& one : call->tries)
      if (one.over) one.chosen.use = {};
    const std::size_t at = std::stoul(chosen.endpoint->instance_id);
    const Attempt attempt{call, call->tries.size()};
    call->tries.push_back({std::move(chosen), queue_.now()});
    if (plan_.instances[at].silent) return queue_.after(kConnectTimeMax, [this, attempt] { not_connected(attempt); });
    ++asked_;
    if (plan_.instances[at].fails > 0 && rng_.chance_ppm(static_cast<std::uint32_t>(plan_.instances[at].fails * 1e6)))
      return queue_.after(kFailureTime, [this, attempt] { failed(attempt); });
    queue_.after(plan_.try_time_max, [this, attempt] { failed(attempt); });
    called_[at].waiting.push_back(attempt);
    work(at);
  }

  void hedge(const std::shared_ptr<Call>& call) {
    if (call->over || call->tries.size() != 1 || !call->waits() || !budget_.take(queue_.now())) return;
    call->tried.push_back(call->tries.front().chosen.id);
    ask(call);
  }

  // ---- the instance ----

  void work(std::size_t at) {
    Called& one = called_[at];
    while (!stopped() && one.busy < plan_.instances[at].at_a_time && !one.waiting.empty()) {
      const Attempt next = std::move(one.waiting.front());
      one.waiting.pop_front();
      ++one.busy;
      auto takes = Duration(static_cast<std::int64_t>(exponential() * static_cast<double>(plan_.instances[at].takes.count())));
      if (plan_.instances[at].stalls > 0 && rng_.chance_ppm(static_cast<std::uint32_t>(plan_.instances[at].stalls * 1e6))) takes += kStall;
      queue_.after(takes, [this, next, at] {
        --called_[at].busy;
        answered(next);
        work(at);
      });
    }
  }

  void go_on() {
    for (std::size_t at = 0; at < called_.size(); ++at) work(at);
  }

  // ---- what became of it ----

  void answered(const Attempt& attempt) {
    if (!attempt.counts()) return;
    Call& call = *attempt.call;
    Try& own = attempt.own();
    if (!call.low) times_.push_back(queue_.now() - call.began);
    if (plan_.hedge_percentile != 0) times_usual_.add(queue_.now() - call.began, plan_.hedge_percentile);
    (void)candidates_.answered(own.chosen.use, queue_.now() - own.asked, queue_.now());
    learn(own);
    own.over = true;
    end(call);
  }

  void learn(const Try& own) {
    if (plan_.adaptive) breaker_->answered(queue_.now() - own.asked, queue_.now());
  }

  // The instance had the request, so another one costs a retry.
  void failed(const Attempt& attempt) {
    if (!attempt.counts()) return;
    Call& call = *attempt.call;
    Try& own = attempt.own();
    const bool stranded = call.tries.size() == 1 && own.chosen.use.ejected();
    (void)candidates_.failed_request(own.chosen.use, queue_.now() - own.asked, queue_.now());
    if (queue_.now() - own.asked >= plan_.try_time_max) learn(own);
    own.over = true;
    if (call.waits()) return;
    call.tried.push_back(own.chosen.id);
    if (call.retries == plan_.retries || (plan_.budget && !stranded && !budget_.take(queue_.now()))) return end(call);
    ++call.retries;
    ask(attempt.call);
  }

  void not_connected(const Attempt& attempt) {
    if (!attempt.counts()) return;
    Call& call = *attempt.call;
    (void)candidates_.failed(attempt.own().chosen.use, kConnectTimeMax, queue_.now());
    attempt.own().over = true;
    if (call.waits()) return;
    call.tried.push_back(attempt.own().chosen.id);
    ask(attempt.call);
  }

  void end(Call& call) {
    call.over = true;
    for (const Try& one : call.tries)
      if (!one.over) proxy::Candidates::waited(one.chosen.use, queue_.now() - one.asked, queue_.now());
    call.tries.clear();
    call.place.release();
    (void)candidates_.compare(queue_.now());
  }

  const CallPlan& plan_;
  Rng rng_;
  EventQueue queue_;
  proxy::Candidates candidates_;
  proxy::RetryBudget budget_;
  proxy::AnswerTimes times_usual_;
  std::shared_ptr<proxy::Breaker> breaker_ = std::make_shared<proxy::Breaker>();
  std::vector<Called> called_;
  std::vector<Duration> times_;
  std::uint64_t calls_ = 0;
  std::uint64_t refused_ = 0;
  std::uint64_t asked_ = 0;
};

}  // namespace

CallFigures run_calls(const CallPlan& plan) { return Run(plan).take(); }

}  // namespace mesh::sim
