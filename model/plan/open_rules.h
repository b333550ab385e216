// Finds requests that bypass a rule's Login, APIKey or OpenAPI filter. Pure; any thread.
#pragma once

#include <functional>
#include <set>
#include <string>
#include <string_view>

#include "model/routing/route_chain.h"

namespace mesh::model {

[[nodiscard]] bool authenticates(const RouteChain::Share& share);

// `port` is the chain of an api-gateway's port. A pair is reported if `is_changed` holds for the name of
// either route.
void warn_of_open_rules(const RouteChain& port, const std::function<bool(std::string_view)>& is_changed,
                        std::set<std::string>& warnings);

// Compares the matches of a route's rules for an openapi entry with its base paths. `moved`: those changed.
void warn_of_base_paths(const ConfigEntry& route, const ConfigEntry& api, bool moved,
                        std::set<std::string>& warnings);

}  // namespace mesh::model
