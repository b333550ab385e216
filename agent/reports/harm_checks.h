// Runs the checks of `doctor` that send test traffic, but only when this host's calls show harm. HostReports
// sends their findings to the leader. At most one test of each kind is in flight, and each step starts one.
//
// Thread: the agent loop, with the blocking tests on the blocking pool.
#pragma once

#include <sys/types.h>

#include "agent/doctor/facts.h"
#include "agent/doctor/finding.h"
#include "agent/doctor/reachability.h"
#include "agent/proxy/snapshot/snapshot.h"
#include "agent/reports/recent_calls.h"
#include "net/loop/work_queue.h"

namespace mesh::agent {

inline constexpr std::size_t kHarmHostsMax = 4;               // tested in one step
inline constexpr std::size_t kHarmListenersMax = 8;           // tested at a time
inline constexpr Duration kHarmRetestInterval = seconds(30);  // of a host or resolver that has passed

// Two tests of the same hosts. Loss can stall one large transfer, but rarely both. Pure.
[[nodiscard]] doctor::Findings mtu_findings(const doctor::ReachabilityTest& first,
                                            const doctor::ReachabilityTest& second,
                                            std::string_view interface);

// Whether the handshake with a listener succeeds. The listener accepts no connection. Blocks for a few
// seconds.
[[nodiscard]] doctor::Reachability test_handshake(const net::Address& listener);

// Takes the gateways by their listeners. Stops at the first fault, which bounds the time that it blocks.
[[nodiscard]] doctor::Findings test_listeners(const std::map<net::Address, std::string>& gateways);

class HarmChecks {
 public:
  struct Sources {
    UniqueFunction<DoctorFacts()> facts;
    UniqueFunction<doctor::ReachabilityTest(const std::set<std::string>& hosts)> network;
    UniqueFunction<proxy::ProxySnapshotPtr()> snapshot;  // may return null
    UniqueFunction<void()> on_finding;                   // a new one
    net::IpAddress address;                              // of this host
  };

  HarmChecks(net::Loop& loop, RecentCalls calls, Sources sources);

  // See RecentCalls::update().
  void on_step(std::vector<model::PairCounts>& parts);
  [[nodiscard]] doctor::Findings findings() const;
  // `doctor` has no other way to get these.
  [[nodiscard]] const doctor::Findings& gateway_findings() const { return firewall_; }

 private:
  struct ResolverState {
    std::optional<MonoTime> worked;  // last
    std::optional<model::Finding> fault;
    std::pair<ino_t, std::int64_t> file{};  // inode and change time of resolv.conf
    MonoTime next_test{};
    bool testing = false;
  };

  void check_resolver(const Harm& harm);
  void check_hosts(const Harm& harm);
  void check_gateways(const Harm& harm);

  net::Loop& loop_;
  RecentCalls calls_;
  Sources sources_;
  ResolverState resolver_;
  doctor::Findings mtu_;
  std::map<std::string, MonoTime> tested_hosts_;
  bool testing_hosts_ = false;
  doctor::Findings firewall_;
  bool testing_listeners_ = false;
  net::WorkQueue resolver_queue_{loop_.ref(), net::WorkerPool::blocking()};
  net::WorkQueue network_queue_{loop_.ref(), net::WorkerPool::blocking()};
  net::WorkQueue listener_queue_{loop_.ref(), net::WorkerPool::blocking()};
};

}  // namespace mesh::agent
