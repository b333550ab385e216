// Checks and rewrites forwarded requests at the boundary of a cluster. No I/O.
#pragma once

#include "model/peering/forwarding.h"
#include "server/rpc/authorize.h"

namespace mesh::server {

// One budget per peer and server. Each rate applies if the peer sends nothing else.
inline constexpr std::size_t kSiblingWritesPerSecondMax = 1000;  // or transaction operations
inline constexpr std::size_t kSiblingBytesPerSecondMax = std::size_t{4} << 20;
inline constexpr std::size_t kSiblingEventsPerSecondMax = 10;

// Checks the caller's token, and returns the encoded SiblingRequest for the peer, without the secret.
[[nodiscard]] Result<Bytes> outbound_request(const State& state, const net::RpcPeer& caller,
                                             const model::SiblingRequest& request);

struct InboundRequest {
  std::string path;
  Bytes body;
  Duration cost;  // against the peer's rate limit
};
// Validates what a peer sent. The inner method checks the permissions.
[[nodiscard]] Result<InboundRequest> inbound_request(const model::Catalog& catalog,
                                                     const model::Peering& peering, ByteView encoded);

// A peer's error as the caller sees it: printable, short, and not retried during a partition.
[[nodiscard]] Error sibling_error(std::string_view alias, const Error& failure);

}  // namespace mesh::server
