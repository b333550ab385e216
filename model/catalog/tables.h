// The replicated tables and the one form in which their changes travel. A ChangeSet is what one applied
// command changed; the same value is the batch for the disk, the delta of a watch stream and the input of the
// state hash (docs/internals/formats/state.md has the list of tables, keys and values).
//
// Glossary: row = (table, key, value bytes); the key is a function of the value. catalog table = one that
// agents replicate. To add a table: an id and a descriptor here, its key below if it has more than one part,
// and the page above. Values; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.h"
#include "base/schema/message.h"
#include "base/strong.h"
#include "base/time.h"

namespace mesh::model {

struct TableIdTag;
using TableId = Strong<TableIdTag, std::uint32_t>;

inline constexpr TableId kTableNodes{1};
inline constexpr TableId kTableInstances{2};
inline constexpr TableId kTableChecks{3};
inline constexpr TableId kTableNames{4};
inline constexpr TableId kTableIntentions{5};
inline constexpr TableId kTableRoots{6};
inline constexpr TableId kTableCluster{7};  // one row, with an empty key
inline constexpr TableId kTableServers{8};
inline constexpr TableId kTableRemovals{9};
inline constexpr TableId kTableGrants{10};
inline constexpr TableId kTableConfig{11};
inline constexpr TableId kTableAcl{12};
inline constexpr TableId kTableQueries{13};
inline constexpr TableId kTableRevocations{14};
inline constexpr TableId kTableExtendedConfig{15};  // see config_table()
inline constexpr TableId kTableKv{16};
inline constexpr TableId kTableRequests{17};
inline constexpr TableId kTableClock{18};  // one row, with an empty key
inline constexpr TableId kTableJoinTokens{19};
inline constexpr TableId kTableManagementTokens{20};
inline constexpr TableId kTableSealedKeys{21};
inline constexpr TableId kTableMembers{22};
inline constexpr TableId kTableLeaves{23};
inline constexpr TableId kTableRestore{24};  // what a restore under way has staged
inline constexpr TableId kTableSessions{25};
inline constexpr TableId kTableLockDelays{26};
inline constexpr TableId kTableHistory{27};
inline constexpr TableId kTableSettings{28};  // one row, with an empty key
inline constexpr TableId kTableNodeNames{29};
inline constexpr TableId kTableAddresses{30};
inline constexpr TableId kTableTopics{31};
inline constexpr TableId kTablePeerings{32};
inline constexpr TableId kTableMeshGateways{33};
inline constexpr TableId kTableImportedNodes{34};
inline constexpr TableId kTableImportedInstances{35};
inline constexpr TableId kTableImportedChecks{36};
inline constexpr TableId kTableImportedConfig{37};
inline constexpr TableId kTableImportedNames{38};
inline constexpr TableId kTableStagedImports{39};
inline constexpr TableId kTableAclSettings{40};  // at most one row, with an empty key
inline constexpr TableId kTableTokenSecrets{41};
inline constexpr TableId kTableGatewayConfig{42};  // see config_table()
inline constexpr TableId kTableQuotas{43};
inline constexpr TableId kTableKvTombstones{44};
inline constexpr TableId kTableSilences{45};
inline constexpr TableId kTableAddressHolds{46};
inline constexpr TableId kTablePrincipals{47};
inline constexpr TableId kTableForwarders{48};
inline constexpr TableId kTableLast = kTableForwarders;  // that this release knows

inline constexpr TableId kConfigTables[] = {kTableConfig, kTableExtendedConfig, kTableGatewayConfig};
[[nodiscard]] inline bool is_config_table(TableId table) { return table == kTableConfig || table == kTableExtendedConfig || table == kTableGatewayConfig; }

enum class Audience : std::uint8_t {
  Servers,
  Agents,       // every agent holds every row
  Subscribers,  // a partial catalog holds the rows of its topics; keys begin with a node ID
  Derived,      // only in partial catalogs; servers compute the rows and do not store them
};
// Tables that describe the cluster's present members and sessions survive a restore.
enum class OnRestore : std::uint8_t { Keep, Replace };
struct TableDescriptor {
  TableId id{};
  std::string_view name{};
  Audience audience = Audience::Servers;
  OnRestore on_restore = OnRestore::Keep;
  bool crosses_sites = false;  // peers import rows of this table
};
[[nodiscard]] std::span<const TableDescriptor> table_descriptors();  // in order of ID
[[nodiscard]] TableDescriptor descriptor_of(TableId table);          // the default for an unknown table

// Each table that crosses sites has an import table, whose keys are import_prefix() plus the peer's own key.
// These two map between them, and return TableId{} for any other table.
[[nodiscard]] TableId import_table_of(TableId source);
[[nodiscard]] TableId source_table_of(TableId imported);
[[nodiscard]] inline bool is_import_table(TableId table) { return table >= kTableImportedNodes && table <= kTableImportedConfig; }
[[nodiscard]] Bytes import_prefix(std::string_view alias);  // "peer/west/"
// The hash of an imported row is its hash at the source times this odd number, so sums convert too.
[[nodiscard]] std::uint64_t import_hash_factor(std::string_view alias);

// Whether a complete catalog has the table.
[[nodiscard]] bool is_catalog_table(TableId table);

// "kv", for people; "" for one that this release does not know.
[[nodiscard]] std::string_view table_name(TableId table);

// The new value of one row; no value: the row is deleted.
#define MESH_ROW_CHANGE_FIELDS(F)                         \
  F(1, TableId, table_id, "Table", "id of the table")     \
  F(2, std::string, key, "Key", "key of the row", kBytes) \
  F(3, std::optional<std::string>, value, "Value", "absent: deleted", kBytes)
struct RowChange {
  MESH_MESSAGE(RowChange, MESH_ROW_CHANGE_FIELDS)
};

// A row occurs at most once. The order is that of the command's steps.
#define MESH_CHANGE_SET_FIELDS(F)                                  \
  F(1, std::uint64_t, index, "Index", "Raft index of the command") \
  F(2, std::vector<RowChange>, rows, "Rows", "what changed")
struct ChangeSet {
  MESH_MESSAGE(ChangeSet, MESH_CHANGE_SET_FIELDS)
};

// The hash of one table's rows, the sum of row_hash over them; 0 for a table without rows.
#define MESH_TABLE_HASH_FIELDS(F)                     \
  F(1, TableId, table_id, "Table", "id of the table") \
  F(2, std::uint64_t, hash, "Hash", "sum of row_hash over its rows")
struct TableHash {
  MESH_MESSAGE(TableHash, MESH_TABLE_HASH_FIELDS)
};
// Of the table in the list; 0 if it is not there.
[[nodiscard]] std::uint64_t hash_in(const std::vector<TableHash>& hashes, TableId table);

// Part of the state hash: the hash of the whole state is the sum of these over all rows, modulo 2^64.
[[nodiscard]] std::uint64_t row_hash(TableId table, ByteView key, ByteView value);

// Keys of two parts: node id, 0x00, folded service or check id (fold_name). The first part alone, with its
// 0x00, is the prefix of all rows of a node.
[[nodiscard]] Bytes key_on_node(std::string_view node_id, std::string_view id);
[[nodiscard]] inline std::string_view node_of_key(ByteView key) { return key.substr(0, key.find('\0')); }

// Key of a leaf: when it expires, 8 bytes big-endian, then its serial; so the rows are in order of expiry.
[[nodiscard]] Bytes leaf_key(WallTime not_after, std::string_view serial);

}  // namespace mesh::model
