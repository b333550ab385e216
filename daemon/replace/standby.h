// DNS and gossip for the time between the old agent's shutdown and the successor's start, which is long on a
// server with much state. Without them, lookups would time out and other hosts would mark this one as failed.
//
// Each runs on a dedicated thread, on copies of the agent's sockets. Created and destroyed by the main
// thread.
#pragma once

#include <memory>
#include <vector>

#include "daemon/api_loop.h"
#include "daemon/process/loop_thread.h"
#include "gossip/driver.h"

namespace mesh::daemon {

// Responds from the last known catalog.
class StandbyDns {
 public:
  StandbyDns(std::unique_ptr<net::Loop> loop, const ApiLoop::DnsState& state, std::vector<UniqueFd> sockets);
  ~StandbyDns() { thread_.stop(); }

 private:
  [[nodiscard]] Status open(const ApiLoop::DnsState& state);

  LoopThread thread_;
  dns::Server server_;
};

// Acknowledges probes. It must stop before the successor gossips.
class StandbyGossip final : gossip::DriverObserver {
 public:
  StandbyGossip(std::unique_ptr<net::Loop> loop, const model::Config& config, std::vector<UniqueFd> sockets);
  ~StandbyGossip() override { thread_.stop(); }

 private:
  [[nodiscard]] Status open(const model::Config& config);
  void on_member(const gossip::MemberEvent& /*event*/) override {}

  LoopThread thread_;
  MetricRegistry metrics_;  // not exported
  std::unique_ptr<gossip::Driver> driver_;
};

}  // namespace mesh::daemon
