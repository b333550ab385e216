// Runs the checks of GET /v1/mesh/doctor and POST /v1/mesh/probe. Host checks run on a separate thread, path
// probes on a proxy worker, and the leader is queried at the same time.
//
// Thread: the agent loop. The destructor waits a few seconds at most for running host checks, and pending
// callers then get no response.
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "agent/doctor/facts.h"
#include "agent/doctor/reachability.h"
#include "agent/http_api/call.h"
#include "agent/proxy/proxy.h"
#include "daemon/doctor_files.h"
#include "net/loop/timer.h"
#include "net/loop/work_queue.h"

namespace mesh::daemon {

inline constexpr std::size_t kDoctorWaitersMax = 16;               // callers that share one run
inline constexpr Duration kDoctorIntervalMin = milliseconds(250);  // between the starts of two runs
inline constexpr std::size_t kProbeRequestsMax = 4;                // in progress

// The pointers are borrowed for the current loop iteration. They are null on a host that has not joined.
struct DoctorInput {
  agent::DoctorFacts facts{};
  agent::AgentViewPtr view{};
  std::optional<FileCheck> files{};
  agent::doctor::ReachabilityTest network{};
  agent::ServerClient* servers = nullptr;
  const proxy::Proxy* data_plane = nullptr;
  proxy::ProxySnapshotPtr snapshot{};  // null until the first catalog has arrived
  agent::doctor::Findings containers{};
};

class Doctor {
 public:
  Doctor(net::Loop& loop, UniqueFunction<DoctorInput()> gather);

  // Both fail with Overloaded beyond their limit. `done` runs on the agent loop, possibly before they return.
  void examine(agent::ExamineDone done);
  void probe(const model::ExplainQuestion& question, agent::ExamineDone done);

 private:
  void run_checks();

  net::Loop& loop_;
  UniqueFunction<DoctorInput()> gather_;
  std::vector<agent::ExamineDone> waiting_;
  std::size_t probes_ = 0;
  MonoTime next_run_{};
  net::Timer run_timer_;
  net::WorkQueue worker_{loop_.ref(), net::WorkerPool::blocking()};
};

}  // namespace mesh::daemon
