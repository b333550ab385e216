// The part of Catalog that holds peerings, mesh gateways and the nested catalog of each peer.
#include "base/check.h"
#include "model/catalog/catalog.h"
#include "model/names.h"

namespace mesh::model {
namespace {

const Catalog& empty_import() {
  static const Catalog empty;
  return empty;
}

std::vector<const MeshGateway*> prefer_dedicated(std::vector<const MeshGateway*> gateways) {
  if (std::ranges::any_of(gateways, &MeshGateway::dedicated))
    std::erase_if(gateways, [](const MeshGateway* gateway) { return !gateway->dedicated; });
  return gateways;
}

}  // namespace

// --- queries

const Peering* Catalog::peering(std::string_view alias) const { return peerings_.find(fold_name(alias)); }

const Peering* Catalog::peering_of_cluster(std::string_view cluster_id) const {
  for (const auto& [alias, stored] : peerings_.rows())
    if (stored.value->is_trusted() && same_name(stored.value->remote->cluster_id, cluster_id))
      return stored.value.get();
  return nullptr;
}

std::vector<const Peering*> Catalog::peerings() const { return rows_of(peerings_); }

std::vector<const MeshGateway*> Catalog::mesh_gateways() const { return rows_of(gateways_); }

std::vector<const MeshGateway*> Catalog::relay_gateways() const { return prefer_dedicated(mesh_gateways()); }

std::vector<const MeshGateway*> Catalog::linked_gateways(std::string_view alias) const {
  const Peering* peer = peering(alias);
  if (peer == nullptr || !peer->is_trusted()) return {};
  std::vector<const MeshGateway*> out = mesh_gateways();
  std::erase_if(out, [&](const MeshGateway* gateway) {
    return gateway->failed || std::ranges::count(gateway->linked_peers, peer->name) == 0;
  });
  return prefer_dedicated(std::move(out));
}

bool Catalog::peer_reachable(std::string_view alias) const { return !linked_gateways(alias).empty(); }

const Catalog* Catalog::imported(std::string_view alias) const {
  const Peering* peer = peering(alias);
  return peer != nullptr && peer->is_trusted() ? &stored_import(peer->name) : nullptr;
}

const Catalog& Catalog::stored_import(std::string_view alias) const {
  const auto* site = imports_.find(import_prefix(alias));
  return site == nullptr ? empty_import() : **site;
}

Catalog::ImportedService Catalog::imported_service(std::string_view key_text) const {
  ServiceKey key = ServiceKey::parse(key_text);
  const Catalog* site = is_peer_key(key.name) ? nullptr : imported(key.peer);
  if (site == nullptr) return {empty_import(), {}, floor(trust_index_)};
  return {*site, std::move(key.name), 0};
}

bool Catalog::is_active(const Name& name) const {
  if (name.released_at) return false;
  return !is_peer_key(name.service) || imported(ServiceKey::parse(name.service).peer) != nullptr;
}

std::vector<const Name*> Catalog::imported_names() const {
  std::vector<const Name*> out;
  for (const Peering* peer : peerings()) {
    if (!peer->is_trusted()) continue;
    imported_names_.each(import_prefix(peer->name), [&](const Bytes&, const Name& name) {
      if (!name.released_at) out.push_back(&name);
    });
  }
  return out;
}

std::size_t Catalog::imported_instance_count() const {
  std::size_t count = 0;
  for (const auto& [prefix, site] : imports_) count += site->instance_count();
  return count;
}

// --- changes

// Copies the nested catalog only if another version shares it, so a run of rows changes it in place.
// Dropping `site` on return orders the caller's writes after the reads of threads that released it.
Catalog& Catalog::edit_import(const Bytes& prefix) {
  std::shared_ptr<Catalog> site = *imports_.find(prefix);
  imports_.erase(prefix);
  if (site.use_count() > 1) site = std::make_shared<Catalog>(*site);
  imports_.set(prefix, site);
  return *site;
}

void Catalog::edit_imports(const std::function<void(Catalog&)>& edit) {
  const auto before = imports_;
  for (const auto& [prefix, site] : before) edit(edit_import(prefix));
}

Catalog& Catalog::open_import(std::string_view alias, std::uint64_t index) {
  const Bytes prefix = import_prefix(alias);
  if (!imports_.contains(prefix)) {
    auto created = std::make_shared<Catalog>();
    created->is_import_ = true;
    created->in_partial_catalog_ = is_partial();
    created->base_index_ = std::max(base_index_, index);
    imports_.set(prefix, std::move(created));
    topics_.each(Topic::service(prefix).key,
                 [&](const Bytes&, const Topic& topic) { mirror_topic(topic, true, index); });
  }
  Catalog& site = edit_import(prefix);
  site.index_ = index;
  return site;
}

void Catalog::drop_import_if_unused(std::string_view alias) {
  if (peerings_.find(alias) == nullptr && stored_import(alias).import_rows() == 0)
    imports_.erase(import_prefix(alias));
}

// A nested catalog has its peer's topics under their own names, so that it knows what is loaded.
void Catalog::mirror_topic(const Topic& topic, bool held, std::uint64_t index) {
  const auto [alias, own] = topic.split();
  if (!topic.is_service() || !imports_.contains(import_prefix(alias))) return;
  const RowChange mirrored{kTableTopics, own.key, held ? std::optional(encode(own)) : std::nullopt};
  const Status stored = edit_import(import_prefix(alias)).change(mirrored, index);
  CHECK(stored.ok(), "a valid topic must also be valid at its source");
}

Status Catalog::change_import(const RowChange& row, std::uint64_t index) {
  const ServiceKey key = ServiceKey::parse(row.key);
  if (is_import_ || !is_dns_label(key.peer) || is_peer_key(key.name))
    return error(Code::Corrupt, "an imported row has an invalid key");
  const TableId source = source_table_of(row.table_id);
  Catalog& site = open_import(key.peer, index);
  const std::uint64_t before = site.table_hash(source);
  Status status = site.change({source, key.name, row.value}, index);
  const std::uint64_t added = site.table_hash(source) - before;
  hashes_.at(row.table_id.value()) += added * import_hash_factor(key.peer);
  drop_import_if_unused(key.peer);
  return status;
}

void Catalog::on_change(const RowTable<Peering>::Change& change, std::uint64_t index) {
  peerings_index_ = index;
  const auto trusted_id = [](const std::shared_ptr<const Peering>& peer) {
    return peer && peer->is_trusted() ? std::optional(peer->id) : std::nullopt;
  };
  const std::string& alias = (change.after ? change.after : change.before)->name;
  if (trusted_id(change.before) != trusted_id(change.after)) {
    trust_index_ = index;
    open_import(alias, index).raise_index_floor(index);
  }
  drop_import_if_unused(alias);
}

void Catalog::on_change(const RowTable<MeshGateway>::Change& /*change*/, std::uint64_t index) {
  peerings_index_ = index;
}

// --- rows and differences

void Catalog::append_import_rows(RowCursor& cursor, std::size_t bytes_max,
                                 std::vector<RowChange>& out) const {
  const TableId source = source_table_of(cursor.table);
  const ServiceKey resume = ServiceKey::parse(cursor.after);
  const Bytes first = resume.is_local() ? Bytes() : import_prefix(resume.peer);
  for (auto it = imports_.lower_bound(first); it != imports_.end(); ++it) {
    RowCursor inner{source, it->first == first ? resume.name : Bytes(), false};
    std::size_t next = out.size();
    it->second->append_rows(inner, bytes_max, out, source);
    for (; next < out.size(); ++next) {
      out[next].table_id = cursor.table;
      cursor.after = out[next].key = it->first + out[next].key;
    }
    if (inner.table == source) return;
  }
  cursor = {cursor.table + 1, {}, false};
}

std::vector<Bytes> Catalog::import_keys_changed_since(const Catalog& older, TableId table) const {
  std::vector<Bytes> out;
  imports_.each_difference(older.imports_, [&](const Bytes& prefix, const auto* before, const auto* after) {
    const Catalog& was = before == nullptr ? empty_import() : **before;
    const Catalog& now = after == nullptr ? empty_import() : **after;
    for (const Bytes& key : now.keys_changed_since(was, source_table_of(table))) out.push_back(prefix + key);
  });
  return out;
}

void Catalog::add_changed_imports(const Catalog& older, std::set<std::string>& out) const {
  imports_.each_difference(older.imports_, [&](const Bytes& prefix, auto, auto) {
    const ImportedService was = older.imported_service(prefix);
    for (const std::string& name : imported_service(prefix).site.services_changed_since(was.site))
      out.insert(prefix + name);
  });
}

}  // namespace mesh::model
