// Makes roots: the first one with the cluster, others when the authority is replaced. Costs milliseconds; any thread.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "base/time.h"
#include "model/identity/authority.h"
#include "net/tls/certificate.h"

namespace mesh::server {

inline constexpr Duration kRootLife = hours(10 * 365 * 24);
// What a given certificate must have left: more than a leaf's life, and than the root before it stays trusted.
inline constexpr Duration kGivenLifeMin = hours(14 * 24);
// CaRoot::name of a given one is this, then its issuer.
inline constexpr std::string_view kIssuedBy = "issued by ";

struct NewRoot {
  model::CaRoot row;  // it signs
  Bytes key_pem;      // whoever has it wipes it (net::wipe)
};

// How many roots before the one that signs the mesh remembers: a server's chain holds two certificates for each, its own, and the root's.
inline constexpr std::size_t kEarlierRootsMax = 3;
static_assert(2 * kEarlierRootsMax + 2 <= net::kCertificateChainMax);

// trust_domain: of the cluster of that id. `before`: the root that it replaces, if any.
[[nodiscard]] Result<NewRoot> make_root(const std::string& cluster_id, const std::string& trust_domain, WallTime now,
                                        const model::CaRoot* before = nullptr);

// The root after `before`, of a CA certificate and key that an operator gives. Errors: of net::Signer::adopt; Precondition (not
// valid yet, ends within kGivenLifeMin, key or subject of a root that the mesh remembers).
[[nodiscard]] Result<NewRoot> adopt_root(const net::Signer::Root& given, const model::CaRoot& before, const std::string& trust_domain,
                                         WallTime now);

// Each certificate of a PEM text.
[[nodiscard]] std::vector<std::string> split_certificates(std::string_view pem);

// CaRoot::earlier of the root after `before`, which has signed it as `crossed`: each root as its predecessor signed it, the newest first,
// then these predecessors themselves. In this order, since a verifier looks no further than at the first certificate that may have signed.
// Expired roots other than `before` are omitted. Errors: of net::read_certificates.
[[nodiscard]] Result<std::string> lineage(const std::string& crossed, const model::CaRoot& before, WallTime now);

}  // namespace mesh::server
