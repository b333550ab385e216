// The memory that this process may use, and the proxy's budgets within it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "agent/proxy/limits/proxy_limits.h"
#include "daemon/process/process_metrics.h"

namespace mesh::daemon {

// The lowest `memory.max` or `memory.high` of a cgroup and its ancestors, or SIZE_MAX. `path` is relative to
// `root`.
[[nodiscard]] std::size_t cgroup_memory_max(const std::string& root, std::string path);

// The lowest of the host's memory, the limit of this process's unit or container, RLIMIT_DATA and RLIMIT_AS.
// The last two are reduced by the mappings that were not resident in `baseline`, such as thread stacks.
[[nodiscard]] std::size_t usable_memory(const Resident& baseline = resident());

// For ProxyLimits::queued_bytes_max. `buffer_mib` is the setting, or 0.
[[nodiscard]] std::size_t queued_bytes_within(std::size_t memory, std::uint32_t buffer_mib);

// Sets the limits that depend on memory, and may lower connections_max.
void fit_to_memory(proxy::ProxyLimits& limits, std::size_t memory, std::uint32_t buffer_mib,
                   std::size_t workers);

// For Loop::limit_socket_buffers().
[[nodiscard]] int socket_buffer_within(std::size_t queued_bytes_max);

}  // namespace mesh::daemon
