// Rows imported from peers, and the mesh names of their services.
#include <map>

#include "model/names.h"
#include "model/service/instance_name.h"
#include "server/fsm/apply.h"
#include "server/state/levels.h"

namespace mesh::server {
namespace {

using ImportRows = std::map<std::pair<model::TableId, Bytes>, std::optional<Bytes>>;

// --- mesh names

// Returns the names of services that have no row yet, without addresses.
std::vector<model::Name> update_imported_names(Transaction& tx, std::string_view alias,
                                               const std::set<std::string>& services) {
  const model::Catalog site = tx.catalog().stored_import(alias);
  std::vector<model::Name> missing;
  for (const std::string& service : services) {
    const Bytes key = model::import_prefix(alias) + service;
    const model::Name* existing = tx.catalog().imported_name_rows().find(key);
    model::Name name = existing == nullptr ? model::Name{} : *existing;
    name.service = key;
    name.ports = mesh_ports_of(site.unjoined_instances_of(service, model::kImportedNameInstancesMax));
    if (name.ports.size() > model::kImportedNamePortsMax) name.ports.resize(model::kImportedNamePortsMax);
    name.released_at = name.released_at.value_or(tx.time());
    if (site.has_service(service)) name.released_at.reset();
    if (existing != nullptr) {
      tx.upsert(model::kTableImportedNames, key, std::move(name), existing);
    } else if (!name.released_at && model::is_mesh_name(service)) {
      missing.push_back(std::move(name));
    }
  }
  return missing;
}

// A peer at its limit reuses its own quarantined addresses, oldest first, and so cannot drain the pool.
void allocate_imported_names(Transaction& tx, std::string_view alias, std::vector<model::Name> names) {
  if (names.empty()) return;
  const Bytes prefix = model::import_prefix(alias);
  const model::RowTable<model::Name> before = tx.catalog().imported_name_rows();
  std::multimap<WallTime, const model::Name*> released;
  std::size_t held = 0;
  before.each({}, [&](const Bytes& key, const model::Name& name) {
    if (name.released_at && *name.released_at + kQuarantine <= tx.time()) {
      tx.erase(model::kTableImportedNames, key);
    } else if (key.starts_with(prefix)) {
      ++held;
      if (name.released_at) released.emplace(*name.released_at, &name);
    }
  });
  std::optional<std::uint32_t> address = kImportedAddressFirst;
  const bool has_chunks = cluster_supports(tx.state(), model::kStoredAddressesLevel);
  const std::uint32_t last = has_chunks ? model::AddressChunk(0).first() - 1 : kMeshAddressLast;
  for (model::Name& name : names) {
    if (held < model::kImportedNamesMax) {
      address = tx.catalog().lowest_free_address(*address, last);
      if (!address) return;
      name.address = model::mesh_address_text(*address);
      ++held;
    } else {
      if (released.empty()) return;
      const model::Name* oldest = released.begin()->second;
      released.erase(released.begin());
      name.address = oldest->address;
      tx.erase(model::kTableImportedNames, oldest->service);
    }
    tx.insert(model::kTableImportedNames, name.service, name);
  }
}

// --- staging

Error over_import_quota(const model::Peering& peering) {
  const model::ImportQuota quota = import_quota(peering.settings);
  return error(
      Code::Overloaded,
      "peer {} exceeds its quota of {} rows or {} bytes; export fewer services or raise MaxImportedRows",
      peering.name, quota.rows, quota.bytes);
}

void drop_staged_imports(Transaction& tx, std::string_view alias) {
  const model::RowTable<StagedImport> staged = tx.state().staged_imports();
  staged.each(model::import_prefix(alias),
              [&](const Bytes& key, const StagedImport&) { tx.erase(model::kTableStagedImports, key); });
}

Result<StagedImport> next_import_batch(const Transaction& tx, const model::Peering& peering,
                                       const model::PeerImportCommand& body) {
  StagedImport batch{peering.name, body.sequence, body.rows, body.rows.size(), 0};
  for (const model::RowChange& row : body.rows) batch.total_bytes += import_size(row);
  if (batch.total_rows > model::kImportBatchRowsMax || batch.total_bytes > model::kImportBatchBytesMax)
    return error(Code::Invalid, "an import batch exceeds {} rows or {} bytes", model::kImportBatchRowsMax,
                 model::kImportBatchBytesMax);
  if (body.sequence != 0) {
    const model::RowTable<StagedImport>& staged = tx.state().staged_imports();
    const StagedImport* previous = staged.find(staged_import_key(peering.name, body.sequence - 1));
    if (previous == nullptr || staged.find(staged_import_key(peering.name, body.sequence)) != nullptr)
      return error(Code::Conflict, "import batch {} is out of sequence", body.sequence);
    batch.total_rows += previous->total_rows;
    batch.total_bytes += previous->total_bytes;
  }
  // The largest valid change deletes every row and adds a full quota.
  const model::ImportQuota quota = import_quota(peering.settings);
  const model::Catalog& site = tx.catalog().stored_import(peering.name);
  if (batch.total_rows > site.import_rows() + quota.rows ||
      batch.total_bytes > site.import_bytes() + quota.bytes)
    return over_import_quota(peering);
  return batch;
}

// --- rows

// The importer validates the content. This checks what the tables and their hashes depend on.
Status check_imported_row(const model::Catalog& site, const model::RowChange& row) {
  if (site.row(row.table_id, row.key) != row.value)
    return error(Code::Invalid, "an imported row is not canonically encoded");
  if (row.table_id == model::kTableConfig) {
    if (!row.key.empty() && has_trait(model::config_key_kind(row.key), model::kImportable)) return {};
    return error(Code::Invalid, "configuration entries of this kind cannot be imported");
  }
  const std::string_view node_id = model::node_of_key(row.key);
  const bool is_node = row.table_id == model::kTableNodes;
  if (!model::name_fault(node_id).empty() || std::ranges::count(row.key, '\0') != (is_node ? 0 : 1) ||
      row.key.ends_with('\0'))
    return error(Code::Invalid, "an imported row has an invalid ID");
  if (row.table_id == model::kTableInstances &&
      !model::name_fault(site.instance(node_id, row.key.substr(node_id.size() + 1))->name).empty())
    return error(Code::Invalid, "an imported instance has an invalid service name");
  // Each of these is joined with every instance of the node, so their number multiplies the cost of a row.
  if (row.table_id == model::kTableChecks && site.node_check_count(node_id) > model::kImportNodeChecksMax)
    return error(Code::Overloaded, "imported node {} has more than {} node checks", node_id,
                 model::kImportNodeChecksMax);
  return {};
}

Status put_imported_row(Transaction& tx, std::string_view alias, const model::RowChange& row) {
  if (!descriptor_of(row.table_id).crosses_sites)
    return error(Code::Invalid, "rows of table {} cannot be imported", row.table_id.value());
  if (tx.catalog().stored_import(alias).row(row.table_id, row.key) == row.value) return {};
  // Results are hashed, so the decoder's message is left out.
  if (!tx.put_foreign({import_table_of(row.table_id), model::import_prefix(alias) + row.key, row.value}).ok())
    return error(Code::Invalid, "an imported row is corrupt");
  return row.value ? check_imported_row(tx.catalog().stored_import(alias), row) : Status();
}

// A change to one row of a node can touch all of its other rows.
Status check_imported_node_sizes(const model::Catalog& site, const ImportRows& rows) {
  std::set<std::string_view> nodes;
  for (const auto& [place, value] : rows)
    if (value && place.first != model::kTableConfig) nodes.insert(model::node_of_key(place.second));
  for (const std::string_view node_id : nodes) {
    const std::size_t instances = site.instances_on(node_id).size();
    if (instances > model::kImportNodeInstancesMax ||
        instances + site.checks_on(node_id).size() > model::kImportNodeRowsMax)
      return error(Code::Overloaded, "imported node {} has more than {} instances or {} rows", node_id,
                   model::kImportNodeInstancesMax, model::kImportNodeRowsMax);
  }
  return {};
}

Status commit_import(Transaction& tx, const model::Peering& peering, const ImportRows& rows) {
  const model::Catalog before = tx.catalog().stored_import(peering.name);
  for (const bool adding : {false, true})
    for (const auto& [place, value] : rows)
      if (value.has_value() == adding)
        MESH_TRY_STATUS(put_imported_row(tx, peering.name, {place.first, place.second, value}));
  // An import that is above a lowered quota may still change, but not grow.
  const model::Catalog after = tx.catalog().stored_import(peering.name);
  const model::ImportQuota quota = import_quota(peering.settings);
  if (after.import_rows() > std::max(quota.rows, before.import_rows()) ||
      after.import_bytes() > std::max(quota.bytes, before.import_bytes()))
    return over_import_quota(peering);
  MESH_TRY_STATUS(check_imported_node_sizes(after, rows));
  std::set<std::string> services;
  for (const Bytes& key : after.keys_changed_since(before, model::kTableInstances)) {
    const std::string_view node_id = model::node_of_key(key);
    for (const model::Catalog* site : {&before, &after})
      if (const auto* instance = site->instance(node_id, key.substr(node_id.size() + 1)))
        services.insert(model::fold_name(instance->name));
  }
  allocate_imported_names(tx, peering.name, update_imported_names(tx, peering.name, services));
  return {};
}

}  // namespace

Result<Applied> apply(Transaction& tx, const model::PeerImportCommand& body) {
  MESH_TRY(peering, peering_to_change(tx, body.name, body.id));
  if (!peering->is_trusted()) return error(Code::Precondition, "peering {} is not established", body.name);
  if (body.sequence == 0) drop_staged_imports(tx, body.name);
  MESH_TRY(batch, next_import_batch(tx, *peering, body));
  if (body.more) {
    tx.put(model::kTableStagedImports, staged_import_key(body.name, body.sequence), encode(batch));
    return Applied{true, body.id};
  }
  ImportRows rows;
  const auto collect = [&](const Bytes&, const StagedImport& staged) {
    for (const model::RowChange& row : staged.rows) rows[{row.table_id, row.key}] = row.value;
  };
  tx.state().staged_imports().each(model::import_prefix(body.name), collect);
  collect({}, batch);
  drop_staged_imports(tx, body.name);
  const auto port_sources = [&tx] {
    return std::pair(tx.catalog().table_hash(model::kTableImportedNames),
                     tx.catalog().table_hash(model::kTableImportedConfig));
  };
  const auto before = port_sources();
  MESH_TRY_STATUS(commit_import(tx, *peering, rows));
  if (port_sources() != before) update_names_routed_to_peers(tx);
  return Applied{true, body.id};
}

bool erase_import_batch(Transaction& tx, std::string_view alias) {
  drop_staged_imports(tx, alias);
  const model::Catalog before = tx.catalog().stored_import(alias);
  // Instances go first, because removing a node touches every instance that is still on it.
  model::RowCursor cursor{model::kTableInstances, {}, false};
  std::vector<model::RowChange> rows = before.next_rows(cursor, model::kImportBatchBytesMax);
  if (cursor.done) {
    cursor = {};
    for (model::RowChange& row : before.next_rows(cursor, model::kImportBatchBytesMax))
      if (row.table_id == model::kTableNodes) rows.push_back(std::move(row));
  }
  rows.resize(std::min(rows.size(), model::kImportBatchRowsMax));
  for (const model::RowChange& row : rows)
    tx.erase(import_table_of(row.table_id), model::import_prefix(alias) + row.key);
  const model::Catalog after = tx.catalog().stored_import(alias);
  std::set<std::string> gone = after.services_changed_since(before);
  std::erase_if(gone, [&](const std::string& service) { return after.has_service(service); });
  update_imported_names(tx, alias, gone);
  return after.import_rows() == 0;
}

}  // namespace mesh::server
