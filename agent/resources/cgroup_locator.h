// Finds the cgroup of an instance without reading other users' entries in /proc. The cgroup of its listening
// socket comes first, then its `process` rule, then its container's ID. An instance keeps its last cgroup
// while it is down. Blocks; any one thread.
#pragma once

#include "agent/resources/cgroup_files.h"
#include "base/time.h"
#include "net/address.h"
#include "net/host/cgroup_tree.h"

namespace mesh::agent::resources {

// How often the tree is searched again for an instance that has no cgroup.
inline constexpr Duration kCgroupSearchInterval = minutes(1);

struct WatchedInstance {
  std::string id{};
  std::vector<net::Address> addresses{};  // at which it may listen
  std::string unit{};
  std::string cgroup{};
  std::string container_id{};  // a prefix
  // Set by find_listeners():
  std::optional<std::uint32_t> accept_queue{};  // absent if it does not listen
  std::uint64_t listener_cgroup = 0;            // 0 if unknown
};

void find_listeners(std::vector<WatchedInstance>& instances);

// False for the root, login sessions, units that run many applications, and cgroups that contain the agent.
// Their figures say nothing about one instance. Pure.
[[nodiscard]] bool is_dedicated_cgroup(std::string_view path, std::string_view agent_cgroup);

struct CgroupLocation {
  std::string path{};    // empty if the instance has no dedicated cgroup
  std::uint64_t id = 0;  // 0 while the cgroup does not exist
  std::uint64_t listener_cgroup = 0;
  MonoTime next_search{};
  std::string unit{};  // of the `process` rule with which it was found
  std::string cgroup{};
};

// Lives for one sampling period, in which it reads the tree at most once.
class CgroupLocator {
 public:
  CgroupLocator(const CgroupFiles& files, std::string_view agent_cgroup, MonoTime now)
      : files_(files), agent_cgroup_(agent_cgroup), now_(now) {}

  // Returns whether the cgroup that `location` had has been removed or recreated.
  bool update(const WatchedInstance& instance, CgroupLocation& location);

 private:
  const net::CgroupTree& tree();
  std::string declared_path(const WatchedInstance& instance);
  void move_to(CgroupLocation& location, const std::string& path) const;

  const CgroupFiles& files_;
  std::string_view agent_cgroup_;
  MonoTime now_;
  std::optional<net::CgroupTree> tree_;
  std::vector<std::uint64_t> ids_;
};

}  // namespace mesh::agent::resources
