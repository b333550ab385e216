#include "model/catalog/tables.h"

#include <iterator>

#include "base/hash.h"
#include "model/names.h"
#include "model/peering/service_key.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(RowChange, MESH_ROW_CHANGE_FIELDS)
MESH_MESSAGE_TABLE(ChangeSet, MESH_CHANGE_SET_FIELDS)
MESH_MESSAGE_TABLE(TableHash, MESH_TABLE_HASH_FIELDS)

std::span<const TableDescriptor> table_descriptors() {
  static constexpr TableDescriptor kAll[] = {
      {kTableNodes, "nodes", Audience::Subscribers, OnRestore::Replace, true},
      {kTableInstances, "instances", Audience::Subscribers, OnRestore::Replace, true},
      {kTableChecks, "checks", Audience::Subscribers, OnRestore::Replace, true},
      {kTableNames, "names", Audience::Agents, OnRestore::Replace},
      {kTableIntentions, "intentions", Audience::Agents, OnRestore::Replace},
      {kTableRoots, "roots", Audience::Agents, OnRestore::Keep},
      {kTableCluster, "cluster", Audience::Agents, OnRestore::Keep},
      {kTableServers, "servers", Audience::Agents, OnRestore::Keep},
      {kTableRemovals, "removals", Audience::Agents, OnRestore::Keep},
      {kTableGrants, "grants", Audience::Agents, OnRestore::Keep},
      {kTableConfig, "config", Audience::Agents, OnRestore::Replace, true},
      {kTableAcl, "acl", Audience::Agents, OnRestore::Replace},
      {kTableQueries, "queries", Audience::Agents, OnRestore::Replace},
      {kTableRevocations, "revocations", Audience::Agents, OnRestore::Keep},
      {kTableExtendedConfig, "extended-config", Audience::Agents, OnRestore::Replace},
      {kTableKv, "kv", Audience::Servers, OnRestore::Replace},
      {kTableRequests, "requests", Audience::Servers, OnRestore::Keep},
      {kTableClock, "clock", Audience::Servers, OnRestore::Keep},
      {kTableJoinTokens, "join-tokens", Audience::Servers, OnRestore::Replace},
      {kTableManagementTokens, "management-tokens", Audience::Servers, OnRestore::Replace},
      {kTableSealedKeys, "sealed-keys", Audience::Servers, OnRestore::Keep},
      {kTableMembers, "members", Audience::Servers, OnRestore::Keep},
      {kTableLeaves, "leaves", Audience::Servers, OnRestore::Keep},
      {kTableRestore, "restore", Audience::Servers, OnRestore::Keep},
      {kTableSessions, "sessions", Audience::Servers, OnRestore::Keep},
      {kTableLockDelays, "lock-delays", Audience::Servers, OnRestore::Keep},
      {kTableHistory, "history", Audience::Servers, OnRestore::Keep},
      {kTableSettings, "settings", Audience::Agents, OnRestore::Keep},
      {kTableNodeNames, "node-names", Audience::Derived, OnRestore::Keep},
      {kTableAddresses, "addresses", Audience::Derived, OnRestore::Keep},
      {kTableTopics, "topics", Audience::Derived, OnRestore::Keep},
      {kTablePeerings, "peerings", Audience::Agents, OnRestore::Keep},
      {kTableMeshGateways, "mesh-gateways", Audience::Agents, OnRestore::Keep},
      {kTableImportedNodes, "imported-nodes", Audience::Subscribers, OnRestore::Keep},
      {kTableImportedInstances, "imported-instances", Audience::Subscribers, OnRestore::Keep},
      {kTableImportedChecks, "imported-checks", Audience::Subscribers, OnRestore::Keep},
      {kTableImportedConfig, "imported-config", Audience::Agents, OnRestore::Keep},
      {kTableImportedNames, "imported-names", Audience::Agents, OnRestore::Keep},
      {kTableStagedImports, "staged-imports", Audience::Servers, OnRestore::Keep},
      {kTableAclSettings, "acl-settings", Audience::Agents, OnRestore::Keep},
      {kTableTokenSecrets, "token-secrets", Audience::Servers, OnRestore::Replace},
      {kTableGatewayConfig, "gateway-config", Audience::Agents, OnRestore::Replace},
      {kTableQuotas, "quotas", Audience::Servers, OnRestore::Keep},
      {kTableKvTombstones, "kv-tombstones", Audience::Servers, OnRestore::Keep},
      {kTableSilences, "silences", Audience::Servers, OnRestore::Keep},
      {kTableAddressHolds, "address-holds", Audience::Servers, OnRestore::Keep},
      {kTablePrincipals, "principals", Audience::Agents, OnRestore::Replace},
      {kTableForwarders, "forwarders", Audience::Agents, OnRestore::Keep},
  };
  static_assert(std::size(kAll) == kTableLast.value());
  return kAll;
}

TableDescriptor descriptor_of(TableId table) {
  return table >= kTableNodes && table <= kTableLast ? table_descriptors()[table.value() - 1] : TableDescriptor{};
}

TableId source_table_of(TableId imported) {
  static constexpr TableId kSources[] = {kTableNodes, kTableInstances, kTableChecks, kTableConfig};
  return is_import_table(imported) ? kSources[imported.value() - kTableImportedNodes.value()] : TableId{};
}

TableId import_table_of(TableId source) {
  for (TableId table = kTableImportedNodes; is_import_table(table); table = table + 1)
    if (source_table_of(table) == source) return table;
  return TableId{};
}

Bytes import_prefix(std::string_view alias) { return Bytes(kPeerPrefix).append(alias) + '/'; }

std::uint64_t import_hash_factor(std::string_view alias) { return xxh3_64(alias) | 1U; }

bool is_catalog_table(TableId table) {
  const Audience audience = descriptor_of(table).audience;
  return audience == Audience::Agents || audience == Audience::Subscribers;
}

std::string_view table_name(TableId table) { return descriptor_of(table).name; }

std::uint64_t hash_in(const std::vector<TableHash>& hashes, TableId table) {
  for (const TableHash& entry : hashes) {
    if (entry.table_id == table) return entry.hash;
  }
  return 0;
}

std::uint64_t row_hash(TableId table, ByteView key, ByteView value) {
  if (is_import_table(table)) {
    const ServiceKey split = ServiceKey::parse(key);
    return row_hash(source_table_of(table), split.name, value) * import_hash_factor(split.peer);
  }
  Bytes bytes;
  bytes.reserve(5 + key.size() + value.size());
  bytes.push_back(static_cast<char>(table.value()));
  append_be32(bytes, static_cast<std::uint32_t>(key.size()));
  bytes.append(key);
  bytes.append(value);
  return xxh3_64(bytes);
}

Bytes key_on_node(std::string_view node_id, std::string_view id) {
  Bytes key(node_id);
  key.push_back('\0');
  key += fold_name(id);
  return key;
}

Bytes leaf_key(WallTime not_after, std::string_view serial) {
  Bytes key;
  append_be64(key, static_cast<std::uint64_t>(not_after.time_since_epoch().count()));
  key += serial;
  return key;
}

}  // namespace mesh::model
