// What the change history stores about peers. These are summaries, not rows: a peering's row has keys and
// certificates, and changes with every round-trip time. The state machine writes them. Pure; any thread.
#pragma once

#include "model/catalog/tables.h"
#include "model/peering/peering.h"
#include "model/service/check.h"

namespace mesh::model {

class Catalog;

// HistoryEntry::table_id of each record. Releases without these records skip such entries.
inline constexpr TableId kPeeringRecordTable = kTablePeerings;
inline constexpr TableId kPeerLinkRecordTable = kTableMeshGateways;
inline constexpr TableId kImportedInstanceRecordTable = kTableImportedInstances;

// The parts of a peering that the operators of the two sites decide.
#define MESH_PEERING_RECORD_FIELDS(F)                                                                  \
  F(1, std::string, name, "Name", "")                                                                  \
  F(2, std::string, id, "ID", "")                                                                      \
  F(3, std::string, state, "State", "PENDING, ESTABLISHED or TERMINATED")                              \
  F(4, std::string, cluster_id, "PeerID", "", kOmitEmpty)                                              \
  F(5, PeerMode, mode, "Mode", "")                                                                     \
  F(6, PeerNetwork, network, "Network", "")                                                            \
  F(7, std::string, role, "Role", "", kOmitEmpty)                                                      \
  F(8, std::uint32_t, rows_max, "MaxImportedRows", "", kOmitEmpty)                                     \
  F(9, ListOf<std::string>, external_addresses, "ServerExternalAddresses", "", kOmitEmpty)             \
  F(10, ListOf<std::string>, remote_addresses, "RemoteAddresses", "", kOmitEmpty)                      \
  F(11, MapOf<std::string>, meta, "Meta", "", kOmitEmpty)                                              \
  F(12, std::optional<WallTime>, token_expires_at, "TokenExpiresAt", "of an unused token", kOmitEmpty) \
  F(13, ListOf<std::string>, capture_networks, "CaptureNetworks", "", kOmitEmpty)
struct PeeringRecord {
  MESH_MESSAGE(PeeringRecord, MESH_PEERING_RECORD_FIELDS)
};

#define MESH_PEER_LINK_RECORD_FIELDS(F)                                  \
  F(1, std::string, name, "Name", "of the peering")                      \
  F(2, std::string, status, "Status", "connecting, up, down or failing") \
  F(3, std::string, error, "Error", "", kOmitEmpty)
struct PeerLinkRecord {
  MESH_MESSAGE(PeerLinkRecord, MESH_PEER_LINK_RECORD_FIELDS)
};

#define MESH_IMPORTED_INSTANCE_RECORD_FIELDS(F)                                 \
  F(1, std::string, peer, "PeerName", "")                                       \
  F(2, std::string, service, "ServiceName", "")                                 \
  F(3, std::string, id, "ServiceID", "")                                        \
  F(4, CheckStatus, status, "Status", "the worst of its and its node's checks") \
  F(5, bool, sibling, "Sibling", "decides which ACL policies apply", kHidden)
struct ImportedInstanceRecord {
  MESH_MESSAGE(ImportedInstanceRecord, MESH_IMPORTED_INSTANCE_RECORD_FIELDS)
};

// None for null, and for a peering that is being deleted.
[[nodiscard]] std::optional<PeeringRecord> peering_record(const Peering* peering);
[[nodiscard]] std::vector<PeeringRecord> peering_records(const Catalog& catalog);  // in order of name

// None unless the peer is trusted.
[[nodiscard]] std::optional<PeerLinkRecord> peer_link_record(const Catalog& catalog, std::string_view alias);

}  // namespace mesh::model
