// The rows that describe peerings and this cluster's mesh gateways. Every agent holds all of them.
#pragma once

#include "base/schema/message.h"
#include "model/ids.h"
#include "model/row.h"

namespace mesh::model {

inline constexpr std::size_t kPeeringsMax = 64;
inline constexpr std::uint16_t kMeshGatewayPort = 8304;
inline constexpr std::size_t kCaptureNetworksMax = 64;  // per peer
inline constexpr Duration kPeerFailingAfter = seconds(10);

#define MESH_PEER_MODE_VALUES(E) E(0, Partner, "partner") E(1, Sibling, "sibling")
MESH_ENUM(PeerMode, std::uint8_t, MESH_PEER_MODE_VALUES)

#define MESH_PEER_NETWORK_VALUES(E) \
  E(0, Gateways, "gateways") E(1, Overlapping, "overlapping") E(2, Direct, "direct")
MESH_ENUM(PeerNetwork, std::uint8_t, MESH_PEER_NETWORK_VALUES)

#define MESH_PEERING_STATE_VALUES(E) \
  E(0, Pending, "PENDING")           \
  E(1, Establishing, "ESTABLISHING") \
  E(2, Active, "ACTIVE")             \
  E(3, Failing, "FAILING")           \
  E(4, Deleting, "DELETING")         \
  E(5, Terminated, "TERMINATED")
MESH_ENUM(PeeringState, std::uint8_t, MESH_PEERING_STATE_VALUES)

// What a cluster tells its peers about itself.
#define MESH_PEER_SITE_FIELDS(F)                                                          \
  F(1, std::string, cluster_id, "ClusterID", "UUID")                                      \
  F(2, std::string, trust_domain, "TrustDomain", "the cluster ID, a dot and a domain")    \
  F(3, std::string, datacenter, "Datacenter", "as it appears in the site's certificates") \
  F(4, ListOf<std::string>, roots, "Roots", "PEM; trusted for this trust domain only")    \
  F(5, ListOf<std::string>, gateways, "Gateways", "HOST:PORT; may be unreachable")        \
  F(6, ListOf<std::string>, removed_nodes, "RemovedNodes", "node IDs")                    \
  F(7, ListOf<std::string>, revoked_serials, "RevokedSerials", "")                        \
  F(8, ListOf<std::string>, gateway_nodes, "GatewayNodes",                                \
    "IDs of dedicated gateways, which may open links as servers do")                      \
  F(20, MapOf<WallTime>, root_expiries, "RootExpiries", "of replaced roots, by CaRoot::key_id")
struct PeerSite {
  MESH_MESSAGE(PeerSite, MESH_PEER_SITE_FIELDS)
};

// What the local operator chose.
#define MESH_PEERING_SETTINGS_FIELDS(F)                                                           \
  F(1, PeerMode, mode, "Mode", "")                                                                \
  F(2, PeerNetwork, network, "Network", "")                                                       \
  F(3, std::string, role, "Role", "ACL role of a sibling's forwarded requests; empty: anonymous") \
  F(4, std::uint32_t, rows_max, "MaxImportedRows", "0: the default")                              \
  F(5, ListOf<std::string>, external_addresses, "ExternalAddresses",                              \
    "HOST:PORT at which this peer reaches our gateways")                                          \
  F(6, ListOf<std::string>, remote_addresses, "RemoteAddresses",                                  \
    "HOST:PORT, dialed in addition to the peer's own list")                                       \
  F(7, MapOf<std::string>, meta, "Meta", "")                                                      \
  F(8, ListOf<std::string>, capture_networks, "CaptureNetworks",                                  \
    "transparent capture applies to the peer's addresses in these networks", kOmitEmpty)
struct PeeringSettings {
  MESH_MESSAGE(PeeringSettings, MESH_PEERING_SETTINGS_FIELDS)
};

// The bits of a mask that lists the settings that a write leaves unchanged. They are stored in the log.
inline constexpr std::uint32_t kKeepPeerMode = 1;
inline constexpr std::uint32_t kKeepPeerNetwork = 2;
inline constexpr std::uint32_t kKeepPeerRole = 4;
inline constexpr std::uint32_t kKeepPeerRowsMax = 8;
inline constexpr std::uint32_t kKeepPeerExternalAddresses = 16;
inline constexpr std::uint32_t kKeepPeerRemoteAddresses = 32;
inline constexpr std::uint32_t kKeepPeerMeta = 64;
// Release 0.2 cannot ask to keep the capture networks, so an empty list keeps them unless this bit is set.
inline constexpr std::uint32_t kClearPeerCaptureNetworks = 128;
[[nodiscard]] PeeringSettings merge_peering_settings(PeeringSettings current,
                                                     const std::optional<PeeringSettings>& update,
                                                     std::uint32_t kept);

// Written by the leader on a transition, not for each heartbeat.
#define MESH_PEERING_STATUS_FIELDS(F)                                                  \
  F(1, PeeringState, state, "State", "ACTIVE only while the imported data is current") \
  F(2, std::optional<WallTime>, stale_since, "StaleSince", "absent while ACTIVE")      \
  F(3, std::string, error, "Error", "why it is not ACTIVE")                            \
  F(4, bool, over_quota, "OverQuota", "")                                              \
  F(5, std::uint32_t, rtt_ms, "RoundTripMillis", "updated when it changes substantially")
struct PeeringStatus {
  MESH_MESSAGE(PeeringStatus, MESH_PEERING_STATUS_FIELDS)
};

#define MESH_PEERING_FIELDS(F)                                                                          \
  F(1, std::string, name, "Name", "local alias, a lower-case DNS label; the key of the row")            \
  F(2, std::string, id, "ID", "UUID; differs when a name is deleted and used again")                    \
  F(3, PeeringSettings, settings, "Settings", "")                                                       \
  F(4, std::optional<PeerSite>, remote, "Remote", "absent while PENDING")                               \
  F(5, PeeringStatus, status, "Status", "")                                                             \
  F(6, Bytes, tunnel_key, "TunnelKey", "authenticates local hosts to local gateways", kBytes | kHidden) \
  F(7, Bytes, token_hash, "TokenHash", "SHA-256 of the secret of an unused token", kBytes | kHidden)    \
  F(8, std::optional<WallTime>, token_expires_at, "TokenExpiresAt", "")                                 \
  F(9, ListOf<std::string>, root_keys, "RootKeys", "digests of the keys of the peer's roots", kHidden)  \
  F(10, Bytes, used_token_hash, "UsedTokenHash", "recognizes a repeated join", kBytes | kHidden)        \
  F(11, ListOf<std::string>, expired_root_keys, "ExpiredRootKeys",                                      \
    "former RootKeys that were not revoked, oldest first", kHidden)                                     \
  MESH_ROW_FIELDS(F)
struct Peering {
  MESH_MESSAGE(Peering, MESH_PEERING_FIELDS)

