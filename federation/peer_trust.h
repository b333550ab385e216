// What this cluster trusts about one peer: its roots, its name, and the certificates that it has withdrawn.
// Bundles are never merged. A handshake with a peer uses bundle() alone, together with verify().
//
// While a cluster has peers, its chains carry the cross-signed roots, so an ordinary TlsIdentity is
// accepted by a peer that missed a rotation. Immutable; any thread.
#pragma once

#include <memory>
#include <string>
#include <unordered_set>

#include "model/identity/spiffe.h"
#include "model/peering/peering.h"
#include "net/tls/identity.h"

namespace mesh::federation {

class PeerTrust;
using PeerTrustPtr = std::shared_ptr<const PeerTrust>;

class PeerTrust {
 public:
  // Returns `previous` if it is still accurate, so callers can detect a change by pointer.
  // Errors: Precondition (the peering is not trusted), or those of TrustBundle::from_pem.
  [[nodiscard]] static Result<PeerTrustPtr> of(const model::Peering& peering,
                                               const PeerTrustPtr& previous = nullptr);

  [[nodiscard]] const std::string& alias() const { return alias_; }
  [[nodiscard]] const std::string& peering_id() const { return peering_id_; }
  [[nodiscard]] const std::string& cluster_id() const { return site_.cluster_id; }
  [[nodiscard]] const model::ClusterName& cluster() const { return cluster_; }
  [[nodiscard]] const std::shared_ptr<const net::TrustBundle>& bundle() const { return bundle_; }

  // For a leaf whose chain was verified against bundle(). Fails with Unauthenticated if it belongs to
  // another trust domain or datacenter, was revoked, or was issued to a removed node.
  [[nodiscard]] Result<model::SpiffeId> verify(const net::CertificateInfo& leaf) const;
  // As verify(), but only for a server.
  [[nodiscard]] Status verify_server(const net::CertificateInfo& leaf) const;
  // As verify(), but only for a server or a dedicated gateway.
  [[nodiscard]] Status verify_gateway(const net::CertificateInfo& leaf) const;

  // For rechecking an open connection.
  [[nodiscard]] bool has_root(const Bytes& key_hash) const;
  [[nodiscard]] bool is_removed(const std::string& node_id) const { return removed_.contains(node_id); }
  [[nodiscard]] bool is_revoked(const std::string& serial) const { return revoked_.contains(serial); }
  [[nodiscard]] bool has_revocations() const { return !revoked_.empty(); }

 private:
  PeerTrust() = default;

  std::string alias_;
  std::string peering_id_;
  model::PeerSite site_;  // without gateway addresses
  model::ClusterName cluster_;
  std::shared_ptr<const net::TrustBundle> bundle_;
  std::unordered_set<std::string> removed_;
  std::unordered_set<std::string> revoked_;
};

}  // namespace mesh::federation
