// Reports the workers' call tallies and the growth of the proxy's per-pair counters to the leader every 10 s.
// An idle host sends one empty report, and then nothing. Unacknowledged reports are repeated before the next.
//
// Thread: the agent loop. The constructor's arguments outlive the object.
#pragma once

#include <unordered_map>

#include "agent/reports/traffic_backlog.h"
#include "agent/service.h"
#include "base/telemetry/metrics.h"
#include "model/telemetry/traffic_history.h"
#include "net/loop/callback_scope.h"
#include "net/loop/loop.h"
#include "net/loop/timer.h"
#include "net/rpc/rpc.h"

namespace mesh::agent {

inline constexpr Duration kTrafficFlushTimeMax = milliseconds(500);

class TrafficSampler {
 public:
  // The traffic since the previous call, without the columns that proxy::CallTally counts.
  [[nodiscard]] model::TrafficReport sample(const MetricRegistry& metrics);

 private:
  struct Previous {
    double value = 0;
    std::uint64_t round = 0;
  };
  using Pairs = std::map<std::pair<std::string, std::string>, model::TrafficCounts>;
  void add(Pairs& pairs, const MetricSample& series);

  std::unordered_map<std::string, Previous> previous_;  // by metric name and label values
  std::string key_;
  std::uint64_t round_ = 0;
};

class TrafficReports final : public AgentService {
 public:
  using OnCalls = UniqueFunction<void(std::vector<model::PairCounts>)>;
  using TakeCalls = UniqueFunction<void(OnCalls)>;  // completes on the agent loop

  TrafficReports(net::Loop& loop, net::RpcChannel& servers, MetricRegistry& metrics, TakeCalls take_calls);

  void start() { timer_.start_after(model::kTrafficStep); }
  // `observer` sees the workers' tallies of each step, also empty ones, and may add to them.
  void observe(UniqueFunction<void(std::vector<model::PairCounts>&)> observer) {
    observer_ = std::move(observer);
  }
  // Reports now, because the process is about to end. `done` runs once the leader has everything, after a
  // failure, or after kTrafficFlushTimeMax. It replaces the callback of an unfinished flush.
  void flush(UniqueFunction<void()> done);

 private:
  void collect();
  void report(std::vector<model::PairCounts> parts);
  void send();
  void on_reply(const Result<Bytes>& reply);
  void end_flush();

  net::Loop& loop_;
  net::RpcChannel& servers_;
  const MetricRegistry& metrics_;
  Counter sent_;
  TakeCalls take_calls_;
  UniqueFunction<void(std::vector<model::PairCounts>&)> observer_;
  TrafficSampler sampler_;
  TrafficBacklog backlog_;
  net::CallbackScope callbacks_;
  std::unique_ptr<net::RpcCall> call_;
  std::size_t collecting_ = 0;  // requests to the workers
  Duration hold_{};             // between collecting and sending, which spreads a large fleet's reports
  bool may_retry_ = false;      // once per collection
  UniqueFunction<void()> on_flushed_;
  net::Timer timer_;  // stopped only before start()
  net::Timer send_timer_;
  net::Timer flush_timer_;
};

}  // namespace mesh::agent
