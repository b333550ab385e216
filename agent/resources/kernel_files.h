// Parsers for the kernel's files about resources. Invalid text yields nothing. Pure; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace mesh::agent::resources {

using Count = std::optional<std::uint64_t>;  // absent if it could not be read

inline constexpr std::size_t kMountsMax = 64;

// The microseconds in which some task was stalled, from /proc/pressure/* or a cgroup's *.pressure.
[[nodiscard]] Count stalled_microseconds(std::string_view text);
// The number on the line "KEY NUMBER", as in cpu.stat, memory.events and /proc/vmstat.
[[nodiscard]] Count keyed_count(std::string_view text, std::string_view key);
// The number in a file that holds nothing else.
[[nodiscard]] Count single_count(std::string_view text);
// From /proc/vmstat: how often an allocation had to reclaim memory because the host, not a cgroup, had none.
[[nodiscard]] std::uint64_t host_reclaim_count(std::string_view vmstat);

// From /proc/self/mountinfo: one mount point for each writable local file system, disks first, up to
// kMountsMax. Omits those whose path leads through a file system that could block, such as NFS or FUSE.
[[nodiscard]] std::vector<std::string> local_mount_points(std::string_view mountinfo);

}  // namespace mesh::agent::resources
