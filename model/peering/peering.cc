#include "model/peering/peering.h"

namespace mesh::model {

MESH_ENUM_TABLE(PeerMode, MESH_PEER_MODE_VALUES)
MESH_ENUM_TABLE(PeerNetwork, MESH_PEER_NETWORK_VALUES)
MESH_ENUM_TABLE(PeeringState, MESH_PEERING_STATE_VALUES)
MESH_MESSAGE_TABLE(PeerSite, MESH_PEER_SITE_FIELDS)
MESH_MESSAGE_TABLE(PeeringSettings, MESH_PEERING_SETTINGS_FIELDS)
MESH_MESSAGE_TABLE(PeeringStatus, MESH_PEERING_STATUS_FIELDS)
MESH_MESSAGE_TABLE(Peering, MESH_PEERING_FIELDS)
MESH_MESSAGE_TABLE(MeshGateway, MESH_MESH_GATEWAY_FIELDS)

PeeringSettings merge_peering_settings(PeeringSettings current, const std::optional<PeeringSettings>& update,
                                       std::uint32_t kept) {
  if (!update) return current;
  if ((kept & kKeepPeerMode) == 0) current.mode = update->mode;
  if ((kept & kKeepPeerNetwork) == 0) current.network = update->network;
  if ((kept & kKeepPeerRole) == 0) current.role = update->role;
  if ((kept & kKeepPeerRowsMax) == 0) current.rows_max = update->rows_max;
  if ((kept & kKeepPeerExternalAddresses) == 0) current.external_addresses = update->external_addresses;
  if ((kept & kKeepPeerRemoteAddresses) == 0) current.remote_addresses = update->remote_addresses;
  if ((kept & kKeepPeerMeta) == 0) current.meta = update->meta;
  if ((kept & kClearPeerCaptureNetworks) != 0 || !update->capture_networks.empty())
    current.capture_networks = update->capture_networks;
  return current;
}

}  // namespace mesh::model
