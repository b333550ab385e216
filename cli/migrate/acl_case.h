// Finds ACL rules that grant more in the mesh, which ignores the case of names, than in Consul. No I/O.
#pragma once

#include "cli/migrate/convert.h"

namespace mesh::cli {

// Reports a blocker if an ACL object in `out` gains access to an existing or denied name, and else a note.
void check_acl_case(const ConsulData& data, const model::Catalog& mesh, Converted& out);

// Reports a blocker for each ACL object in `out` that is limited to a datacenter with an uppercase letter.
// Consul's datacenters have lowercase names, so such an entry matches only in the mesh.
void check_datacenter_case(Converted& out);

}  // namespace mesh::cli
