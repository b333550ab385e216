// Requests the counts of connections that bypass the mesh from meshd-steer, on a separate connection.
// Blocks for up to kCountsQueryTimeout; any thread.
#pragma once

#include <string>

#include "agent/capture/direct_counts.h"
#include "base/result.h"
#include "base/time.h"

namespace mesh::daemon {

inline constexpr Duration kCountsQueryTimeout = seconds(3);

// Errors: Unavailable if no helper listens; Unsupported if it is older than this request; Timeout; Io.
[[nodiscard]] Result<agent::DirectCounts> query_direct_counts(const std::string& socket_path,
                                                              const agent::CountsRequest& request);

}  // namespace mesh::daemon