  // Whether the peer's certificates are accepted and its services are used.
  [[nodiscard]] bool is_trusted() const {
    return remote && status.state != PeeringState::Deleting && status.state != PeeringState::Terminated;
  }
  [[nodiscard]] bool is_sibling() const { return settings.mode == PeerMode::Sibling; }
};

// Written by each server and dedicated gateway while the cluster has a peering.
#define MESH_MESH_GATEWAY_FIELDS(F)                                                            \
  F(1, NodeId, node_id, "NodeID", "the key of the row")                                        \
  F(2, std::string, address, "Address", "IP:PORT for hosts of this cluster")                   \
  F(3, ListOf<std::string>, external_addresses, "ExternalAddresses", "HOST:PORT for peers")    \
  F(4, bool, dedicated, "Dedicated", "if any gateway is, the others carry no links")           \
  F(5, ListOf<std::string>, linked_peers, "LinkedPeers", "peerings with a working link")       \
  F(6, bool, failed, "Failed", "the node's serfHealth check is critical", kOutput)             \
  F(7, std::uint64_t, incarnation, "Incarnation", "random; differs for each process", kHidden) \
  MESH_ROW_FIELDS(F)
struct MeshGateway {
  MESH_MESSAGE(MeshGateway, MESH_MESH_GATEWAY_FIELDS)
};

}  // namespace mesh::model
