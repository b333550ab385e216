// Reports the growth of the proxy's per-pair metrics to the leader every 10 s. It adds no work to the data
// path and sends nothing while the host has no traffic. A lost report is not repeated.
//
// Thread: the agent loop. The constructor's arguments outlive the object.
#pragma once

#include <unordered_map>

#include "agent/service.h"
#include "base/telemetry/metrics.h"
#include "model/telemetry/traffic_history.h"
#include "net/loop/loop.h"
#include "net/loop/timer.h"
#include "net/rpc/rpc.h"

namespace mesh::agent {

class TrafficSampler {
 public:
  // The traffic since the previous call.
  [[nodiscard]] model::TrafficReport sample(const MetricRegistry& metrics);

 private:
  struct Previous {
    double value = 0;
    std::vector<std::uint64_t> buckets;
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
  TrafficReports(net::Loop& loop, net::RpcChannel& servers, MetricRegistry& metrics);

  void start() { timer_.start_after(model::kTrafficStep); }

 private:
  void report();
  void on_reply(const Result<Bytes>& reply);

  net::Loop& loop_;
  net::RpcChannel& servers_;
  const MetricRegistry& metrics_;
  Counter sent_;
  TrafficSampler sampler_;
  std::unique_ptr<net::RpcCall> call_;
  net::Timer timer_;
};

}  // namespace mesh::agent
