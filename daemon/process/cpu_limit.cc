#include "daemon/process/cpu_limit.h"

#include <sched.h>
#include <unistd.h>

#include <algorithm>
#include <cstdint>

#include "base/os/file.h"
#include "base/text/integer.h"
#include "net/host/cgroup_tree.h"

namespace mesh::daemon {
namespace {

// The file holds "QUOTA PERIOD" or "max PERIOD".
std::size_t quota_in(const std::string& file) {
  const auto text = read_file(file, ByteCount(64));
  if (!text.ok()) return SIZE_MAX;
  const std::string_view line = std::string_view(*text).substr(0, text->find('\n'));
  const std::size_t space = line.find(' ');
  if (space == std::string_view::npos) return SIZE_MAX;
  const auto quota = parse_integer<std::size_t>(line.substr(0, space));
  const auto period = parse_integer<std::size_t>(line.substr(space + 1));
  if (!quota || !period || *quota == 0 || *period == 0) return SIZE_MAX;
  return (*quota - 1) / *period + 1;
}

}  // namespace

std::size_t cgroup_cpus_max(const std::string& root, std::string path) {
  std::size_t lowest = SIZE_MAX;
  for (path.insert(0, "/");; path.resize(path.rfind('/'))) {
    lowest = std::min(lowest, quota_in(root + path + "/cpu.max"));
    if (path.empty()) return lowest;
  }
}

std::size_t usable_cpus() {
  cpu_set_t mask{};
  const long allowed =
      sched_getaffinity(0, sizeof mask, &mask) == 0 ? CPU_COUNT(&mask) : sysconf(_SC_NPROCESSORS_ONLN);
  const auto root = net::CgroupTree::find_root();
  const auto path = net::cgroup_path_of("self");
  return std::min(static_cast<std::size_t>(std::max(allowed, 1L)),
                  root && path ? cgroup_cpus_max(*root, *path) : SIZE_MAX);
}

}  // namespace mesh::daemon
