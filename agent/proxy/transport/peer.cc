#include "agent/proxy/transport/peer.h"

#include <algorithm>

#include "federation/peer_trust.h"
#include "model/identity/person_certificate.h"
#include "net/tls/identity.h"

namespace mesh::proxy {

using model::SpiffeId;

MESH_MESSAGE_TABLE(Peer, MESH_PEER_FIELDS)

Status check_caller(std::span<const std::string> uris, const model::ClusterName& cluster) {
  const auto id = model::identity_in(uris, cluster);
  return id.ok() ? Status{} : Status{id.error()};
}

Status check_called(std::span<const std::string> uris, const model::ClusterName& cluster, const std::string& service) {
  MESH_TRY(id, model::identity_in(uris, cluster));
  if (id.kind == SpiffeId::Kind::Service && id.name == service) return {};
  return error(Code::Unauthenticated, "{} is not the service {}", uris[0], service);
}

Result<CallerName> source_of(std::span<const std::string> uris, const ProxySnapshot& snapshot) {
  MESH_TRY(id, model::identity_in(uris, model::ClusterName{snapshot.trust_domain, snapshot.datacenter}));
  if (id.kind == SpiffeId::Kind::Service) return CallerName::of_service(std::move(id.name));
  return CallerName::of_node(node_name(snapshot, id.name));
}

Result<CallerName> person_or_source_of(std::span<const std::string> uris, const ProxySnapshot& snapshot) {
  const std::string person = model::person_in(uris, {snapshot.trust_domain, snapshot.datacenter});
  if (person.empty()) return source_of(uris, snapshot);
  const std::string* name = snapshot.people->name_of(person);
  if (name == nullptr) return error(Code::Unauthenticated, "the certificate is of a person who is not signed in");
  return CallerName::parse(*name);
}

Result<std::string> service_of(std::string_view server_name, const model::ClusterName& cluster) {
  MESH_TRY(sni, model::parse_sni(server_name));
  if (sni.trust_domain != cluster.trust_domain || !model::same_name(sni.datacenter, cluster.datacenter))
    return error(Code::NotFound, "{} does not belong to trust domain {} and datacenter {}", server_name, cluster.trust_domain, cluster.datacenter);
  return sni.service;
}

Peer peer_of(const net::CertificateInfo& certificate, Bytes root_key_hash, const model::ClusterName& cluster) {
  Peer peer{std::move(root_key_hash), model::node_in(certificate.dns_names, cluster), certificate.serial, {},
            model::person_in(certificate.uris, cluster)};
  const auto id = model::identity_in(certificate.uris, cluster);
  if (id.ok() && id->kind != SpiffeId::Kind::Service) peer.node_id = id->name;
  return peer;
}

Peer peer_of(const net::CertificateInfo& certificate, Bytes root_key_hash, const federation::PeerTrust& site) {
  Peer peer = peer_of(certificate, std::move(root_key_hash), site.cluster());
  peer.peering_id = site.peering_id();
  return peer;
}

std::optional<RemoteCall> remote_call(std::string_view server_name, const ProxySnapshot& snapshot) {
  auto sni = model::parse_peer_sni(server_name);
  const RemoteSite* site = sni ? snapshot.sites->of_cluster(sni->cluster_id) : nullptr;
  if (site == nullptr) return std::nullopt;
  const model::ServiceKey any_caller{site->trust->alias(), std::string(model::kAnyService)};
  if (!snapshot.rules->exports_to(any_caller.text(), sni->service)) return std::nullopt;
  return RemoteCall{site, std::move(sni->service)};
}

Result<CallerName> remote_source(std::span<const std::string> uris, const federation::PeerTrust& site) {
  MESH_TRY(id, model::identity_in(uris, site.cluster()));
  return id.kind == SpiffeId::Kind::Service ? CallerName::of_service(id.name, site.alias()) : CallerName::of_node(id.name, site.alias());
}

std::string_view why_site_untrusted(const Peer& peer, const RemoteSites& sites) {
  const RemoteSite* site = sites.of_peering(peer.peering_id);
  if (site == nullptr) return "the peering was deleted";
  if (site->trust->is_removed(peer.node_id)) return "the peer's node was removed from its cluster";
  if (peer.serial.empty() ? site->trust->has_revocations() : site->trust->is_revoked(peer.serial))
    return "the peer's certificate was revoked";
  if (!site->trust->has_root(peer.root_key_hash) && std::ranges::count(site->expired_roots, peer.root_key_hash) == 0)
    return "the peer's root CA is no longer trusted";
  return {};
}

std::string_view why_untrusted(const Peer& peer, const TrustNow& now) {
  if (now.removed_nodes.contains(peer.node_id)) return "the peer's node was removed from the mesh";
  if (is_revoked(peer, now.revoked)) return "the peer's certificate was revoked";
  const auto& roots = now.removed_roots;
  if (std::find(roots.begin(), roots.end(), peer.root_key_hash) != roots.end()) return "the peer's root CA is no longer trusted";
  return {};
}

bool is_revoked(const Peer& peer, const RevokedCertificates* revoked) {
  if (revoked == nullptr) return false;
  return peer.serial.empty() ? revoked->node_ids.contains(peer.node_id) : revoked->serials.contains(peer.serial);
}

std::optional<EndReport> check_peer(const ProxySnapshot& snapshot, const Peer& peer, std::span<const Bytes> removed_roots) {
  if (!peer.person_id.empty() && !snapshot.people->is_forwarder(peer.node_id))
    return EndReport{model::ReasonCode::NoLongerAllowed, "the caller's host may not forward connections", {}};
  if (!peer.person_id.empty() && snapshot.people->name_of(peer.person_id) == nullptr)
    return EndReport{model::ReasonCode::NoLongerAllowed, "the person is not signed in", {}};
  const auto why = peer.peering_id.empty() ? why_untrusted(peer, {removed_roots, *snapshot.removed, snapshot.revoked.get()}) : why_site_untrusted(peer, *snapshot.sites);
  if (why.empty()) return std::nullopt;
  return EndReport{model::ReasonCode::PeerNoLongerTrusted, std::string(why), {}};
}

std::optional<EndReport> check_new_peer(const ProxySnapshot& snapshot, const Peer& peer, const net::TrustBundle* verified_by) {
  return check_peer(snapshot, peer, removed_roots(verified_by, snapshot.identities->trust.get()));
}

std::vector<Bytes> removed_roots(const net::TrustBundle* before, const net::TrustBundle* after) {
  std::vector<Bytes> removed;
  if (before == nullptr || after == nullptr || before == after) return removed;
  for (const net::CertificateInfo& root : before->roots())
    if (!has_root(*after, root.key_hash)) removed.push_back(root.key_hash);
  return removed;
}

bool has_root(const net::TrustBundle& trust, const Bytes& key_hash) {
  const auto& roots = trust.roots();
  return std::any_of(roots.begin(), roots.end(), [&](const net::CertificateInfo& root) { return root.key_hash == key_hash; });
}

}  // namespace mesh::proxy
