// The key-value store. Compare-and-set answers as Consul's: a lost one is no error, it is "not applied". So is a lock that
// somebody else has. A lock binds nobody but those who ask for it: whoever may write the key may set and delete it.
#include "base/mutant.h"
#include "server/fsm/apply.h"

namespace mesh::server {

namespace {

Applied erase_tree(Transaction& tx, const model::KvCommand& body) {
  const KvTable before = tx.state().kv();  // keeps alive what the loop looks at
  for (const KvRow* row : before.list(body.key, body.index == 0 ? SIZE_MAX : body.index)) tx.erase(model::kTableKv, Bytes(row->key()));
  return {tx.state().kv().list(body.key, 1).empty(), {}};
}

// What the entry is to be, with its lock as it was.
model::KvEntry entry_of(const model::KvCommand& body, const model::KvEntry* existing) {
  model::KvEntry entry;
  entry.key = body.key;
  entry.value = body.value;
  entry.flags = body.flags;
  if (existing != nullptr) {
    entry.lock_index = existing->lock_index;
    entry.session = existing->session;
  }
  return entry;
}

void set(Transaction& tx, const model::KvCommand& body, const model::KvEntry* existing) {
  tx.upsert(model::kTableKv, body.key, entry_of(body, existing), existing);
}

// Who has the lock may lock again, which writes the value. The words of the first error are Consul's, which its clients read.
Result<Applied> lock(Transaction& tx, const model::KvCommand& body, const model::KvEntry* existing) {
  const State& state = tx.state();
  if (state.sessions().find(body.session) == nullptr) return error(Code::Precondition, "invalid session \"{}\"", body.session);
  model::KvEntry entry = entry_of(body, existing);
  if (entry.session != body.session) {
    const bool held = !entry.session.empty() && !MESH_MUTANT(LockTakenFromHolder);
    if (held || state.lock_delays().find(body.key) != nullptr) return Applied{false, {}};
    if (state.kv().held_by(body.session, kSessionLocksMax).size() == kSessionLocksMax)
      return error(Code::Overloaded, "session {} holds {} locks already: make another session for more", body.session, kSessionLocksMax);
    entry.session = body.session;
    ++entry.lock_index;
  }
  tx.upsert(model::kTableKv, body.key, std::move(entry), existing);
  return Applied{};
}

Applied unlock(Transaction& tx, const model::KvCommand& body, const model::KvEntry* existing) {
  if (existing == nullptr || existing->session.empty() || existing->session != body.session) return Applied{false, {}};
  model::KvEntry entry = entry_of(body, existing);
  entry.session.clear();
  tx.upsert(model::kTableKv, body.key, std::move(entry), existing);
  return Applied{};
}

// Some clients compare with X-Consul-Index, which differs from ModifyIndex for a key imported from Consul.
// Such a key has not changed since the cutover, so any index issued since then identifies its version.
bool cas_matches(const Transaction& tx, std::uint64_t stored, std::uint64_t given) {
  const model::Cluster* cluster = tx.catalog().cluster();
  if (stored == given || stored == 0 || stored >= index_offset(cluster)) return stored == given;
  const std::uint64_t read_at = model::without_offset(given, index_offset(cluster));
  return read_at >= std::max(cluster->migration->cutover_index, cluster->restored_index) && read_at < tx.index();
}

}  // namespace

Result<Applied> apply(Transaction& tx, const model::KvCommand& body) {
  const std::optional<model::KvEntry> found = tx.state().kv().entry(body.key);
  const model::KvEntry* existing = found ? &*found : nullptr;
  const std::uint64_t index = existing == nullptr ? 0 : existing->modify_index;
  switch (body.op) {
    case model::KvOp::Set:
      set(tx, body, existing);
      return Applied{};
    case model::KvOp::Cas:
      if (!cas_matches(tx, index, body.index)) return Applied{false, {}};
      set(tx, body, existing);
      return Applied{};
    case model::KvOp::Delete:
      if (existing != nullptr) tx.erase(model::kTableKv, body.key);
      return Applied{};
    case model::KvOp::DeleteTree:
      return erase_tree(tx, body);
    case model::KvOp::DeleteCas:
      if (existing == nullptr) return Applied{};
      if (!cas_matches(tx, index, body.index)) return Applied{false, {}};
      tx.erase(model::kTableKv, body.key);
      return Applied{};
    case model::KvOp::Lock:
      return lock(tx, body, existing);
    case model::KvOp::Unlock:
      return unlock(tx, body, existing);
  }
  CHECK(false, "unknown key-value operation {}", static_cast<int>(body.op));
  return Applied{};  // for GCC without optimisation
}

}  // namespace mesh::server
