#include "model/peering/history_records.h"

#include <algorithm>

#include "model/catalog/catalog.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(PeeringRecord, MESH_PEERING_RECORD_FIELDS)
MESH_MESSAGE_TABLE(PeerLinkRecord, MESH_PEER_LINK_RECORD_FIELDS)
MESH_MESSAGE_TABLE(ImportedInstanceRecord, MESH_IMPORTED_INSTANCE_RECORD_FIELDS)

std::optional<PeeringRecord> peering_record(const Peering* peering) {
  if (peering == nullptr || peering->status.state == PeeringState::Deleting) return std::nullopt;
  const PeeringSettings& settings = peering->settings;
  return PeeringRecord{
      .name = peering->name,
      .id = peering->id,
      .state = std::string(peering->is_trusted() ? "ESTABLISHED" : enum_text(peering->status.state)),
      .cluster_id = peering->remote ? peering->remote->cluster_id : std::string(),
      .mode = settings.mode,
      .network = settings.network,
      .role = settings.role,
      .rows_max = settings.rows_max,
      .external_addresses = settings.external_addresses,
      .remote_addresses = settings.remote_addresses,
      .meta = settings.meta,
      .token_expires_at = peering->token_hash.empty() ? std::nullopt : peering->token_expires_at,
      .capture_networks = settings.capture_networks};
}

std::vector<PeeringRecord> peering_records(const Catalog& catalog) {
  std::vector<PeeringRecord> records;
  for (const Peering* peering : catalog.peerings())
    if (auto record = peering_record(peering)) records.push_back(std::move(*record));
  return records;
}

// Does not use Catalog::peer_reachable(), which may change without a new command level.
std::optional<PeerLinkRecord> peer_link_record(const Catalog& catalog, std::string_view alias) {
  const Peering* peering = catalog.peering(alias);
  if (peering == nullptr || !peering->is_trusted()) return std::nullopt;
  if (peering->status.state == PeeringState::Failing)
    return PeerLinkRecord{peering->name, "failing", peering->status.error};
  if (peering->status.state == PeeringState::Establishing)
    return PeerLinkRecord{peering->name, "connecting", {}};
  const bool linked = std::ranges::any_of(catalog.mesh_gateways(), [peering](const MeshGateway* gateway) {
    return !gateway->failed && std::ranges::count(gateway->linked_peers, peering->name) != 0;
  });
  return PeerLinkRecord{peering->name, linked ? "up" : "down", {}};
}

}  // namespace mesh::model
