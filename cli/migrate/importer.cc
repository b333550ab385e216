#include "cli/migrate/importer.h"

#include "base/clock.h"
#include "base/text/utf8.h"
#include "cli/invocation.h"
#include "cli/migrate/mirror.h"
#include "cli/output.h"
#include "model/catalog/snapshot_file.h"
#include "model/names.h"

namespace mesh::cli {
namespace {

constexpr std::string_view kMigrationRowsPath = "/v1/mesh/migration/rows";

class BatchWriter {
 public:
  BatchWriter(Client& mesh, std::size_t total) : mesh_(mesh), total_(total) {}

  template <class T>
  Status add(std::vector<T> model::MigrateCommand::* list, const T& value, std::size_t bytes) {
    if (bytes_ + bytes > kMigrationBatchBytes || batch_.items.size() == model::kMigrationItemsMax ||
        count_ == model::kMigrationKeysMax) {
      MESH_TRY_STATUS(flush());
      fmt::print(stderr, "Copied {} of {} changes\n", written_, total_);
    }
    (batch_.*list).push_back(value);
    bytes_ += bytes;
    ++count_;
    return {};
  }

  Status flush() {
    if (count_ == 0) return {};
    written_ += std::exchange(count_, 0);
    bytes_ = 0;
    return send_batch(mesh_, std::exchange(batch_, {}));
  }

