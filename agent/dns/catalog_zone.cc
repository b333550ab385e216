#include "agent/dns/catalog_zone.h"

#include <algorithm>

#include "agent/dns/dual_stack.h"
#include "agent/dns/reverse_index.h"
#include "base/text/time_text.h"
#include "model/catalog/discovery.h"
#include "model/names.h"
#include "model/service/udp_ports.h"

namespace mesh::dns {
namespace {

Health health_of(model::CheckStatus status) {
  switch (status) {
    case model::CheckStatus::Passing: return Health::Passing;
    case model::CheckStatus::Warning: return Health::Warning;
    case model::CheckStatus::Critical: return Health::Critical;
  }
  return Health::Critical;
}

// The one with the main port's number, or else the first; 0 if there is none.
std::uint16_t main_udp_port(const model::ServiceInstance& instance) {
  const std::vector<model::UdpPort> ports = model::udp_ports_of(instance);
  if (ports.empty()) return 0;
  return std::ranges::count(ports, instance.port, &model::UdpPort::port) != 0 ? instance.port : ports.front().port;
}

std::uint16_t weight_of(const model::Weights& weights, model::CheckStatus status) {
  const std::uint32_t weight = status == model::CheckStatus::Warning ? weights.warning : weights.passing;
  return static_cast<std::uint16_t>(std::min<std::uint32_t>(weight, 0xffff));
}

}  // namespace

std::uint32_t CatalogZone::serial() const { return static_cast<std::uint32_t>(catalog_.index()); }

std::optional<Duration> CatalogZone::instances(const Asked& asked, std::vector<Instance>& out) const {
  if (model::plain_service_name(asked.name).empty() && asked.listing != Listing::Query) return std::nullopt;
  if (asked.listing != Listing::Service || !asked.port.empty()) return find_instances(asked, out);
  const auto [known, is_new] = services_.try_emplace(
      asked.peer.empty() ? model::fold_name(asked.name)
                         : model::ServiceKey{model::fold_name(asked.peer), model::fold_name(asked.name)}.text());
  if (is_new) find_instances(asked, known->second);
  out.insert(out.end(), known->second.begin(), known->second.end());
  if (known->second.empty() || (is_new && miss_ != Miss::None)) services_.erase(known);  // there is no end of such names
  return std::nullopt;
}

Miss CatalogZone::take_miss() const {
  looked_up_ = nullptr;
  return std::exchange(miss_, Miss::None);
}

void CatalogZone::require(const model::Topic& topic) const {
  if (sources_.demand != nullptr) sources_.demand->use(topic);
  if (!catalog_.holds(topic)) miss_ = std::max(miss_, sources_.demand != nullptr ? Miss::Loading : Miss::Unavailable);
}

const model::Catalog& CatalogZone::rows_for(const model::Site& site, model::LookupRequest request) const {
  if (!catalog_.is_partial()) return *site.rows;
  request.peer = site.alias();
  const LookupResult result = sources_.look_up ? sources_.look_up(request) : LookupResult{};
  miss_ = std::max(miss_, result.miss);
  looked_up_ = result.rows;
  looked_up_peer_ = site.peering;
  return result.rows != nullptr ? *result.rows : *site.rows;
}

std::vector<model::InstanceView> CatalogZone::listed_instances(const model::Site& site, const Asked& asked) const {
  if (asked.listing == Listing::Service) {
    if (site.may_read(rights_at(site), model::AclResource::Service, asked.name)) require(model::Topic::service(site.key(asked.name)));
    for (const std::string& peer : asked.peer.empty() ? failover_peers() : std::span<const std::string>())
      if (const auto next = model::find_site(catalog_, peer)) prefetch(*next, rights_at(*next), asked.name);
    return model::listed_instances_of(*site.rows, asked.name);
  }
  if (asked.listing == Listing::Connect) return rows_for(site, {{}, model::fold_name(asked.name), {}}).connect_instances_of(asked.name);
  if (site.peering != nullptr) return {};  // gateway entries and prepared queries are not imported
  const model::Catalog& gateways = rows_for(site, {{}, {}, model::fold_name(asked.name)});
  if (&gateways == &catalog_) return model::ingress_instances_of(catalog_, asked.name);
  std::vector<model::InstanceView> views;
  for (const model::ServiceSummary& gateway : gateways.services()) std::ranges::move(gateways.instances_of(gateway.name), std::back_inserter(views));
  return views;
}

void CatalogZone::add_queried_instances(const model::PreparedQuery& query, const Asked& asked, model::Grace grace, std::vector<Instance>& out) const {
  const model::ServiceQuery& selection = query.selection;
  const model::Rights local = model::query_rights(catalog_, query, viewpoint_.now).value_or(viewpoint_.rights);
  if (const auto origin = agent::near_topic(viewpoint_.members, selection.near, catalog_, local)) require(*origin);
  const std::size_t before = out.size();
  bool decided = false;
  for (model::Site site : model::query_sites(catalog_, selection)) {
    model::Rights rights = query.token_hash.empty() ? rights_at(site) : site.scoped(local);
    if (decided) {
      if (!selection.connect) prefetch(site, rights, selection.service);
      continue;
    }
    if (selection.connect)
      site.rows = &rows_for(site, {{}, model::fold_name(selection.service), {}});
    else if (site.may_read(rights, model::AclResource::Service, selection.service))
      require(model::Topic::service(site.key(selection.service)));
    add_instances(site, model::select_instances(site, selection, rights, grace == model::Grace::Granted ? grace_at(site) : grace), asked, selection.near, out);
    decided = out.size() != before || miss_ != Miss::None;
  }
}

std::optional<Duration> CatalogZone::find_instances(const Asked& asked, std::vector<Instance>& out) const {
  if (asked.listing == Listing::Query && asked.peer.empty()) {
    const auto query = model::find_query(catalog_, asked.name);
    if (!query.ok()) return std::nullopt;
    const std::size_t before = out.size();
    add_queried_instances(*query, asked, model::Grace::None, out);
    if (out.size() == before && miss_ == Miss::None) add_queried_instances(*query, asked, model::Grace::Granted, out);
    return parse_go_duration(query->dns.ttl);
  }
  const auto found = model::find_site(catalog_, asked.peer);
  if (!found) return std::nullopt;
  const model::Site& site = *found;
  const model::Rights& rights = rights_at(site);
  std::vector<model::InstanceView> views = listed_instances(site, asked);
  std::erase_if(views, [&](const model::InstanceView& view) {
    return !site.may_read(rights, model::AclResource::Service, view.instance->name) ||
           !site.may_read(rights, model::AclResource::Node, view.node->name);
  });
  add_instances(site, views, asked, {}, out);
  return std::nullopt;
}

void CatalogZone::add_instances(const model::Site& site, std::span<const model::InstanceView> views, const Asked& asked,
                                std::string near, std::vector<Instance>& out) const {
  if (near.empty() && viewpoint_.near) near = "_agent";
  if (site.peering != nullptr) near.clear();  // coordinates are local
  out.reserve(out.size() + views.size());
  const bool has_grace = grace_at(site) == model::Grace::Granted;
  for (const model::InstanceView& view : views) {
    const model::ServicePort* port = asked.port.empty() ? nullptr : find_port(*view.instance, asked.port);
    if (!asked.port.empty() && port == nullptr) continue;
    const model::CheckStatus status = has_grace ? model::status_with_grace(view) : view.status;
    out.push_back({.node = view.node->name,
                   .node_address = view.node->address,
                   .address = view.instance->address,
                   .port = port != nullptr ? port->port : view.instance->port,
                   .weight = weight_of(view.instance->weights, status),
                   .health = asked.listing == Listing::Query ? Health::Passing : health_of(status),
                   .tags = view.instance->tags,
                   .zone = zone_of(*view.node),
                   .distance = near.empty() ? Duration{} : nearness(near).distance_to(view.node->id),
                   .peer = site.alias(),
                   .silent = status != view.status,
                   .other_address = other_address_of(*view.instance, *view.node),
                   .node_other_address = other_address_of(*view.node)});
    if (port == nullptr) out.back().udp_port = main_udp_port(*view.instance);
    if (!translate_address(site, view, out.back())) out.pop_back();
  }
}

const agent::Nearness& CatalogZone::nearness(const std::string& near) const {
  if (!nearness_ || nearness_->first != near) nearness_.emplace(near, agent::Nearness(viewpoint_.members, near, catalog_));
  return nearness_->second;
}

// A node's row is current whichever topic brought it.
void CatalogZone::use_node(std::string_view name) const {
  const model::Node* row = catalog_.node_by_name(name);
  if ((row != nullptr && !used_.insert(row).second) || !may_read(model::AclResource::Node, name)) return;
  const std::string_view id = catalog_.node_id_of(name);
  if (!model::same_name(catalog_.node_name_of(id), name)) return;
  if (row == nullptr) require(model::Topic::node(id));
  else if (sources_.demand != nullptr) sources_.demand->use(model::Topic::node(id));
}

std::optional<Node> CatalogZone::node(std::string_view name) const {
  const model::Node* node = catalog_.node_by_name(name);
  if (node == nullptr && looked_up_ != nullptr && looked_up_peer_ == nullptr) node = looked_up_->node_by_name(name);
  if (node == nullptr || !may_read(model::AclResource::Node, name)) return std::nullopt;
  return Node{node->name, node->address, &node->meta, other_address_of(*node)};
}

std::optional<std::string_view> CatalogZone::mesh_address(std::string_view service) const {
  const model::Name* name = catalog_.mesh_name(model::plain_service_name(service));
  if (name == nullptr) return std::nullopt;
  // A connection usually follows, for which the proxy needs the instances.
  if (sources_.demand != nullptr && used_.insert(name).second && may_read(model::AclResource::Service, service))
    sources_.demand->use(model::Topic::service(service));
  return name->address;
}

void CatalogZone::names_of(std::string_view address, std::vector<std::string>& out) const {
  if (const auto value = model::mesh_address_value(address)) {
    if (const model::Name* name = catalog_.mesh_name_at(*value)) {
      const auto key = model::ServiceKey::parse(name->service);
      out.push_back(key.is_local() ? key.name : key.name + '.' + key.peer);
      return;
    }
    if (add_instance_name(*value, out)) return;
  }
  const bool large = catalog_.node_count() + catalog_.instance_count() > kScannedRowsMax;
  if (large && sources_.addresses != nullptr && !catalog_.is_partial()) return add_indexed_names(address, out);
  const auto add_from = [&](const Names& names) {
    const auto [first, last] = names.equal_range(std::string(address));
    for (auto each = first; each != last; ++each) out.push_back(each->second);
  };
  const model::Catalog& rows = rows_for({&catalog_, nullptr}, {std::string(address), {}, {}});
  if (&rows != &catalog_) return add_from(reverse_names(rows));
  if (miss_ == Miss::Loading) return;
  if (!reverse_names_) reverse_names_ = reverse_names(catalog_);
  add_from(*reverse_names_);
  if (!out.empty()) miss_ = Miss::None;  // without a server, the names in loaded topics still resolve
}

void CatalogZone::add_indexed_names(std::string_view address, std::vector<std::string>& out) const {
  const auto keys = sources_.addresses->find(std::string(address));
  if (!keys) {
    miss_ = std::max(miss_, Miss::Loading);
    return;
  }
  for (const ByteView key : *keys) {
    const std::string_view id = model::node_of_key(key);
    const model::Node* host = catalog_.node(id);
    if (host == nullptr || !may_read(model::AclResource::Node, host->name)) continue;
    if (id == key) {
      out.push_back(host->name + ".node." + host->datacenter);
      continue;
    }
    const model::ServiceInstance* instance = catalog_.instance(id, key.substr(id.size() + 1));
    if (instance != nullptr && may_read(model::AclResource::Service, instance->name))
      out.push_back(instance->name + ".service");
  }
}

// Addresses of nodes and own addresses of instances; about a microsecond per node, once per version that is asked.
CatalogZone::Names CatalogZone::reverse_names(const model::Catalog& rows) const {
  Names names;
  for (const model::Node* node : rows.nodes()) {
    if (!may_read(model::AclResource::Node, node->name)) continue;
    names.emplace(node->address, node->name + ".node." + node->datacenter);
    if (std::string other = reverse_other_address(*node); !other.empty()) names.emplace(std::move(other), node->name + ".node." + node->datacenter);
    for (const model::ServiceInstance* instance : rows.instances_on(node->id.text())) {
      if (instance->address.empty() || !may_read(model::AclResource::Service, instance->name)) continue;
      names.emplace(instance->address, instance->name + ".service");
      if (std::string other = reverse_other_address(*instance); !other.empty()) names.emplace(std::move(other), instance->name + ".service");
    }
  }
  return names;
}

}  // namespace mesh::dns
