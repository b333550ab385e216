// Mesh names: the stable address of each service.
#include <algorithm>
#include <map>
#include <optional>

#include "model/catalog/is_routed.h"
#include "model/names.h"
#include "model/peering/exports.h"
#include "model/routing/route_chain.h"
#include "server/fsm/apply.h"
#include "server/state/levels.h"

namespace mesh::server {

// By mesh port; the first instance (in order of node and id) that claims a port has it. The main port of an
// http service answers on 80 as well.
std::vector<model::NamePort> mesh_ports_of(const std::vector<model::InstanceView>& instances) {
  std::map<std::uint16_t, model::NamePort> ports;
  const auto add = [&](std::uint16_t mesh_port, const model::ServicePort& port) {
    model::NamePort entry;
    entry.mesh_port = mesh_port;
    entry.name = port.name;
    entry.protocol = port.protocol;
    if (mesh_port != 0) ports.try_emplace(mesh_port, std::move(entry));
  };
  for (const model::InstanceView& view : instances) {
    for (const model::ServicePort& port : view.instance->ports) add(model::mesh_port_of(port), port);
  }
  for (const model::InstanceView& view : instances) {
    const auto& declared = view.instance->ports;
    if (!declared.empty() && declared[0].protocol == model::Protocol::Http) add(model::kHttpMeshPort, declared[0]);
  }
  std::vector<model::NamePort> out;
  for (auto& [mesh_port, port] : ports) out.push_back(std::move(port));
  return out;
}

namespace {

// Quarantine ends here, when a new name looks for an address.
void drop_expired(Transaction& tx) {
  for (Bytes& key : tx.state().expiries().keys_until(model::kTableNames, tx.time() - kQuarantine)) tx.erase(model::kTableNames, std::move(key));
}

std::optional<std::uint32_t> allocate(Transaction& tx) {
  drop_expired(tx);
  const auto free = tx.catalog().lowest_free_address(kMeshAddressFirst, kMeshAddressLast);
  if (free != kMeshAddressDns) return free;
  return tx.catalog().lowest_free_address(kMeshAddressDns + 1, kMeshAddressLast);
}

// The keys of the services that a name routes to, starting with its resolver's targets in failover order.
std::vector<std::string> routed_services(const model::Catalog& catalog, std::string_view service) {
  std::vector<std::string> keys;
  const auto chain = model::RouteChain::of(catalog, service);
  if (!chain.ok()) return keys;
  for (const model::RouteTarget& target : (*chain)->targets()) keys.push_back(target.key().text());
  std::set<std::string> others;
  (*chain)->collect_services(others);
  for (const std::string& key : keys) others.erase(key);
  keys.insert(keys.end(), others.begin(), others.end());
  return keys;
}

// A default protocol applies to the main port, which a mesh name identifies only if it has no other.
std::vector<model::NamePort> imported_ports(const model::Catalog& catalog, std::string_view service,
                                            const std::string& target) {
  const model::Name* name = model::is_peer_key(target) ? catalog.mesh_name(target) : nullptr;
  if (name == nullptr) return {};
  std::vector<model::NamePort> ports = name->ports;
  model::Protocol protocol = model::default_protocol(catalog, service);
  if (protocol == model::Protocol::Tcp) protocol = model::default_protocol(catalog, target);
  if (std::ranges::all_of(ports, [&](const model::NamePort& port) { return port.name == ports[0].name; }))
    for (model::NamePort& port : ports)
      if (port.protocol == model::Protocol::Tcp) port.protocol = protocol;
  return ports;
}

// Existing ports stay, because callers keep dialing them after the last local instance has gone. A peer
// cannot change their protocol while they also lead to a local service.
void add_imported_ports(const model::Catalog& catalog, model::Name& name) {
  if (catalog.imported_name_rows().size() == 0) return;
  std::map<std::uint16_t, model::NamePort> offered;
  bool has_local_target = false;
  for (const std::string& key : routed_services(catalog, name.service)) {
    has_local_target = has_local_target || (!model::is_peer_key(key) && catalog.has_service(key));
    for (const model::NamePort& port : imported_ports(catalog, name.service, key))
      offered.try_emplace(port.mesh_port, port);
  }
  for (const auto& [number, port] : offered) {
    const auto at = std::ranges::lower_bound(name.ports, number, {}, &model::NamePort::mesh_port);
    if (at == name.ports.end() || at->mesh_port != number) {
      if (name.ports.size() < model::kImportedNamePortsMax) name.ports.insert(at, port);
    } else if (at->name == port.name && !has_local_target) {
      at->protocol = port.protocol;
    }
  }
}

// A superset of the routed services whose mesh name update_mesh_name() could change.
std::set<std::string> possibly_routed_to_peers(Transaction& tx) {
  std::set<std::string> services;
  if (model::default_failover_group(tx.catalog()) != nullptr || !tx.check_chains().ok()) {
    for (const model::ConfigEntry* entry : tx.catalog().config_entries()) services.insert(model::fold_name(entry->name));
    return services;
  }
  services = tx.chains().routed_to_peers();
  for (Bytes& released : tx.state().expiries().keys_until(model::kTableNames, WallTime::max())) services.insert(std::move(released));
  return services;
}

bool may_use_reserved_name(const Transaction& tx, std::string_view service) {
  return cluster_supports(tx.state(), model::kReservedNamesLevel) && tx.state().port_claims().takes_tls(tx.catalog(), service);
}

}  // namespace

bool fits_mesh_name(const model::Catalog& catalog, const model::ServiceInstance& instance) {
  const model::Name* name = catalog.name_rows().find(model::fold_name(instance.name));
  if (name == nullptr || !catalog.has_service(instance.name)) return false;
  const std::vector<model::NamePort> own = mesh_ports_of({{.node = nullptr, .instance = &instance, .checks = {}}});
  return std::all_of(own.begin(), own.end(), [name](const model::NamePort& port) { return std::find(name->ports.begin(), name->ports.end(), port) != name->ports.end(); });
}

void update_mesh_name(Transaction& tx, std::string_view service) {
  if (!model::is_dns_label(service)) return;
  const model::Catalog before = tx.catalog();
  const Bytes key = model::fold_name(service);
  const model::Name* existing = before.name_rows().find(key);
  if (existing == nullptr && model::is_reserved_name(service) && !may_use_reserved_name(tx, service)) return;
  const bool runs = before.has_service(service);
  const bool routed = is_routed(before, service);
  if (!runs && !routed && (existing == nullptr || existing->released_at)) return;
  model::Name name = existing == nullptr ? model::Name{} : *existing;
  name.service = key;
  name.released_at = runs || routed ? std::nullopt : std::optional(tx.time());
  if (runs) name.ports = tx.state().port_claims().ports_of(before, service);
  else if (routed) add_imported_ports(before, name);
  if (existing == nullptr) {
    if (!runs && name.ports.empty()) return;
    const auto address = allocate(tx);
    if (!address) return;
    name.address = model::mesh_address_text(*address);
  }
  tx.upsert(model::kTableNames, key, std::move(name), existing);
}

void update_names_routed_to_peers(Transaction& tx) {
  const model::Catalog before = tx.catalog();
  if (before.imported_name_rows().size() == 0) return;
  for (const std::string& service : possibly_routed_to_peers(tx))
    if (!before.has_service(service) && is_routed(before, service)) update_mesh_name(tx, service);
}

}  // namespace mesh::server
