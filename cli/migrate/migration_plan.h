// Compares Consul with the mesh and decides what to write. No I/O.
#pragma once

#include "cli/migrate/convert.h"

namespace mesh::cli {

struct KeyPlan {
  std::vector<model::KvEntry> writes;
  std::vector<std::string> removals;
  std::vector<MigrationFinding> findings;
  std::uint64_t count = 0;
  std::uint64_t hash = 0;  // of the mesh's key table after these changes
};

using KeyHashes = std::map<std::string, std::uint64_t>;  // model::row_hash by key

[[nodiscard]] std::uint64_t key_row_hash(const model::KvEntry& entry);
// `too_old` names the hosts that keep the mesh from storing new long keys, if there are any.
[[nodiscard]] KeyPlan plan_keys(const KeyMap& consul, const KeyHashes& mesh, std::string_view too_old = {});

struct MigrationPlan {
  Converted wanted;
  // In an order that is safe to interrupt: every intention verdict is either the old or the new one, and no
  // token exists before its policies.
  std::vector<model::MigrationItem> changes;
};

[[nodiscard]] MigrationPlan plan_migration(const ConsulData& data, const model::Catalog& mesh, WallTime now,
                                           bool has_older_hosts);

}  // namespace mesh::cli
