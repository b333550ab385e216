// The part of CatalogZone that serves the mesh names of instances.
#include <algorithm>

#include "agent/dns/catalog_zone.h"
#include "model/names.h"
#include "model/service/instance_name.h"

namespace mesh::dns {
namespace {

model::InstanceHash hash_of(const model::InstanceView& view) { return model::addressed(*view.instance).hash; }

std::vector<model::AddressedInstance> addressed_views(const std::vector<model::InstanceView>& views) {
  std::vector<model::AddressedInstance> all;
  all.reserve(views.size());
  for (const model::InstanceView& view : views) all.push_back(model::addressed(*view.instance));
  return all;
}

}  // namespace

std::vector<model::InstanceView> CatalogZone::addressable_instances(const std::string& service) const {
  require(model::Topic::service(service));
  if (miss_ != Miss::None) return {};
  std::vector<model::InstanceView> views = catalog_.instances_of(service);
  std::erase_if(views,
                [](const model::InstanceView& view) { return !model::is_addressable(*view.instance); });
  return views;
}

std::optional<std::string> CatalogZone::instance_address(std::string_view peer, std::string_view service,
                                                         std::string_view selector) const {
  const auto site = model::find_site(catalog_, peer);
  const model::Name* name =
      site ? catalog_.mesh_name(site->key(model::plain_service_name(service))) : nullptr;
  if (name == nullptr) return std::nullopt;
  std::vector<model::InstanceView> views = addressable_instances(site->key(model::fold_name(service)));
  const std::vector<model::AddressedInstance> all = addressed_views(views);
  const bool in_full = std::ranges::any_of(views, [selector](const model::InstanceView& view) {
    return model::selects_instance_in_full(selector, view.instance->id, view.node->name);
  });
  const auto selects = in_full ? model::selects_instance_in_full : model::selects_instance;
  std::erase_if(views, [selector, selects](const model::InstanceView& view) {
    return !selects(selector, view.instance->id, view.node->name);
  });
  if (views.empty()) return std::nullopt;
  if (views.size() != 1) return std::string();
  const auto address = model::address_of_instance(model::mesh_address_value(name->address).value_or(0),
                                                  model::addressed(*views[0].instance), all);
  return address ? model::mesh_address_text(*address) : std::string();
}

bool CatalogZone::add_instance_name(std::uint32_t address, std::vector<std::string>& out) const {
  const auto service_address = model::service_address_for(address, catalog_.chunk_owners());
  const model::Name* name = service_address ? catalog_.mesh_name_at(*service_address) : nullptr;
  if (name == nullptr) return false;
  const std::vector<model::InstanceView> views = addressable_instances(name->service);
  const auto owner = std::ranges::find(
      views, model::instance_at_address(address, addressed_views(views)).value_or(0), hash_of);
  const auto service = model::ServiceKey::parse(name->service);
  const auto site = model::find_site(catalog_, service.peer);
  // Unlike a forward query, this one would let a client enumerate nodes and instances.
  if (owner != views.end() && site &&
      site->may_read(rights_at(*site), model::AclResource::Service, service.name) &&
      site->may_read(rights_at(*site), model::AclResource::Node, owner->node->name))
    out.push_back(model::instance_name(owner->instance->id, owner->node->name, service));
  return true;
}

}  // namespace mesh::dns
