#include "daemon/descriptors.h"

#include <fcntl.h>
#include <sys/resource.h>

#include <algorithm>

#include "agent/proxy/proxy.h"
#include "base/fd.h"

namespace mesh::daemon {

std::size_t allow_descriptors() {
  rlimit limit{};
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0) return kDescriptorsKept;
  limit.rlim_cur = limit.rlim_max;
  (void)setrlimit(RLIMIT_NOFILE, &limit);
  (void)getrlimit(RLIMIT_NOFILE, &limit);
  // Each time that the kernel doubles the table of a process with threads, who asked for a descriptor waits for a grace period of RCU: tens of ms.
  const UniqueFd any(open("/", O_PATH | O_CLOEXEC));
  const UniqueFd last(fcntl(any.get(), F_DUPFD_CLOEXEC, static_cast<int>(std::min<rlim_t>(limit.rlim_cur, kDescriptorsPrepared) - 1)));
  return limit.rlim_cur;
}

std::size_t connections_within(std::size_t descriptors) {
  const std::size_t kept = std::min(kDescriptorsKept, descriptors / 4);
  return std::min(proxy::kConnectionsMax, (descriptors - kept) / 2);
}

}  // namespace mesh::daemon
