// Samples the resources of the host and its instances, and keeps their past. Blocks; any one thread.
#pragma once

#include "agent/doctor/facts.h"
#include "agent/resources/cgroup_locator.h"
#include "agent/resources/cgroup_meter.h"
#include "agent/resources/disk_space.h"
#include "agent/resources/kill_ledger.h"

namespace mesh::agent::resources {

inline constexpr Duration kMemoryKillKept = hours(1);  // for `doctor`, unless the limit is raised

struct KernelPaths {
  std::string proc = "/proc";
  std::string cgroups = "/sys/fs/cgroup";
};

struct Sample {
  MonoTime time{};                               // from which the ages count
  std::vector<model::ResourceReport> reports{};  // of the places at which anything is measured
  std::vector<MemoryKillFact> memory_kills{};
};

class Sampler {
 public:
  // `agent_cgroup` is the path of this process's own.
  Sampler(KernelPaths paths, std::string agent_cgroup);

  // REQUIRES a later time than in the last call.
  [[nodiscard]] Sample sample(const std::vector<WatchedInstance>& watched, MonoTime now);

 private:
  struct Instance {
    CgroupLocation cgroup;
    PlaceShifts shifts;
    bool replaced_with_kill = false;  // its cgroup was last replaced in a period with an unplaced kill
    std::uint64_t new_kills = 0;
    std::optional<MemoryKillFact> killed;
    MonoTime last_kill{};
  };

  void locate(const std::vector<WatchedInstance>& watched, const Kills& kills, MonoTime now);
  void assign_unplaced_kills(const std::map<std::string, std::vector<Instance*>>& replaced,
                             std::uint64_t kills, MonoTime now);
  void note_kills(Instance& instance, bool host_is_short, MonoTime now) const;
  std::vector<Level> instance_levels(const WatchedInstance& watched, const Instance& instance,
                                     bool counts_kills);
  std::vector<Level> host_levels(Duration elapsed);

  KernelPaths paths_;
  std::string agent_cgroup_;
  std::optional<CgroupFiles> files_;
  CgroupMeter meter_;
  KillLedger ledger_;
  DiskSpace disks_;
  std::optional<MonoTime> sampled_;
  StallCounts host_stalls_{};
  std::uint64_t host_reclaims_ = 0;
  MonoTime stray_kills_until_{};  // something that is not registered may be in a loop of kills
  PlaceShifts host_;
  std::map<std::string, Instance> instances_;  // by ID
};

}  // namespace mesh::agent::resources
