// State: one version of everything that is replicated: the catalog, the key-value store, and the tables that
// only servers have. Made by rows alone (from commands, from the disk, from a snapshot), so equal rows are
// equal states.
//
// A version is a value: copies are O(1) and may be read by any thread. Times and limits:
// docs/internals/formats/state.md.
#pragma once

#include <cstdint>
#include <optional>

#include "base/schema/message.h"
#include "base/persistent_map.h"
#include "base/result.h"
#include "base/time.h"
#include "model/identity/authority.h"
#include "model/catalog/catalog.h"
#include "model/rpc/command.h"
#include "model/cluster/member.h"
#include "model/catalog/row_table.h"
#include "model/identity/token.h"
#include "model/routing/chain_checker.h"
#include "server/state/address_holds.h"
#include "server/state/expiry_index.h"
#include "server/state/history_table.h"
#include "server/state/kv_table.h"
#include "server/state/port_claims.h"
#include "server/state/request_table.h"
#include "server/state/row_lookups.h"
#include "server/state/session_table.h"

namespace mesh::server {

// Command time so far.
#define MESH_CLOCK_FIELDS(F)                                                                         \
  F(1, WallTime, time, "Time", "the highest so far; only a final TimeReset lowers it")               \
  F(2, std::optional<WallTime>, lowered, "Lowered", "command time after a provisional TimeReset")    \
  F(3, std::optional<WallTime>, jumped_at, "JumpedAt", "command time after its last very large step")
struct Clock {
  MESH_MESSAGE(Clock, MESH_CLOCK_FIELDS)
};

// Rows that a restore under way has staged; the key is `sequence`, 8 bytes big-endian.
#define MESH_RESTORE_CHUNK_FIELDS(F)                                                     \
  F(1, std::uint64_t, sequence, "Sequence", "from 0")                                    \
  F(2, Bytes, restore_id, "RestoreID", "of the restore", kBytes)                         \
  F(3, WallTime, begun_at, "BegunAt", "command time of its first rows")                  \
  F(4, std::uint64_t, bytes, "Bytes", "staged with this one and all before it")          \
  F(5, Bytes, rows, "Rows", "as RestoreCommand has them", kBytes)
struct RestoreChunk {
  MESH_MESSAGE(RestoreChunk, MESH_RESTORE_CHUNK_FIELDS)
};

// A batch of an import that is not visible yet.
#define MESH_STAGED_IMPORT_FIELDS(F)                                            \
  F(1, std::string, peer, "Peer", "")                                           \
  F(2, std::uint32_t, sequence, "Sequence", "from 0")                           \
  F(3, std::vector<model::RowChange>, rows, "Rows", "")                         \
  F(4, std::uint64_t, total_rows, "TotalRows", "including the earlier batches") \
  F(5, std::uint64_t, total_bytes, "TotalBytes", "including the earlier batches")
struct StagedImport {
  MESH_MESSAGE(StagedImport, MESH_STAGED_IMPORT_FIELDS)
};
[[nodiscard]] Bytes staged_import_key(std::string_view alias, std::uint32_t sequence);

// A readable secret of a token or prepared query. It is erased with its owner.
#define MESH_TOKEN_SECRET_FIELDS(F)                                       \
  F(1, std::string, owner, "Owner", "token/ACCESSOR or query/ID")         \
  F(2, Bytes, secret_hash, "SecretHash", "SHA-256", kBytes | kHidden)     \
  F(3, Bytes, sealed, "Sealed", "an encoded SealedKey", kBytes | kHidden)
struct TokenSecret {
  MESH_MESSAGE(TokenSecret, MESH_TOKEN_SECRET_FIELDS)
};

// The last deletion of a key. The row with the empty key stands for all deletions up to its index.
#define MESH_KV_TOMBSTONE_FIELDS(F)       \
  F(1, Bytes, key, "Key", "", kBytes)     \
  F(2, std::uint64_t, index, "Index", "of the deletion")
struct KvTombstone {
  MESH_MESSAGE(KvTombstone, MESH_KV_TOMBSTONE_FIELDS)
};

class State {
 public:
  State() = default;
  // `entry_table` describes model::ConfigEntry for the version checks, and must outlive all copies.
  explicit State(const MessageTable& entry_table) : entry_table_(&entry_table) {}
  [[nodiscard]] const MessageTable& entry_table() const { return *entry_table_; }

  // One row of any table. Errors: Corrupt, or Unsupported (a table that this release does not know); the
  // state may be used no further then.
  [[nodiscard]] Status change(const model::RowChange& row, std::uint64_t index);
  // All rows so far came from a snapshot of `index`.
  void loaded_at(std::uint64_t index);

  [[nodiscard]] const model::Catalog& catalog() const { return catalog_; }
  [[nodiscard]] model::Catalog& catalog() { return catalog_; }
  [[nodiscard]] const KvTable& kv() const { return kv_; }
  [[nodiscard]] const model::RowTable<KvTombstone>& kv_tombstones() const { return kv_tombstones_; }
  [[nodiscard]] std::size_t kv_tombstone_bytes() const { return kv_tombstone_bytes_; }  // of their keys
  [[nodiscard]] const SessionTable& sessions() const { return sessions_; }
  [[nodiscard]] const model::RowTable<model::LockDelay>& lock_delays() const { return lock_delays_; }  // by key
  [[nodiscard]] WallTime time() const;  // command time
  [[nodiscard]] Clock clock() const;

  [[nodiscard]] const RequestTable& requests() const { return requests_; }
  [[nodiscard]] const HistoryTable& history() const { return history_; }

  // By server id (model::server_key).
  [[nodiscard]] const model::RowTable<model::Server>& servers() const { return catalog_.server_rows(); }

