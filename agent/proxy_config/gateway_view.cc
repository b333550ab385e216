#include "agent/proxy_config/gateway_view.h"

#include <algorithm>
#include <utility>

#include "model/routing/gateway_secrets.h"
#include "model/routing/terminating_gateway.h"
#include "net/mesh_range.h"

namespace mesh::agent {
namespace {

void add_external_instances(const AgentView& view, std::vector<LocalService>& out) {
  if (view.catalog.config_entries(model::ConfigKind::TerminatingGateway).empty()) return;
  // Without their node, instances belong to no service, so affects_gateways() would miss their changes.
  if (view.catalog.node_rows().find(view.local.node().id.text()) == nullptr) return;
  for (const auto& [external, link] : model::terminated_instances(view.catalog, view.local.node().id)) {
    if (out.size() == kLocalServicesMax) return;
    LocalService service{.instance = model::instance_at_gateway(external)};
    model::ServiceInstance& instance = service.instance;
    const auto ip = net::IpAddress::parse(instance.address);
    const bool loops = ip.ok() && net::is_mesh_address(*ip);
    if (loops || instance.address.empty() || view.local.services().contains(instance.id)) continue;
    if (!link->ca_file.empty())
      instance.tls =
          model::ServiceTls{.name = link->sni.empty() ? instance.address : link->sni, .ca = link->ca_file};
    service.link = std::make_shared<const model::GatewayBackend>(*link);
    out.push_back(std::move(service));
  }
}

void add_certificates(const AgentView& view, const GatewayKeyFiles& keys, std::vector<LocalService>& out) {
  if (keys.paths.empty()) return;
  for (const auto& [id, service] : view.local.services()) {
    const auto entries = model::gateway_secrets_of(view.catalog, service.instance);
    if (entries.empty()) continue;
    for (model::Ingress& ingress : out.emplace_back(service).instance.ingress)
      for (const model::ConfigEntry* entry : entries) {
        const auto file = keys.paths.find(model::gateway_secret_id(entry->kind, entry->name));
        if (file != keys.paths.end() && !entry->certificate.empty())
          ingress.certificates.emplace(file->first, model::IngressTls{file->second, file->second});
      }
  }
}

bool affects_gateways(const AgentView& view, const model::Catalog& older) {
  const model::Catalog& catalog = view.catalog;
  const auto differs = [&](model::TableId table) {
    return catalog.table_hash(table) != older.table_hash(table);
  };
  for (const model::TableId table : model::kConfigTables) {
    for (const Bytes& key : catalog.keys_changed_since(older, table)) {
      const model::ConfigKind kind = model::config_key_kind(key);
      if (kind == model::ConfigKind::TerminatingGateway || kind == model::ConfigKind::ApiGateway ||
          kind == model::ConfigKind::InlineCertificate || kind == model::ConfigKind::AcmeCertificate)
        return true;
    }
  }
  if (!differs(model::kTableNodes) && !differs(model::kTableInstances) && !differs(model::kTableNames))
    return false;
  if (catalog.config_entries(model::ConfigKind::TerminatingGateway).empty()) return false;
  std::set<std::string> services = catalog.services_changed_since(older);
  for (Bytes& name : catalog.keys_changed_since(older, model::kTableNames)) services.insert(std::move(name));
  return std::ranges::any_of(services, [&](const std::string& service) {
    return catalog.config_entry(model::ConfigKind::TerminatingGateway, service) != nullptr ||
           model::terminates_service(catalog, view.local.node().id, service) ||
           model::terminates_service(older, view.local.node().id, service);
  });
}

bool same_added_service(const LocalService& a, const LocalService& b) {
  return a.instance == b.instance && (a.link && b.link ? *a.link == *b.link : a.link == b.link);
}

}  // namespace

AgentViewPtr GatewayView::extend(const AgentViewPtr& view, const GatewayKeyFiles& keys) {
  const std::array local{view->local.definition_revision(), keys.revision};
  const bool local_changed = std::exchange(local_inputs_, local) != local;
  const model::Catalog older = std::exchange(previous_, view->catalog);
  if (local_changed || affects_gateways(*view, older)) {
    std::vector<LocalService> added;
    add_external_instances(*view, added);
    add_certificates(*view, keys, added);
    if (local_changed || !std::ranges::equal(added, added_, same_added_service)) extended_.reset();
    added_ = std::move(added);
  }
  if (added_.empty()) return view;
  if (!extended_) extended_ = view->local.with_services(added_, ++revision_);
  if (!extended_->checks().same_version(view->local.checks()))
    extended_ = view->local.with_services(added_, revision_);
  auto copy = std::make_shared<AgentView>(*view);
  copy->local = *extended_;
  return copy;
}

}  // namespace mesh::agent
