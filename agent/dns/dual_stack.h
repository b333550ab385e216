// The second address of a node or an instance that has both IP versions, from Consul's tagged addresses
// `lan_ipv4` and `lan_ipv6`. Results point into the row, and are empty if there is none. Pure; any thread.
#pragma once

#include <string>
#include <string_view>

#include "model/service/node.h"
#include "model/service/service.h"

namespace mesh::dns {

[[nodiscard]] std::string_view other_address_of(const model::Node& node);
// Only an instance without an address inherits that of its node.
[[nodiscard]] std::string_view other_address_of(const model::ServiceInstance& instance,
                                                const model::Node& node);

// The second address under which a reverse lookup finds the row, in canonical form.
[[nodiscard]] std::string reverse_other_address(const model::Node& node);
// As for the main address, only an instance with its own address has one.
[[nodiscard]] std::string reverse_other_address(const model::ServiceInstance& instance);

}  // namespace mesh::dns
