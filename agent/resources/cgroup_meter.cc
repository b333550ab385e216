#include "agent/resources/cgroup_meter.h"

#include <algorithm>

namespace mesh::agent::resources {
namespace {

std::optional<double> quotient(std::optional<double> amount, double whole) {
  if (!amount) return std::nullopt;
  return whole > 0 ? *amount / whole : 0;
}

std::optional<double> share_of(std::optional<double> amount, double whole) {
  return amount ? quotient(std::min(*amount, whole), whole) : amount;
}

std::vector<Level> limit_levels(const CgroupCounters& before, const CgroupCounters& now, Duration elapsed) {
  const double periods = increase(before.periods, now.periods).value_or(0);
  return {{model::Resource::CpuQuota,
           share_of(increase(before.throttled_periods, now.throttled_periods), periods)},
          {model::Resource::MemoryLimit, quotient(increase(before.memory_limit_hits, now.memory_limit_hits),
                                                  std::chrono::duration<double>(elapsed).count())},
          {model::Resource::Tasks, increase(before.refused_forks, now.refused_forks)}};
}

}  // namespace

std::optional<double> increase(Count before, Count now) {
  if (!before || !now) return std::nullopt;
  return static_cast<double>(*now >= *before ? *now - *before : *now);
}

std::vector<Level> pressure_levels(const StallCounts& before, const StallCounts& now, Duration elapsed) {
  const double whole = std::chrono::duration<double, std::micro>(elapsed).count();
  return {{model::Resource::Cpu, share_of(increase(before[0], now[0]), whole)},
          {model::Resource::Memory, share_of(increase(before[1], now[1]), whole)},
          {model::Resource::Io, share_of(increase(before[2], now[2]), whole)}};
}

void CgroupMeter::begin_period(Duration length) {
  length_ = length;
  previous_ = std::exchange(current_, {});
}

std::vector<Level> CgroupMeter::levels(const CgroupFiles& files, const std::string& path, std::uint64_t id) {
  std::vector<Level> levels = read(files, path, id).levels;
  for (std::string parent = parent_cgroup(path); !parent.empty(); parent = parent_cgroup(parent)) {
    const std::vector<Level>& limits = read(files, parent, 0).levels;
    for (std::size_t i = 0; i < limits.size(); ++i)
      if (limits[i].value > levels[i].value) levels[i] = {limits[i].resource, limits[i].value, parent};
  }
  return levels;
}

bool CgroupMeter::has_memory_controller(const std::string& path) const {
  const auto reading = current_.find({path, false});
  return reading != current_.end() && reading->second.counters.memory_limit_hits;
}

const CgroupMeter::Reading& CgroupMeter::read(const CgroupFiles& files, const std::string& path,
                                              std::uint64_t id) {
  const bool is_parent = id == 0;
  const auto [entry, is_new] = current_.try_emplace({path, is_parent});
  Reading& now = entry->second;
  if (!is_new) return now;
  now.id = id;
  now.counters = is_parent ? files.parent_counters(path) : files.counters(path);
  CgroupCounters before;
  if (const auto old = previous_.find(entry->first); old != previous_.end())
    before =
        old->second.id == id ? old->second.counters : CgroupCounters{{0, 0, 0}, 0, 0, 0, 0};  // recreated
  now.levels = limit_levels(before, now.counters, length_);
  if (is_parent) return now;
  for (Level& level : pressure_levels(before.stalls, now.counters.stalls, length_))
    now.levels.push_back(std::move(level));
  if (now.counters.frozen) now.levels.push_back({model::Resource::Frozen, *now.counters.frozen ? 1.0 : 0.0});
  return now;
}

}  // namespace mesh::agent::resources
