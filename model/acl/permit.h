// Which rights a command needs (docs/reference/acl.md has the table). The leader asks; an agent asks before, to spare it the call. Pure.
#pragma once

#include "model/rpc/command.h"
#include "model/rpc/protocol.h"
#include "model/acl/rights.h"

namespace mesh::model {

// Denied. Not looked at: whose sessions end, which only servers know, and what only servers may propose. REQUIRES is_whole().
[[nodiscard]] Status permit(Rights& rights, const Catalog& catalog, const Command& command);

// Denied: a key that may not be read, or a list of which nothing may. Each row of a list is decided by itself.
[[nodiscard]] Status permit(Rights& rights, const Catalog& catalog, const KvReadRequest& request);

// Whether a read-only transaction skips this operation, because the token may read nothing that it could return.
// permit() accepts such an operation, and notes the refusal in `rights`. REQUIRES a good shape.
[[nodiscard]] bool hides_result(Rights& rights, const Catalog& catalog, const TxnOp& op);

// Denied, in Consul's words: the cluster has had a token.
[[nodiscard]] Status check_bootstrap(const Catalog& catalog);
// To see or change an entry: that of its service, or of the mesh.
[[nodiscard]] Need need_of(ConfigKind kind, std::string_view name, AclAccess access);

}  // namespace mesh::model
