// Locates a control group by walking the kernel's tree each time. Blocks briefly; any thread.
#pragma once

#include "agent/proxy/snapshot/process_rules.h"
#include "net/host/cgroup_tree.h"

namespace mesh::agent {

class KernelCgroups final : public proxy::CgroupNow {
 public:
  [[nodiscard]] proxy::Below is_below(std::uint64_t cgroup, const std::string& folder) const override {
    const auto below = net::cgroup_is_below(cgroup, folder, proxy::kCgroupWalkMax);
    if (!below) return proxy::Below::Unknown;
    return *below ? proxy::Below::Yes : proxy::Below::No;
  }
};

}  // namespace mesh::agent
