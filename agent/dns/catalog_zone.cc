#include "agent/dns/catalog_zone.h"

#include <algorithm>

#include "base/text/time_text.h"
#include "model/catalog/discovery.h"
#include "model/names.h"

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

std::uint16_t weight_of(const model::InstanceView& view) {
  const model::Weights& weights = view.instance->weights;
  const std::uint32_t weight = view.status == model::CheckStatus::Warning ? weights.warning : weights.passing;
  return static_cast<std::uint16_t>(std::min<std::uint32_t>(weight, 0xffff));
}

}  // namespace

std::uint32_t CatalogZone::serial() const { return static_cast<std::uint32_t>(catalog_.index()); }

std::optional<Duration> CatalogZone::instances(const Asked& asked, std::vector<Instance>& out) const {
  if (asked.listing != Listing::Service || !asked.port.empty()) return find_instances(asked, out);
  const auto [known, is_new] = services_.try_emplace(model::fold_name(asked.name));
  if (is_new) find_instances(asked, known->second);
  out.insert(out.end(), known->second.begin(), known->second.end());
  if (known->second.empty()) services_.erase(known);  // there is no end of such names
  return std::nullopt;
}

std::optional<Duration> CatalogZone::find_instances(const Asked& asked, std::vector<Instance>& out) const {
  std::vector<model::InstanceView> views;
  std::string near = viewpoint_.near ? "_agent" : "";
  std::optional<Duration> ttl;
  if (asked.listing != Listing::Query) {
    views = asked.listing == Listing::Service   ? model::listed_instances_of(catalog_, asked.name)
            : asked.listing == Listing::Connect ? catalog_.connect_instances_of(asked.name)
                                                : model::ingress_instances_of(catalog_, asked.name);
    std::erase_if(views, [this](const auto& view) { return !may_read(model::AclResource::Service, view.instance->name) || !may_read(model::AclResource::Node, view.node->name); });
  } else if (const auto query = model::find_query(catalog_, asked.name); query.ok()) {
    model::Rights rights = viewpoint_.rights;
    views = model::run_query(catalog_, *query, rights, viewpoint_.now);
    if (!query->selection.near.empty()) near = query->selection.near;
    ttl = parse_duration(query->dns.ttl);
  }
  out.reserve(out.size() + views.size());
  for (const model::InstanceView& view : views) {
    const model::ServicePort* port = asked.port.empty() ? nullptr : find_port(*view.instance, asked.port);
    if (!asked.port.empty() && port == nullptr) continue;
    out.push_back({.node = view.node->name,
                   .node_address = view.node->address,
                   .address = view.instance->address,
                   .port = port != nullptr ? port->port : view.instance->port,
                   .weight = weight_of(view),
                   .health = asked.listing == Listing::Query ? Health::Passing : health_of(view.status),
                   .tags = view.instance->tags,
                   .zone = zone_of(*view.node),
                   .distance = near.empty() ? Duration{} : nearness(near).distance_to(view.node->id)});
  }
  return ttl;
}

const agent::Nearness& CatalogZone::nearness(const std::string& near) const {
  if (!nearness_ || nearness_->first != near) nearness_.emplace(near, agent::Nearness(viewpoint_.members, near, catalog_));
  return nearness_->second;
}

std::optional<Node> CatalogZone::node(std::string_view name) const {
  const model::Node* node = catalog_.node_by_name(name);
  if (node == nullptr || !may_read(model::AclResource::Node, name)) return std::nullopt;
  return Node{node->name, node->address, &node->meta};
}

std::optional<std::string_view> CatalogZone::mesh_address(std::string_view service) const {
  const model::Name* name = catalog_.mesh_name(service);
  if (name == nullptr) return std::nullopt;
  return name->address;
}

void CatalogZone::names_of(std::string_view address, std::vector<std::string>& out) const {
  if (const auto value = model::mesh_address_value(address)) {
    if (const model::Name* name = catalog_.mesh_name_at(*value)) {
      out.push_back(name->service);
      return;
    }
  }
  const auto [first, last] = reverse_names().equal_range(address);
  for (auto each = first; each != last; ++each) out.push_back(each->second);
}

// Addresses of nodes and own addresses of instances; about a microsecond per node, once per version that is asked.
const CatalogZone::Names& CatalogZone::reverse_names() const {
  if (reverse_names_) return *reverse_names_;
  Names names;
  for (const model::Node* node : catalog_.nodes()) {
    if (!may_read(model::AclResource::Node, node->name)) continue;
    names.emplace(node->address, node->name + ".node." + node->datacenter);
    for (const model::ServiceInstance* instance : catalog_.instances_on(node->id.text())) {
      if (!instance->address.empty() && may_read(model::AclResource::Service, instance->name)) names.emplace(instance->address, instance->name + ".service");
    }
  }
  return reverse_names_.emplace(std::move(names));
}

}  // namespace mesh::dns
