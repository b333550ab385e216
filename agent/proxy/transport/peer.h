// What the certificate of another agent must say, and what it then proves. Pure; any thread (the handshake pool's too).
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "agent/proxy/end_report.h"
#include "agent/proxy/snapshot/snapshot.h"
#include "base/schema/message.h"
#include "base/result.h"
#include "model/identity/spiffe.h"

namespace mesh::net {
struct CertificateInfo;
}

namespace mesh::proxy {

// The certificate with these URIs may call in this cluster: a service, or a node (an agent's or a
// server's, which is its host's agent as well). Errors: Unauthenticated.
[[nodiscard]] Status check_caller(std::span<const std::string> uris, const model::ClusterName& cluster);
// The certificate belongs to the service that is called. Errors: Unauthenticated.
[[nodiscard]] Status check_called(std::span<const std::string> uris, const model::ClusterName& cluster, const std::string& service);

// Who calls, as model/policy/authorize.h names sources: "web", "node/host-a". A node that the catalog does not know (yet)
// is named by its node id, so only rules for every source or the default can match. Errors: as check_caller.
[[nodiscard]] Result<CallerName> source_of(std::span<const std::string> uris, const ProxySnapshot& snapshot);
// The same at the mesh port, which also accepts a person who is signed in.
[[nodiscard]] Result<CallerName> person_or_source_of(std::span<const std::string> uris, const ProxySnapshot& snapshot);

// The service that a server name asks for. Errors: Invalid (not of that form), NotFound (another domain or datacenter).
[[nodiscard]] Result<std::string> service_of(std::string_view server_name, const model::ClusterName& cluster);

// What the handshake of a connection between two agents proved.
struct CallNames {
  CallerName caller;
  ServiceName service;
};

// A connection from another site, as its server name describes it.
struct RemoteCall {
  const RemoteSite* site;  // points into the snapshot
  std::string service;
};
// Empty unless the name is a model::PeerSni of a trusted site, and the service is exported to that site.
[[nodiscard]] std::optional<RemoteCall> remote_call(std::string_view server_name, const ProxySnapshot& snapshot);
// "peer/west/web", or "peer/west/node/ID": a node's name is not in its certificate. Errors: Unauthenticated.
[[nodiscard]] Result<CallerName> remote_source(std::span<const std::string> uris, const federation::PeerTrust& site);

// What of the other agent's certificate is checked again while a connection is open. Not its end: a certificate is renewed
// daily without a new connection, and a database's connections last longer.
#define MESH_PEER_FIELDS(F)                                                                    \
  F(1, std::string, root_key_hash, "RootKeyHash", "of the root that it was found good by", kBytes) \
  F(2, std::string, node_id, "NodeID", "empty: it names none")                                 \
  F(3, std::string, serial, "Serial", "empty: not known, as after a handover from release 0.1") \
  F(4, std::string, peering_id, "PeeringID", "empty: it belongs to this cluster", kOmitEmpty) \
  F(5, std::string, person_id, "PersonID", "set if the certificate is a person's", kOmitEmpty)
struct Peer {
  MESH_MESSAGE(Peer, MESH_PEER_FIELDS)
};
[[nodiscard]] Peer peer_of(const net::CertificateInfo& certificate, Bytes root_key_hash, const model::ClusterName& cluster);
[[nodiscard]] Peer peer_of(const net::CertificateInfo& certificate, Bytes root_key_hash, const federation::PeerTrust& site);

// Why the certificate does not count any more; empty: it does.
struct TrustNow {
  std::span<const Bytes> removed_roots;  // hashes of their keys
  const RemovedNodes& removed_nodes;
  const RevokedCertificates* revoked = nullptr;
};
[[nodiscard]] std::string_view why_untrusted(const Peer& peer, const TrustNow& now);
// The same for a peer with a peering ID. This cluster's roots, removals and revocations do not apply to it.
[[nodiscard]] std::string_view why_site_untrusted(const Peer& peer, const RemoteSites& sites);
// A peer whose serial number is not known counts as revoked if any certificate of its host is.
[[nodiscard]] bool is_revoked(const Peer& peer, const RevokedCertificates* revoked);

// The rejection if the snapshot no longer trusts the peer.
[[nodiscard]] std::optional<EndReport> check_peer(const ProxySnapshot& snapshot, const Peer& peer, std::span<const Bytes> removed_roots);
// The same after a handshake that verified the peer with `verified_by`, which may be older than the snapshot.
[[nodiscard]] std::optional<EndReport> check_new_peer(const ProxySnapshot& snapshot, const Peer& peer, const net::TrustBundle* verified_by);

// The roots that `before` believes and `after` does not, by the hashes of their keys: subjects are text that two roots may
// share, and a root may be issued anew for the same key. Null: nothing is known, so nothing has changed.
[[nodiscard]] std::vector<Bytes> removed_roots(const net::TrustBundle* before, const net::TrustBundle* after);
// Whether a root with this key is believed.
[[nodiscard]] bool has_root(const net::TrustBundle& trust, const Bytes& key_hash);

}  // namespace mesh::proxy
