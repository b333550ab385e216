#include "daemon/process/memory_limit.h"

#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <cstdint>

#include "base/os/file.h"
#include "base/text/integer.h"
#include "model/config/config.h"
#include "net/host/cgroup_tree.h"

namespace mesh::daemon {
namespace {

constexpr std::size_t kBytesPerConnection = 16 << 10;  // an idle one, with its two sockets
constexpr std::size_t kBytesPerParkedConnection = 48 << 10;
constexpr std::size_t kParkingShare = 64;  // of the memory
constexpr std::size_t kFullSocketsPerBudget = 512;
constexpr std::size_t kSocketBufferBytesMin = 128 << 10;  // a loopback segment has 64 KiB

std::size_t resource_limit(int resource, std::size_t mapped, std::size_t resident_part) {
  rlimit limit{};
  if (getrlimit(resource, &limit) != 0 || limit.rlim_cur == RLIM_INFINITY) return SIZE_MAX;
  return limit.rlim_cur - std::min<std::size_t>(limit.rlim_cur, mapped - std::min(mapped, resident_part));
}

}  // namespace

std::size_t cgroup_memory_max(const std::string& root, std::string path) {
  std::size_t lowest = SIZE_MAX;
  for (path.insert(0, "/");; path.resize(path.rfind('/'))) {
    for (const char* file : {"/memory.max", "/memory.high"}) {
      const auto text = read_file(root + path + file, ByteCount(64));
      if (!text.ok()) continue;
      const auto bytes = parse_integer<std::size_t>(text->substr(0, text->find('\n')));  // or "max"
      lowest = std::min(lowest, bytes.value_or(SIZE_MAX));
    }
    if (path.empty()) return lowest;
  }
}

std::size_t usable_memory(const Resident& baseline) {
  const auto host = static_cast<std::size_t>(sysconf(_SC_PHYS_PAGES) * sysconf(_SC_PAGESIZE));
  static const auto root = net::CgroupTree::find_root();
  const auto path = net::cgroup_path_of("self");
  return std::min({host, root && path ? cgroup_memory_max(*root, *path) : SIZE_MAX,
                   resource_limit(RLIMIT_DATA, baseline.data_bytes, baseline.anonymous_bytes),
                   resource_limit(RLIMIT_AS, baseline.mapped_bytes, baseline.anonymous_bytes)});
}

std::size_t queued_bytes_within(std::size_t memory, std::uint32_t buffer_mib) {
  if (buffer_mib != 0) return std::size_t{buffer_mib} << 20;
  return std::clamp(memory / 4, std::size_t{model::kBufferMibMin} << 20, proxy::kQueuedBytesMax);
}

void fit_to_memory(proxy::ProxyLimits& limits, std::size_t memory, std::uint32_t buffer_mib,
                   std::size_t workers) {
  limits.queued_bytes_max = queued_bytes_within(memory, buffer_mib);
  // With less than the budget for slow readers, connections would be closed instead of being slowed down.
  limits.client_bytes_max = std::max(limits.queued_bytes_max, memory / 4);
  memory = std::max(memory, 2 * limits.queued_bytes_max);
  limits.collected_bytes_max = std::min(proxy::kCollectedBytesMax, memory / 2 / workers);
  limits.connections_max = std::min(limits.connections_max, memory / kBytesPerConnection);
  limits.parked_max = std::min(limits.parked_max, memory / kParkingShare / kBytesPerParkedConnection);
}

int socket_buffer_within(std::size_t queued_bytes_max) {
  return static_cast<int>(std::clamp<std::size_t>(queued_bytes_max / kFullSocketsPerBudget,
                                                  kSocketBufferBytesMin, proxy::kSocketBufferBytesMax));
}

}  // namespace mesh::daemon
