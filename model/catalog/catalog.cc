#include "model/catalog/catalog.h"

#include <algorithm>
#include <charconv>
#include <numeric>

#include "base/check.h"
#include "model/names.h"

namespace mesh::model {

namespace {

Bytes node_prefix(std::string_view node_id) { return key_on_node(node_id, {}); }

}  // namespace

CheckStatus worst_status(std::span<const Check* const> checks) {
  CheckStatus worst = CheckStatus::Passing;
  for (const Check* check : checks) worst = std::min(worst, check->status);
  return worst;
}

std::uint64_t Catalog::hash() const { return std::accumulate(hashes_.begin(), hashes_.end(), std::uint64_t{0}); }

std::vector<TableHash> Catalog::table_hashes() const {
  std::vector<TableHash> out;
  for (const TableDescriptor& table : table_descriptors())
    if (is_catalog_table(table.id) || table_hash(table.id) != 0) out.push_back({table.id, table_hash(table.id)});
  return out;
}

bool Catalog::agrees_with(const std::vector<TableHash>& theirs) const {
  return std::ranges::all_of(table_descriptors(), [&](const TableDescriptor& table) {
    if (table.id == kTableAddresses && !holds(Topic::addresses())) return true;
    const bool by_topic = is_partial() && (table.audience == Audience::Subscribers || table.id == kTableTopics);
    return by_topic || hash_in(theirs, table.id) == table_hash(table.id);
  });
}

// --- nodes

const Node* Catalog::node(std::string_view id) const { return nodes_.find(id); }

const Node* Catalog::node_by_name(std::string_view name) const {
  const NodeId* id = node_ids_.find(fold_name(name));
  return id == nullptr ? nullptr : nodes_.find(*id);
}

const Node* Catalog::find_node(std::string_view id_or_name) const {
  const Node* found = node(id_or_name);
  return found != nullptr ? found : node_by_name(id_or_name);
}

std::vector<const Node*> Catalog::nodes() const {
  std::vector<const Node*> out;
  out.reserve(nodes_.size());
  for (const auto& [name, id] : node_ids_) {
    if (const Node* node = nodes_.find(id)) out.push_back(node);
  }
  return out;
}

std::vector<const ServiceInstance*> Catalog::instances_on(std::string_view node_id) const { return rows_of(instances_, node_prefix(node_id)); }

std::vector<const Check*> Catalog::checks_on(std::string_view node_id) const { return rows_of(checks_, node_prefix(node_id)); }

// --- services

std::vector<ServiceSummary> Catalog::services() const {
  std::vector<ServiceSummary> out;
  out.reserve(services_.size());
  for (const auto& [folded, state] : services_) {
    ServiceSummary& summary = out.emplace_back(ServiceSummary{state.tags->name, {}, state.tags->instances});
    for (const auto& [tag, count] : state.tags->tags) summary.tags.push_back(tag);
  }
  return out;
}

std::size_t Catalog::instance_count(std::string_view service) const {
  if (is_peer_key(service)) {
    const ImportedService remote = imported_service(service);
    return remote.site.instance_count(remote.name);
  }
  const ServiceState* state = services_.find(fold_name(service));
  return state == nullptr ? 0 : state->tags->instances;
}

bool Catalog::has_service(std::string_view name) const { return instance_count(name) != 0; }

template <class Visitor>
void Catalog::each_instance_of(std::string_view service, Visitor visit) const {
  for (auto it = by_service_.lower_bound({{service}}); it != by_service_.end(); ++it) {
    if (!same_name(it->row->name, service)) return;
    visit(*it->row);
  }
}

std::vector<InstanceView> Catalog::instances_of(std::string_view service) const {
  if (is_peer_key(service)) {
    const ImportedService remote = imported_service(service);
    return remote.site.instances_of(remote.name);
  }
  std::vector<InstanceView> out;
  each_instance_of(service, [&](const ServiceInstance& instance) {
    const Node* node = nodes_.find(instance.node_id);
    if (node == nullptr) return;
    InstanceView& view = out.emplace_back(InstanceView{node, &instance, {}, CheckStatus::Passing});
    join_checks(view);
  });
  return out;
}

std::vector<InstanceView> Catalog::unjoined_instances_of(std::string_view service, std::size_t count_max) const {
  std::vector<InstanceView> out;
  for (auto it = by_service_.lower_bound({{service}}); it != by_service_.end(); ++it) {
    if (out.size() == count_max || !same_name(it->row->name, service)) break;
    out.push_back({nullptr, &*it->row, {}, CheckStatus::Passing});
  }
  return out;
}

void Catalog::join_checks(InstanceView& view) const {
  const auto add = [&](std::string_view service_id) {
    by_instance_.each_in({view.node->id, {service_id}}, [&](const Check& found) { view.checks.push_back(&found); });
  };
  add({});
  add(view.instance->id);
  view.status = worst_status(view.checks);
}

std::vector<InstanceView> Catalog::connect_instances_of(std::string_view service) const {
  std::vector<InstanceView> out;
  instances_.each({}, [&](const Bytes&, const ServiceInstance& one) {
    const bool fits = one.kind == ServiceKind::ConnectProxy ? same_name(one.proxy->service, service) : one.connect->native && same_name(one.name, service);
    const Node* host = fits ? node(one.node_id) : nullptr;
    if (host != nullptr) join_checks(out.emplace_back(InstanceView{.node = host, .instance = &one, .checks = {}}));
  });
  return out;
}

const ServiceInstance* Catalog::instance(std::string_view node_id, std::string_view service_id) const {
  return instances_.find(key_on_node(node_id, service_id));
}

// --- checks

const Check* Catalog::check(std::string_view node_id, std::string_view check_id) const {
  return checks_.find(key_on_node(node_id, check_id));
}

std::size_t Catalog::node_check_count(std::string_view node_id) const {
  std::size_t count = 0;
  by_instance_.each_in({node_id, {}}, [&](const Check&) { ++count; });
  return count;
}

std::vector<const Check*> Catalog::checks_in(std::optional<CheckStatus> status) const {
  std::vector<const Check*> out;
  checks_.each({}, [&](const Bytes&, const Check& check) {
    if (!status || check.status == *status) out.push_back(&check);
  });
  return out;
}

std::vector<const Check*> Catalog::checks_of_service(std::string_view service) const {
  std::vector<const Check*> out;
  for (const InstanceView& view : instances_of(service)) {
    std::copy_if(view.checks.begin(), view.checks.end(), std::back_inserter(out),
                 [](const Check* check) { return !check->service_id.empty(); });
  }
  return out;
}

// --- mesh names, intentions, roots

const Name* Catalog::mesh_name(std::string_view service) const {
  const Name* name = (is_peer_key(service) ? imported_names_ : names_).find(fold_name(service));
  return name == nullptr || !is_active(*name) ? nullptr : name;
}

const Name* Catalog::mesh_name_at(std::uint32_t address) const {
  const std::shared_ptr<const Name>* name = by_address_.owners().find(address);
  return name == nullptr || !is_active(**name) ? nullptr : name->get();
}

std::vector<const Name*> Catalog::mesh_names() const {
  std::vector<const Name*> out;
  names_.each({}, [&](const Bytes&, const Name& name) {
    if (!name.released_at) out.push_back(&name);
  });
  return out;
}

std::optional<std::uint32_t> Catalog::lowest_free_address(std::uint32_t first, std::uint32_t last) const {
  const std::uint64_t free = by_address_.lowest_free(first);
  return free <= last ? std::optional(static_cast<std::uint32_t>(free)) : std::nullopt;
}

const Intention* Catalog::intention(std::string_view id) const { return intentions_.find(id); }

std::vector<const Intention*> Catalog::intentions() const { return rows_of(intentions_); }

const Intention* Catalog::intention_between(std::string_view source, std::string_view destination) const {
  const std::vector<const Intention*> found = intentions_between(source, destination);
  return found.empty() ? nullptr : found.front();
}

std::vector<const Intention*> Catalog::intentions_between(std::string_view source, std::string_view destination) const {
  std::vector<const Intention*> out;
  by_destination_.each_in({{destination}, {source}}, [&out](const Intention& row) { out.push_back(&row); });
  return out;
}

std::vector<const Intention*> Catalog::intentions_to(std::string_view destination, std::string_view source_prefix) const {
  std::vector<const Intention*> out;
  for (auto it = by_destination_.lower_bound({{destination}, {source_prefix}}); it != by_destination_.end(); ++it) {
    const std::string_view source = it->row->source;
    if (!same_name(it->row->destination, destination) || !same_name(source.substr(0, source_prefix.size()), source_prefix)) break;
    out.push_back(it->row.get());
  }
  return out;
}

IntentionAction Catalog::default_action() const {
  return cluster() == nullptr ? IntentionAction::Deny : cluster()->default_action;
}

std::vector<const CaRoot*> Catalog::roots() const { return rows_of(roots_); }

// --- servers

std::vector<const Server*> Catalog::servers() const { return rows_of(servers_); }

std::vector<InstanceView> Catalog::server_instances() const {
  std::vector<InstanceView> out;
  for (const auto& [key, builtin] : server_instances_) {
    const Node* host = node(builtin->node_id);
    if (host == nullptr || instance(host->id, builtin->id) != nullptr) continue;  // a registration wins
    join_checks(out.emplace_back(InstanceView{.node = host, .instance = builtin.get(), .checks = {}}));
  }
  return out;
}

std::vector<const Grant*> Catalog::grants() const { return rows_of(grants_); }

const ConfigEntry* Catalog::config_entry(ConfigKind kind, std::string_view name) const { return config_rows(kind).find(config_key(kind, name)); }

std::shared_ptr<const ConfigEntry> Catalog::share_config_entry(ConfigKind kind, std::string_view name) const { return config_rows(kind).share(config_key(kind, name)); }

std::vector<const ConfigEntry*> Catalog::config_entries(ConfigKind kind) const {
  if (kind != ConfigKind::None) return rows_of(config_rows(kind), config_key(kind, {}));
  std::vector<const ConfigEntry*> all;
  for (const TableId table : kConfigTables) std::ranges::copy(rows_of(config_rows(table)), std::back_inserter(all));
  return all;
}

std::vector<const Removal*> Catalog::removals() const { return rows_of(removals_); }

const Server* Catalog::server_on(std::string_view node_id) const {
  const Server* found = nullptr;
  servers_.each({}, [&](const Bytes&, const Server& row) {
    if (row.node_id.text() == node_id) found = &row;
  });
  return found;
}

// --- indexes

std::uint64_t Catalog::floor(std::uint64_t index) const {
  return std::max({index, base_index_, std::uint64_t{1}});
}

const Catalog::NodeState* Catalog::node_state(std::string_view name_or_id) const {
  const NodeId* id = node_ids_.find(fold_name(name_or_id));
  return node_states_.find(id == nullptr ? name_or_id : std::string_view(*id));
}

std::uint64_t Catalog::node_index(std::string_view name_or_id) const {
  const NodeState* state = node_state(name_or_id);
  return floor(state == nullptr ? nodes_gone_index_ : state->index);
}

std::uint64_t Catalog::node_checks_index(std::string_view name_or_id) const {
  const NodeState* state = node_state(name_or_id);
  return floor(state == nullptr ? nodes_gone_index_ : state->checks_index);
}

std::uint64_t Catalog::service_index(std::string_view name) const {
  if (is_peer_key(name)) {
    const ImportedService remote = imported_service(name);
    return std::max(remote.site.service_index(remote.name), remote.index_min);
  }
  const ServiceState* state = services_.find(fold_name(name));
  return floor(state == nullptr ? services_gone_index_ : state->index);
}

std::uint64_t Catalog::service_health_index(std::string_view name) const {
  if (is_peer_key(name)) {
    const ImportedService remote = imported_service(name);
    return std::max(remote.site.service_health_index(remote.name), remote.index_min);
  }
  const ServiceState* state = services_.find(fold_name(name));
  return floor(state == nullptr ? services_gone_index_ : state->health_index);
}

// --- rows

std::optional<Bytes> Catalog::row(TableId table, ByteView key) const {
  if (is_import_table(table)) {
    const ServiceKey split = ServiceKey::parse(key);
    return stored_import(split.peer).row(source_table_of(table), split.name);
  }
  std::optional<Bytes> out;
  each_table([&](auto rows, TableId id) {
    if (const auto* found = id == table ? (this->*rows).find(key) : nullptr) out = encode(*found);
  });
  return out;
}

void Catalog::append_rows(RowCursor& cursor, std::size_t bytes_max, std::vector<RowChange>& out, TableId last) const {
  each_table([&](auto rows, TableId id) {
    if (id <= last) model::next_rows(this->*rows, id, cursor, bytes_max, out);
    for (TableId next = id + 1; is_import_table(next) && next <= last; next = next + 1)
      if (cursor.table == next) append_import_rows(cursor, bytes_max, out);
  });
}

std::vector<RowChange> Catalog::next_rows(RowCursor& cursor, std::size_t bytes_max) const {
  std::vector<RowChange> out;
  for (; !cursor.done && cursor.table <= kTableLast; cursor.table = cursor.table + 1) {
    append_rows(cursor, bytes_max, out);
    if (descriptor_of(cursor.table).audience != Audience::Servers) return out;
  }
  cursor.done = true;
  return out;
}

void Catalog::each_key(TableId table, const std::function<void(const Bytes&)>& visit) const {
  if (is_import_table(table)) {
    for (const auto& site : imports_)
      site.second->each_key(source_table_of(table), [&](const Bytes& key) { visit(site.first + key); });
  }
  each_table([&](auto rows, TableId id) {
    if (id != table) return;
    for (const auto& [key, stored] : (this->*rows).rows()) visit(key);
  });
}

std::vector<Bytes> Catalog::keys_changed_since(const Catalog& older, TableId table) const {
  if (is_import_table(table)) return import_keys_changed_since(older, table);
  std::vector<Bytes> out;
  each_table([&](auto rows, TableId id) {
    if (id != table || table_hash(id) == older.table_hash(id)) return;
    (this->*rows).rows().each_difference((older.*rows).rows(), [&](const Bytes& key, auto before, auto after) {
      if (before == nullptr || after == nullptr || before->hash != after->hash) out.push_back(key);
    });
  });
  return out;
}

std::vector<RowChange> Catalog::changes_since(const Catalog& older) const {
  std::vector<RowChange> out;
  for (const TableDescriptor& table : table_descriptors())
    for (const Bytes& key : keys_changed_since(older, table.id)) out.push_back({table.id, key, row(table.id, key)});
  return out;
}

// --- access control

AclObjectPtr Catalog::acl_object(AclKind kind, std::string_view id) const {
  if (AclObjectPtr stored = acl_.share(acl_key(kind, id))) return stored;
  for (const AclObjectPtr& built_in : built_in_acl())
    if (built_in->kind == kind && built_in->id == id) return built_in;
  return nullptr;
}

AclObjectPtr Catalog::acl_named(AclKind kind, std::string_view name) const {
  for (const AclObjectPtr& built_in : built_in_acl())
    if (built_in->kind == kind && same_name(built_in->name, name) && acl_.find(acl_key(kind, built_in->id)) == nullptr) return built_in;
  const auto found = acl_by_name_.lower_bound({kind, {name}});
  return found != acl_by_name_.end() && found->row->kind == kind && same_name(found->row->name, name) ? found->row : nullptr;
}

std::vector<AclObjectPtr> Catalog::acl_objects(AclKind kind) const {
  std::vector<AclObjectPtr> out;
  for (const AclObjectPtr& built_in : built_in_acl())
    if (built_in->kind == kind && acl_.find(acl_key(kind, built_in->id)) == nullptr) out.push_back(built_in);
  acl_.each(acl_key(kind, {}), [&](const Bytes& key, const AclObject&) { out.push_back(acl_.share(key)); });
  return out;
}

const AclObject* Catalog::token_with(ByteView secret_hash) const {
  const AclObjectPtr* found = by_secret_hash_.find(secret_hash);
  return found == nullptr ? nullptr : found->get();
}

AclMode Catalog::acl_mode() const {
  if (cluster() != nullptr && cluster()->acl_mode) return *cluster()->acl_mode;
  return default_action() == IntentionAction::Allow ? AclMode::Allow : AclMode::Deny;
}

bool Catalog::has_readable_secrets() const {
  const AclSettings* stored = acl_settings_.find({});
  return stored != nullptr && stored->secrets == SecretStorage::Readable;
}

// --- addresses

std::optional<std::uint32_t> mesh_address_value(std::string_view text) {
  std::uint32_t value = 0;
  const char* at = text.data();
  const char* const end = at + text.size();
  for (int part = 0; part < 4; ++part) {
    std::uint8_t octet = 0;
    const auto [next, failure] = std::from_chars(at, end, octet);
    if (failure != std::errc{}) return std::nullopt;
    value = value << 8 | octet;
    at = next;
    if (part < 3 && (at == end || *at++ != '.')) return std::nullopt;
  }
  return at == end ? std::optional(value) : std::nullopt;
}

std::string mesh_address_text(std::uint32_t value) {
  return fmt::format("{}.{}.{}.{}", value >> 24, value >> 16 & 0xff, value >> 8 & 0xff, value & 0xff);
}

}  // namespace mesh::model
