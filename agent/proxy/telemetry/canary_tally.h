// CanaryTally: what became of the requests to services with a canary that runs (model/routing/canary.h), of all workers, until the agent takes it
// to the leader. Any thread: a lock for each such request. Limit: kCanariesToldMax steps of canaries; the requests of more are not counted.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <utility>

#include "base/monitor.h"
#include "base/time.h"
#include "model/routing/canary.h"
#include "model/telemetry/call_result.h"

namespace mesh::proxy {

class HttpCall;

class CanaryTally {
 public:
  // A request that has ended. REQUIRES that it went by a way.
  void count(const HttpCall& call, const model::CallEnd& end);
  [[nodiscard]] model::CanaryReport take();

 private:
  Monitor<std::map<std::pair<std::string, std::uint64_t>, model::CanaryCounts>> counts_;  // by service and index of its splitter
};

}  // namespace mesh::proxy
