// The capture and egress policy of a command of `meshctl run`: those that the kernel applies to a process
// with the user and cgroup of its service. Pure; any thread.
#pragma once

#include <string>
#include <vector>

#include "daemon/steer/capture_list.h"
#include "daemon/steer/saved_state.h"
#include "model/service/run_origin.h"
#include "net/host/cgroup_tree.h"

namespace mesh::steer {

struct RunRules {
  bool captured = false;
  const EgressPolicy* egress = nullptr;  // borrowed from the list
};

// By the origin's main cgroup.
[[nodiscard]] RunRules run_rules(const CaptureList& list, const UserIds& users,
                                 const model::RunOrigin& origin);
// One sentence for each reason why those may differ from the rules of the service's own processes.
[[nodiscard]] std::vector<std::string> run_doubts(const CaptureList& list, const UserIds& users,
                                                  const model::RunOrigin& origin,
                                                  const net::CgroupTree& tree);

}  // namespace mesh::steer
