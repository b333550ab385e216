// SavedState: one version of the state as the bytes of a file (docs/internals/formats/snapshot.md), made piece by piece while the state
// goes on. Any thread, one at a time. Memory: what changes meanwhile, and a piece.
#pragma once

#include <cstdint>

#include "base/bytes.h"
#include "model/catalog/row_table.h"
#include "model/catalog/snapshot_file.h"
#include "server/state/state.h"

namespace mesh::server {

class SavedState {
 public:
  static constexpr std::size_t kPieceBytes = 256 * 1024;  // of rows, and at most one row more

  // REQUIRES a state that is some cluster's.
  explicit SavedState(const State& state);

  // The next bytes; empty: it is over.
  [[nodiscard]] Bytes next();
  [[nodiscard]] const model::SnapshotHead& head() const { return head_; }

 private:
  enum class At : std::uint8_t { Head, Rows, End, Over };

  State state_;
  model::SnapshotHead head_;
  model::SnapshotWriter writer_;
  model::RowCursor cursor_;
  At at_ = At::Head;
};

}  // namespace mesh::server
