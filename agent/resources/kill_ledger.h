// Finds the cgroups in which the kernel's out-of-memory killer has struck. It reads them only when the host's
// count of kills has changed. Blocks; any one thread.
#pragma once

#include <map>
#include <utility>
#include <vector>

#include "agent/resources/cgroup_files.h"

namespace mesh::agent::resources {

struct Kills {
  std::uint64_t total = 0;
  std::vector<std::pair<std::string, std::uint64_t>> by_cgroup{};
  // The rest of the total. Their cgroups are gone, because systemd and container engines remove the cgroup of
  // a killed application within milliseconds.
  std::uint64_t unplaced = 0;

  [[nodiscard]] std::uint64_t within(std::string_view cgroup) const;
};

class KillLedger {
 public:
  // Takes `oom_kill` of /proc/vmstat, and returns the kills since the last call.
  [[nodiscard]] Kills update(const std::optional<CgroupFiles>& files, std::uint64_t host_count);

 private:
  Count host_count_;
  std::map<std::uint64_t, std::uint64_t> counts_;  // by cgroup ID, unless zero
};

}  // namespace mesh::agent::resources