  // --- identity; null: there is none
  [[nodiscard]] const model::JoinToken* join_token(std::string_view id) const { return join_tokens_.find(id); }
  [[nodiscard]] const model::RowTable<model::JoinToken>& join_tokens() const { return join_tokens_; }
  [[nodiscard]] const model::RowTable<model::ManagementToken>& management_tokens() const {
    return management_tokens_;
  }
  [[nodiscard]] const model::Member* member(std::string_view node_id) const { return members_.find(node_id); }
  [[nodiscard]] const model::RowTable<model::Member>& members() const { return members_; }
  // Who holds the name, in any case, among those that are not revoked.
  [[nodiscard]] const model::NodeId* member_named(std::string_view name) const;
  [[nodiscard]] const model::SealedKey* sealed_key(std::string_view root_id) const {
    return sealed_keys_.find(root_id);
  }
  [[nodiscard]] const model::RowTable<TokenSecret>& token_secrets() const { return token_secrets_; }  // by owner
  [[nodiscard]] const model::RowTable<model::QuotaRow>& quotas() const { return quotas_; }
  [[nodiscard]] const model::RowTable<model::ProblemSilence>& silences() const { return silences_; }  // by ID; some have expired
  [[nodiscard]] std::shared_ptr<const model::Leaf> leaf(ByteView key) const { return leaves_.share(key); }
  [[nodiscard]] std::size_t leaf_count() const { return leaves_.size(); }
  [[nodiscard]] const model::RowTable<model::Leaf>& leaves() const { return leaves_; }
  [[nodiscard]] const Bytes* oldest_leaf_key() const;  // the first to expire

  [[nodiscard]] const model::RowTable<RestoreChunk>& restore_chunks() const { return restore_; }
  [[nodiscard]] const model::RowTable<StagedImport>& staged_imports() const { return staged_imports_; }

  [[nodiscard]] const model::RowTable<AddressHold>& address_holds() const { return address_holds_; }  // by address_hold_key()
  [[nodiscard]] const StoredAddresses& stored_addresses() const { return stored_addresses_; }
  [[nodiscard]] const PortClaims& port_claims() const { return port_claims_; }
  [[nodiscard]] const RowLookups& lookups() const { return lookups_; }
  // Mesh names and address holds by released_at, ACL and join tokens by expires_at, removals by until, revocations by not_after,
  // ephemeral members by revoked_at, quota rows by the start of their day.
  [[nodiscard]] const ExpiryIndex& expiries() const { return expiries_; }
  // The lowest level that a member of kind Agent has reported. Revoked members do not count.
  [[nodiscard]] std::optional<std::uint32_t> lowest_agent_level() const;
  [[nodiscard]] const PersistentMap<std::uint32_t, int>& agents_by_level() const { return agents_by_level_; }
  // A cache, which is not replicated and affects no result.
  [[nodiscard]] const model::ChainChecker& chain_checker() const { return chain_checker_; }
  [[nodiscard]] model::ChainChecker& chain_checker() { return chain_checker_; }

  // The next rows of all tables, in table and key order, at least one and about bytes_max of values, until cursor.done.
  [[nodiscard]] std::vector<model::RowChange> next_rows(model::RowCursor& cursor, std::size_t bytes_max) const;

  // Sum of row_hash over all rows.
  [[nodiscard]] std::uint64_t hash() const { return catalog_.hash() + kv_.hash() + requests_.hash() + sessions_.hash() + history_.hash() + own_hash_; }

 private:
  template <class T>
  Status change_in(model::RowTable<T>& table, const model::RowChange& row);
  template <class T>
  Status change_indexed(const model::RowTable<T>& table, const model::RowChange& row, std::uint64_t index);
  Status change_with_indexes(const model::RowChange& row, std::uint64_t index);
  Status change_table(const model::RowChange& row, std::uint64_t index);
  void count_agent(const model::Member* member, int step);
  Status change_catalog(const model::RowChange& row, std::uint64_t index);
  Status change_tombstone(const model::RowChange& row);
  Status change_address_hold(const model::RowChange& row);
  Status change_member(const model::RowChange& row);

  const MessageTable* entry_table_ = &model::ConfigEntry::table();
  model::Catalog catalog_;
  KvTable kv_;
  model::RowTable<KvTombstone> kv_tombstones_;
  std::size_t kv_tombstone_bytes_ = 0;
  SessionTable sessions_;
  model::RowTable<model::LockDelay> lock_delays_;
  RequestTable requests_;
  HistoryTable history_;
  model::RowTable<Clock> clock_;
  model::RowTable<model::JoinToken> join_tokens_;
  model::RowTable<model::ManagementToken> management_tokens_;
  model::RowTable<model::SealedKey> sealed_keys_;
  model::RowTable<model::Member> members_;
  PersistentMap<std::string, model::NodeId> member_names_;  // folded, of those that are not revoked
  model::RowTable<model::Leaf> leaves_;
  model::RowTable<RestoreChunk> restore_;
  model::RowTable<StagedImport> staged_imports_;
  model::RowTable<TokenSecret> token_secrets_;
  model::RowTable<model::QuotaRow> quotas_;
  model::RowTable<model::ProblemSilence> silences_;
  model::RowTable<AddressHold> address_holds_;
  StoredAddresses stored_addresses_;
  ExpiryIndex expiries_;
  PortClaims port_claims_;
  RowLookups lookups_;
  PersistentMap<std::uint32_t, int> agents_by_level_;
  model::ChainChecker chain_checker_;
  std::uint64_t own_hash_ = 0;  // of the tables declared here
};

}  // namespace mesh::server
