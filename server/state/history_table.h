// HistoryTable: one version of the history (model/catalog/history.h), and what a command adds to it. Copies are versions (O(1)). Deterministic.
#pragma once

#include <array>

#include "model/catalog/history.h"
#include "model/catalog/row_table.h"

namespace mesh::server {

class State;
class Transaction;

class HistoryTable {
 public:
  // A row of kTableHistory. Errors: Corrupt; nothing is changed then.
  [[nodiscard]] Status change(const model::RowChange& row);

  // About kHistoryPageBytes of entries.
  [[nodiscard]] model::HistoryResponse page(const model::HistoryRequest& request) const;

  [[nodiscard]] const model::RowTable<model::HistoryEntry>& rows() const { return rows_; }
  [[nodiscard]] std::size_t bytes(model::HistoryPart part) const { return bytes_[static_cast<std::size_t>(part)]; }  // in memory, about
  [[nodiscard]] std::uint64_t hash() const { return hash_; }

 private:
  model::RowTable<model::HistoryEntry> rows_;
  std::array<std::size_t, model::kHistoryParts> bytes_{};
  std::uint64_t hash_ = 0;
};

inline constexpr std::size_t kHistoryPageBytes = 256 * 1024;
inline constexpr std::size_t kHistoryCommandRowsMax = 4096;  // a command that changes more, as a restore may, is the new start

// Adds what the transaction has changed of `before`, but for the output of checks, and drops what is beyond the limits. Nothing below
// command level 2, and nothing about peers below level 4.
void record_history(Transaction& tx, const State& before, const std::string& by);

}  // namespace mesh::server
