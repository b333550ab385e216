// Runs the cheap, local checks of `doctor` every 15 s and reports their faults to the leader: when they
// change, in each term, and every 10 s or as the leader says. The report also carries the shifts of
// resources. Without remote diagnostics, it measures nothing and reports only that they are off.
//
// Thread: the agent loop, with the checks on the blocking pool. The loop and the channel outlive the object.
#pragma once

#include <deque>
#include <map>

#include "agent/doctor/facts.h"
#include "agent/resources/resource_watch.h"
#include "agent/view.h"
#include "model/problems/problem_list.h"
#include "net/loop/timer.h"
#include "net/loop/work_queue.h"
#include "net/rpc/rpc.h"

namespace mesh::agent {

inline constexpr Duration kHostCheckInterval = seconds(15);
inline constexpr Duration kHostFaultConfirmation = seconds(10);  // shorter faults are not reported

struct LocalChecks {
  std::vector<model::Finding> findings;
  std::vector<ServiceFact> services;
};
// The checks that are cheap enough for the background. Blocks on the file system.
[[nodiscard]] LocalChecks run_local_checks(DoctorFacts facts, bool server);

// Selects the findings that are present faults and have lasted. No I/O.
class HostFaults {
 public:
  // Takes the findings of one run. Returns whether the set of confirmed faults changed.
  bool update(std::vector<model::Finding> findings, MonoTime now);
  [[nodiscard]] std::vector<model::ReportedFinding> confirmed(MonoTime now) const;
  [[nodiscard]] bool has_unconfirmed() const;

 private:
  struct Fault {
    model::Finding finding;
    MonoTime since;
    bool confirmed = false;
  };

  std::map<std::pair<std::string, std::string>, Fault> faults_;  // by check and place
};

// Notices that applications have restarted, by the inodes of their listening sockets. No I/O.
class InstanceRestarts {
 public:
  // Takes the facts of one run. Returns whether an instance has restarted.
  bool update(const std::vector<ServiceFact>& services, MonoTime now);
  [[nodiscard]] std::vector<model::InstanceRestart> recent(MonoTime now) const;

 private:
  std::map<std::pair<std::string, net::Address>, std::uint64_t>
      inodes_;                                             // the last one, by instance and address
  std::deque<std::pair<std::string, MonoTime>> restarts_;  // newest first
};

class HostReports {
 public:
  // `facts` is null if remote diagnostics are off.
  HostReports(net::Loop& loop, net::RpcChannel& servers, UniqueFunction<DoctorFacts()> facts,
              UniqueFunction<std::vector<model::Finding>()> other_findings = {});

  void on_view(const AgentView& view);
  void check_soon();  // unless the checks are running or off
  [[nodiscard]] std::vector<MemoryKillFact> memory_kills() const;

 private:
  void check();
  void on_shift();
  void send();

  net::Loop& loop_;
  net::RpcChannel& servers_;
  UniqueFunction<DoctorFacts()> facts_;
  UniqueFunction<std::vector<model::Finding>()> other_findings_;
  MonoTime started_;
  HostFaults faults_;
  InstanceRestarts restarts_;
  std::uint64_t term_ = 0;  // zero while no leader is known
  bool server_ = false;
  bool leader_ = false;
  std::unique_ptr<net::RpcCall> call_;
  net::Timer check_timer_;
  net::Timer send_timer_;
  MonoTime sent_{};
  MonoTime next_early_report_{};
  net::Timer shift_timer_;
  std::unique_ptr<resources::ResourceWatch> resources_;  // null without remote diagnostics
  net::WorkQueue queue_;
};

}  // namespace mesh::agent
