// The CPUs that this process may use.
#pragma once

#include <cstddef>
#include <string>

namespace mesh::daemon {

// The lowest `cpu.max` of a cgroup and its ancestors in CPUs, rounded up, or SIZE_MAX. `path` is relative to
// `root`.
[[nodiscard]] std::size_t cgroup_cpus_max(const std::string& root, std::string path);

// The lower of that quota and the number of CPUs in the affinity mask, which reflects a cpuset. At least 1.
[[nodiscard]] std::size_t usable_cpus();

}  // namespace mesh::daemon
