// A cluster that lost its quorum for good goes on with one server: offline, on a server that is left, or, with a saved state,
// on one whose identity was put back (docs/backup.md).
//
//   what this server has (tables, then every entry of its log, committed or not), or a saved state
//   -> the command Recover: the other servers are no members any more, the generation is higher than all before
//   -> as the base of an empty log in which this server alone votes
//
// The index jumps (recovery_index) beyond all that the lost servers may have told anybody: agents and clients never see an old
// state under a newer index. It is done when the tables are exchanged, in one step; an attempt that ends before changes
// nothing, one that ends after it is finished by the next start.
//
// Blocks; any thread; no daemon may run on the directory (Conflict).
#pragma once

#include <memory>
#include <string>

#include "base/schema/message.h"
#include "base/result.h"
#include "base/time.h"
#include "model/cluster/server.h"
#include "model/peering/history_records.h"

namespace mesh::server {

#define MESH_RECOVERY_FIELDS(F)                                                                              \
  F(1, std::string, cluster_id, "ClusterID", "")                                                             \
  F(2, std::uint64_t, generation, "Generation", "of the cluster afterwards; 0: nothing was done yet")          \
  F(3, std::string, server, "Server", "name of the one that stays")                                          \
  F(4, std::uint64_t, last_index, "LastIndex", "of the last entry that it has")                              \
  F(5, std::uint64_t, last_term, "LastTerm", "")                                                             \
  F(6, WallTime, last_time, "LastTime", "of the last write that it has; what came later is lost")            \
  F(7, std::uint64_t, not_applied, "Uncommitted", "entries that it did not know to be committed, and keeps") \
  F(8, bool, damaged, "Damaged", "its log has lost entries")                                                 \
  F(9, std::string, snapshot, "Snapshot", "the saved state that counts instead of its own; empty: none", kOmitEmpty) \
  F(10, ListOf<model::Server>, lost, "Lost", "the other servers: removed from the mesh")                     \
  F(11, std::string, trail, "Trail", "file that says what was done; empty: nothing yet", kOmitEmpty)        \
  F(12, ListOf<model::PeeringRecord>, peerings, "Peerings", "in the state that is recovered")
struct Recovery {
  MESH_MESSAGE(Recovery, MESH_RECOVERY_FIELDS)
};

class Recoverer {
 public:
  // Reads all that there is; changes nothing but what any start mends. snapshot: a file, or empty. Errors: Precondition (no
  // server's directory; nothing to go on with; another cluster's saved state), Conflict, Corrupt, Io.
  [[nodiscard]] static Result<std::unique_ptr<Recoverer>> open(const std::string& data_dir, const std::string& snapshot);
  ~Recoverer();
  Recoverer(const Recoverer&) = delete;
  Recoverer& operator=(const Recoverer&) = delete;

  [[nodiscard]] const Recovery& plan() const;
  // Once. Writes the trail before anything changes. Errors: Io, Unavailable (no room): nothing has changed, or the next start finishes it.
  [[nodiscard]] Status commit(WallTime now);

 private:
  struct Parts;
  explicit Recoverer(std::unique_ptr<Parts> parts);
  std::unique_ptr<Parts> parts_;
};

}  // namespace mesh::server
