// The commands that change peerings, imports and mesh gateways. All but the last are proposed only by the
// leader. They name a peering by alias and ID, and fail with NotFound if the alias has another ID by now.
#pragma once

#include "model/catalog/tables.h"
#include "model/peering/peering.h"

namespace mesh::model {

inline constexpr std::size_t kImportRowsDefault = 20'000;  // per peer
inline constexpr std::size_t kImportRowsMax = 200'000;     // the highest MaxImportedRows
inline constexpr std::size_t kImportBytesPerRow = 512;     // turns the row quota into a byte quota
inline constexpr std::size_t kImportBatchRowsMax = 512;
inline constexpr std::size_t kImportBatchBytesMax = std::size_t{256} << 10;  // keys and values
inline constexpr std::size_t kImportNodeChecksMax = 32;                      // checks of the node itself
inline constexpr std::size_t kImportedNamesMax = 4096;  // per peer, including those in quarantine
inline constexpr std::size_t kImportedNamePortsMax = 128;
inline constexpr std::size_t kImportedNameInstancesMax = 4096;  // those that contribute ports
inline constexpr std::size_t kImportNodeInstancesMax = 8192;
inline constexpr std::size_t kImportNodeRowsMax = 32'768;  // instances and checks
inline constexpr std::size_t kMeshGatewaysMax = 64;
inline constexpr std::size_t kMeshGatewayAddressesMax = 16;
// An agent can be a gateway only if its join token allows this service.
inline constexpr std::string_view kMeshGatewayService = "mesh-gateway";

struct ImportQuota {
  std::size_t rows = 0;
  std::size_t bytes = 0;  // keys and values
};
[[nodiscard]] ImportQuota import_quota(const PeeringSettings& settings);
[[nodiscard]] std::size_t import_size(const RowChange& row);

// A site with the identities of its root keys, which the leader computes so that the state machine parses no
// certificate. Conflict: its cluster ID, trust domain or a root key is ours or another trusted peer's.
#define MESH_KEYED_PEER_SITE_FIELDS(F)                                                       \
  F(1, PeerSite, site, "Site", "")                                                           \
  F(2, ListOf<std::string>, root_keys, "RootKeys", "a hex digest of each root's public key") \
  F(3, ListOf<std::string>, local_root_keys, "LocalRootKeys", "the same for this cluster's roots")
struct KeyedPeerSite {
  MESH_MESSAGE(KeyedPeerSite, MESH_KEYED_PEER_SITE_FIELDS)
};

// Without an ID, creates a PENDING peering, whose ID and tunnel key come from the command's random bytes.
// Absent parts stay as they are. `remote` is for the joining side, and makes the peering ESTABLISHING.
// The result has the ID. Errors: Invalid (alias), Conflict (alias taken, being deleted, or peered with
// another cluster), Overloaded.
#define MESH_PEERING_PUT_FIELDS(F)                                          \
  F(1, std::string, name, "Name", "")                                       \
  F(2, std::string, id, "ID", "empty: create")                              \
  F(3, std::optional<PeeringSettings>, settings, "Settings", "")            \
  F(4, Bytes, token_hash, "TokenHash", "replaces any unused token", kBytes) \
  F(5, Duration, token_life, "TokenLife", "from the time of the command")   \
  F(6, std::optional<KeyedPeerSite>, remote, "Remote", "")                  \
  F(7, std::uint32_t, kept_settings, "KeptSettings", "see merge_peering_settings")
struct PeeringPutCommand {
  MESH_MESSAGE(PeeringPutCommand, MESH_PEERING_PUT_FIELDS)
};

// Consumes the token and makes the peering ESTABLISHING. Until token_expires_at, which stays set, the same
// cluster with the same root keys may repeat it, to no effect. Errors: Denied (token), Conflict.
#define MESH_PEERING_ESTABLISH_FIELDS(F)                                          \
  F(1, std::string, name, "Name", "")                                             \
  F(2, std::string, id, "ID", "")                                                 \
  F(3, Bytes, token_hash, "TokenHash", "SHA-256 of the presented secret", kBytes) \
  F(4, KeyedPeerSite, remote, "Remote", "")
struct PeeringEstablishCommand {
  MESH_MESSAGE(PeeringEstablishCommand, MESH_PEERING_ESTABLISH_FIELDS)
};

// Errors: Precondition (not trusted), Conflict (also if the cluster ID or trust domain would change), Invalid
// (the states PENDING and DELETING). TERMINATED ends trust; the imports stay, hidden, until the deletion.
#define MESH_PEERING_UPDATE_FIELDS(F)                      \
  F(1, std::string, name, "Name", "")                      \
  F(2, std::string, id, "ID", "")                          \
  F(3, std::optional<KeyedPeerSite>, remote, "Remote", "") \
  F(4, std::optional<PeeringStatus>, status, "Status", "")
struct PeeringUpdateCommand {
  MESH_MESSAGE(PeeringUpdateCommand, MESH_PEERING_UPDATE_FIELDS)
};

// Ends trust and removes one batch of imported rows. The peering goes with the last batch; until then it is
// DELETING, and the leader repeats the command. A peering that is already gone is not an error.
#define MESH_PEERING_DELETE_FIELDS(F) \
  F(1, std::string, name, "Name", "") \
  F(2, std::string, id, "ID", "")
struct PeeringDeleteCommand {
  MESH_MESSAGE(PeeringDeleteCommand, MESH_PEERING_DELETE_FIELDS)
};

// One batch of a change to Catalog::imported(). The rows are those of Catalog::changes_since(): tables that
// cross sites, with the peer's own keys, in any order. They are stored verbatim, so hashes stay comparable.
// A batch with `more` is staged, and the first one without it makes the whole change visible. Sequence 0
// discards whatever is staged. Errors, which change nothing: Overloaded (quota), Conflict (sequence),
// Precondition (not trusted), Invalid.
#define MESH_PEER_IMPORT_FIELDS(F)                                       \
  F(1, std::string, name, "Name", "")                                    \
  F(2, std::string, id, "ID", "")                                        \
  F(3, std::vector<RowChange>, rows, "Rows", "")                         \
  F(4, std::uint32_t, sequence, "Sequence", "from 0 within each change") \
  F(5, bool, more, "More", "further batches follow")
struct PeerImportCommand {
  MESH_MESSAGE(PeerImportCommand, MESH_PEER_IMPORT_FIELDS)
};
// Divides a change into batches within the limits, to be proposed in order.
[[nodiscard]] std::vector<PeerImportCommand> import_batches(const Peering& peering,
                                                            std::vector<RowChange> rows);

// An agent may send this for its own node. The state machine maintains `failed`, drops linked peers that are
// not trusted, and removes the row with the member or with the last peering.
#define MESH_MESH_GATEWAY_PUT_FIELDS(F)     \
  F(1, MeshGateway, gateway, "Gateway", "") \
  F(2, bool, remove, "Remove", "delete the row of this node instead")
struct MeshGatewayPutCommand {
  MESH_MESSAGE(MeshGatewayPutCommand, MESH_MESH_GATEWAY_PUT_FIELDS)
};

enum class PeeringTokenUse : std::uint8_t { First, Repeated };
// Fails with Denied if the token is unknown or expired, or if another cluster has used it.
[[nodiscard]] Result<PeeringTokenUse> check_peering_token(const Peering& peering,
                                                          const PeeringEstablishCommand& body, WallTime now);

}  // namespace mesh::model
