#include "server/backup/offline_state.h"

#include <algorithm>
#include <utility>

#include "model/catalog/snapshot_file.h"

namespace mesh::server {

namespace {

constexpr std::size_t kOfflineBatchBytes = std::size_t{1} << 20;
// Together these keep indexes far below 2^53, the limit for clients that parse JSON numbers as doubles.
constexpr WallTime kIndexEpoch{seconds(1'735'689'600)};  // 2025-01-01
constexpr std::uint64_t kIndexesPerMillisecond = 100;

std::vector<raft::Row> stored_rows(std::vector<model::RowChange> changes) {
  std::vector<raft::Row> rows;
  rows.reserve(changes.size());
  for (model::RowChange& row : changes)
    rows.push_back({row.table_id.value(), std::move(row.key), std::move(*row.value)});
  return rows;
}

}  // namespace

raft::Index recovery_index(raft::Index known, WallTime now) {
  const auto elapsed_ms = static_cast<std::uint64_t>(to_millis(std::max(now, kIndexEpoch) - kIndexEpoch));
  const std::uint64_t from_clock = elapsed_ms * kIndexesPerMillisecond;
  return raft::Index(from_clock > known.value() ? from_clock : known.value() + kIndexGap);
}

Result<raft::Index> load_snapshot(StateMachine& machine, ByteView file) {
  model::SnapshotReader reader;
  machine.begin_load();
  for (std::size_t at = 0; at < file.size(); at += kOfflineBatchBytes) {
    reader.feed(file.substr(at, kOfflineBatchBytes));
    while (true) {
      MESH_TRY(record, reader.next());
      if (!record) break;
      for (const raft::Row& row : stored_rows(std::move(record->rows))) MESH_TRY_STATUS(machine.load(row));
    }
  }
  MESH_TRY_STATUS(reader.finish());
  const raft::Index index(reader.head().index);
  MESH_TRY_STATUS(machine.end_load(index));
  return index;
}

// The tables go first: the next start resets a log that is behind them.
Status write_sole_voter(storage::SegmentLog& log, storage::RocksTables& tables, const State& state,
                        const SoleVoter& voter) {
  raft::LogBase base;
  base.position = voter.position;
  base.configuration.voters = {voter.id};
  base.configuration_index = voter.position.index;
  MESH_TRY(replacement, tables.replace());
  for (model::RowCursor cursor; !cursor.done;) {
    std::vector<raft::Row> rows = stored_rows(state.next_rows(cursor, kOfflineBatchBytes));
    if (!rows.empty()) MESH_TRY_STATUS(replacement->add(std::move(rows)));
  }
  MESH_TRY_STATUS(replacement->commit(base));
  raft::PersistBatch batch;
  batch.number = 1;
  batch.hard_state = raft::HardState{base.position.term, raft::kNoServer};
  batch.reset = base;
  batch.clear_damage = voter.log_damaged;
  MESH_TRY_STATUS(log.write(batch));
  return {};
}

}  // namespace mesh::server
