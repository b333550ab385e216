#include "model/policy/rollout.h"

#include <algorithm>
#include <array>

namespace mesh::model {

MESH_MESSAGE_TABLE(RolloutReport, MESH_ROLLOUT_REPORT_FIELDS)
MESH_MESSAGE_TABLE(RolloutReceipt, MESH_ROLLOUT_RECEIPT_FIELDS)
MESH_MESSAGE_TABLE(RolloutNode, MESH_ROLLOUT_NODE_FIELDS)
MESH_MESSAGE_TABLE(RolloutEntry, MESH_ROLLOUT_ENTRY_FIELDS)
MESH_MESSAGE_TABLE(Rollout, MESH_ROLLOUT_FIELDS)

constexpr std::array<TableId, 8> kRolloutTables = {kTableIntentions,    kTableGrants, kTableConfig,  kTableExtendedConfig,
                                                   kTableGatewayConfig, kTableAcl,    kTableCluster, kTableRevocations};

bool is_policy_table(TableId table) { return std::ranges::count(kRolloutTables, table) != 0; }

std::uint64_t policy_hash(const Catalog& catalog) {
  const std::vector<TableHash> hashes = catalog.table_hashes();
  std::uint64_t sum = 0;
  for (const TableId table : kRolloutTables) sum += hash_in(hashes, table);
  return sum;
}

void add_entries(const Catalog& catalog, Rollout& rollout) {
  std::vector<std::uint64_t> held;
  for (const RolloutNode& node : rollout.behind) held.push_back(node.index);
  std::sort(held.begin(), held.end());
  const auto add = [&](std::string name, std::uint64_t index) {
    const auto lack = static_cast<std::uint32_t>(std::lower_bound(held.begin(), held.end(), index) - held.begin());
    if (lack != 0) rollout.entries.push_back({std::move(name), index, rollout.nodes - lack});
  };
  if (held.empty()) return;
  for (const Intention* one : catalog.intentions()) add(fmt::format("{} -> {}", one->source, one->destination), one->modify_index);
  for (const ConfigEntry* one : catalog.config_entries())
    if (one->kind != ConfigKind::AcmeCertificate) add(config_name(one->kind, one->name), one->modify_index);
  std::stable_sort(rollout.entries.begin(), rollout.entries.end(), [](const RolloutEntry& a, const RolloutEntry& b) { return a.index > b.index; });
  rollout.entries.resize(std::min(rollout.entries.size(), kRolloutEntriesMax));
}

}  // namespace mesh::model
