// Finds ACL rules that grant more in the mesh, which ignores the case of names, than in Consul. No I/O.
#pragma once

#include "cli/migrate/convert.h"

namespace mesh::cli {

// Reports a blocker if an ACL object in `out` gains access to an existing or denied name, and else a note.
void check_acl_case(const ConsulData& data, const model::Catalog& mesh, Converted& out);

}  // namespace mesh::cli
