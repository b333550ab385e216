// Probes the instance at which this host's calls to a service fail, if a probe can tell more than their
// reason codes. Each step starts at most one batch, and only with the leader's permit. HostReports sends the
// findings.
//
// Thread: the agent loop. The loop and the channel outlive the object.
#pragma once

#include "agent/doctor/path.h"
#include "agent/reports/recent_calls.h"
#include "net/loop/callback_scope.h"
#include "net/loop/loop.h"
#include "net/rpc/rpc.h"

namespace mesh::agent {

inline constexpr std::size_t kPathCheckPortsMax = 4;         // of one instance
inline constexpr Duration kPathCheckInterval = seconds(30);  // per service
inline constexpr Duration kPathFindingAge = minutes(1);
// For an undefined port, the destination agent tests the path without dialing the application.
inline constexpr std::string_view kPathOnlyPort = "(path only)";

class PathChecks {
 public:
  struct Sources {
    UniqueFunction<std::vector<proxy::ProbeTarget>(const SuspectInstance&)> plan;  // its permitted ports
    UniqueFunction<void(std::vector<proxy::ProbeTarget>, proxy::ProbesDone)> probe;
    UniqueFunction<std::string()> interface;  // of this host's address
    UniqueFunction<void()> on_finding;
  };

  PathChecks(net::RpcChannel& servers, Sources sources) : servers_(servers), sources_(std::move(sources)) {}

  void on_step(const std::vector<model::PairCounts>& parts, MonoTime now);
  [[nodiscard]] doctor::Findings findings() const;

 private:
  struct Tested {
    MonoTime next_test{};
    MonoTime expires{};    // the finding
    bool stalled = false;  // the last transfer failed
    std::optional<model::Finding> finding{};
  };

  void judge(const SuspectInstance& suspect, std::vector<proxy::ProbeResult> results, MonoTime started);

  net::RpcChannel& servers_;
  Sources sources_;
  std::map<std::string, Tested> tested_;  // by destination
  bool testing_ = false;
  std::unique_ptr<net::RpcCall> permit_;
  net::CallbackScope callbacks_;
};

}  // namespace mesh::agent
