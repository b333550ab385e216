#include "server/backup/saved_state.h"

#include "base/check.h"
#include "base/version.h"

namespace mesh::server {

namespace {

// Results for retries and what a restore has staged belong to the running cluster alone.
bool is_saved(const model::RowChange& row) {
  return row.table_id != model::kTableRequests && row.table_id != model::kTableRestore;
}

model::SnapshotHead head_of(const State& state) {
  const model::Cluster* cluster = state.catalog().cluster();
  CHECK(cluster != nullptr, "a state of no cluster is saved");
  model::SnapshotHead head;
  head.cluster_id = cluster->id;
  head.datacenter = cluster->datacenter;
  head.generation = cluster->generation;
  head.index = state.catalog().index();
  head.time = state.time();
  head.release = std::string(version());
  return head;
}

}  // namespace

SavedState::SavedState(const State& state) : state_(state), head_(head_of(state)) {}

Bytes SavedState::next() {
  if (at_ == At::Head) {
    at_ = At::Rows;
    return writer_.begin(head_);
  }
  while (at_ == At::Rows) {
    std::vector<model::RowChange> rows = state_.next_rows(cursor_, kPieceBytes);
    if (cursor_.done) at_ = At::End;
    std::erase_if(rows, [](const model::RowChange& row) { return !is_saved(row); });
    if (!rows.empty()) return writer_.rows(std::move(rows));
  }
  if (at_ == At::Over) return {};
  at_ = At::Over;
  return writer_.end();
}

}  // namespace mesh::server
