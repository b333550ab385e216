#include "server/state/kv_table.h"

#include <algorithm>

#include "model/cluster/migration.h"

namespace mesh::server {

namespace {

Bytes held_key(std::string_view session, ByteView key) {
  Bytes out(session);
  out.push_back('\0');
  out += key;
  return out;
}

}  // namespace

template <class Visitor>
void KvTable::each(ByteView prefix, Visitor visit) const {
  for (auto it = rows_.lower_bound(prefix); it != rows_.end() && it->key().starts_with(prefix) && visit(*it); ++it) {}
}

Status KvTable::change(const model::RowChange& row, std::uint64_t index) {
  PersistentRef<KvRow> next;
  if (row.value) {
    MESH_TRY(entry, decode<model::KvEntry>(*row.value).context("while reading a key-value entry"));
    if (entry.key != row.key) return error(Code::Corrupt, "a key-value entry does not belong to its key");
    next = KvRow::make(entry, model::row_hash(row.table_id, row.key, *row.value));
  }
  const KvRow* before = rows_.find(row.key);
  hash_ += (next ? next->hash() : 0) - (before != nullptr ? before->hash() : 0);
  bytes_ += (next ? next->bytes() : 0) - (before != nullptr ? before->bytes() : 0);
  note_holder(row.key, before ? before->session() : "", next ? next->session() : "");
  if (next) {
    if (next->modify_index() < model::kMigrationIndexOffset) imported_ = index;
    if (before == nullptr && model::is_long_key(row.key)) ++long_keys_;
    if (before == nullptr && tombstones_.find(row.key) != nullptr) {
      tombstone_bytes_ -= row.key.size();
      tombstones_.erase(row.key);
    }
    rows_.set(std::move(next));
  } else if (before != nullptr) {
    if (model::is_long_key(row.key)) --long_keys_;
    tombstone_bytes_ += row.key.size();
    tombstones_.set(row.key, index);
    rows_.erase(row.key);
  }
  if (tombstones_.size() > kTombstonesMax || tombstone_bytes_ > kTombstoneBytesMax) forget_deletions(index);
  return {};
}

void KvTable::loaded_at(std::uint64_t index) {
  if (cutover_ == std::uint64_t{0}) imported_ = index;
}

void KvTable::recall_deletion(const Bytes& key, std::uint64_t index) {
  if (index <= floor_ || rows_.find(key) != nullptr) return;
  if (tombstones_.find(key) == nullptr) tombstone_bytes_ += key.size();
  tombstones_.set(key, index);
}

void KvTable::forget_deletions(std::uint64_t index) {
  tombstones_.clear();
  tombstone_bytes_ = 0;
  floor_ = std::max(floor_, index);
}

void KvTable::note_holder(const Bytes& key, ByteView before, ByteView after) {
  if (before == after) return;
  if (!before.empty()) held_.erase(held_key(before, key));
  if (!after.empty()) held_.set(held_key(after, key), key);
}

std::optional<model::KvEntry> KvTable::entry(ByteView key) const {
  const KvRow* row = find(key);
  return row == nullptr ? std::nullopt : std::optional(row->entry());
}

std::vector<const KvRow*> KvTable::list(ByteView prefix, std::size_t most) const {
  std::vector<const KvRow*> out;
  each(prefix, [&](const KvRow& row) {
    if (out.size() < most) out.push_back(&row);
    return out.size() < most;
  });
  return out;
}

std::vector<std::string> KvTable::keys(ByteView prefix, ByteView separator, UniqueFunction<bool(ByteView)> hidden) const {
  std::vector<std::string> out;
  each(prefix, [&](const KvRow& row) {
    const std::size_t at = separator.empty() ? Bytes::npos : row.key().find(separator, prefix.size());
    const ByteView shown = at == Bytes::npos ? row.key() : row.key().substr(0, at + separator.size());
    if ((out.empty() || out.back() != shown) && !(hidden && hidden(row.key()))) out.emplace_back(shown);
    return true;
  });
  return out;
}

void KvTable::next_rows(model::RowCursor& cursor, std::size_t bytes_max, std::vector<model::RowChange>& out) const {
  model::next_rows(rows_, model::kTableKv, cursor, bytes_max, out,
                   [](const KvRow& row) { return model::RowChange{model::kTableKv, Bytes(row.key()), encode(row.entry())}; });
}

std::vector<Bytes> KvTable::held_by(std::string_view session, std::size_t most) const {
  const Bytes prefix = held_key(session, {});
  std::vector<Bytes> out;
  for (auto it = held_.lower_bound(prefix); it != held_.end() && out.size() < most; ++it) {
    if (!ByteView(it->first).starts_with(prefix)) break;
    out.push_back(it->second);
  }
  return out;
}

// An imported row has Consul's index, so only an upper bound of its Raft index is known.
std::uint64_t KvTable::raft_index_of(const KvRow& row) const {
  if (row.modify_index() >= model::kMigrationIndexOffset) return row.modify_index() - model::kMigrationIndexOffset;
  return cutover_ ? std::max({floor_, imported_, *cutover_}) : row.modify_index();
}

std::uint64_t KvTable::index_of(ByteView key) const {
  if (const KvRow* row = rows_.find(key)) return std::max(restored_, raft_index_of(*row));
  const std::uint64_t* gone = tombstones_.find(key);
  return std::max({floor_, restored_, gone == nullptr ? 0 : *gone});
}

std::uint64_t KvTable::index_below(ByteView prefix) const {
  std::uint64_t index = std::max(floor_, restored_);
  each(prefix, [&](const KvRow& row) {
    index = std::max(index, raft_index_of(row));
    return true;
  });
  for (auto it = tombstones_.lower_bound(prefix); it != tombstones_.end(); ++it) {
    if (!ByteView(it->first).starts_with(prefix)) break;
    index = std::max(index, it->second);
  }
  return index;
}

}  // namespace mesh::server
