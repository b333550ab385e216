// What the watch stream has reported besides the catalog. A value; any thread.
#pragma once

#include <cstdint>
#include <optional>

#include "model/rpc/protocol.h"

namespace mesh::agent {

struct WatchNews {
  std::optional<model::ServerNotice> notice{};  // none without a stream, or from an older server
  // Rises whenever this node's member row may have changed, which includes every new stream.
  std::uint64_t member_revision = 0;
  std::uint64_t index = 0;  // of the agent's catalog
};

}  // namespace mesh::agent
