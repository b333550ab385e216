// This host's IP addresses, for address templates. Any thread; sends nothing.
#pragma once

#include <vector>

#include "base/result.h"
#include "model/config/address_template.h"

namespace mesh::cli {

// In the order of the interfaces' indexes. Errors: Io.
[[nodiscard]] Result<std::vector<model::InterfaceAddress>> interface_addresses();

}  // namespace mesh::cli
