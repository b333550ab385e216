// Completes the proxy's report of calls with the connections that bypass the mesh, and returns the evidence
// of a drain. Agent loop only.
#pragma once

#include <string>
#include <vector>

#include "agent/drain/closed_connections.h"
#include "agent/drain/ledger.h"
#include "net/loop/work_queue.h"

namespace mesh::agent {

class DrainWatch {
 public:
  explicit DrainWatch(net::Loop& loop);

  // `target` is as in DrainScope. `done` never runs if this object is destroyed first.
  void examine(const AgentView& view, const std::string& target, std::vector<model::CallActivity> workers,
               UniqueFunction<void(model::DrainEvidence)> done);

 private:
  net::Loop& loop_;
  DrainLedger ledger_;
  ClosedConnectionLog closed_;
  net::WorkQueue listings_;
};

}  // namespace mesh::agent
