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
#include "model/routing/route_chain.h"
#include "model/telemetry/call_result.h"

namespace mesh::proxy {

class CanaryTally {
 public:
  enum class Instance : std::uint8_t { None, Intended, Failover };  // which one got the request
  // A request that has ended.
  void count(const model::RouteWay& way, Instance instance, const model::CallEnd& end);
  [[nodiscard]] model::CanaryReport take();

 private:
  Monitor<std::map<std::pair<std::string, std::uint64_t>, model::CanaryCounts>> counts_;  // by service and index of its splitter
};

}  // namespace mesh::proxy
