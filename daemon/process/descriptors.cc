#include "daemon/process/descriptors.h"

#include <fcntl.h>
#include <sys/resource.h>

#include <algorithm>

#include "agent/proxy/proxy.h"
#include "base/os/fd.h"

namespace mesh::daemon {
namespace {

// Using the highest descriptor once grows the kernel's table for good. Growing it later, with threads, waits for RCU each time: tens of ms.
void grow_table(std::size_t count) {
  const UniqueFd any(open("/", O_PATH | O_CLOEXEC));
  const UniqueFd highest(fcntl(any.get(), F_DUPFD_CLOEXEC, static_cast<int>(count - 1)));
}

}  // namespace

std::size_t allow_descriptors() {
  rlimit limit{};
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0) return kDescriptorsKept;
  limit.rlim_cur = limit.rlim_max;
  (void)setrlimit(RLIMIT_NOFILE, &limit);
  (void)getrlimit(RLIMIT_NOFILE, &limit);
  grow_table(std::min<rlim_t>(limit.rlim_cur, kDescriptorsPrepared));
  return limit.rlim_cur;
}

std::size_t connections_within(std::size_t descriptors) {
  const std::size_t kept = std::min(kDescriptorsKept, descriptors / 4);
  return std::min(proxy::kConnectionsMax, (descriptors - kept) / 2);
}

}  // namespace mesh::daemon
