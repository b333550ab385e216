// Stores the index of each deleted key, so that a server that loads its state reports the same query indexes.
#include "server/fsm/apply.h"
#include "server/state/levels.h"

namespace mesh::server {
namespace {

void put_tombstone(Transaction& tx, const Bytes& key) {
  tx.put(model::kTableKvTombstones, key, encode(KvTombstone{key, tx.index()}));
}

}  // namespace

void drop_tombstones(Transaction& tx) {
  if (!cluster_supports(tx.state(), model::kKvTombstonesLevel)) return;
  const State before = tx.state();  // keeps alive what the loop looks at
  before.kv_tombstones().each(
      {}, [&tx](const Bytes& key, const KvTombstone&) { tx.erase(model::kTableKvTombstones, key); });
  put_tombstone(tx, {});
}

void record_tombstones(Transaction& tx) {
  std::vector<Bytes> deleted;
  std::size_t bytes = tx.state().kv_tombstone_bytes();
  for (const model::RowChange& row : tx.changes()) {
    if (row.table_id != model::kTableKv || row.value) continue;
    deleted.push_back(row.key);
    bytes += row.key.size();
  }
  if (deleted.empty() || !cluster_supports(tx.state(), model::kKvTombstonesLevel)) return;
  if (tx.state().kv_tombstones().size() + deleted.size() > KvTable::kTombstonesMax ||
      bytes > KvTable::kTombstoneBytesMax)
    return drop_tombstones(tx);
  for (const Bytes& key : deleted) put_tombstone(tx, key);
}

}  // namespace mesh::server
