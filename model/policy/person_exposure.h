// Where an application cannot tell a person from a process of its own host
// (docs/reference/client-addresses.md). Pure; any thread.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "model/catalog/catalog.h"

namespace mesh::model {

// Such a host, as in `meshd dev`, admits people even if meshd-steer has not routed their address.
[[nodiscard]] bool has_loopback_address(const Node& node);

// Whether an intention or a grant for a person or group may allow calls to the service.
[[nodiscard]] bool has_rule_for_people(const Catalog& catalog, std::string_view service, WallTime now);

// What an operator who lets people call `destination` must know. It may be kAnyService. The warnings name
// only visible services, and no node.
[[nodiscard]] std::vector<std::string> person_warnings(
    const Catalog& catalog, std::string_view destination,
    const std::function<bool(std::string_view)>& is_visible);

}  // namespace mesh::model
