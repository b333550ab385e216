// What routes do to a request's path. Shared by the proxy, `explain` and `routes test`. Pure; any thread.
#pragma once

#include <optional>
#include <string>

#include "base/result.h"
#include "model/routing/route_chain.h"

namespace mesh::model {

// The path to forward, or nothing if it is the client's. That is so if all its readings (path_readings.h)
// take the same route. Otherwise it is normalized. `way` is the one that `chain` gives this request.
//
// Errors: Invalid, the readings differ and the path has no normal form; NotFound, the rewritten path would
// leave the new prefix.
[[nodiscard]] Result<std::optional<std::string>> routed_path(const RouteChain& chain, const RouteWay& way,
                                                             const HttpFacts& request);

}  // namespace mesh::model
