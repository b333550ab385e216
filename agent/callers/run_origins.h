// Where each service's own processes run, for `meshctl run`: what its rules name, completed by the last
// listener that matched them. That is retained while the service is stopped. RuleFinder's thread.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "agent/proxy/snapshot/process_rules.h"
#include "base/function.h"
#include "model/service/run_origin.h"
#include "net/host/cgroup_tree.h"
#include "net/host/socket_owner.h"

namespace mesh::agent {

inline constexpr std::size_t kRunOriginCgroupsMax = 32;

class RunOrigins {
 public:
  struct Service {
    std::vector<proxy::ProcessRule> rules;     // without their cgroup IDs
    std::optional<net::SocketFacts> listener;  // on one of its ports, and matching a rule
  };

  // Both maps are by service name. `tree` is called only for a rule with a cgroup, or a new listener.
  [[nodiscard]] std::map<std::string, model::RunOrigin> find(const std::map<std::string, Service>& services,
                                                             UniqueFunction<const net::CgroupTree&()> tree);

 private:
  struct Seen {
    std::vector<proxy::ProcessRule> rules;  // that it matched
    net::SocketFacts listener;
    std::optional<std::string> path;  // of its cgroup
  };

  std::map<std::string, Seen> seen_;
};

}  // namespace mesh::agent
