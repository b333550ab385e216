// Turns the counters of cgroups into levels per period. Reads each cgroup once a period, however many
// instances it affects. Blocks; any one thread.
#pragma once

#include <map>

#include "agent/resources/cgroup_files.h"
#include "agent/resources/shift_detector.h"

namespace mesh::agent::resources {

// The growth of a counter, which may have restarted from zero.
[[nodiscard]] std::optional<double> increase(Count before, Count now);
// Cpu, Memory and Io.
[[nodiscard]] std::vector<Level> pressure_levels(const StallCounts& before, const StallCounts& now,
                                                 Duration elapsed);

class CgroupMeter {
 public:
  // Forgets the cgroups that the last period did not read.
  void begin_period(Duration length);
  // For each limit, the highest level of the cgroup and its parents. `id` is the cgroup's, and not zero.
  [[nodiscard]] std::vector<Level> levels(const CgroupFiles& files, const std::string& path,
                                          std::uint64_t id);
  // As levels() has found in this period.
  [[nodiscard]] bool has_memory_controller(const std::string& path) const;

 private:
  struct Reading {
    std::uint64_t id = 0;
    CgroupCounters counters;
    std::vector<Level> levels;  // the limits first
  };
  using Readings = std::map<std::pair<std::string, bool>, Reading>;  // by path, and whether read as a parent

  // `id` is zero for a parent.
  const Reading& read(const CgroupFiles& files, const std::string& path, std::uint64_t id);

  Duration length_{};
  Readings previous_;
  Readings current_;
};

}  // namespace mesh::agent::resources
