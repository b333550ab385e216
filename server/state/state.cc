#include "server/state/state.h"

#include "model/names.h"

namespace mesh::server {

MESH_MESSAGE_TABLE(Clock, MESH_CLOCK_FIELDS)
MESH_MESSAGE_TABLE(RestoreChunk, MESH_RESTORE_CHUNK_FIELDS)
MESH_MESSAGE_TABLE(StagedImport, MESH_STAGED_IMPORT_FIELDS)
MESH_MESSAGE_TABLE(KvTombstone, MESH_KV_TOMBSTONE_FIELDS)
MESH_MESSAGE_TABLE(TokenSecret, MESH_TOKEN_SECRET_FIELDS)

Bytes staged_import_key(std::string_view alias, std::uint32_t sequence) {
  Bytes key = model::import_prefix(alias);
  append_be32(key, sequence);
  return key;
}

namespace {

// The key that a row of this value has to have.
Bytes key_of(const Clock&) { return {}; }
Bytes key_of(const model::JoinToken& token) { return token.id; }
Bytes key_of(const model::ManagementToken& token) { return token.id; }
Bytes key_of(const model::SealedKey& key) { return key.root_id; }
Bytes key_of(const TokenSecret& secret) { return secret.owner; }
Bytes key_of(const model::QuotaRow& row) { return row.key; }
Bytes key_of(const model::ProblemSilence& silence) { return silence.id; }
Bytes key_of(const model::Member& member) { return member.node_id.text(); }
Bytes key_of(const model::Leaf& leaf) { return model::leaf_key(leaf.not_after, leaf.serial); }

Bytes key_of(const AddressHold& hold) { return address_hold_key(hold.service, hold.instance); }
Bytes key_of(const KvTombstone& tombstone) { return tombstone.key; }
Bytes key_of(const model::LockDelay& delay) { return delay.key; }
Bytes key_of(const StagedImport& batch) { return staged_import_key(batch.peer, batch.sequence); }

Bytes key_of(const RestoreChunk& chunk) {
  Bytes key;
  append_be64(key, chunk.sequence);
  return key;
}

template <class T>
Result<typename model::RowTable<T>::Row> read_row(const model::RowChange& row) {
  MESH_TRY(read, model::RowTable<T>::prepare(row).context("while reading a row of {}", T::table().name));
  if (read.value == nullptr || key_of(*read.value) == row.key) return read;
  return error(Code::Corrupt, "a row of {} does not belong to its key", T::table().name);
}

template <class T, class Time>
std::optional<WallTime> time_of_row(const T* row, Time T::*time) {
  if (row == nullptr) return std::nullopt;
  return row->*time;
}

std::optional<WallTime> ephemeral_revoked_at(const model::Member* member) {
  return member != nullptr && member->ephemeral ? member->revoked_at : std::nullopt;
}

std::optional<WallTime> start_of_quota_day(const model::QuotaRow* row) {
  if (row == nullptr || row->use.day > model::quota_day(WallTime::max())) return std::nullopt;
  return WallTime(hours(24) * row->use.day);
}

std::optional<WallTime> expiry_of(const State& state, const model::RowChange& row) {
  const model::Catalog& catalog = state.catalog();
  switch (row.table_id.value()) {
    case model::kTableNames.value():
      return time_of_row(catalog.name_rows().find(row.key), &model::Name::released_at);
    case model::kTableAddressHolds.value():
      return time_of_row(state.address_holds().find(row.key), &AddressHold::released_at);
    case model::kTableAcl.value():
      return time_of_row(catalog.acl_rows().find(row.key), &model::AclObject::expires_at);
    case model::kTableRemovals.value():
      return time_of_row(catalog.removal(row.key), &model::Removal::until);
    case model::kTableRevocations.value():
      return time_of_row(catalog.revocations().find(row.key), &model::Revocation::not_after);
    case model::kTableJoinTokens.value():
      return time_of_row(state.join_token(row.key), &model::JoinToken::expires_at);
    case model::kTableMembers.value():
      return ephemeral_revoked_at(state.member(row.key));
    case model::kTableQuotas.value():
      return start_of_quota_day(state.quotas().find(row.key));
    default:
      return std::nullopt;
  }
}

}  // namespace

Status State::change(const model::RowChange& row, std::uint64_t index) {
  const std::optional<WallTime> expiry = expiry_of(*this, row);
  MESH_TRY_STATUS(change_with_indexes(row, index));
  expiries_.replace(row, expiry, expiry_of(*this, row));
  return {};
}

Status State::change_with_indexes(const model::RowChange& row, std::uint64_t index) {
  switch (row.table_id.value()) {
    case model::kTableNodes.value():
      return change_indexed(catalog_.node_rows(), row, index);
    case model::kTableInstances.value():
      return change_indexed(catalog_.instance_rows(), row, index);
    case model::kTableIntentions.value():
      return change_indexed(catalog_.intention_rows(), row, index);
    case model::kTableMembers.value():
      return change_indexed(members_, row, index);
    case model::kTableLeaves.value():
      return change_indexed(leaves_, row, index);
    default:
      return change_table(row, index);
  }
}

template <class T>
Status State::change_indexed(const model::RowTable<T>& table, const model::RowChange& row, std::uint64_t index) {
  const std::shared_ptr<const T> before = table.share(row.key);
  MESH_TRY_STATUS(change_table(row, index));
  const std::shared_ptr<const T> after = table.share(row.key);
  if (before == after) return {};
  lookups_.replace(before, after);
  if constexpr (std::is_same_v<T, model::ServiceInstance>) port_claims_.replace(before, after);
  if constexpr (std::is_same_v<T, model::ServiceInstance>) stored_addresses_.replace(before.get(), after.get());
  return {};
}

Status State::change_table(const model::RowChange& row, std::uint64_t index) {
  if (model::is_catalog_table(row.table_id)) return change_catalog(row, index);
  switch (row.table_id.value()) {
    case model::kTableKv.value():
      return kv_.change(row, index);
    case model::kTableRequests.value():
      return requests_.change(row);
    case model::kTableClock.value():
      return change_in(clock_, row);
    case model::kTableJoinTokens.value():
      return change_in(join_tokens_, row);
    case model::kTableManagementTokens.value():
      return change_in(management_tokens_, row);
    case model::kTableSealedKeys.value():
      return change_in(sealed_keys_, row);
    case model::kTableMembers.value():
      return change_member(row);
    case model::kTableLeaves.value():
      return change_in(leaves_, row);
    case model::kTableRestore.value():
      return change_in(restore_, row);
    case model::kTableSessions.value():
      return sessions_.change(row, index);
    case model::kTableLockDelays.value():
      return change_in(lock_delays_, row);
    case model::kTableHistory.value():
      return history_.change(row);
    case model::kTableStagedImports.value():
      return change_in(staged_imports_, row);
    case model::kTableTokenSecrets.value():
      return change_in(token_secrets_, row);
    case model::kTableQuotas.value():
      return change_in(quotas_, row);
    case model::kTableSilences.value():
      return change_in(silences_, row);
    case model::kTableAddressHolds.value():
      return change_address_hold(row);
    case model::kTableKvTombstones.value():
      return change_tombstone(row);
    default:
      return error(Code::Unsupported, "table {} is of a later release", row.table_id.value());
  }
}

Status State::change_catalog(const model::RowChange& row, std::uint64_t index) {
  MESH_TRY_STATUS(catalog_.change(row, index));
  if (row.table_id == model::kTableCluster && catalog_.cluster() != nullptr) kv_.restored_at(catalog_.cluster()->restored_index);
  if (row.table_id == model::kTableCluster && index_offset(catalog_.cluster()) != 0)
    kv_.migrated(catalog_.cluster()->migration->cutover_index);
  return {};
}

template <class T>
Status State::change_in(model::RowTable<T>& table, const model::RowChange& row) {
  MESH_TRY(prepared, read_row<T>(row));
  const auto change = table.put(row.key, std::move(prepared));
  if (!change.same) own_hash_ += change.hash_added;
  return {};
}

Status State::change_tombstone(const model::RowChange& row) {
  const bool existed = kv_tombstones_.find(row.key) != nullptr;
  MESH_TRY_STATUS(change_in(kv_tombstones_, row));
  if (existed) kv_tombstone_bytes_ -= row.key.size();
  if (row.value) kv_tombstone_bytes_ += row.key.size();
  if (row.value && row.key.empty()) kv_.forget_deletions(kv_tombstones_.find(row.key)->index);
  return {};
}

Status State::change_address_hold(const model::RowChange& row) {
  const std::shared_ptr<const AddressHold> before = address_holds_.share(row.key);
  MESH_TRY_STATUS(change_in(address_holds_, row));
  stored_addresses_.replace(before.get(), address_holds_.find(row.key));
  return {};
}

Status State::change_member(const model::RowChange& row) {
  MESH_TRY(prepared, read_row<model::Member>(row));
  const auto change = members_.put(row.key, std::move(prepared));
  if (change.same) return {};
  own_hash_ += change.hash_added;
  count_agent(change.before.get(), -1);
  count_agent(change.after.get(), 1);
  if (change.before && !change.before->revoked_at) {
    const std::string name = model::fold_name(change.before->name);
    const model::NodeId* holder = member_names_.find(name);
    if (holder != nullptr && *holder == change.before->node_id) member_names_.erase(name);
  }
  if (change.after && !change.after->revoked_at) {
    member_names_.set(model::fold_name(change.after->name), change.after->node_id);
  }
  return {};
}

void State::count_agent(const model::Member* member, int step) {
  if (member == nullptr || member->revoked_at || member->kind == model::JoinKind::Server) return;
  const int* before = agents_by_level_.find(member->agent_level);
  const int count = (before == nullptr ? 0 : *before) + step;
  if (count == 0) agents_by_level_.erase(member->agent_level);
  else agents_by_level_.set(member->agent_level, count);
}

std::optional<std::uint32_t> State::lowest_agent_level() const {
  if (agents_by_level_.empty()) return std::nullopt;
  return agents_by_level_.begin()->first;
}

const model::NodeId* State::member_named(std::string_view name) const {
  return member_names_.find(model::fold_name(name));
}

const Bytes* State::oldest_leaf_key() const {
  return leaves_.size() == 0 ? nullptr : &leaves_.rows().begin()->first;
}

std::vector<model::RowChange> State::next_rows(model::RowCursor& cursor, std::size_t bytes_max) const {
  std::vector<model::RowChange> out;
  if (cursor.done) return out;
  catalog_.append_rows(cursor, bytes_max, out);
  kv_.next_rows(cursor, bytes_max, out);
  requests_.next_rows(cursor, bytes_max, out);
  model::next_rows(clock_, model::kTableClock, cursor, bytes_max, out);
  model::next_rows(join_tokens_, model::kTableJoinTokens, cursor, bytes_max, out);
  model::next_rows(management_tokens_, model::kTableManagementTokens, cursor, bytes_max, out);
  model::next_rows(sealed_keys_, model::kTableSealedKeys, cursor, bytes_max, out);
  model::next_rows(members_, model::kTableMembers, cursor, bytes_max, out);
  model::next_rows(leaves_, model::kTableLeaves, cursor, bytes_max, out);
  model::next_rows(restore_, model::kTableRestore, cursor, bytes_max, out);
  model::next_rows(sessions_.rows(), model::kTableSessions, cursor, bytes_max, out);
  model::next_rows(lock_delays_, model::kTableLockDelays, cursor, bytes_max, out);
  model::next_rows(history_.rows(), model::kTableHistory, cursor, bytes_max, out);
  catalog_.append_rows(cursor, bytes_max, out);
  model::next_rows(staged_imports_, model::kTableStagedImports, cursor, bytes_max, out);
  catalog_.append_rows(cursor, bytes_max, out);
  model::next_rows(token_secrets_, model::kTableTokenSecrets, cursor, bytes_max, out);
  catalog_.append_rows(cursor, bytes_max, out);
  model::next_rows(quotas_, model::kTableQuotas, cursor, bytes_max, out);
  model::next_rows(kv_tombstones_, model::kTableKvTombstones, cursor, bytes_max, out);
  model::next_rows(silences_, model::kTableSilences, cursor, bytes_max, out);
  model::next_rows(address_holds_, model::kTableAddressHolds, cursor, bytes_max, out);
  catalog_.append_rows(cursor, bytes_max, out);
  cursor.done = cursor.table > model::kTableLast;
  return out;
}

void State::loaded_at(std::uint64_t index) {
  catalog_.loaded_at(index);
  kv_.loaded_at(index);
  if (!cluster_supports(catalog_.cluster(), model::kKvTombstonesLevel)) kv_.forget_deletions(index);
  kv_tombstones_.each({}, [this](const Bytes& key, const KvTombstone& tombstone) { kv_.recall_deletion(key, tombstone.index); });
  sessions_.loaded_at(index);
}

WallTime State::time() const {
  const Clock* clock = clock_.find({});
  return clock == nullptr ? WallTime() : clock->lowered.value_or(clock->time);
}

Clock State::clock() const {
  const Clock* row = clock_.find({});
  return row == nullptr ? Clock() : *row;
}

}  // namespace mesh::server