 private:
  Client& mesh_;
  std::size_t total_;
  model::MigrateCommand batch_;
  std::size_t bytes_ = 0, count_ = 0, written_ = 0;
};

std::string too_old_for_long_keys(const model::Cluster& cluster, const JsonValue& rollout) {
  constexpr std::size_t kNamesBytes = 200;
  if (!cluster_supports(&cluster, model::kLongKeysLevel))
    return fmt::format("all servers to command level {}", model::kLongKeysLevel);
  const std::string hosts = joined(rollout.at("Outdated"), ", ");
  if (hosts.size() <= kNamesBytes) return hosts;
  return fmt::format("{}... (see 'meshctl rollout')", cut_text(hosts, kNamesBytes));
}

}  // namespace

Result<model::Catalog> read_mesh_catalog(Client& mesh) {
  MESH_TRY_STATUS(mesh.get_json("/v1/mesh/migration?consistent"));  // waits until the agent has caught up
  MESH_TRY(response, mesh.call(net::HttpMethod::Get, kMigrationRowsPath));
  MESH_TRY(all, decode<model::ChangeSet>(response.body));
  MESH_TRY(catalog, model::Catalog().with_snapshot(all.index, all.rows));
  if (catalog.cluster() == nullptr) return error(Code::Unavailable, "the agent has no catalog yet");
  return catalog;
}

Status send_batch(Client& mesh, const model::MigrateCommand& batch) {
  MESH_TRY_STATUS(mesh.call(net::HttpMethod::Put, kMigrationRowsPath, encode(batch)));
  return {};
}

// A snapshot is consistent and, unlike a recursive read, has no size limit.
Status Importer::read_mesh_keys() {
  model::SnapshotReader reader;
  KeyHashes hashes;
  const auto take = [&](ByteView chunk) -> Status {
    reader.feed(chunk);
    while (true) {
      MESH_TRY(next, reader.next());
      if (!next) return {};
      for (const model::RowChange& row : next->rows)
        if (row.table_id == model::kTableKv)
          hashes[row.key] = model::row_hash(row.table_id, row.key, *row.value);
    }
  };
  MESH_TRY_STATUS(mesh_.fetch("/v1/snapshot?raw", take));
  MESH_TRY_STATUS(reader.finish());
  mesh_keys_ = std::move(hashes);
  return {};
}

Status Importer::check_source(const ConsulData& data) const {
  const model::Cluster& cluster = *catalog_.cluster();
  if (migration_phase(&cluster) == model::MigrationPhase::Complete)
    return error(Code::Precondition, "the migration is complete; the mesh no longer follows Consul");
  if (!data.datacenter.empty() && !model::same_name(data.datacenter, cluster.datacenter))
    return error(Code::Precondition,
                 "Consul's datacenter is {}, but the mesh's is {}; policies and DNS names depend on it, so "
                 "create the mesh with the same name",
                 printable(data.datacenter), cluster.datacenter);
  if (cluster.migration && data.key_index < cluster.migration->source_index)
    return error(
        Code::Precondition,
        "{} is older than the data already copied from {}, or belongs to another cluster (key index {} < {})",
        data.source, cluster.migration->source, data.key_index, cluster.migration->source_index);
  return {};
}

void Importer::summarize(const ConsulData& data) {
  constexpr std::size_t kProblemBytes = 1024;
  summary_ = {.phase = model::MigrationPhase::Copying, .source = data.source, .source_index = data.key_index};
  summary_.counts["key"] = keys_.count;
  for (const auto& [name, item] : plan_.wanted.items) ++summary_.counts[name.substr(0, name.find(' '))];
  summary_.consul_hosts = plan_.wanted.hosts_to_move.size();
  if (const MigrationFinding* blocker = plan_.wanted.first(MigrationSeverity::Blocker))
    summary_.problem = printable(cut_text(
        fmt::format("rules are not being copied: {}: {}", blocker->object, blocker->message), kProblemBytes));
}

Status Importer::compare(const ConsulData& data) {
  MESH_TRY(current, read_mesh_catalog(mesh_));
  catalog_ = std::move(current);
  MESH_TRY_STATUS(check_source(data));
  if (!mesh_keys_) MESH_TRY_STATUS(read_mesh_keys());
  // Nothing that is imported needs a higher level.
  const auto rollout = mesh_.get_json(fmt::format("/v1/mesh/rollout?min-level={}", model::kLongKeysLevel));
  std::string too_old = too_old_for_long_keys(*catalog_.cluster(), rollout.ok() ? *rollout : JsonValue());
  if (planned_keys_ != data.keys || too_old != too_old_) keys_ = plan_keys(*data.keys, *mesh_keys_, too_old);
  planned_keys_ = data.keys;
  too_old_ = std::move(too_old);
  plan_ = plan_migration(data, catalog_, wall_now(), rollout.ok() && rollout->find("Outdated") != nullptr);
  auto& findings = plan_.wanted.findings;
  findings.insert(findings.end(), keys_.findings.begin(), keys_.findings.end());
  if (!catalog_.cluster()->migration && !mesh_keys_->empty())
    plan_.wanted.report(MigrationSeverity::Blocker, "keys",
                        "the mesh already has keys; move them to Consul or delete them");
  std::stable_sort(findings.begin(), findings.end(),
                   [](const auto& a, const auto& b) { return a.severity < b.severity; });
  summarize(data);
  return {};
}

Status Importer::write() {
  if (plan_.wanted.first(MigrationSeverity::Blocker) != nullptr) {
    std::erase_if(plan_.changes, [](const auto& item) {
      return !item.node && !(item.remove && item.acl && item.acl->kind == model::AclKind::Token);
    });
  }
  BatchWriter writer(mesh_, pending());
  // Nodes have their own batches, so that a rule that the servers reject does not stop health updates.
  // The first import sends the rules first, because the mesh's own anonymous token can read every node.
  const auto& migration = catalog_.cluster()->migration;
  const bool nodes_first = migration && migration->synced_at;
  for (const bool nodes : {nodes_first, !nodes_first}) {
    for (const model::MigrationItem& item : plan_.changes)
      if (item.node.has_value() == nodes)
        MESH_TRY_STATUS(writer.add(&model::MigrateCommand::items, item, encode(item).size()));
    MESH_TRY_STATUS(writer.flush());
  }
  for (const model::KvEntry& entry : keys_.writes)
    MESH_TRY_STATUS(writer.add(&model::MigrateCommand::keys, entry, entry.key.size() + entry.value.size()));
  for (const std::string& key : keys_.removals)
    MESH_TRY_STATUS(writer.add(&model::MigrateCommand::removed_keys, key, key.size()));
  MESH_TRY_STATUS(writer.flush());
  for (const model::KvEntry& entry : std::exchange(keys_.writes, {}))
    (*mesh_keys_)[entry.key] = key_row_hash(entry);
  for (const std::string& key : std::exchange(keys_.removals, {})) mesh_keys_->erase(key);
  return {};
}

Status Importer::record(model::Migration status) {
  return send_batch(mesh_, {.keys_hash = keys_.hash, .report = std::move(status)});
}

void Importer::forget_keys() {
  mesh_keys_.reset();
  planned_keys_.reset();
}

}  // namespace mesh::cli
