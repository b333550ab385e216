// Reports what a migration changes or leaves behind, apart from the objects that cannot be converted. No I/O.
#pragma once

#include "cli/migrate/convert.h"

namespace mesh::cli {

// `out` has the converted objects already, and `datacenter` is the mesh's.
void report_changes(const ConsulData& data, const ConsulInventory& inventory, const std::string& datacenter,
                    Converted& out);

}  // namespace mesh::cli
