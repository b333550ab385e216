// LeafPlan: what a certificate is to say, before it is recorded and signed (DESIGN section 5). Pure; any thread.
#pragma once

#include <string>
#include <vector>

#include "base/time.h"
#include "model/identity/authority.h"
#include "model/identity/token.h"
#include "net/tls/certificate.h"
#include "server/state/members.h"

namespace mesh::server {

inline constexpr Duration kBackdated = model::kLeafBackdating;
inline constexpr std::size_t kSerialBytes = 16;

struct LeafSubject {
  model::NodeId node_id;
  model::JoinKind kind = model::JoinKind::Agent;  // of the node
  std::string service;                            // empty: the node's own certificate
};

struct LeafPlan {
  model::Leaf row;
  Bytes serial;  // the bytes of row.serial
  std::vector<std::string> dns_names;  // a service's SNI and its node's name, a server's SNI; none for an agent. Who signs adds a gateway's hosts
};

// `random`: kSerialBytes random bytes. The certificate ends no later than the root.
// `service_ttl`, unless it is zero, is the lifetime of a service's certificate.
[[nodiscard]] LeafPlan plan_leaf(const model::Cluster& cluster, const model::CaRoot& root, const LeafSubject& subject,
                                 ByteView random, WallTime now, Duration service_ttl = {});

// What a signer is told: the plan, for this key.
[[nodiscard]] net::LeafSpec leaf_spec(const LeafPlan& plan, const net::CsrInfo& request);

// What stands behind a leaf of the root that signs, PEM. While the root before it is trusted: how the one follows from the other, for
// hosts that have not heard of it. With a server's leaf always, the roots before those, and the root itself: for who knows one of them by
// its key's hash alone (a join token), or was away when they were replaced. REQUIRES a root that signs.
// In a cluster with peers, every leaf carries all cross-signed roots, because a peer may have missed rotations.
[[nodiscard]] std::string chain_above(const std::vector<const model::CaRoot*>& roots, const LeafSubject& subject,
                                      bool has_peers = false);

}  // namespace mesh::server
