// Reads the files of cgroups, with version 2 or on a hybrid host. There, pressure is in the unified
// hierarchy, and the limits are in the version 1 controllers at the same relative path.
//
// A path is relative to the root, as in net::Cgroup. Blocks for some 10 us a file; any thread.
#pragma once

#include <array>
#include <optional>
#include <string>
#include <utility>

#include "agent/resources/kernel_files.h"

namespace mesh::agent::resources {

// Empty if it cannot be read.
[[nodiscard]] std::string read_kernel_file(const std::string& path);

using StallCounts = std::array<Count, 3>;  // microseconds: CPU, memory and I/O

struct CgroupCounters {
  StallCounts stalls{};
  Count periods{};  // in which it ran under a CPU quota
  Count throttled_periods{};
  Count memory_limit_hits{};
  Count refused_forks{};
  std::optional<bool> frozen{};
};

struct MemoryLimit {
  std::uint64_t bytes = 0;  // 0: there is none
  std::string cgroup{};     // which has it
};

class CgroupFiles {
 public:
  // Nothing on a host without a version 2 hierarchy.
  [[nodiscard]] static std::optional<CgroupFiles> find(const std::string& mounted);

  [[nodiscard]] const std::string& root() const { return root_; }
  [[nodiscard]] std::string memory_root() const { return controller_root("memory"); }

  // It changes when the cgroup is recreated. 0 if there is no such cgroup.
  [[nodiscard]] std::uint64_t id(const std::string& path) const;
  [[nodiscard]] CgroupCounters counters(const std::string& path) const;
  // Only the events of this cgroup's own limits, which affect all of its children.
  [[nodiscard]] CgroupCounters parent_counters(const std::string& path) const;
  // Excludes those of its children.
  [[nodiscard]] Count own_kills(const std::string& path) const;
  // The lowest one of the cgroup and its parents.
  [[nodiscard]] MemoryLimit memory_limit(std::string path) const;

 private:
  CgroupFiles(std::string mounted, std::string root) : mounted_(std::move(mounted)), root_(std::move(root)) {}

  [[nodiscard]] bool is_hybrid() const { return root_ != mounted_; }
  [[nodiscard]] std::string controller_root(std::string_view controller) const;
  // `file` begins with its controller's name and a dot.
  [[nodiscard]] std::string read_controller(const std::string& path, std::string_view file) const;
  [[nodiscard]] CgroupCounters limit_counters(const std::string& path, std::string_view events) const;

  std::string mounted_;
  std::string root_;
};

// Empty for a child of the root.
[[nodiscard]] std::string parent_cgroup(const std::string& path);

}  // namespace mesh::agent::resources
