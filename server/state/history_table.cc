#include "server/state/history_table.h"

#include <deque>
#include <queue>

#include "model/acl/attribution.h"
#include "model/catalog/silence_grace.h"
#include "model/peering/history_records.h"
#include "model/releases.h"
#include "server/state/peer_history.h"
#include "server/state/transaction.h"

namespace mesh::server {
namespace {

using model::HistoryEntry;
using model::HistoryPart;

constexpr std::size_t kHistoryDropMin = 64;  // entries at a time, so that the start is not written anew with each command

std::size_t entry_bytes(const HistoryEntry& entry) {
  constexpr std::size_t kOverhead = 512;  // the entry itself, its key, its place in the table, the allocator's
  return kOverhead + entry.by.size() + entry.key.size() + entry.node.size() + (entry.before ? entry.before->size() : 0) + (entry.after ? entry.after->size() : 0);
}

std::optional<Bytes> row_in(const State& state, model::TableId table, ByteView key) {
  if (table == model::kTableSilences) return state.silences().find(key) == nullptr ? std::nullopt : std::optional(encode(*state.silences().find(key)));
  if (table != model::kTableMembers) return state.catalog().row(table, key);
  return state.member(key) == nullptr ? std::nullopt : std::optional(encode(*state.member(key)));
}

// Tokens of logins come and go as instances do.
HistoryPart part_of(const HistoryEntry& entry) {
  if (entry.table_id == model::kPeeringRecordTable) return HistoryPart::Policy;
  if (entry.table_id == model::kPeerLinkRecordTable) return HistoryPart::Links;
  if (entry.table_id == model::kImportedInstanceRecordTable) return HistoryPart::Imports;
  if (entry.table_id != model::kTableAcl) return *model::history_part(entry.table_id);
  const auto object = decode<model::AclObject>(entry.after ? *entry.after : *entry.before);
  return object.ok() && object->kind == model::AclKind::Token && !object->auth_method.empty() ? HistoryPart::Catalog : HistoryPart::Policy;
}

bool writes_to(const Transaction& tx, model::TableId table) {
  return std::ranges::any_of(tx.changes(), [table](const model::RowChange& row) { return row.table_id == table && row.value; });
}

bool is_withdrawal(const model::Node* before, const model::Node* now) { return before != nullptr && now != nullptr && before->withdrawn != now->withdrawn; }

bool is_coordinate_update(const model::Node* before, const model::Node* now) {
  return before != nullptr && now != nullptr && !now->coordinate.empty() && before->coordinate != now->coordinate;
}

// set_down_since() is the only change to a member that keeps its modify index.
bool is_downtime_update(const model::Member* before, const model::Member* now) {
  return before != nullptr && now != nullptr && before->modify_index == now->modify_index;
}

bool is_migration_report(const model::Cluster* before, const model::Cluster* now) {
  return migration_phase(before) == model::MigrationPhase::Copying && migration_phase(now) == model::MigrationPhase::Copying &&
         before->migration != now->migration;
}

bool is_output_alone(const model::Catalog& before, const model::Catalog& now, ByteView key) {
  const ByteView node = key.substr(0, key.find('\0')), id = key.substr(node.size() + 1);
  const model::Check *old = before.check(node, id), *next = now.check(node, id);
  if (old == nullptr || next == nullptr || old->status != next->status) return false;
  if (model::is_in_grace(*old) && old->modify_index == next->modify_index) return true;  // only the grace has ended
  model::Check same = *old;
  same.output = next->output;
  same.modify_index = next->modify_index;
  return same == *next;
}

// The link of a peering without such an entry is still connecting.
model::PeerLinkRecord last_recorded_link(const State& state, const model::Peering& peering) {
  const HistoryEntry* last = nullptr;
  state.history().rows().each(model::history_key(HistoryPart::Links), [&](const Bytes&, const HistoryEntry& entry) {
    if (entry.key == peering.name && entry.index > peering.create_index) last = &entry;
    return true;
  });
  if (last != nullptr && last->after)
    if (auto record = decode<model::PeerLinkRecord>(*last->after); record.ok()) return std::move(*record);
  return {peering.name, "connecting", {}};
}

// An import can become current before a gateway has reported the link that carried it, so only a link that was up
// is recorded as down. The next entry continues from the last recorded status. False: the entry is not recorded.
bool settle_link_change(const State& before, const model::Catalog& now, HistoryEntry& entry) {
  auto old = model::peer_link_record(before.catalog(), entry.key);
  const auto next = model::peer_link_record(now, entry.key);
  if (!old || !next) return false;
  if (next->status == "down") return old->status == "up";
  if (old->status == "down") old = last_recorded_link(before, *before.catalog().peering(entry.key));
  entry.before = encode(*old);
  return old->status != next->status;
}

void put_history_start(Transaction& tx, HistoryPart part, WallTime time) { tx.put(model::kTableHistory, model::history_key(part), encode(HistoryEntry{.time = time})); }

struct HistoryWriter {
  std::size_t bytes = 0;
  std::deque<std::pair<const Bytes*, const HistoryEntry*>> entries;  // in order of eviction, without those of this command
};

// A writer loses its oldest entries first. Those of an object that fills an eighth of the history precede them, so that
// rewriting one object does not erase the writer's other changes.
std::vector<HistoryWriter> history_writers(const HistoryTable& history, HistoryPart part, std::uint64_t index) {
  std::vector<HistoryWriter> writers;
  std::map<std::pair<std::string_view, std::string_view>, std::size_t> positions;
  std::map<ByteView, std::size_t> object_bytes;
  history.rows().each(model::history_key(part), [&](const Bytes& key, const HistoryEntry& entry) {
    if (entry.index == 0) return;  // the start
    const auto [position, is_new] = positions.try_emplace(model::writer_of(entry.by), writers.size());
    HistoryWriter& writer = is_new ? writers.emplace_back() : writers[position->second];
    writer.bytes += entry_bytes(entry);
    if (part == HistoryPart::Policy) object_bytes[entry.key] += entry_bytes(entry);
    if (entry.index != index) writer.entries.emplace_back(&key, &entry);
  });
  std::erase_if(object_bytes, [](const auto& object) { return object.second <= model::kHistoryBytesMax / 8; });
  for (HistoryWriter& writer : writers)
    std::stable_partition(writer.entries.begin(), writer.entries.end(), [&](const auto& one) { return object_bytes.contains(one.second->key); });
  return writers;
}

// Frees a sixteenth of a full part, so that few commands pay for the scan. Every host writes to the catalog, where age
// decides unless a writer has a quarter: evicting a recent entry shortens the period for which the history is complete.
void drop_heaviest_history(Transaction& tx, HistoryPart part) {
  if (tx.state().history().bytes(part) <= model::kHistoryBytesMax) return;
  const HistoryTable before = tx.state().history();
  std::vector<HistoryWriter> writers = history_writers(before, part, tx.index());
  std::priority_queue<std::tuple<std::size_t, std::uint64_t, std::size_t>> order;  // weight, age, position
  const auto enqueue = [&](std::size_t i) {
    const bool by_weight = part == HistoryPart::Policy || writers[i].bytes > model::kHistoryBytesMax / 4;
    if (!writers[i].entries.empty()) order.emplace(by_weight ? writers[i].bytes : 0, ~writers[i].entries.front().second->index, i);
  };
  for (std::size_t i = 0; i < writers.size(); ++i) enqueue(i);
  WallTime start = before.rows().find(model::history_key(part))->time;
  while (!order.empty() && tx.state().history().bytes(part) > model::kHistoryBytesMax / 16 * 15) {
    const std::size_t i = std::get<2>(order.top());
    order.pop();
    const auto [key, entry] = writers[i].entries.front();
    writers[i].entries.pop_front();
    writers[i].bytes -= entry_bytes(*entry);
    start = std::max(start, entry->time);
    tx.erase(model::kTableHistory, *key);
    enqueue(i);
  }
  put_history_start(tx, part, start);
}

void drop_old_history(Transaction& tx, HistoryPart part) {
  const HistoryTable before = tx.state().history();  // keeps alive what the loop looks at
  const Bytes start = model::history_key(part);
  const std::size_t bytes_max = part < HistoryPart::Links ? model::kHistoryBytesMax : model::kPeerHistoryBytesMax;
  const bool full = before.bytes(part) > bytes_max;
  std::size_t dropped = 0;
  WallTime last{};
  before.rows().each(start, [&](const Bytes& key, const HistoryEntry& entry) {
    if (key == start) return true;
    const bool too_many = tx.state().history().bytes(part) > bytes_max;
    const bool may_go = dropped < kHistoryDropMin && ((full && entry.index != tx.index()) || tx.time() - entry.time > model::kHistoryKept);
    if (!too_many && !may_go) return false;
    ++dropped;
    last = entry.time;
    tx.erase(model::kTableHistory, key);
    return true;
  });
  if (dropped != 0) put_history_start(tx, part, std::max(last, before.rows().find(start) == nullptr ? last : before.rows().find(start)->time));
}

}  // namespace

Status HistoryTable::change(const model::RowChange& row) {
  MESH_TRY(prepared, model::RowTable<HistoryEntry>::prepare(row).context("while reading a row of the history"));
  if (row.key.empty() || static_cast<unsigned char>(row.key.front()) >= bytes_.size()) return error(Code::Corrupt, "a row of the history belongs to no part");
  const auto change = rows_.put(row.key, std::move(prepared));
  if (change.same) return {};
  hash_ += change.hash_added;
  bytes_[static_cast<unsigned char>(row.key.front())] += (change.after ? entry_bytes(*change.after) : 0) - (change.before ? entry_bytes(*change.before) : 0);
  return {};
}

model::HistoryResponse HistoryTable::page(const model::HistoryRequest& request) const {
  const Bytes start = model::history_key(request.part);
  model::HistoryResponse response;
  if (const HistoryEntry* first = rows_.find(start)) response.start = first->time;
  std::size_t bytes = 0;
  for (auto it = rows_.rows().lower_bound(std::max(request.from, start + '\0')); it != rows_.rows().end() && it->first.starts_with(start); ++it) {
    if (bytes >= kHistoryPageBytes) {
      response.next = it->first;
      break;
    }
    bytes += entry_bytes(response.entries.emplace_back(*it->second.value));
  }
  return response;
}

void record_history(Transaction& tx, const State& before, const std::string& by) {
  if (!cluster_supports(tx.catalog().cluster(), model::kHistoryLevel)) return;
  std::vector<HistoryEntry> entries;
  // A login is recorded as its token. Idle people that make room for a new one are not recorded.
  const bool adds_person = writes_to(tx, model::kTablePrincipals) && tx.catalog().cluster()->restored_index != tx.index();
  const bool is_login = adds_person && writes_to(tx, model::kTableAcl);
  for (const model::RowChange& row : tx.changes()) {
    if (!model::history_part(row.table_id) || entries.size() > kHistoryCommandRowsMax) continue;
    if (row.table_id == model::kTableNodes && is_withdrawal(before.catalog().node(row.key), tx.catalog().node(row.key))) continue;
    if (row.table_id == model::kTableCluster && is_migration_report(before.catalog().cluster(), tx.catalog().cluster())) continue;
    if (row.table_id == model::kTableNodes && is_coordinate_update(before.catalog().node(row.key), tx.catalog().node(row.key))) continue;
    if (row.table_id == model::kTableChecks && is_output_alone(before.catalog(), tx.catalog(), row.key)) continue;
    if (row.table_id == model::kTableMembers && is_downtime_update(before.member(row.key), tx.state().member(row.key))) continue;
    if (row.table_id == model::kTablePrincipals && (is_login || (adds_person && row_in(before, row.table_id, row.key)))) continue;
    if (model::is_config_table(row.table_id) && model::config_key_kind(row.key) == model::ConfigKind::AcmeCertificate) continue;
    HistoryEntry entry{tx.index(), tx.time(), by, row.table_id, row.key, row_in(before, row.table_id, row.key), row.value,
                       model::node_of_row(row.value ? tx.catalog() : before.catalog(), row.table_id, row.key)};
    if (entry.before != entry.after) entries.push_back(std::move(entry));
  }
  const bool too_many = entries.size() > kHistoryCommandRowsMax;
  if (cluster_supports(tx.catalog().cluster(), model::kPeerHistoryLevel)) {
    for (HistoryEntry& entry : peer_history(before.catalog(), tx.catalog(), tx.changes())) {
      if (entry.table_id == model::kPeerLinkRecordTable && !settle_link_change(before, tx.catalog(), entry)) continue;
      entry.index = tx.index();
      entry.time = tx.time();
      entry.by = by;
      entries.push_back(std::move(entry));
    }
  }
  if (entries.empty()) return;
  for (std::uint32_t i = 0; i < entries.size() && !too_many; ++i)
    tx.put(model::kTableHistory, model::history_key(part_of(entries[i]), tx.highest_time(), tx.index(), i), encode(entries[i]));
  for (const HistoryPart part : {HistoryPart::Policy, HistoryPart::Catalog}) {
    if (too_many || tx.state().history().rows().find(model::history_key(part)) == nullptr) put_history_start(tx, part, tx.time());
    if (cluster_supports(tx.catalog().cluster(), model::kFairHistoryLevel)) drop_heaviest_history(tx, part);
    drop_old_history(tx, part);
  }
  for (const HistoryPart part : {HistoryPart::Links, HistoryPart::Imports})
    if (tx.state().history().bytes(part) != 0) drop_old_history(tx, part);
}

}  // namespace mesh::server
