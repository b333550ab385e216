#include "server/consensus/loop_metrics.h"

#include <algorithm>

#include "base/clock.h"

namespace mesh::server {

Duration RecentMaximum::add(Duration value, MonoTime now) {
  if (now >= period_end_) {
    previous_ = now < period_end_ + kLongestTurnPeriod ? current_ : Duration::zero();
    current_ = Duration::zero();
    period_end_ = now + kLongestTurnPeriod;
  }
  current_ = std::max(current_, value);
  return std::max(previous_, current_);
}

LoopMetrics::LoopMetrics(net::Loop& loop, MetricRegistry& registry)
    : loop_(loop),
      longest_turn_(registry.gauge({"meshd_raft_loop_longest_turn_seconds",
                                    "CPU time of the longest iteration of the Raft thread's event loop in "
                                    "the last one to two minutes"})),
      turn_end_(loop, [this] { on_turn_end(); }) {
  registry.counter_function({"meshd_raft_loop_busy_seconds_total", "CPU time of the Raft thread"},
                            [busy = busy_] { return std::chrono::duration<double>(busy->load()).count(); });
}

void LoopMetrics::on_turn_end() {
  const Duration cpu_time = thread_cpu_time();
  const Duration turn = cpu_time - std::exchange(cpu_time_, cpu_time).value_or(cpu_time);
  busy_->store(cpu_time, std::memory_order_relaxed);
  longest_turn_.set(std::chrono::duration<double>(longest_.add(turn, loop_.now())).count());
}

}  // namespace mesh::server
