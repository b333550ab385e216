// Derives a snapshot's remote sites from the catalog's peerings. No I/O; part of ProxyFeed.
#pragma once

#include <set>
#include <string>

#include "agent/proxy/snapshot/remote_site.h"
#include "model/catalog/catalog.h"

namespace mesh::agent {

// Returns `before` if nothing has changed. A peer whose roots cannot be parsed is omitted, and so not
// trusted.
[[nodiscard]] std::shared_ptr<const proxy::RemoteSites> remote_sites(
    const model::Catalog& catalog, const std::shared_ptr<const proxy::RemoteSites>& before);

// The keys of the local and imported services whose mesh_name() may differ between the catalogs.
[[nodiscard]] std::set<std::string> changed_mesh_names(const model::Catalog& catalog,
                                                       const model::Catalog& older);

}  // namespace mesh::agent
