// Steps shared by quorum recovery (recover.h) and backup restore (backup_restore.h), which both rewrite the
// stores of a stopped server. Any thread.
#pragma once

#include <cstdint>

#include "base/bytes.h"
#include "base/result.h"
#include "base/time.h"
#include "raft/types.h"
#include "server/fsm/state_machine.h"
#include "storage/rocks_tables.h"
#include "storage/segment_log.h"

namespace mesh::server {

inline constexpr std::uint64_t kIndexGap = 1'000'000'000;

// The Raft index at which a recovered cluster resumes. Agents reject a catalog older than their cached one,
// so it must exceed every index issued so far, including by an earlier restore of the same file. Only the
// clock can order those: the index grows with time, faster than a cluster can write. If the clock is too far
// behind for that, the result is `known` plus kIndexGap.
[[nodiscard]] raft::Index recovery_index(raft::Index known, WallTime now);

// Replaces the machine's state with a snapshot file and returns its index. Errors: of model::SnapshotReader.
[[nodiscard]] Result<raft::Index> load_snapshot(StateMachine& machine, ByteView file);

struct SoleVoter {
  raft::ServerId id;
  raft::LogPosition position;
  bool log_damaged = false;
};

// Makes `state` the base of an empty log with a single voter. Blocks. REQUIRES open stores.
[[nodiscard]] Status write_sole_voter(storage::SegmentLog& log, storage::RocksTables& tables,
                                      const State& state, const SoleVoter& voter);

}  // namespace mesh::server
