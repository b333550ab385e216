// The JSON bodies of /v1/peering. They have Consul's fields, followed by those that only meshd has.
#pragma once

#include "model/peering/protocol.h"

namespace mesh::model {

// The body of POST /v1/peering/token, POST /v1/peering/establish and PUT /v1/peering/NAME. An omitted setting
// keeps its value; an explicit empty list or object clears it.
#define MESH_PEERING_BODY_FIELDS(F)                                                        \
  F(1, std::string, name, "PeerName", "the local alias", kOmitEmpty)                       \
  F(2, std::string, peering_token, "PeeringToken", "establish only", kOmitEmpty)           \
  F(3, MapOf<std::string>, meta, "Meta", "", kOmitEmpty)                                   \
  F(4, ListOf<std::string>, external_addresses, "ServerExternalAddresses", "", kOmitEmpty) \
  F(5, std::string, datacenter, "Datacenter", "must be the agent's", kOmitEmpty)           \
  F(6, std::optional<PeerMode>, mode, "Mode", "", kOmitEmpty)                              \
  F(7, std::optional<PeerNetwork>, network, "Network", "", kOmitEmpty)                     \
  F(8, std::optional<std::string>, role, "Role", "", kOmitEmpty)                           \
  F(9, std::optional<std::uint32_t>, rows_max, "MaxImportedRows", "", kOmitEmpty)          \
  F(10, ListOf<std::string>, remote_addresses, "RemoteAddresses", "", kOmitEmpty)          \
  F(11, std::optional<Duration>, ttl, "TTL", "token only", kOmitEmpty)                     \
  F(12, ListOf<std::string>, capture_networks, "CaptureNetworks", "", kOmitEmpty)          \
  F(13, std::string, root, "RootCert", "PUT only", kOmitEmpty)
struct PeeringBody {
  MESH_MESSAGE(PeeringBody, MESH_PEERING_BODY_FIELDS)
};

#define MESH_GENERATED_PEERING_TOKEN_FIELDS(F)         \
  F(1, std::string, peering_token, "PeeringToken", "") \
  F(2, std::optional<WallTime>, expires_at, "ExpiresAt", "", kOmitEmpty)
struct GeneratedPeeringToken {
  MESH_MESSAGE(GeneratedPeeringToken, MESH_GENERATED_PEERING_TOKEN_FIELDS)
};

#define MESH_PEERING_REMOTE_INFO_FIELDS(F)      \
  F(1, std::string, partition, "Partition", "") \
  F(2, std::string, datacenter, "Datacenter", "the peer's name for itself")
struct PeeringRemoteInfo {
  MESH_MESSAGE(PeeringRemoteInfo, MESH_PEERING_REMOTE_INFO_FIELDS)
};

// GET /v1/peering/NAME, and each element of GET /v1/peerings.
#define MESH_PEERING_INFO_FIELDS(F)                                                                      \
  F(1, std::string, id, "ID", "")                                                                        \
  F(2, std::string, name, "Name", "")                                                                    \
  F(3, PeeringState, state, "State", "")                                                                 \
  F(4, MapOf<std::string>, meta, "Meta", "", kOmitEmpty)                                                 \
  F(5, std::optional<WallTime>, deleted_at, "DeletedAt", "", kOmitEmpty)                                 \
  F(6, std::string, cluster_id, "PeerID", "", kOmitEmpty)                                                \
  F(7, ListOf<std::string>, roots, "PeerCAPems", "", kOmitEmpty)                                         \
  F(8, std::string, trust_domain, "PeerServerName", "", kOmitEmpty)                                      \
  F(9, ListOf<std::string>, gateways, "PeerServerAddresses", "", kOmitEmpty)                             \
  F(10, std::optional<PeeringLiveStatus>, stream, "StreamStatus", "absent without a leader", kOmitEmpty) \
  F(11, PeeringRemoteInfo, remote, "Remote", "")                                                         \
  F(12, std::uint64_t, create_index, "CreateIndex", "")                                                  \
  F(13, std::uint64_t, modify_index, "ModifyIndex", "")                                                  \
  F(14, PeerMode, mode, "Mode", "")                                                                      \
  F(15, PeerNetwork, network, "Network", "")                                                             \
  F(16, std::string, role, "Role", "", kOmitEmpty)                                                       \
  F(17, std::uint32_t, rows_max, "MaxImportedRows", "", kOmitEmpty)                                      \
  F(18, ListOf<std::string>, external_addresses, "ServerExternalAddresses", "", kOmitEmpty)              \
  F(19, ListOf<std::string>, remote_addresses, "RemoteAddresses", "", kOmitEmpty)                        \
  F(20, bool, reachable, "Reachable", "a local gateway has a link to the peer")                          \
  F(21, std::uint32_t, rtt_ms, "RoundTripMillis", "")                                                    \
  F(22, std::optional<WallTime>, stale_since, "StaleSince", "", kOmitEmpty)                              \
  F(23, std::string, error, "Error", "", kOmitEmpty)                                                     \
  F(24, bool, over_quota, "OverQuota", "")                                                               \
  F(25, std::optional<WallTime>, token_expires_at, "TokenExpiresAt", "of an unused token", kOmitEmpty)   \
  F(26, ListOf<std::string>, capture_networks, "CaptureNetworks", "", kOmitEmpty)
struct PeeringInfo {
  MESH_MESSAGE(PeeringInfo, MESH_PEERING_INFO_FIELDS)
};

}  // namespace mesh::model
