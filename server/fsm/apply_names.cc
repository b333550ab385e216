// Mesh names: the stable address of each service.
#include <algorithm>
#include <map>
#include <optional>

#include "model/names.h"
#include "server/fsm/apply.h"

namespace mesh::server {

constexpr std::uint16_t kHttpPort = 80;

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
    if (!declared.empty() && declared[0].protocol == model::Protocol::Http) add(kHttpPort, declared[0]);
  }
  std::vector<model::NamePort> out;
  for (auto& [mesh_port, port] : ports) out.push_back(std::move(port));
  return out;
}

namespace {

// Quarantine ends here, when a new name looks for an address.
void drop_expired(Transaction& tx) {
  const model::Catalog before = tx.catalog();
  before.name_rows().each({}, [&](const Bytes& key, const model::Name& name) {
    if (name.released_at && *name.released_at + kQuarantine <= tx.time()) tx.erase(model::kTableNames, key);
  });
}

std::optional<std::uint32_t> allocate(Transaction& tx) {
  drop_expired(tx);
  const auto free = tx.catalog().lowest_free_address(kMeshAddressFirst, kMeshAddressLast);
  if (free != kMeshAddressDns) return free;
  return tx.catalog().lowest_free_address(kMeshAddressDns + 1, kMeshAddressLast);
}

// Requests to it go elsewhere, also while it has no instance.
bool is_routed(const model::Catalog& catalog, std::string_view service) {
  for (const auto kind : {model::ConfigKind::ServiceRouter, model::ConfigKind::ServiceSplitter, model::ConfigKind::ServiceResolver})
    if (catalog.config_entry(kind, service) != nullptr) return true;
  return false;
}

}  // namespace

bool fits_mesh_name(const model::Catalog& catalog, const model::ServiceInstance& instance) {
  const model::Name* name = catalog.name_rows().find(model::fold_name(instance.name));
  if (name == nullptr || !catalog.has_service(instance.name)) return false;
  const std::vector<model::NamePort> own = mesh_ports_of({{.node = nullptr, .instance = &instance, .checks = {}}});
  return std::all_of(own.begin(), own.end(), [name](const model::NamePort& port) { return std::find(name->ports.begin(), name->ports.end(), port) != name->ports.end(); });
}

void update_mesh_name(Transaction& tx, std::string_view service) {
  if (!model::is_mesh_name(service)) return;
  const model::Catalog before = tx.catalog();
  const Bytes key = model::fold_name(service);
  const model::Name* existing = before.name_rows().find(key);
  const bool runs = before.has_service(service);
  const bool routed = is_routed(before, service);
  if (!runs && (existing == nullptr || (existing->released_at && !routed))) return;
  model::Name name = existing == nullptr ? model::Name{} : *existing;
  name.service = key;
  name.released_at = runs || routed ? std::nullopt : std::optional(tx.time());
  if (runs) name.ports = mesh_ports_of(before.instances_of(service));
  if (existing == nullptr) {
    const auto address = allocate(tx);
    if (!address) return;
    name.address = model::mesh_address_text(*address);
  }
  tx.upsert(model::kTableNames, key, std::move(name), existing);
}

}  // namespace mesh::server
