// Adds StreamStatus, which only the leader knows, to the response of a peering read. API loop only.
#pragma once

#include "agent/http_api/call.h"

namespace mesh::agent {

inline constexpr Duration kStreamStatusTimeout = seconds(1);

// Queries the leader once the read has finished blocking. If that fails, the response is sent unchanged.
[[nodiscard]] std::unique_ptr<Responder> with_stream_status(ApiParts& parts, const Target& target,
                                                            std::string token,
                                                            std::unique_ptr<Responder> next);

}  // namespace mesh::agent
