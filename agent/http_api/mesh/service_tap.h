// `/v1/mesh/tap?hosts=SERVICE`: one stream with the events of all hosts of a service. API loop only.
#pragma once

#include "agent/http_api/call.h"

namespace mesh::agent {

inline constexpr std::size_t kTappedHostsMax = 32;
inline constexpr std::size_t kTapBacklogBytesMax = std::size_t{512} << 10U;  // per host
inline constexpr std::size_t kMergedEventsPerLookMax = 500;

// Ends the call with the stream or an error. Checks the caller's permission for each host.
void tap_service_hosts(std::unique_ptr<Call> call);

}  // namespace mesh::agent
