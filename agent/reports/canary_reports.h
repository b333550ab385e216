// CanaryReports: tells the leader what became of this host's requests to services with a canary that runs (server/traffic/canary_duty.h).
// Each report is sent once: one that is lost is missing on both sides of the comparison.
//
// Thread: the agent loop. Loop and channel outlive it.
#pragma once

#include <functional>
#include <memory>
#include <set>
#include <string>

#include "agent/service.h"
#include "base/time.h"
#include "model/routing/canary.h"
#include "model/catalog/config_watch.h"
#include "net/loop/loop.h"
#include "net/rpc/rpc.h"
#include "net/loop/timer.h"

namespace mesh::agent {

inline constexpr Duration kCanaryReportEvery = seconds(2);

class CanaryReports final : public AgentService {
 public:
  // take: what has come since the call before.
  CanaryReports(net::Loop& loop, net::RpcChannel& servers, std::function<model::CanaryReport()> take);
  CanaryReports(const CanaryReports&) = delete;
  CanaryReports& operator=(const CanaryReports&) = delete;

  void on_view(const AgentViewPtr& view) override;

 private:
  void report();

  net::Loop& loop_;
  net::RpcChannel& servers_;
  std::function<model::CanaryReport()> take_;
  model::ConfigWatch config_;
  std::set<std::string> running_;  // the services with a running canary
  std::unique_ptr<net::RpcCall> call_;
  net::Timer timer_;
};

}  // namespace mesh::agent
