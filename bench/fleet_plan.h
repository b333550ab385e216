// The hosts of a simulated fleet, as fleet_workload.py describes them, and the traffic that they would have.
// Every service calls its upstreams. Immutable once it is read.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "model/service/service.h"
#include "model/telemetry/flow.h"
#include "model/telemetry/traffic_history.h"
#include "net/address.h"

namespace mesh::bench {

struct HostPlan {
  std::string name;
  net::IpAddress address;
  std::vector<model::ServiceDefinition> services;
};

class FleetPlan {
 public:
  // The file has one JSON object per host and line. Blocks.
  static Result<FleetPlan> read(const std::string& path);

  [[nodiscard]] const std::vector<HostPlan>& hosts() const { return hosts_; }
  // The host's outbound calls in one step of the traffic history.
  [[nodiscard]] std::vector<model::PairCounts> calls_from(const HostPlan& host) const;
  [[nodiscard]] std::vector<model::Flow> flows_to(const HostPlan& host, WallTime now) const;

 private:
  struct Service {
    std::vector<std::string> hosts;
    std::set<std::string> callers;
  };

  std::vector<HostPlan> hosts_;
  std::map<std::string, Service> services_;
};

}  // namespace mesh::bench
