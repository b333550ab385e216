// The criteria of include, exclude and sort in an address template. Pure; any thread.
#pragma once

#include <string_view>
#include <vector>

#include "base/result.h"
#include "model/config/address_template.h"

namespace mesh::model {

// Keeps the addresses that match (include) or those that do not. Errors: Invalid, even for an empty list.
[[nodiscard]] Status filter_addresses(std::vector<InterfaceAddress>& list, std::string_view selector,
                                      std::string_view value, bool include);

// `keys` are separated by commas, and a leading minus reverses one. Errors: Invalid, even for an empty list.
[[nodiscard]] Status sort_addresses(std::vector<InterfaceAddress>& list, std::string_view keys);

}  // namespace mesh::model
