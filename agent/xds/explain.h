// What `meshctl explain` adds for a caller in library mode: where proxyless calls differ from proxied ones.
#pragma once

#include <string>
#include <vector>

#include "agent/proxy/snapshot/snapshot.h"
#include "model/telemetry/finding.h"

namespace mesh::agent::xds {

// Returns at least one finding. None is an error, because the caller may use the proxy instead.
[[nodiscard]] std::vector<model::Finding> explain(const proxy::ProxySnapshot& snapshot,
                                                  const std::string& caller, const std::string& destination);

}  // namespace mesh::agent::xds
