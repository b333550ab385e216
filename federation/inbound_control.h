// A connection from a peer's server, which the gateway of a local server hands to the peering service.
#pragma once

#include <functional>
#include <string>

#include "base/os/fd.h"

namespace mesh::federation {

struct InboundControl {
  UniqueFd socket{};         // TCP, for net::Stream::adopt; the next bytes are the TLS ClientHello
  std::string peering_id{};  // the local Peering::id; TLS must still authenticate the caller
  bool establish = false;    // from an unauthenticated client that claims to hold the peering's token
};

// Called on the gateway's thread; must not block. The receiver limits the number of open connections.
using InboundControlHandler = std::function<void(InboundControl)>;

}  // namespace mesh::federation
