// Probes the instance at which this host's calls to a service fail, if a probe can tell more than their
// reason codes. Each step starts at most one probe, and only with the leader's permit. HostReports sends the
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

inline constexpr std::uint64_t kPathCheckFailuresMin = 3;    // with less than kPathFindingAge between them
inline constexpr std::size_t kPathCheckPlansMax = 32;        // per step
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
    MonoTime last_failure{};
    std::uint64_t failures = 0;
    std::string stalled{};  // the instance, if the last transfer failed
    MonoTime expires{};     // the finding
    std::optional<model::Finding> finding{};
  };

  [[nodiscard]] std::vector<SuspectInstance> due_suspects(const std::vector<model::PairCounts>& parts,
                                                          MonoTime now);
  void start(const SuspectInstance& suspect, proxy::ProbeTarget target, MonoTime now);
  void judge(const SuspectInstance& suspect, proxy::ProbeResult result, MonoTime started);
  void set_finding(Tested& tested, std::optional<model::Finding> finding);

  net::RpcChannel& servers_;
  Sources sources_;
  std::map<std::string, Tested> tested_;  // by destination
  bool testing_ = false;
  std::unique_ptr<net::RpcCall> permit_;
  net::CallbackScope callbacks_;
};

}  // namespace mesh::agent
