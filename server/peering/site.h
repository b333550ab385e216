// Builds this cluster's PeerSite and checks those of peers. No I/O; any thread.
#pragma once

#include "model/catalog/catalog.h"
#include "model/peering/commands.h"

namespace mesh::server {

// Requires an initialized cluster.
[[nodiscard]] model::PeerSite local_site(const model::Catalog& catalog,
                                         const model::PeeringSettings& settings);
// The same with shortened lists, for a token or a join request. The first update completes it.
[[nodiscard]] model::PeerSite brief_site(const model::Catalog& catalog,
                                         const model::PeeringSettings& settings);

// Validates a peer's site and identifies its root keys and ours, for a command.
[[nodiscard]] Result<model::KeyedPeerSite> keyed_site(const model::Catalog& catalog, model::PeerSite site);

// The peer's stored site with `root` (PEM) as its only root, because the peer may have revoked the others.
[[nodiscard]] Result<model::KeyedPeerSite> site_with_root(const model::Catalog& catalog,
                                                          const model::Peering& peering,
                                                          const std::string& root, WallTime now);

// The command for a joining cluster's encoded PeerEstablishRequest. The secret is checked first, so a caller
// without the token causes neither certificate parsing nor a write.
[[nodiscard]] Result<model::PeeringEstablishCommand> establish_command(const model::Catalog& catalog,
                                                                       const model::Peering& peering,
                                                                       ByteView request);

// Null if there is none.
[[nodiscard]] const model::Peering* peering_with_id(const model::Catalog& catalog, std::string_view id);

}  // namespace mesh::server
