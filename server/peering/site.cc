#include "server/peering/site.h"

#include "model/identity/spiffe.h"
#include "model/names.h"
#include "model/peering/peer_messages.h"
#include "model/peering/site_validation.h"
#include "net/crypto/crypto.h"
#include "net/tls/certificate.h"

namespace mesh::server {

namespace {

Result<std::string> site_root_key(const std::string& pem) {
  MESH_TRY(certificates, net::read_certificates(pem));
  if (certificates.size() != 1 || !certificates.front().authority)
    return error(Code::Invalid, "each root must be a single CA certificate");
  return to_hex(certificates.front().key_hash);
}

void add_site_gateways(const model::Catalog& catalog, model::PeerSite& site) {
  const bool configured = !site.gateways.empty();
  const auto add = [&](const std::string& address) {
    if (!configured && site.gateways.size() < model::kPeerAddressesMax && model::is_peer_address(address) &&
        std::ranges::find(site.gateways, address) == site.gateways.end())
      site.gateways.push_back(address);
  };
  for (const model::MeshGateway* gateway : catalog.relay_gateways()) {
    if (gateway->dedicated) site.gateway_nodes.push_back(model::fold_name(gateway->node_id));
    if (gateway->external_addresses.empty()) add(gateway->address);
    std::ranges::for_each(gateway->external_addresses, add);
  }
}

}  // namespace

model::PeerSite local_site(const model::Catalog& catalog, const model::PeeringSettings& settings) {
  const model::Cluster& cluster = *catalog.cluster();
  model::PeerSite site;
  site.cluster_id = cluster.id;
  site.trust_domain = model::trust_domain(cluster.id, cluster.domain);
  site.datacenter = model::fold_name(cluster.datacenter);
  for (const model::CaRoot* root : catalog.roots()) {
    site.roots.push_back(root->certificate);
    if (root->trusted_until) site.root_expiries[root->key_id] = *root->trusted_until;
  }
  site.gateways = settings.external_addresses;
  add_site_gateways(catalog, site);

  // If there are too many, omit those whose certificates expire first.
  auto removals = catalog.removals();
  std::ranges::sort(removals, [](const model::Removal* a, const model::Removal* b) {
    return std::tie(a->until, a->node_id) > std::tie(b->until, b->node_id);
  });
  removals.resize(std::min(removals.size(), model::kPeerRemovalsMax));
  for (const model::Removal* removal : removals)
    site.removed_nodes.push_back(model::fold_name(removal->node_id));
  for (const auto& [serial, row] : catalog.revocations().rows()) site.revoked_serials.push_back(serial);
  return site;
}

model::PeerSite brief_site(const model::Catalog& catalog, const model::PeeringSettings& settings) {
  constexpr std::size_t kListedMax = 128;
  model::PeerSite site = local_site(catalog, settings);
  for (auto* list : {&site.removed_nodes, &site.revoked_serials})
    list->resize(std::min(list->size(), kListedMax));
  return site;
}

Result<model::KeyedPeerSite> keyed_site(const model::Catalog& catalog, model::PeerSite site) {
  MESH_TRY_STATUS(model::validate_peer_site(site));
  model::KeyedPeerSite keyed;
  for (const std::string& pem : site.roots) {
    MESH_TRY(key, site_root_key(pem).context("invalid root certificate"));
    keyed.root_keys.push_back(std::move(key));
  }
  for (const model::CaRoot* root : catalog.roots()) {
    MESH_TRY(key, site_root_key(root->certificate));
    keyed.local_root_keys.push_back(std::move(key));
  }
  keyed.site = std::move(site);
  return keyed;
}

Result<model::KeyedPeerSite> site_with_root(const model::Catalog& catalog, const model::Peering& peering,
                                            const std::string& root, WallTime now) {
  if (!peering.is_trusted())
    return error(Code::Precondition, "peering {} is not established; run 'meshctl peer join'", peering.name);
  if (root.find("PRIVATE KEY") != std::string::npos)
    return error(Code::Invalid, "the root contains a private key; specify only the certificate");
  model::PeerSite site = *peering.remote;
  site.roots = {root};
  site.root_expiries.clear();
  MESH_TRY(keyed, keyed_site(catalog, std::move(site)));
  MESH_TRY(certificates, net::read_certificates(root));
  if (std::ranges::count(certificates.front().uris, "spiffe://" + keyed.site.trust_domain) == 0)
    return error(Code::Invalid, "the root does not belong to {}; use the active root of peer {}",
                 keyed.site.trust_domain, peering.name);
  if (certificates.front().not_after <= now)
    return error(Code::Invalid, "the root has expired; use the active root of peer {}", peering.name);
  return keyed;
}

Result<model::PeeringEstablishCommand> establish_command(const model::Catalog& catalog,
                                                         const model::Peering& peering, ByteView request) {
  MESH_TRY(message, decode<model::PeerEstablishRequest>(request, model::kPeerDecodeLimits));
  Bytes hash = net::sha256(message.secret);
  if (!net::equal_constant_time(hash, peering.token_hash) &&
      !net::equal_constant_time(hash, peering.used_token_hash))
    return error(Code::Denied, "the peering token is not valid or was replaced; generate a new one");
  MESH_TRY(remote, keyed_site(catalog, std::move(message.site)));
  return model::PeeringEstablishCommand{peering.name, peering.id, std::move(hash), std::move(remote)};
}

const model::Peering* peering_with_id(const model::Catalog& catalog, std::string_view id) {
  for (const auto& [alias, row] : catalog.peering_rows().rows())
    if (row.value->id == id) return row.value.get();
  return nullptr;
}

}  // namespace mesh::server
