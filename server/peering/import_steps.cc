#include "server/peering/import_steps.h"

#include "model/names.h"

namespace mesh::server {

namespace {

enum class ImportPhase : std::uint8_t { EarlyRemoval, Shrinking, Addition, LateRemoval };

std::pair<ImportPhase, bool> import_rank(const model::Catalog& imported, const model::RowChange& row,
                                         ImportOrder order) {
  const bool is_instance = row.table_id == model::kTableInstances;
  const bool tight = order == ImportOrder::RemovalsFirst;
  if (!row.value) return {tight ? ImportPhase::EarlyRemoval : ImportPhase::LateRemoval, !is_instance};
  const bool shrinks = tight && row.value->size() < imported.row(row.table_id, row.key).value_or("").size();
  return {shrinks ? ImportPhase::Shrinking : ImportPhase::Addition, is_instance};
}

// Estimates the work of applying rows, including the stored rows that they are joined with.
class ImportCosts {
 public:
  ImportCosts(const model::Catalog& imported, const std::vector<model::RowChange>& rows)
      : imported_(imported) {
    for (const model::RowChange& row : rows) {
      const auto [entry, is_new] = nodes_.try_emplace(std::string(model::node_of_key(row.key)));
      NodeSize& size = entry->second;
      if (is_new)
        size = {imported.instances_on(entry->first).size(), imported.checks_on(entry->first).size()};
      if (row.value && row.table_id == model::kTableInstances) ++size.instances;
      if (row.value && row.table_id == model::kTableChecks) ++size.checks;
    }
  }

  void start_step() { scanned_.clear(); }

  std::size_t add(const model::RowChange& row) {
    const std::string node_id(model::node_of_key(row.key));
    const NodeSize& node = nodes_.at(node_id);
    std::size_t cost = 1 + scan(model::Topic::node(node_id), node.instances + node.checks);
    for (const std::optional<Bytes>& value : {imported_.row(row.table_id, row.key), row.value})
      if (value) cost += value->size() / kBytesPerUnit + joined(row.table_id, *value, node);
    return cost;
  }

 private:
  static constexpr std::size_t kBytesPerUnit = 1024;
  static constexpr std::size_t kUpdatesPerUnit = 4;  // of derived entries
  static constexpr std::size_t kReadsPerUnit = 16;

  struct NodeSize {  // upper bounds for the whole change
    std::size_t instances = 0;
    std::size_t checks = 0;
  };

  // The rows of a node or service are read once per step. The cap leaves room for progress.
  std::size_t scan(model::Topic topic, std::size_t rows) {
    if (!scanned_.insert(std::move(topic)).second) return 0;
    return std::min(rows / kReadsPerUnit, kImportStepCostMax / 4);
  }

  std::size_t joined(model::TableId table, ByteView value, const NodeSize& node) {
    if (table == model::kTableConfig) return 0;
    if (table == model::kTableInstances) {
      const auto instance = decode<model::ServiceInstance>(value);
      if (!instance.ok()) return 0;
      const std::size_t count = imported_.instance_count(instance->name) + ++changed_[instance->name];
      return (instance->tags.size() + instance->ports.size()) / kUpdatesPerUnit +
             scan(model::Topic::service(instance->name), count);
    }
    if (table == model::kTableChecks) {
      const auto check = decode<model::Check>(value);
      if (check.ok() && !check->service_id.empty()) return 0;
    }
    return node.instances / kUpdatesPerUnit;
  }

  const model::Catalog& imported_;
  std::map<std::string, NodeSize> nodes_;
  std::map<std::string, std::size_t, model::NameLess> changed_;  // instances so far, by service
  model::TopicSet scanned_;
};

}  // namespace

std::vector<std::vector<model::RowChange>> import_steps(const model::Catalog& imported,
                                                        std::vector<model::RowChange> rows,
                                                        ImportOrder order) {
  ImportCosts costs(imported, rows);
  std::multimap<std::pair<ImportPhase, bool>, model::RowChange*> ordered;
  for (model::RowChange& row : rows) ordered.emplace(import_rank(imported, row, order), &row);
  std::vector<std::vector<model::RowChange>> steps(1);
  std::size_t cost = 0;
  for (const auto& [rank, row] : ordered) {
    cost += costs.add(*row);
    if (cost > kImportStepCostMax && !steps.back().empty()) {
      steps.emplace_back();
      costs.start_step();
      cost = costs.add(*row);
    }
    steps.back().push_back(std::move(*row));
  }
  return steps;
}

}  // namespace mesh::server
