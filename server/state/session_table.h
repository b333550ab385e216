// SessionTable: one version of the sessions and of the delays on keys that ended ones have held. Copies are versions (O(1)).
//
// A session is found by its id, by its node, and by each check that it ends with. The index is that of the last change of any
// session, never 0, never backwards while versions follow each other.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/persistent_map.h"
#include "model/catalog/row_table.h"
#include "model/kv/session.h"

namespace mesh::server {

class SessionTable {
 public:
  // A row of kTableSessions. Errors: Corrupt; nothing is changed then.
  [[nodiscard]] Status change(const model::RowChange& row, std::uint64_t index);
  // All rows so far came from a snapshot of `index`.
  void loaded_at(std::uint64_t index) { index_ = index == 0 ? 1 : index; }

  [[nodiscard]] const model::Session* find(std::string_view id) const { return rows_.find(id); }
  [[nodiscard]] std::shared_ptr<const model::Session> share(std::string_view id) const { return rows_.share(id); }
  [[nodiscard]] const model::RowTable<model::Session>& rows() const { return rows_; }
  [[nodiscard]] std::size_t size() const { return rows_.size(); }
  // Ids in order, of those on a node, or that end with a check: its row's key. At most `most`.
  [[nodiscard]] std::vector<std::string> on_node(std::string_view node_id, std::size_t most = SIZE_MAX) const;
  [[nodiscard]] std::vector<std::string> with_check(ByteView check_key) const { return below(check_key, SIZE_MAX); }
  [[nodiscard]] std::uint64_t index() const { return index_; }
  [[nodiscard]] std::uint64_t hash() const { return hash_; }

 private:
  [[nodiscard]] std::vector<std::string> below(ByteView place, std::size_t most) const;

  model::RowTable<model::Session> rows_;
  PersistentMap<Bytes, std::string> places_;  // key of a check (with an empty id: of the node), 0x00, session -> session
  std::uint64_t index_ = 1;
  std::uint64_t hash_ = 0;
};

}  // namespace mesh::server
