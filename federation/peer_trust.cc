#include "federation/peer_trust.h"

#include <algorithm>

namespace mesh::federation {

Result<PeerTrustPtr> PeerTrust::of(const model::Peering& peering, const PeerTrustPtr& previous) {
  if (!peering.is_trusted())
    return error(Code::Precondition, "the peering with {} is not established", peering.name);
  model::PeerSite site = *peering.remote;
  site.gateways.clear();
  if (previous != nullptr && previous->peering_id_ == peering.id && previous->site_ == site) return previous;
  MESH_TRY(roots,
           net::TrustBundle::from_pem(site.roots).context("while reading the roots of {}", peering.name));
  PeerTrust trust;
  trust.alias_ = peering.name;
  trust.peering_id_ = peering.id;
  trust.cluster_ = {site.trust_domain, site.datacenter};
  trust.bundle_ = std::move(roots);
  trust.removed_.insert(site.removed_nodes.begin(), site.removed_nodes.end());
  trust.revoked_.insert(site.revoked_serials.begin(), site.revoked_serials.end());
  trust.site_ = std::move(site);
  return std::make_shared<const PeerTrust>(std::move(trust));
}

Result<model::SpiffeId> PeerTrust::verify(const net::CertificateInfo& leaf) const {
  MESH_TRY(id, model::identity_in(leaf.uris, cluster_));
  if (is_revoked(leaf.serial))
    return error(Code::Unauthenticated, "certificate {} was revoked by peer {}", leaf.serial, alias_);
  const bool is_service = id.kind == model::SpiffeId::Kind::Service;
  const std::string node = is_service ? model::node_in(leaf.dns_names, cluster_) : id.name;
  if (is_removed(node)) return error(Code::Unauthenticated, "node {} was removed from peer {}", node, alias_);
  return id;
}

Status PeerTrust::verify_server(const net::CertificateInfo& leaf) const {
  MESH_TRY(id, verify(leaf));
  if (id.kind == model::SpiffeId::Kind::Server) return {};
  return error(Code::Unauthenticated, "{} is not a server of peer {}", id.uri(), alias_);
}

Status PeerTrust::verify_gateway(const net::CertificateInfo& leaf) const {
  MESH_TRY(id, verify(leaf));
  if (id.kind == model::SpiffeId::Kind::Server) return {};
  if (id.kind == model::SpiffeId::Kind::Agent && std::ranges::count(site_.gateway_nodes, id.name) != 0)
    return {};
  return error(Code::Unauthenticated, "{} is not a mesh gateway of peer {}", id.uri(), alias_);
}

bool PeerTrust::has_root(const Bytes& key_hash) const {
  return std::ranges::count(bundle_->roots(), key_hash, &net::CertificateInfo::key_hash) != 0;
}

}  // namespace mesh::federation
