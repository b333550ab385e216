// The source agent's side of probes. Worker loop only. Destroying the object cancels all probes.
#pragma once

#include <list>
#include <memory>
#include <vector>

#include "agent/proxy/probe/probe.h"

namespace mesh::proxy {

class WorkerContext;

class PathProbes {
 public:
  explicit PathProbes(WorkerContext& worker);
  ~PathProbes();
  PathProbes(const PathProbes&) = delete;
  PathProbes& operator=(const PathProbes&) = delete;

  // Probes all targets concurrently and calls `done` within kProbeTimeout; immediately if there are none.
  // The caller limits the number of targets and of concurrent calls.
  void run(std::vector<ProbeTarget> targets, ProbesDone done);

 private:
  struct Batch;
  void on_probe_done(Batch& batch);

  WorkerContext& worker_;
  std::list<std::unique_ptr<Batch>> batches_;
};

}  // namespace mesh::proxy
