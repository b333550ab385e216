#include "agent/resources/sampler.h"

#include <algorithm>

namespace mesh::agent::resources {
namespace {

constexpr Duration kStrayKillKept = minutes(10);

void add_report(Sample& sample, const PlaceShifts& shifts, const std::string& instance) {
  model::ResourceReport report = shifts.report(instance, sample.time);
  if (report.measured != 0) sample.reports.push_back(std::move(report));
}

}  // namespace

Sampler::Sampler(KernelPaths paths, std::string agent_cgroup)
    : paths_(std::move(paths)),
      agent_cgroup_(std::move(agent_cgroup)),
      files_(CgroupFiles::find(paths_.cgroups)),
      disks_(paths_.proc + "/self/mountinfo") {}

Sample Sampler::sample(const std::vector<WatchedInstance>& watched, MonoTime now) {
  const Period period{std::exchange(sampled_, now).value_or(now - Duration{1}), now};
  const std::string vmstat = read_kernel_file(paths_.proc + "/vmstat");
  const Count kill_count = keyed_count(vmstat, "oom_kill");
  const Kills kills = kill_count ? ledger_.update(files_, *kill_count) : Kills();
  const std::uint64_t reclaims = host_reclaim_count(vmstat);
  const bool host_is_short = std::exchange(host_reclaims_, reclaims) != reclaims;
  std::uint64_t host_kills = host_is_short ? kills.total : 0;
  std::vector<Level> host = host_levels(now - period.start);
  locate(watched, kills, now);

  Sample sample{.time = now};
  meter_.begin_period(now - period.start);
  for (const WatchedInstance& one : watched) {
    Instance& instance = instances_[one.id];
    note_kills(instance, host_is_short, now);
    if (instance.killed) {
      if (!instance.killed->host_was_short) host_kills -= std::min(host_kills, instance.new_kills);
      sample.memory_kills.push_back(*instance.killed);
      sample.memory_kills.back().id = one.id;
    }
    instance.shifts.update(instance_levels(one, instance, kill_count.has_value()), period);
    add_report(sample, instance.shifts, one.id);
  }
  if (kill_count) host.push_back({model::Resource::OutOfMemory, static_cast<double>(host_kills)});
  host_.update(host, period);
  add_report(sample, host_, "");
  return sample;
}

void Sampler::locate(const std::vector<WatchedInstance>& watched, const Kills& kills, MonoTime now) {
  auto previous = std::exchange(instances_, {});
  for (const WatchedInstance& one : watched)
    if (auto known = previous.extract(one.id)) instances_.insert(std::move(known));
  if (!files_) return;
  CgroupLocator locator(*files_, agent_cgroup_, now);
  std::map<std::string, std::vector<Instance*>> replaced;
  for (const WatchedInstance& one : watched) {
    Instance& instance = instances_[one.id];
    const std::string before = instance.cgroup.path;
    if (locator.update(one, instance.cgroup)) replaced[before].push_back(&instance);
    instance.new_kills = std::max(kills.within(before), kills.within(instance.cgroup.path));
  }
  assign_unplaced_kills(replaced, kills.unplaced, now);
}

// A kill whose cgroup is gone belongs to an instance whose cgroup went in the same period. That could be a
// coincidence if more cgroups went than there were kills, or if other kills have recently had no such
// instance. In the latter case, it has to happen twice in a row.
void Sampler::assign_unplaced_kills(const std::map<std::string, std::vector<Instance*>>& replaced,
                                    std::uint64_t kills, MonoTime now) {
  if (kills != 0 && replaced.empty()) stray_kills_until_ = now + kStrayKillKept;
  for (const auto& [path, instances] : replaced) {
    for (Instance* instance : instances) {
      const bool repeats = std::exchange(instance->replaced_with_kill, kills >= replaced.size());
      if (instance->replaced_with_kill && (repeats || now >= stray_kills_until_)) ++instance->new_kills;
    }
  }
}

void Sampler::note_kills(Instance& instance, bool host_is_short, MonoTime now) const {
  if (instance.new_kills == 0 && !instance.killed) return;
  MemoryKillFact& fact = instance.killed ? *instance.killed : instance.killed.emplace();
  const bool exists = instance.cgroup.id != 0;
  const MemoryLimit limit = files_->memory_limit(instance.cgroup.path);
  const bool is_raised =
      exists && fact.limit_bytes != 0 && (limit.bytes == 0 || limit.bytes > fact.limit_bytes);
  if (exists) {
    fact.limit_bytes = limit.bytes;
    fact.limited_cgroup = limit.cgroup;
  }
  if (instance.new_kills != 0) {
    instance.last_kill = now;
    fact.kills += instance.new_kills;
    fact.host_was_short = host_is_short && fact.limit_bytes == 0;
  }
  fact.ago = now - instance.last_kill;
  // A kill in the period in which the limit was raised most likely came first.
  if (is_raised || fact.ago > kMemoryKillKept) instance.killed.reset();
}

std::vector<Level> Sampler::instance_levels(const WatchedInstance& watched, const Instance& instance,
                                            bool counts_kills) {
  std::vector<Level> levels;
  if (instance.cgroup.id != 0) levels = meter_.levels(*files_, instance.cgroup.path, instance.cgroup.id);
  // Without a memory controller of its own, its kills are counted in a parent.
  const bool has_controller = meter_.has_memory_controller(instance.cgroup.path);
  if (instance.new_kills != 0 || (counts_kills && has_controller))
    levels.push_back({model::Resource::OutOfMemory, static_cast<double>(instance.new_kills)});
  if (watched.accept_queue)
    levels.push_back({model::Resource::ListenQueue, static_cast<double>(*watched.accept_queue)});
  return levels;
}

std::vector<Level> Sampler::host_levels(Duration elapsed) {
  const auto read = [this](const char* file) { return read_kernel_file(paths_.proc + file); };
  const StallCounts stalls{stalled_microseconds(read("/pressure/cpu")),
                           stalled_microseconds(read("/pressure/memory")),
                           stalled_microseconds(read("/pressure/io"))};
  std::vector<Level> levels = pressure_levels(std::exchange(host_stalls_, stalls), stalls, elapsed);
  if (const Count entries = single_count(read("/sys/net/netfilter/nf_conntrack_count")))
    if (const Count limit = single_count(read("/sys/net/netfilter/nf_conntrack_max")); limit > 0U)
      levels.push_back({model::Resource::Conntrack,
                        static_cast<double>(std::min(*entries, *limit)) / static_cast<double>(*limit)});
  for (Level& disk : disks_.levels()) levels.push_back(std::move(disk));
  return levels;
}

}  // namespace mesh::agent::resources
