#include "agent/state/policy_log.h"

#include <algorithm>
#include <array>
#include <iterator>

#include "base/check.h"

namespace mesh::agent {

MESH_MESSAGE_TABLE(PolicyEntry, MESH_POLICY_ENTRY_FIELDS)

namespace {

constexpr RecordFileKind kPolicyLogKind{.magic = "meshplcy", .version = 1, .appendable = true};

// Intentions name nodes, and certificates carry their IDs. A partial catalog has a separate table for that
// mapping, and its node rows come and go with subscriptions.
auto policy_tables(const model::Catalog& catalog) {
  const model::TableId node_names = catalog.is_partial() ? model::kTableNodeNames : model::kTableNodes;
  return std::array{node_names,
                    model::kTableIntentions,
                    model::kTableRoots,
                    model::kTableCluster,
                    model::kTableRemovals,
                    model::kTableGrants,
                    model::kTableConfig,
                    model::kTableAcl,
                    model::kTableQueries,
                    model::kTableRevocations,
                    model::kTableExtendedConfig,
                    model::kTablePeerings,
                    model::kTableGatewayConfig,
                    model::kTablePrincipals,
                    model::kTableForwarders};
}

// Empty if a log cannot hold the change.
std::optional<std::vector<model::RowChange>> policy_changes(const model::Catalog& older,
                                                            const model::Catalog& newer) {
  if (older.is_partial() != newer.is_partial()) return std::nullopt;
  std::vector<model::RowChange> rows;
  std::size_t bytes = 0;
  for (const model::TableId table : policy_tables(newer)) {
    for (const Bytes& key : newer.keys_changed_since(older, table)) {
      std::optional<Bytes> value = newer.row(table, key);
      bytes += key.size() + (value ? value->size() : 0);
      if (bytes > kPolicyLogBytesMax) return std::nullopt;
      rows.push_back({table, key, std::move(value)});
    }
  }
  return rows;
}

}  // namespace

std::uint64_t logged_policy_hash(const model::Catalog& catalog) {
  std::uint64_t sum = 0;
  for (const model::TableId table : policy_tables(catalog)) sum += catalog.table_hash(table);
  return sum;
}

PolicyLog::PolicyLog(std::string cluster_id, std::uint64_t generation)
    : cluster_id_(std::move(cluster_id)), generation_(generation) {}

void PolicyLog::add(const model::Catalog* older, const model::Catalog& newer, std::uint64_t index) {
  ++version_;
  PolicyEntry entry{cluster_id_, generation_, index, logged_policy_hash(newer), {}};
  if (auto rows = older == nullptr ? std::nullopt : policy_changes(*older, newer)) {
    for (const model::RowChange& row : *rows) unsaved_[{row.table_id, row.key}] = {version_, row.value};
    entry.rows = std::move(*rows);
    if ((entries_ != 0 && append(entry)) || restart(entry)) return;
  }
  gap_version_ = version_;
  unsaved_.clear();
  const bool fits = restart(entry);
  CHECK(fits, "an entry without rows exceeds the policy log");
}

bool PolicyLog::append(PolicyEntry& entry) {
  entry.generation = generation_;
  const Bytes record = encode(entry);
  if (record.size() > kPolicyLogBytesMax) return false;
  RecordFileWriter writer(kPolicyLogKind, entries_);
  writer.add(record);
  const Bytes framed = writer.take();
  if (bytes_.size() + framed.size() > kPolicyLogBytesMax) return false;
  bytes_ += framed;
  ++entries_;
  return true;
}

// A generation starts with every row that changed since the last save, even if it was changed back: a save
// that is in flight may contain the value in between.
bool PolicyLog::restart(PolicyEntry& entry) {
  ++generation_;
  entries_ = 0;
  free_bytes(bytes_);
  entry.rows.clear();
  for (const auto& [place, row] : unsaved_) entry.rows.push_back({place.first, place.second, row.value});
  return append(entry);
}

void PolicyLog::on_saved(std::uint64_t version) {
  if (version <= saved_version_) return;
  saved_version_ = version;
  std::erase_if(unsaved_, [version](const auto& row) { return row.second.version <= version; });
  entries_ = 0;
}

std::optional<PolicyEntry> parse_policy_log(RecordSource source) {
  auto reader = RecordFileReader::stream(kPolicyLogKind, std::move(source));
  if (!reader.ok()) return std::nullopt;
  std::optional<PolicyEntry> logged;
  for (;;) {
    const auto next = reader->next();
    if (!next.ok()) return logged;
    const std::optional<ByteView>& record = *next;
    if (!record) return logged;
    auto entry = decode<PolicyEntry>(*record);
    if (!entry.ok() || (logged && entry->generation != logged->generation)) return logged;
    if (logged) {
      std::ranges::move(entry->rows, std::back_inserter(logged->rows));
      entry->rows = std::move(logged->rows);
    }
    logged = std::move(*entry);
  }
}

std::optional<model::Catalog> replay_policy(const model::Catalog& cached, const PolicyEntry& logged) {
  if (logged.index < cached.index()) return cached;
  auto replayed = cached.with_changes({logged.index, logged.rows});
  if (!replayed.ok() || logged_policy_hash(*replayed) != logged.hash) return std::nullopt;
  return std::move(*replayed);
}

}  // namespace mesh::agent
