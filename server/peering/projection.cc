#include "server/peering/projection.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "model/routing/route_chain.h"
#include "model/routing/terminating_gateway.h"
#include "model/service/sidecar.h"
#include "server/peering/public_rows.h"
#include "server/peering/site.h"

namespace mesh::server {

namespace {

std::set<std::pair<std::string, std::string>> terminating_gateway_hosts(const model::Catalog& catalog) {
  std::set<std::pair<std::string, std::string>> hosts;
  for (const model::ConfigEntry* entry : catalog.config_entries(model::ConfigKind::TerminatingGateway))
    for (const model::InstanceView& view : catalog.instances_of(entry->name))
      if (!is_external(*view.instance) && view.instance->kind == model::ServiceKind::TerminatingGateway)
        hosts.emplace(view.node->id.text(), entry->name);
  return hosts;
}

}  // namespace

void Projection::update(const model::Catalog& catalog, const model::Peering& peering) {
  if (catalog.hash() == catalog_.hash()) return;
  const model::Catalog older = std::exchange(catalog_, catalog);
  const auto changed = [&](model::TableId table) {
    return catalog.table_hash(table) != older.table_hash(table);
  };
  constexpr std::array kSiteTables{model::kTableRoots, model::kTableRemovals, model::kTableRevocations,
                                   model::kTablePeerings, model::kTableMeshGateways};
  if (std::ranges::any_of(kSiteTables, changed)) site_ = local_site(catalog, peering.settings);

  const std::vector<model::ConfigChange> entries = config_.update(catalog);
  const auto has_changed = [&entries](model::ConfigKind kind) {
    return std::ranges::count(entries, kind, &model::ConfigChange::kind) != 0;
  };
  const auto terminating = terminating_gateway_hosts(catalog);
  bool all = std::exchange(terminating_, terminating) != terminating ||
             has_changed(model::ConfigKind::TerminatingGateway);
  std::set<std::string> services;
  if (has_changed(model::ConfigKind::ExportedServices) || has_changed(model::ConfigKind::SamenessGroup) ||
      changed(model::kTablePeerings)) {
    const model::ExportPolicy before = std::exchange(policy_, model::ExportPolicy::of(catalog, peering));
    all = all || before.exports_all_services() != policy_.exports_all_services() ||
          before.is_sibling() != policy_.is_sibling();
    std::ranges::set_symmetric_difference(before.listed_services(), policy_.listed_services(),
                                          std::inserter(services, services.end()), model::NameLess());
  }

  std::set<std::string> nodes =
      changed_nodes(older, MESH_MUTANT(PeerUnexportIgnored) ? std::set<std::string>() : services);
  if (all && !MESH_MUTANT(PeerUnexportIgnored))
    catalog.each_key(model::kTableNodes, [&](const Bytes& id) { nodes.insert(id); });
  for (const std::string& id : nodes) project_node(id);

  if (changed(model::kTableInstances)) services.merge(catalog.services_changed_since(older));
  for (const model::ConfigChange& entry : entries) services.insert(entry.name);
  if (all || has_changed(model::ConfigKind::ProxyDefaults))
    for (const model::ServiceSummary& service : catalog.services())
      services.insert(model::fold_name(service.name));
  for (const std::string& service : services) project_config(service);
}

std::set<std::string> Projection::changed_nodes(const model::Catalog& older,
                                                const std::set<std::string>& changed_exports) const {
  std::set<std::string> nodes;
  for (const std::string& service : changed_exports)
    for (const model::InstanceView& view : catalog_.instances_of(service)) nodes.insert(view.node->id.text());
  for (const model::TableId table : {model::kTableNodes, model::kTableInstances, model::kTableChecks})
    for (const Bytes& key : catalog_.keys_changed_since(older, table)) nodes.emplace(model::node_of_key(key));
  if (!nodes.empty())
    for (const auto& [node, gateway] : terminating_) nodes.insert(node);
  return nodes;
}

Projection::Rows Projection::rows_of(const model::Node& node) const {
  Rows rows;
  std::set<std::string_view, model::NameLess> exported;
  for (const model::ServiceInstance* instance : catalog_.instances_on(node.id)) {
    if (!policy_.exports(instance->name) || model::is_sidecar_row(*instance)) continue;
    if (is_external(*instance) && !model::terminating_gateways_of(catalog_, instance->name).empty()) continue;
    exported.insert(instance->id);
    rows.push_back(public_row(*instance));
  }
  if (!terminating_.empty()) add_terminated(node, rows);
  if (rows.empty() && !policy_.exports_all_nodes()) return rows;
  rows.push_back(public_row(node));

  std::multimap<model::CheckStatus, const model::Check*> node_checks;  // worst first
  for (const model::Check* check : catalog_.checks_on(node.id)) {
    if (check->service_id.empty()) node_checks.emplace(check->status, check);
    if (exported.contains(check->service_id)) rows.push_back(public_row(*check));
  }
  while (node_checks.size() > model::kImportNodeChecksMax) node_checks.erase(std::prev(node_checks.end()));
  for (const auto& [status, check] : node_checks) rows.push_back(public_row(*check));
  return rows;
}

// A peer sees an external instance on each terminating gateway that serves it, with one summary check.
void Projection::add_terminated(const model::Node& gateway, Rows& rows) const {
  for (const model::TerminatedInstance& external : model::terminated_instances(catalog_, gateway.id)) {
    if (!policy_.exports(external.view.instance->name)) continue;
    model::ServiceInstance instance = model::instance_at_gateway(external.view);
    instance.node_id = gateway.id;
    instance.tags = external.view.instance->tags;
    instance.meta = external.view.instance->meta;
    model::Check check;
    check.node_id = gateway.id;
    check.check_id = fmt::format("external:{:016x}", xxh3_64(instance.id));
    check.name = "External instance";
    check.service_id = instance.id;
    check.service_name = instance.name;
    check.status = external.view.status;
    for (const model::InstanceView& view : model::terminating_gateways_of(catalog_, instance.name))
      if (view.node->id == gateway.id) check.status = std::min(check.status, view.status);
    rows.push_back(public_row(instance));
    rows.push_back(public_row(check));
  }
}

void Projection::project_node(const std::string& id) {
  std::set<std::pair<model::TableId, Bytes>> obsolete{{model::kTableNodes, id}};
  for (const model::TableId table : {model::kTableInstances, model::kTableChecks})
    for (Bytes& key : rows_.keys_under(table, model::key_on_node(id, {})))
      obsolete.emplace(table, std::move(key));
  if (const model::Node* node = catalog_.node(id)) {
    for (model::RowChange& row : rows_of(*node)) {
      obsolete.erase({row.table_id, row.key});
      put(std::move(row));
    }
  }
  for (const auto& [table, key] : obsolete) rows_.apply({table, key, std::nullopt});
}

void Projection::project_config(const std::string& service) {
  using model::ConfigKind;
  const bool exported = policy_.exports(service) && catalog_.has_service(service);
  const auto project = [&](ConfigKind kind, const model::ConfigEntry* entry) {
    if (exported && entry != nullptr) return put(public_row(*entry));
    rows_.apply({model::kTableConfig, model::config_key(kind, service), std::nullopt});
  };
  const model::ConfigEntry* resolver = catalog_.config_entry(ConfigKind::ServiceResolver, service);
  project(ConfigKind::ServiceResolver,
          resolver != nullptr && !resolver->subsets.empty() ? resolver : nullptr);

  model::ConfigEntry defaults;  // the protocol may come from proxy-defaults, which is not exported
  defaults.kind = ConfigKind::ServiceDefaults;
  defaults.name = service;
  defaults.protocol = model::default_protocol(catalog_, service);
  const bool needed = defaults.protocol != model::Protocol::Tcp && model::is_mesh_name(service);
  project(defaults.kind, needed ? &defaults : nullptr);
}

// An oversized row is sent empty, so that the importer reports it as rejected and the stream continues.
void Projection::put(model::RowChange row) {
  if (size_of_change(row) > kImportRowBytesMax) row.value.emplace();
  rows_.apply(std::move(row));
}

}  // namespace mesh::server
