// Peerings and mesh gateways.
#include <algorithm>

#include "model/names.h"
#include "net/ip_network.h"
#include "server/fsm/apply.h"
#include "server/state/agent_levels.h"

namespace mesh::server {
namespace {

using model::PeeringState;

constexpr Duration kLongestTokenLife = hours(365 * 24);  // keeps the expiry from overflowing
constexpr Duration kSiteClockSkew = minutes(10);
constexpr std::size_t kExpiredSiteRootsMax = 16;

Status check_new_peering(const model::Catalog& catalog, const std::string& name) {
  if (catalog.cluster() == nullptr) return error(Code::Precondition, "the cluster is not initialized");
  if (!model::is_dns_label(name) || name != model::fold_name(name))
    return error(Code::Invalid, "a peer name must be a DNS label of lower-case letters, digits and hyphens");
  if (model::is_reserved_name(name) || name == "dc" || name == "peer" || name == "port")
    return error(Code::Invalid, "the peer name {} is reserved for DNS; choose another name", name);
  if (model::same_name(name, catalog.cluster()->datacenter))
    return error(Code::Invalid, "{} is the name of this datacenter; choose another peer name", name);
  if (catalog.peering(name) != nullptr) return error(Code::Conflict, "peering {} already exists", name);
  if (catalog.peering_rows().size() >= model::kPeeringsMax)
    return error(Code::Overloaded, "too many peerings (limit {})", model::kPeeringsMax);
  return {};
}

Result<model::Peering> new_peering(Transaction& tx, const std::string& name) {
  MESH_TRY_STATUS(check_new_peering(tx.catalog(), name));
  if (tx.entropy().size() != model::kCommandRandomBytes)
    return error(Code::Invalid, "the command has no random bytes");
  // The ID is public, so it shares no bytes with the key.
  Uuid::Raw id{};
  std::ranges::copy(tx.entropy().substr(model::kCommandRandomBytes - id.size()), id.begin());
  model::Peering peering;
  peering.name = name;
  peering.id = Uuid::from_random(id).to_string();
  peering.tunnel_key = tx.entropy().substr(0, model::kCommandRandomBytes - id.size());
  return peering;
}

bool share_root_key(const std::vector<std::string>& a, const std::vector<std::string>& b) {
  return std::ranges::find_first_of(a, b) != a.end();
}

// The errors may reach the remote site, so they do not name other peers.
Status check_distinct_site(const model::Catalog& catalog, const model::Peering& peering,
                           const model::KeyedPeerSite& remote) {
  const model::PeerSite& site = remote.site;
  // Distinct cluster IDs then imply distinct trust domains.
  if (!Uuid::parse(site.cluster_id).ok() || !site.trust_domain.starts_with(site.cluster_id + '.'))
    return error(Code::Invalid, "the peer's trust domain does not begin with its cluster ID");
  if (remote.root_keys.empty()) return error(Code::Invalid, "the peer has no root certificate");
  if (model::same_name(site.cluster_id, catalog.cluster()->id))
    return error(Code::Conflict, "a cluster cannot peer with itself; use the token in the other cluster");
  bool shared_key = share_root_key(remote.root_keys, remote.local_root_keys);
  for (const model::Peering* other : catalog.peerings()) {
    if (other->name == peering.name || !other->is_trusted()) continue;
    if (model::same_name(site.cluster_id, other->remote->cluster_id))
      return error(Code::Conflict, "cluster {} is already a peer under another name", site.cluster_id);
    shared_key = shared_key || share_root_key(remote.root_keys, other->root_keys);
  }
  if (!shared_key) return {};
  return error(Code::Conflict, "a root key of cluster {} belongs to another trust domain", site.cluster_id);
}

// A root that disappears before its announced expiry was revoked.
void record_expired_roots(model::Peering& peering, const std::vector<std::string>& new_keys, WallTime now) {
  if (!peering.remote) return;
  std::vector<std::string>& expired = peering.expired_root_keys;
  for (const auto& [key, expiry] : peering.remote->root_expiries)
    if (expiry <= now + kSiteClockSkew && std::ranges::count(peering.root_keys, key) != 0)
      expired.push_back(key);
  std::erase_if(expired, [&](const std::string& key) { return std::ranges::count(new_keys, key) != 0; });
  while (expired.size() > kExpiredSiteRootsMax) expired.erase(expired.begin());
}

Status set_remote_site(const Transaction& tx, model::Peering& peering, const model::KeyedPeerSite& remote) {
  MESH_TRY_STATUS(check_distinct_site(tx.catalog(), peering, remote));
  if (peering.remote && peering.remote->trust_domain != remote.site.trust_domain)
    return error(Code::Conflict, "peering {} belongs to cluster {}; delete it first or choose another name",
                 peering.name, peering.remote->cluster_id);
  record_expired_roots(peering, remote.root_keys, tx.time());
  peering.remote = remote.site;
  peering.root_keys = remote.root_keys;
  return {};
}

// Each captured address belongs to one peer, so that no peer can take over the callers of another.
Status check_capture_network(const model::Catalog& catalog, std::string_view peer, const std::string& text) {
  const auto network = net::IpNetwork::parse(text);
  if (!network.ok()) return error(Code::Invalid, "CaptureNetworks: {} is not a valid network", text);
  if (network->bits == 0)
    return error(Code::Invalid,
                 "CaptureNetworks: {} would let the peer claim any address; list only its own networks",
                 text);
  for (const model::Peering* other : catalog.peerings()) {
    if (other->name == peer) continue;
    for (const net::IpNetwork& taken : net::parse_networks(other->settings.capture_networks))
      if (taken.holds(network->ip) || network->holds(taken.ip))
        return error(Code::Conflict, "CaptureNetworks: {} overlaps {} of peer {}; list narrower networks",
                     text, taken.to_string(), other->name);
  }
  return {};
}

Status check_capture_networks(const Transaction& tx, const model::PeeringPutCommand& body) {
  if (!body.settings || body.settings->capture_networks.empty()) return {};
  for (const std::string& text : body.settings->capture_networks)
    MESH_TRY_STATUS(check_capture_network(tx.catalog(), body.name, text));
  return check_agents_enforce(tx.state(), model::kCaptureNetworksLevel, "capture networks");
}

void set_peering_state(model::Peering& peering, PeeringState state, WallTime now) {
  const WallTime stale_since = peering.status.stale_since.value_or(now);
  peering.status = {};
  peering.status.state = state;
  peering.status.stale_since = stale_since;
}

Applied store_peering(Transaction& tx, const model::Peering& peering) {
  tx.upsert(model::kTablePeerings, peering.name, peering, tx.catalog().peering(peering.name));
  return {true, peering.id};
}

void store_mesh_gateway(Transaction& tx, model::MeshGateway gateway) {
  const model::Catalog& catalog = tx.catalog();
  const Bytes key = gateway.node_id.text();
  const model::Check* health = catalog.check(key, model::kSerfHealth);
  gateway.failed = health != nullptr && health->status == model::CheckStatus::Critical;
  std::erase_if(gateway.linked_peers,
                [&](const std::string& alias) { return catalog.imported(alias) == nullptr; });
  tx.upsert(model::kTableMeshGateways, key, std::move(gateway), catalog.mesh_gateway(key));
}

// False for a host that was removed or reaped.
bool may_be_mesh_gateway(const State& state, const model::NodeId& node_id) {
  const model::Member* member = state.member(node_id);
  if (member == nullptr || member->revoked_at) return false;
  return !member->down_since || state.catalog().node(node_id) != nullptr;
}

}  // namespace

Result<const model::Peering*> peering_to_change(const Transaction& tx, std::string_view name,
                                                std::string_view id) {
  const model::Peering* peering = tx.catalog().peering_rows().find(name);
  if (peering == nullptr || peering->id != id)
    return error(Code::NotFound, "peering {} does not exist", name);
  return peering;
}

Result<Applied> apply(Transaction& tx, const model::PeeringPutCommand& body) {
  model::Peering peering;
  if (body.id.empty()) {
    MESH_TRY(created, new_peering(tx, body.name));
    peering = std::move(created);
  } else {
    MESH_TRY(existing, peering_to_change(tx, body.name, body.id));
    peering = *existing;
  }
  if (peering.status.state == PeeringState::Deleting)
    return error(Code::Conflict, "peering {} is being deleted; retry later", body.name);
  MESH_TRY_STATUS(check_capture_networks(tx, body));
  peering.settings = model::merge_peering_settings(peering.settings, body.settings, body.kept_settings);
  if (body.remote) {
    MESH_TRY_STATUS(set_remote_site(tx, peering, *body.remote));
    set_peering_state(peering, PeeringState::Establishing, tx.time());
  }
  if (!body.token_hash.empty()) {
    peering.token_hash = body.token_hash;
    peering.used_token_hash.clear();
    peering.token_expires_at = tx.time() + std::clamp(body.token_life, Duration{}, kLongestTokenLife);
  }
  return store_peering(tx, peering);
}

Result<Applied> apply(Transaction& tx, const model::PeeringEstablishCommand& body) {
  MESH_TRY(existing, peering_to_change(tx, body.name, body.id));
  model::Peering peering = *existing;
  MESH_TRY(use, model::check_peering_token(peering, body, tx.time()));
  if (use == model::PeeringTokenUse::Repeated) return Applied{true, peering.id};
  MESH_TRY_STATUS(set_remote_site(tx, peering, body.remote));
  set_peering_state(peering, PeeringState::Establishing, tx.time());
  peering.used_token_hash = std::exchange(peering.token_hash, {});
  return store_peering(tx, peering);
}

Result<Applied> apply(Transaction& tx, const model::PeeringUpdateCommand& body) {
  MESH_TRY(existing, peering_to_change(tx, body.name, body.id));
  model::Peering peering = *existing;
  if (!peering.is_trusted()) return error(Code::Precondition, "peering {} is not established", body.name);
  if (body.remote) MESH_TRY_STATUS(set_remote_site(tx, peering, *body.remote));
  if (body.status) peering.status = *body.status;
  if (peering.status.state == PeeringState::Pending || peering.status.state == PeeringState::Deleting)
    return error(Code::Invalid, "an update cannot set the state {}", enum_text(peering.status.state));
  return store_peering(tx, peering);
}

Result<Applied> apply(Transaction& tx, const model::PeeringDeleteCommand& body) {
  const auto existing = peering_to_change(tx, body.name, body.id);
  if (!existing.ok()) return Applied{true, body.id};
  model::Peering peering = **existing;
  if (erase_import_batch(tx, peering.name)) {
    tx.erase(model::kTablePeerings, peering.name);
    return Applied{true, body.id};
  }
  // From here on, stale_since is the time of the deletion.
  if (peering.status.state != PeeringState::Deleting) peering.status.stale_since.reset();
  set_peering_state(peering, PeeringState::Deleting, tx.time());
  peering.token_hash.clear();
  peering.token_expires_at.reset();
  return store_peering(tx, peering);
}

Result<Applied> apply(Transaction& tx, const model::MeshGatewayPutCommand& body) {
  const model::NodeId& id = body.gateway.node_id;
  const bool exists = tx.catalog().mesh_gateway(id) != nullptr;
  if (body.remove || tx.catalog().peering_rows().size() == 0) {
    if (exists) tx.erase(model::kTableMeshGateways, id.text());
    return Applied{true, id.text()};
  }
  if (!may_be_mesh_gateway(tx.state(), id))
    return error(Code::Precondition, "node {} is not a member of this cluster", id.text());
  if (!exists && tx.catalog().mesh_gateways().size() >= model::kMeshGatewaysMax)
    return error(Code::Overloaded, "too many mesh gateways (limit {})", model::kMeshGatewaysMax);
  store_mesh_gateway(tx, body.gateway);
  return Applied{true, id.text()};
}

void update_mesh_gateways(Transaction& tx) {
  for (const model::MeshGateway* gateway : tx.catalog().mesh_gateways()) {
    if (tx.catalog().peering_rows().size() != 0 && may_be_mesh_gateway(tx.state(), gateway->node_id)) {
      store_mesh_gateway(tx, *gateway);
    } else {
      tx.erase(model::kTableMeshGateways, gateway->node_id.text());
    }
  }
}

}  // namespace mesh::server
