// How one row changes a catalog: the row itself, what is derived from it, and the indexes that it moves.
#include <algorithm>
#include <charconv>
#include <set>

#include "base/check.h"
#include "model/catalog/catalog.h"
#include "model/catalog/catalog_loader.h"
#include "model/names.h"

namespace mesh::model {

namespace {

Bytes key_of(const Node& row) { return Bytes(std::string_view(row.id)); }
Bytes key_of(const ServiceInstance& row) { return key_on_node(row.node_id, row.id); }
Bytes key_of(const Check& row) { return key_on_node(row.node_id, row.check_id); }
Bytes key_of(const Name& row) { return fold_name(row.service); }
Bytes key_of(const Intention& row) { return row.id; }
Bytes key_of(const CaRoot& row) { return row.id; }
Bytes key_of(const Cluster&) { return {}; }
Bytes key_of(const Server& row) { return server_key(row.server_id); }
Bytes key_of(const Removal& row) { return row.node_id.text(); }
Bytes key_of(const Revocation& row) { return row.serial; }
Bytes key_of(const Grant& row) { return row.id; }
Bytes key_of(const ConfigEntry& row) { return config_key(row.kind, row.name); }
Bytes key_of(const AclObject& row) { return acl_key(row.kind, row.id); }
Bytes key_of(const AclSettings&) { return {}; }
Bytes key_of(const Principal& row) { return fold_name(row.name); }
Bytes key_of(const Forwarder& row) { return row.node_id.text(); }
Bytes key_of(const PreparedQuery& row) { return row.id; }
Bytes key_of(const ClusterSettings&) { return {}; }
Bytes key_of(const Topic& row) { return row.key; }
Bytes key_of(const Peering& row) { return row.name; }
Bytes key_of(const MeshGateway& row) { return row.node_id.text(); }

std::set<std::string> distinct_tags(const ServiceInstance& instance) {
  return {instance.tags.begin(), instance.tags.end()};
}

bool same_listing(const std::shared_ptr<const ServiceTags>& a, const std::shared_ptr<const ServiceTags>& b) {
  if (a == nullptr || b == nullptr) return a == b;
  bool same = true;
  b->tags.each_difference(a->tags, [&](const std::string&, auto before, auto after) {
    if (before == nullptr || after == nullptr) same = false;
  });
  return same;
}

std::shared_ptr<const ServiceInstance> server_instance(const Server& server) {
  auto instance = std::make_shared<ServiceInstance>();
  instance->node_id = server.node_id;
  instance->id = instance->name = kServerService;
  const std::string_view port = std::string_view(server.address).substr(server.address.rfind(':') + 1);
  std::from_chars(port.data(), port.data() + port.size(), instance->port);
  instance->weights = {.passing = 1, .warning = 1};
  instance->create_index = server.create_index;
  instance->modify_index = server.modify_index;
  return instance;
}

}  // namespace

Result<Catalog> Catalog::with_changes(const ChangeSet& changes) const {
  if (changes.index < index_) {
    return error(Code::Precondition, "changes of index {} after index {}", changes.index, index_);
  }
  Catalog next = *this;
  for (const RowChange& row : changes.rows) MESH_TRY_STATUS(next.change(row, changes.index));
  next.index_ = changes.index;
  return next;
}

Result<Catalog> Catalog::with_snapshot(std::uint64_t index, std::span<const RowChange> rows) const {
  CatalogLoader loader(*this, index);
  MESH_TRY_STATUS(loader.add(rows));
  return loader.finish();
}

void Catalog::advance(std::uint64_t index) {
  CHECK(index >= index_, "index {} after {}", index, index_);
  index_ = index;
}

void Catalog::loaded_at(std::uint64_t index) {
  base_index_ = index_ = index;
  edit_imports([index](Catalog& site) { site.loaded_at(index); });
}

void Catalog::raise_index_floor(std::uint64_t index) {
  if (index <= base_index_) return;
  base_index_ = index;
  edit_imports([index](Catalog& site) { site.raise_index_floor(index); });
}

Status Catalog::change(const RowChange& row, std::uint64_t index) {
  if (is_import_table(row.table_id)) return change_import(row, index);
  Status status;
  each_table([&](auto rows, TableId id) {
    if (id == row.table_id) status = this->change_in(this->*rows, row, index);
  });
  return status;
}

template <class T>
Status Catalog::change_in(RowTable<T>& table, const RowChange& row, std::uint64_t index) {
  MESH_TRY(prepared, RowTable<T>::prepare(row).context("while reading a row of {}", T::table().name));
  if constexpr (!std::is_same_v<T, NodeName> && !std::is_same_v<T, PackedAddresses>) {
    if (prepared.value && key_of(*prepared.value) != row.key) {
      return error(Code::Corrupt, "a row of {} does not belong to its key", T::table().name);
    }
  }
  if constexpr (std::is_same_v<T, Topic>) {
    if (prepared.value && !prepared.value->is_valid()) return error(Code::Corrupt, "invalid subscription topic");
  }
  if constexpr (std::is_same_v<T, Name>) {
    if (prepared.value && !mesh_address_value(prepared.value->address)) {
      return error(Code::Corrupt, "the mesh address of {} is no IPv4 address", prepared.value->service);
    }
  }
  const auto change = table.put(row.key, std::move(prepared));
  if (change.same || (!change.before && !change.after)) return {};
  hashes_[row.table_id.value()] += change.hash_added;
  if (is_import_ && row.table_id != kTableTopics) {
    if (change.before) bytes_.imported -= row.key.size() + encode(*change.before).size();
    if (change.after) bytes_.imported += row.key.size() + row.value->size();
  }
  if constexpr (std::is_same_v<T, NodeName>) {
    on_node_name(row.key, change, index);
  } else if constexpr (!std::is_same_v<T, ClusterSettings> && !std::is_same_v<T, PackedAddresses>) {
    on_change(change, index);
  }
  return {};
}

// --- nodes

void Catalog::on_change(const RowTable<Node>::Change& change, std::uint64_t index) {
  if (change.before) {
    // Unless another node has taken the name in the same change set.
    const std::string folded = fold_name(change.before->name);
    const NodeId* owner = node_ids_.find(folded);
    if (owner != nullptr && *owner == change.before->id) node_ids_.erase(folded);
  }
  nodes_index_ = index;
  const NodeId& id = change.after ? change.after->id : change.before->id;
  if (change.after) {
    node_ids_.set(fold_name(change.after->name), id);
    node_states_.set(std::string(std::string_view(id)), {index, index});
  } else {
    node_states_.erase(std::string_view(id));
    nodes_gone_index_ = index;
  }
  touch_services_on(id, index, true, change.hash_added);
}

void Catalog::touch_node(const NodeId& id, std::uint64_t index, std::uint64_t NodeState::*which) {
  const NodeState* state = node_states_.find(std::string_view(id));
  if (state == nullptr) return;
  NodeState next = *state;
  next.*which = index;
  node_states_.set(std::string(std::string_view(id)), next);
}

// The node's row (rows_too) or its own checks changed: that shows in every service on it.
void Catalog::touch_services_on(const NodeId& id, std::uint64_t index, bool rows_too, std::uint64_t hash_added) {
  for (const ServiceInstance* instance : instances_on(id)) touch_service(instance->name, index, rows_too, hash_added);
}

void Catalog::on_node_name(const Bytes& id, const RowTable<NodeName>::Change& change, std::uint64_t index) {
  if (change.before) {
    const std::string folded = fold_name(change.before->name);
    const std::string* owner = listed_node_ids_.find(folded);
    if (owner != nullptr && *owner == id) listed_node_ids_.erase(folded);
    nodes_gone_index_ = index;
  }
  if (change.after) listed_node_ids_.set(fold_name(change.after->name), id);
  nodes_index_ = index;
}

// Rows may have been deleted while the topic was not loaded, so its indexes start here.
void Catalog::on_change(const RowTable<Topic>::Change& change, std::uint64_t index) {
  if (!is_partial()) raise_index_floor(index);
  if (topics_.size() <= 1) edit_imports([this](Catalog& site) { site.in_partial_catalog_ = is_partial(); });
  const Topic& topic = change.after ? *change.after : *change.before;
  if (topic.is_imported()) return mirror_topic(topic, change.after != nullptr, index);
  if (!change.after) return;
  const std::string name(change.after->name());
  if (change.after->is_node() && node_states_.contains(name)) node_states_.set(name, {index, index});
  if (!change.after->is_service()) return;
  touch_service(name, index, true, 0);
  if (!has_service(name)) services_gone_index_ = index;
}

// --- instances

void Catalog::on_change(const RowTable<ServiceInstance>::Change& change, std::uint64_t index) {
  instances_index_ = index;
  const std::shared_ptr<const ServiceTags> old_listing = listing(change.before);
  const std::shared_ptr<const ServiceTags> new_listing = listing(change.after);
  by_service_.replace(change.before, change.after);
  // First in, then out: a service whose only instance is replaced does not go away in between.
  if (change.after) add_instance(*change.after, index, change.hash_after);
  if (change.before) drop_instance(*change.before, index, change.hash_before);
  if (!same_listing(old_listing, listing(change.before)) ||
      !same_listing(new_listing, listing(change.after))) {
    services_index_ = index;
  }
  touch_node(change.after ? change.after->node_id : change.before->node_id, index, &NodeState::index);
}

// What the list of services shows of the instance's service now; null if there is no such service.
std::shared_ptr<const ServiceTags> Catalog::listing(
    const std::shared_ptr<const ServiceInstance>& instance) const {
  const ServiceState* state = instance == nullptr ? nullptr : services_.find(fold_name(instance->name));
  return state == nullptr ? nullptr : state->tags;
}

void Catalog::add_instance(const ServiceInstance& instance, std::uint64_t index, std::uint64_t own_hash) {
  const std::string folded = fold_name(instance.name);
  const ServiceState* state = services_.find(folded);
  auto tags = std::make_shared<ServiceTags>(state == nullptr ? ServiceTags{} : *state->tags);
  if (state == nullptr) tags->name = instance.name;
  ++tags->instances;
  for (const std::string& tag : distinct_tags(instance)) {
    const std::size_t* count = tags->tags.find(tag);
    tags->tags.set(tag, count == nullptr ? 1 : *count + 1);
  }
  services_.set(folded, {std::move(tags), index, index, (state == nullptr ? 0 : state->hash) + own_hash + joined_hash(instance)});
}

void Catalog::drop_instance(const ServiceInstance& instance, std::uint64_t index, std::uint64_t own_hash) {
  const std::string folded = fold_name(instance.name);
  const ServiceState* state = services_.find(folded);
  CHECK(state != nullptr && state->tags->instances > 0, "an instance of the unknown service {}",
        instance.name);
  auto tags = std::make_shared<ServiceTags>(*state->tags);
  --tags->instances;
  for (const std::string& tag : distinct_tags(instance)) {
    if (const std::size_t count = *tags->tags.find(tag); count > 1) {
      tags->tags.set(tag, count - 1);
    } else {
      tags->tags.erase(tag);
    }
  }
  if (tags->instances == 0) {
    services_.erase(folded);
    services_gone_index_ = index;
  } else {
    services_.set(folded, {std::move(tags), index, index, state->hash - own_hash - joined_hash(instance)});
  }
}

// --- checks

void Catalog::on_change(const RowTable<Check>::Change& change, std::uint64_t index) {
  checks_index_ = index;
  by_instance_.replace(change.before, change.after);
  if (change.before) touch_checked(*change.before, index, -change.hash_before);
  if (change.after) touch_checked(*change.after, index, change.hash_after);
}

void Catalog::touch_checked(const Check& check, std::uint64_t index, std::uint64_t hash_added) {
  touch_node(check.node_id, index, &NodeState::checks_index);
  if (check.service_id.empty()) return touch_services_on(check.node_id, index, false, hash_added);
  const ServiceInstance* checked = instance(check.node_id, check.service_id);
  if (checked != nullptr) touch_service(checked->name, index, false, hash_added);
}

void Catalog::touch_service(std::string_view service, std::uint64_t index, bool rows_too, std::uint64_t hash_added) {
  const std::string folded = fold_name(service);
  const ServiceState* state = services_.find(folded);
  if (state == nullptr) return;
  ServiceState next = *state;
  if (rows_too) next.index = index;
  next.health_index = index;
  next.hash += hash_added;
  services_.set(folded, std::move(next));
}

// --- names, intentions, roots

void Catalog::on_change(const RowTable<Name>::Change& change, std::uint64_t /*index*/) {
  if (change.before) {
    by_address_.remove(*mesh_address_value(change.before->address), change.before);
    for (const std::uint32_t chunk : change.before->chunks) by_chunk_.remove(chunk, change.before);
  }
  if (!change.after) return;
  by_address_.add(*mesh_address_value(change.after->address), change.after);
  for (const std::uint32_t chunk : change.after->chunks) by_chunk_.add(chunk, change.after);
}

void Catalog::on_change(const RowTable<Intention>::Change& change, std::uint64_t index) {
  intentions_index_ = index;
  by_destination_.replace(change.before, change.after);
}

void Catalog::on_change(const RowTable<CaRoot>::Change&, std::uint64_t index) { roots_index_ = index; }

void Catalog::on_change(const RowTable<Cluster>::Change&, std::uint64_t index) { cluster_index_ = index; }

void Catalog::on_change(const RowTable<Server>::Change& change, std::uint64_t index) {
  servers_index_ = index;
  if (change.before) server_instances_.erase(key_of(*change.before));
  if (change.after) server_instances_.set(key_of(*change.after), server_instance(*change.after));
}

void Catalog::on_change(const RowTable<Removal>::Change&, std::uint64_t index) { removals_index_ = index; }
void Catalog::on_change(const RowTable<Revocation>::Change&, std::uint64_t index) { revocations_index_ = index; }

void Catalog::on_change(const RowTable<Grant>::Change&, std::uint64_t index) { grants_index_ = index; }

void Catalog::on_change(const RowTable<ConfigEntry>::Change& change, std::uint64_t index) {
  config_index_ = index;
  if (change.before) bytes_.config -= encode(*change.before).size();
  if (change.after) bytes_.config += encode(*change.after).size();
}

// The setting changes how tokens and prepared queries are shown.
void Catalog::on_change(const RowTable<AclSettings>::Change&, std::uint64_t index) { acl_index_ = queries_index_ = index; }

void Catalog::on_change(const RowTable<PreparedQuery>::Change&, std::uint64_t index) { queries_index_ = index; }

void Catalog::on_change(const RowTable<AclObject>::Change& change, std::uint64_t index) {
  acl_index_ = index;
  acl_by_name_.replace(change.before, change.after);
  if (change.before) {
    bytes_.acl -= encode(*change.before).size();
    const AclObjectPtr* owner = by_secret_hash_.find(change.before->secret_hash);
    if (owner != nullptr && *owner == change.before) by_secret_hash_.erase(change.before->secret_hash);
  }
  if (change.after) bytes_.acl += encode(*change.after).size();
  if (change.after && !change.after->secret_hash.empty()) by_secret_hash_.set(change.after->secret_hash, change.after);
}

}  // namespace mesh::model
