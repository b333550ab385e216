#include "model/catalog/discovery.h"

#include <algorithm>

#include "model/names.h"
#include "model/routing/gateway.h"

namespace mesh::model {
namespace {

bool lists_name(const std::vector<std::string>& names, std::string_view wanted) {
  return std::any_of(names.begin(), names.end(), [wanted](const std::string& name) { return same_name(name, wanted); });
}

bool query_selects(const ServiceQuery& query, const InstanceView& view) {
  const auto fits_tag = [&view](std::string_view tag) { return tag.starts_with('!') ? !lists_name(view.instance->tags, tag.substr(1)) : lists_name(view.instance->tags, tag); };
  const auto has_pairs = [](const auto& own, const auto& wanted) { return std::includes(own.begin(), own.end(), wanted.begin(), wanted.end()); };
  return view.status >= (query.only_passing ? CheckStatus::Passing : CheckStatus::Warning) && std::all_of(query.tags.begin(), query.tags.end(), fits_tag) &&
         has_pairs(view.node->meta, query.node_meta) && has_pairs(view.instance->meta, query.service_meta);
}

}  // namespace

std::vector<InstanceView> listed_instances_of(const Catalog& catalog, std::string_view service) {
  std::vector<InstanceView> views = catalog.instances_of(plain_service_name(service));
  if (same_name(service, kServerService)) std::ranges::move(catalog.server_instances(), std::back_inserter(views));
  return views;
}

std::vector<const ServiceInstance*> listed_instances_on(const Catalog& catalog, const NodeId& node_id) {
  std::vector<const ServiceInstance*> instances = catalog.instances_on(node_id);
  if (catalog.server_on(node_id) == nullptr) return instances;
  for (const InstanceView& view : catalog.server_instances()) {
    if (view.node->id != node_id) continue;
    const auto is_later = [&view](const ServiceInstance* other) { return NameLess()(view.instance->id, other->id); };
    instances.insert(std::ranges::find_if(instances, is_later), view.instance);
  }
  return instances;
}

std::uint64_t builtin_service_index(const Catalog& catalog, std::string_view service) {
  if (!same_name(service, kServerService)) return 0;
  std::uint64_t index = catalog.servers_index();
  for (const Server* server : catalog.servers()) index = std::max(index, catalog.node_checks_index(server->node_id));
  return index;
}

Result<PreparedQuery> find_query(const Catalog& catalog, std::string_view id_or_name) {
  if (id_or_name.size() > kServiceNameMax) return error(Code::NotFound, "Query not found");  // nor has a template to work on it
  if (const PreparedQuery* by_id = catalog.queries().find(id_or_name); by_id != nullptr && !by_id->is_template()) return *by_id;
  const PreparedQuery* best = nullptr;
  catalog.queries().each({}, [&](const Bytes&, const PreparedQuery& query) {
    const bool fits = same_name(query.name, query.is_template() ? id_or_name.substr(0, query.name.size()) : id_or_name);
    if (fits && (best == nullptr || query.name.size() > best->name.size())) best = &query;
  });
  if (best == nullptr) return error(Code::NotFound, "Query not found");
  return render_query(*best, id_or_name);
}

std::optional<Rights> query_rights(const Catalog& catalog, const PreparedQuery& query, WallTime now) {
  if (query.token_hash.empty()) return std::nullopt;
  const AclObject* token = catalog.token_with(query.token_hash);
  return Rights(catalog, token == nullptr ? std::string_view() : token->id, now);
}

std::vector<InstanceView> select_instances(const Site& site, const ServiceQuery& selection, Rights& rights, Grace grace) {
  const Catalog& catalog = *site.rows;
  std::vector<InstanceView> views = selection.connect ? catalog.connect_instances_of(selection.service) : listed_instances_of(catalog, selection.service);
  for (InstanceView& view : views) {
    view.status = CheckStatus::Passing;  // ignored checks stay in the result, but do not count
    for (const Check* check : view.checks)
      if (!lists_name(selection.ignored_checks, check->check_id) && !(grace == Grace::Granted && is_in_grace(*check)))
        view.status = std::min(view.status, check->status);
  }
  std::erase_if(views, [&](const InstanceView& view) { return !query_selects(selection, view) || !shows(site, rights, view); });
  return views;
}

std::vector<InstanceView> ingress_instances_of(const Catalog& catalog, std::string_view service) {
  const auto leads_there = [&catalog, service](const GatewayListener& listener) {
    return wildcard_covers(catalog, listener, service) ||
           std::any_of(listener.services.begin(), listener.services.end(), [service](const IngressService& one) { return same_name(one.name, service); });
  };
  std::vector<InstanceView> all;
  for (const ConfigEntry* gateway : catalog.config_entries(ConfigKind::IngressGateway))
    if (catalog.has_service(plain_service_name(service)) && std::any_of(gateway->listeners.begin(), gateway->listeners.end(), leads_there))
      for (InstanceView& view : catalog.instances_of(gateway->name)) all.push_back(std::move(view));
  return all;
}

bool shows(const Site& site, Rights& rights, const InstanceView& view) {
  return rights.shows(site.read_need(rights, AclResource::Service, view.instance->name)) &&
         rights.shows(site.read_need(rights, AclResource::Node, view.node->name));
}

}  // namespace mesh::model
