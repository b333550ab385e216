// The config entries, intentions and prepared queries that a sibling reads. No I/O.
#pragma once

#include "model/acl/rights.h"
#include "model/peering/forwarding.h"

namespace mesh::server {

// A read of one name needs permission for it. Lists are filtered instead.
[[nodiscard]] Status permit_policy_read(model::Rights& rights, const model::PolicyReadRequest& request);
[[nodiscard]] std::uint64_t policy_index(const model::Catalog& catalog, model::PolicySubject subject);
// The rows contain no keys, token hashes or token descriptions.
[[nodiscard]] model::ChangeSet policy_rows(const model::Catalog& catalog, model::Rights& rights,
                                           const model::PolicyReadRequest& request);

}  // namespace mesh::server
