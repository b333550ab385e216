// Transaction: what one command does to a state. Its steps write rows, later steps see them, and the end is a
// new version with the change set that leads to it; dropping the transaction leaves no trace. Raft loop.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <utility>

#include "base/bytes.h"
#include "base/check.h"
#include "base/schema/message.h"
#include "base/time.h"
#include "base/uuid.h"
#include "model/catalog/tables.h"
#include "server/state/state.h"

namespace mesh::server {

class Transaction {
 public:
  struct Origin {
    std::uint64_t index = 0;  // of the entry
    WallTime time;            // command time
    ByteView random;          // of the command; outlives the transaction
  };

  Transaction(State state, const Origin& origin);

  // With all rows written so far.
  [[nodiscard]] const State& state() const { return state_; }
  [[nodiscard]] const model::Catalog& catalog() const { return std::as_const(state_).catalog(); }
  [[nodiscard]] std::uint64_t index() const { return changes_.index; }
  [[nodiscard]] const std::vector<model::RowChange>& changes() const { return changes_.rows; }  // until the next write
  [[nodiscard]] WallTime time() const { return origin_.time; }
  // Later than time() only between a provisional and a final TimeReset.
  [[nodiscard]] WallTime highest_time() const { return std::max(time(), state_.clock().time); }
  void set_time(WallTime time) { origin_.time = time; }
  [[nodiscard]] ByteView entropy() const { return origin_.random; }

  // See ChainChecker::check(). Afterwards chains() describes the present entries, if they are valid.
  [[nodiscard]] Status check_chains() { return state_.chain_checker().check(catalog()); }
  [[nodiscard]] Status check_chains(const model::Catalog& before, bool force) { return state_.chain_checker().check_change(before, catalog(), force); }
  [[nodiscard]] const model::ChainChecker& chains() { return state_.chain_checker(); }

  // The next UUID drawn from the command's random bytes.
  [[nodiscard]] Uuid next_uuid();

  // Writes a row that has create_index and modify_index and sets both. `existing` is the row it replaces, or
  // null. A row that is equal to the existing one is not written. True if it was written.
  template <Message T>
  bool upsert(model::TableId table, Bytes key, T row, const T* existing) {
    const std::uint64_t now = index() + (table == model::kTableKv ? index_offset(catalog().cluster()) : 0);
    row.create_index = existing == nullptr ? now : existing->create_index;
    row.modify_index = existing == nullptr ? now : existing->modify_index;
    if (existing != nullptr && row == *existing) return false;
    row.modify_index = now;
    put(table, std::move(key), encode(row));
    return true;
  }
  // upsert() for a key that has no row yet.
  template <Message T>
  void insert(model::TableId table, Bytes key, T row) {
    upsert(table, std::move(key), std::move(row), static_cast<const T*>(nullptr));
  }
  void put(model::TableId table, Bytes key, Bytes value) { write({table, std::move(key), std::move(value)}); }
  // A row from outside. Errors: Corrupt; the transaction is to be dropped then.
  [[nodiscard]] Status put_foreign(model::RowChange row);
  void erase(model::TableId table, Bytes key) { write({table, std::move(key), std::nullopt}); }

  struct Outcome {
    State state;
    model::ChangeSet changes;
  };
  [[nodiscard]] Outcome finish() &&;

 private:
  void write(model::RowChange row);
  void note(model::RowChange row);

  State state_;
  Origin origin_;
  std::uint64_t uuids_ = 0;
  model::ChangeSet changes_;
  std::map<std::pair<model::TableId, Bytes>, std::size_t> places_;  // of rows in changes_
};

}  // namespace mesh::server
