#include "agent/resources/kill_ledger.h"

#include <algorithm>
#include <utility>

#include "net/host/cgroup_tree.h"

namespace mesh::agent::resources {

std::uint64_t Kills::within(std::string_view cgroup) const {
  std::uint64_t sum = 0;
  for (const auto& [path, count] : by_cgroup)
    if (!cgroup.empty() && net::cgroup_path_is_below(path, cgroup)) sum += count;
  return sum;
}

Kills KillLedger::update(const std::optional<CgroupFiles>& files, std::uint64_t host_count) {
  const Count before = std::exchange(host_count_, host_count);
  if (host_count <= before.value_or(0)) return {};
  Kills kills;
  kills.total = kills.unplaced = host_count - before.value_or(0);
  if (files) {
    auto previous = std::exchange(counts_, {});
    const net::CgroupTree tree = net::CgroupTree::read(files->memory_root());
    for (const std::uint64_t id : tree.ids()) {
      const net::Cgroup* cgroup = tree.find(id);
      const std::string path = cgroup != nullptr ? cgroup->path : "";
      const std::uint64_t count = files->own_kills(path).value_or(0);
      if (count == 0) continue;
      counts_[id] = count;
      if (count <= previous[id]) continue;
      kills.by_cgroup.emplace_back(path, count - previous[id]);
      kills.unplaced -= std::min(kills.unplaced, count - previous[id]);
    }
  }
  return before ? kills : Kills();  // the age of earlier kills is unknown
}

}  // namespace mesh::agent::resources
