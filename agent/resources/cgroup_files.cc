#include "agent/resources/cgroup_files.h"

#include <sys/stat.h>

#include "base/os/file.h"
#include "net/host/cgroup_tree.h"

namespace mesh::agent::resources {
namespace {

constexpr ByteCount kKernelFileBytesMax{64 * 1024};
constexpr std::uint64_t kUnlimitedMemoryMin = std::uint64_t{1} << 62;  // version 1 has no "max"

Count sum_of_counts(Count first, Count second) { return first ? Count(*first + second.value_or(0)) : first; }

}  // namespace

std::string read_kernel_file(const std::string& path) {
  auto text = read_file(path, kKernelFileBytesMax);
  return text.ok() ? std::move(*text) : std::string();
}

std::string parent_cgroup(const std::string& path) {
  const std::size_t slash = path.rfind('/');
  return slash == std::string::npos ? "" : path.substr(0, slash);
}

std::optional<CgroupFiles> CgroupFiles::find(const std::string& mounted) {
  auto root = net::CgroupTree::find_root(mounted);
  if (!root) return std::nullopt;
  return CgroupFiles(mounted, std::move(*root));
}

std::string CgroupFiles::controller_root(std::string_view controller) const {
  return is_hybrid() ? fmt::format("{}/{}", mounted_, controller) : root_;
}

std::string CgroupFiles::read_controller(const std::string& path, std::string_view file) const {
  const std::string root = controller_root(file.substr(0, file.find('.')));
  return read_kernel_file(fmt::format("{}/{}/{}", root, path, file));
}

std::uint64_t CgroupFiles::id(const std::string& path) const {
  struct stat folder{};
  return ::stat((root_ + "/" + path).c_str(), &folder) == 0 ? folder.st_ino : 0;
}

CgroupCounters CgroupFiles::limit_counters(const std::string& path, std::string_view events) const {
  CgroupCounters counters;
  const std::string cpu = read_controller(path, "cpu.stat");
  if (!cpu.empty()) {  // without the controller, there is no quota and the keys are missing
    counters.periods = keyed_count(cpu, "nr_periods").value_or(0);
    counters.throttled_periods = keyed_count(cpu, "nr_throttled").value_or(0);
  }
  if (is_hybrid()) {  // the limit on memory plus swap is checked first, and counted separately
    counters.memory_limit_hits = sum_of_counts(single_count(read_controller(path, "memory.failcnt")),
                                               single_count(read_controller(path, "memory.memsw.failcnt")));
  } else {
    const std::string memory = read_controller(path, fmt::format("memory.{}", events));
    counters.memory_limit_hits = sum_of_counts(keyed_count(memory, "max"), keyed_count(memory, "high"));
  }
  counters.refused_forks = keyed_count(read_controller(path, fmt::format("pids.{}", events)), "max");
  return counters;
}

CgroupCounters CgroupFiles::counters(const std::string& path) const {
  CgroupCounters counters = limit_counters(path, "events");
  const auto read = [&](std::string_view file) {
    return read_kernel_file(fmt::format("{}/{}/{}", root_, path, file));
  };
  counters.stalls = {stalled_microseconds(read("cpu.pressure")),
                     stalled_microseconds(read("memory.pressure")),
                     stalled_microseconds(read("io.pressure"))};
  if (const Count frozen = keyed_count(read("cgroup.events"), "frozen")) counters.frozen = *frozen != 0;
  if (is_hybrid() && read_controller(path, "freezer.state").starts_with("FROZEN")) counters.frozen = true;
  return counters;
}

// Kernels without pids.events.local count a refused fork in the forking cgroup, not the limited one.
CgroupCounters CgroupFiles::parent_counters(const std::string& path) const {
  return limit_counters(path, "events.local");
}

Count CgroupFiles::own_kills(const std::string& path) const {
  return keyed_count(read_controller(path, is_hybrid() ? "memory.oom_control" : "memory.events.local"),
                     "oom_kill");
}

MemoryLimit CgroupFiles::memory_limit(std::string path) const {
  MemoryLimit lowest;
  for (; !path.empty(); path = parent_cgroup(path)) {
    const Count bytes =
        single_count(read_controller(path, is_hybrid() ? "memory.limit_in_bytes" : "memory.max"));
    if (bytes && *bytes < (lowest.bytes == 0 ? kUnlimitedMemoryMin : lowest.bytes)) lowest = {*bytes, path};
  }
  return lowest;
}

}  // namespace mesh::agent::resources
