// Preserves the permissions of templated policies, whose rules differ between Consul's versions. No I/O.
#pragma once

#include "cli/migrate/convert.h"

namespace mesh::cli {

// Where Consul's template differs from the mesh's, tokens and roles get a policy with Consul's rules instead.
void pin_templated_policies(const ConsulData& data, Converted& out);

}  // namespace mesh::cli
