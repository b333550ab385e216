#include "server/rpc/watch_snapshot.h"

namespace mesh::server {

std::shared_ptr<const TablePieces::Piece> TablePieces::piece(const model::Catalog& source,
                                                             const model::RowCursor& from,
                                                             std::size_t bytes_max) {
  Key key{from.table, source.table_hash(from.table), from.after};
  if (const auto found = pieces_.find(key); found != pieces_.end()) return found->second;
  model::RowCursor next = from;
  model::WatchMessage message;
  source.append_rows(next, bytes_max, message.rows, from.table);
  auto made = std::make_shared<const Piece>(Piece{encode(message), std::move(next)});
  const std::size_t memory = sizeof key + from.after.size() + sizeof(Piece) + made->rows.capacity();
  if (bytes_ + memory <= kSharedBytesMax) {
    bytes_ += memory;
    pieces_.emplace(std::move(key), made);
  }
  return made;
}

void TablePieces::expire(MonoTime now) {
  if (now < expires_at_) return;
  expires_at_ = now + kSharedTime;
  pieces_.clear();
  bytes_ = 0;
}

WatchSnapshot::Plan WatchSnapshot::complete(const model::Catalog& catalog) {
  Plan plan{.catalog = catalog, .hashes = catalog.table_hashes()};
  for (const model::TableHash& table : plan.hashes) plan.tables.push_back(table.table_id);
  return plan;
}

WatchSnapshot::Message WatchSnapshot::next(std::size_t bytes_max, TablePieces& pieces) {
  if (!plan_.missed.changes.empty()) return {missed_delta()};
  model::WatchMessage message;
  message.index = index_;
  if (!std::exchange(begun_, true)) {
    message.kind = model::WatchKind::SnapshotBegin;
    message.kept_tables = std::move(plan_.kept);
    return {std::move(message)};
  }
  message.kind = model::WatchKind::SnapshotRows;
  if (Bytes rows = next_table_rows(bytes_max, pieces); !rows.empty())
    return {std::move(message), std::move(rows)};
  add_topic_rows(bytes_max, message.rows);
  if (message.rows.empty()) {
    message.kind = model::WatchKind::SnapshotEnd;
    message.hashes = std::move(plan_.hashes);
    message.topic_hashes = std::move(plan_.topic_hashes);
  }
  return {std::move(message)};
}

// Each row is sent once, as it is now. The agent drops those that have left its topics.
model::WatchMessage WatchSnapshot::missed_delta() {
  std::set<RowKeys::value_type> keys;
  for (const auto& change : std::exchange(plan_.missed.changes, {}))
    keys.insert(change->begin(), change->end());
  model::WatchMessage message;
  message.kind = model::WatchKind::Delta;
  message.index = index_;
  for (const auto& [table, key] : keys)
    message.rows.push_back(
        {table, key, (is_catalog_table(table) ? plan_.catalog : plan_.derived).row(table, key)});
  message.hashes = plan_.hashes;
  message.topic_hashes = std::move(plan_.held);
  return message;
}

// Small tables share a message.
Bytes WatchSnapshot::next_table_rows(std::size_t bytes_max, TablePieces& pieces) {
  Bytes rows;
  for (; !plan_.tables.empty(); plan_.tables.pop_front()) {
    const model::TableId table = plan_.tables.front();
    cursor_.table = table;
    const auto piece =
        pieces.piece(is_catalog_table(table) ? plan_.catalog : plan_.derived, cursor_, bytes_max);
    if (!rows.empty() && rows.size() + piece->rows.size() > bytes_max) break;
    rows += piece->rows;
    cursor_ = piece->next;
    if (cursor_.table == table) break;
  }
  return rows;
}

void WatchSnapshot::add_topic_rows(std::size_t bytes_max, std::vector<model::RowChange>& out) {
  for (std::size_t bytes = 0; bytes < bytes_max && !plan_.added.empty();) {
    const model::Topic& topic = plan_.added.back();
    if (node_rows_.empty()) {
      node_id_ = plan_.catalog.next_node_in(topic, node_id_);
      if (!node_id_.empty()) {
        node_rows_ = plan_.catalog.topic_rows(topic, node_id_);
        continue;
      }
      out.push_back({model::kTableTopics, topic.key, encode(topic)});
      plan_.added.pop_back();
    } else {
      const auto& [table, key] = node_rows_.begin()->first;
      out.push_back({table, key, plan_.catalog.row(table, key)});
      node_rows_.erase(node_rows_.begin());
    }
    bytes += out.back().value->size();
  }
  // Removals go last, so that the agent's catalog never appears to have no topics.
  if (!plan_.added.empty()) return;
  for (const model::Topic& topic : std::exchange(plan_.removed, {}))
    out.push_back({model::kTableTopics, topic.key, std::nullopt});
}

}  // namespace mesh::server
