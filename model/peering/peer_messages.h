// The messages between the servers of two clusters (docs/internals/formats/peering.md).
#pragma once

#include "model/catalog/tables.h"
#include "model/peering/peering.h"

namespace mesh::model {

// PeerEstablishRequest -> PeerSite
inline constexpr std::string_view kPeerEstablishPath = "/mesh.Peer/Establish";
// PeerWatchRequest, then PeerProbes -> PeerUpdates
inline constexpr std::string_view kPeerWatchPath = "/mesh.Peer/Watch";
// The caller is deleting the peering. Request and response are empty.
inline constexpr std::string_view kPeerGoodbyePath = "/mesh.Peer/Goodbye";

inline constexpr std::size_t kPeerMessageBytesMax = std::size_t{1} << 20;
inline constexpr DecodeLimits kPeerDecodeLimits{kPeerMessageBytesMax, 4 * kPeerMessageBytesMax};

#define MESH_PEER_ESTABLISH_REQUEST_FIELDS(F)             \
  F(1, Bytes, secret, "Secret", "from the token", kBytes) \
  F(2, PeerSite, site, "Site", "the joining cluster")
struct PeerEstablishRequest {
  MESH_MESSAGE(PeerEstablishRequest, MESH_PEER_ESTABLISH_REQUEST_FIELDS)
};

#define MESH_PEER_WATCH_REQUEST_FIELDS(F)                          \
  F(1, std::uint64_t, rows_max, "MaxRows", "the importer's quota") \
  F(2, std::uint64_t, bytes_max, "MaxBytes", "likewise")
struct PeerWatchRequest {
  MESH_MESSAGE(PeerWatchRequest, MESH_PEER_WATCH_REQUEST_FIELDS)
};

#define MESH_PEER_PROBE_FIELDS(F) F(1, std::uint64_t, id, "ID", "increasing")
struct PeerProbe {
  MESH_MESSAGE(PeerProbe, MESH_PEER_PROBE_FIELDS)
};

#define MESH_PEER_UPDATE_FIELDS(F)                                                               \
  F(1, std::optional<PeerSite>, site, "Site", "in the first update, and after a change")         \
  F(2, std::vector<RowChange>, rows, "Rows", "a stream starts with no rows")                     \
  F(3, bool, more, "More", "the change continues in the next update")                            \
  F(4, std::uint64_t, probe, "Probe", "the change includes all writes that preceded this probe") \
  F(5, std::uint64_t, withheld_rows, "WithheldRows", "the size of an export that exceeds the quota")
struct PeerUpdate {
  MESH_MESSAGE(PeerUpdate, MESH_PEER_UPDATE_FIELDS)
};

}  // namespace mesh::model
