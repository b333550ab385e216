// What meshd-steer has recorded of the senders on this host, in memory that it shares with this process
// (docs/internals/formats/steer.md). Unlike sock_diag, the records outlive a socket and its cgroup.
// They are process-wide; any thread.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/result.h"

namespace mesh::net {

struct UnmapMemory {
  std::size_t bytes = 0;
  void operator()(void* memory) const;
};
using SharedMemory = std::unique_ptr<void, UnmapMemory>;

struct MapOptions {
  std::size_t bytes = 0;
  std::size_t offset = 0;
  bool writable = false;
};
[[nodiscard]] Result<SharedMemory> map_shared(int descriptor, const MapOptions& options);

// The same numbers stand in senders.bpf.c.
inline constexpr std::size_t kCallerTableBytes = std::size_t{8192} * 96;
inline constexpr std::size_t kCgroupTableBytes = std::size_t{2048} * 256;

// The paths of recent cgroups by ID. One process writes, and the oldest entries make room.
class CgroupPaths {
 public:
  // `root` is the ID of the cgroup that the paths are relative to.
  [[nodiscard]] static Result<CgroupPaths> map(int descriptor, std::uint64_t root, bool writable);
  // Ignores a path that is too long for an entry.
  void put(std::uint64_t id, std::string_view path);
  [[nodiscard]] std::optional<std::string> find(std::uint64_t id) const;

 private:
  struct Entry;
  CgroupPaths(SharedMemory memory, std::uint64_t root) : memory_(std::move(memory)), root_(root) {}
  [[nodiscard]] Entry* set_of(std::uint64_t id) const;

  SharedMemory memory_;
  std::uint64_t root_;
};

struct RecordTables {
  int callers = -1;
  int cgroup_paths = -1;
  std::string cgroup_root{};  // this process's mount point; empty: it has none
};
// Replaces the current tables. The descriptors stay the caller's.
[[nodiscard]] Status set_sender_records(const RecordTables& tables);

struct RecordedCaller {
  std::uint32_t uid = 0;
  std::uint64_t cgroup = 0;
};
// The owner of the socket that connected to this accepted one, at the time of its connect().
[[nodiscard]] std::optional<RecordedCaller> recorded_caller(int accepted);

// Whether the cgroup is, or was, at or below the folder. False if it was not recorded.
// The folder is absolute, or a CgroupTree::template_folder().
[[nodiscard]] bool is_recorded_below(std::uint64_t cgroup, std::string_view folder);

}  // namespace mesh::net
