#include "agent/doctor/balanced_capture.h"

#include <algorithm>
#include <map>
#include <set>

#include "agent/capture/address_claims.h"
#include "agent/doctor/name_list.h"
#include "model/catalog/address_index.h"
#include "model/peering/exports.h"
#include "model/releases.h"
#include "model/routing/config_entry.h"
#include "model/routing/route_chain.h"

namespace mesh::agent::doctor {
namespace {

bool can_leave_service(const model::Catalog& catalog, const std::string& service) {
  const model::ConfigEntry* resolver = catalog.config_entry(model::ConfigKind::ServiceResolver, service);
  return catalog.config_entry(model::ConfigKind::ServiceSplitter, service) != nullptr ||
         model::default_failover_group(catalog) != nullptr ||
         (resolver != nullptr &&
          (!resolver->failover.empty() || resolver->redirect != decltype(resolver->redirect){}));
}

// The services in which balancing has a choice, and that have a captured address with this setting.
std::set<std::string> services_with_choice(const model::Catalog& catalog, bool dialed_directly) {
  struct Port {
    std::set<std::string> instances;
    bool selected = false;
  };
  std::map<std::pair<std::string, std::string>, Port> ports;  // by service and port name
  for (const std::string& id : nodes_with_changed_rows(catalog, {})) {
    const model::NodeAddresses node = model::addresses_on(catalog, id);
    for (const model::InstanceAddress& at : node.ports) {
      const std::string& address = at.address.empty() ? node.address : at.address;
      const auto ip = net::IpAddress::parse(address);
      const bool captured = ip.ok() && is_capturable(*ip);
      Port& port = ports[{at.service, at.port_name}];
      port.instances.insert(fmt::format("{} {}", captured ? address : id, at.port));
      port.selected = port.selected || (captured && at.dialed_directly == dialed_directly);
    }
  }
  std::set<std::string> services;
  for (const auto& [key, port] : ports)
    if (port.selected && catalog.mesh_name(key.first) != nullptr &&
        (port.instances.size() > 1 || can_leave_service(catalog, key.first)))
      services.insert(key.first);
  return services;
}

}  // namespace

Findings balanced_capture_findings(const model::Catalog& catalog) {
  std::set<std::string> services = services_with_choice(catalog, false);
  std::erase_if(services,
                [&](const auto& name) { return model::dialed_directly_entry(catalog, name).has_value(); });
  if (services.empty()) return {};
  return {
      warning({"services", "capture"},
              fmt::format("a captured connection to one instance's address can reach another instance of {}",
                          abbreviated_names(services)),
              "add 'dialed_directly: true' to their definitions; if the instances are interchangeable, set "
              "'transparent_proxy: {dialed_directly: false}' in service-defaults or proxy-defaults")};
}

Findings older_caller_findings(const model::Catalog& catalog) {
  std::set<std::string> hosts;
  for (const model::Node* node : catalog.nodes())
    if (!host_supports(*node, model::kDirectServicesLevel)) hosts.insert(node->name);
  if (hosts.empty()) return {};
  std::set<std::string> services = services_with_choice(catalog, true);
  std::erase_if(services,
                [&](const auto& name) { return model::dialed_directly_entry(catalog, name) == true; });
  if (services.empty()) return {};
  return {warning(
      {"services", "capture"},
      fmt::format("connections captured on {} ignore dialed_directly in the definitions of {}, and can "
                  "reach another instance",
                  abbreviated_names(hosts), abbreviated_names(services)),
      fmt::format("upgrade those agents; for {}, 'transparent_proxy: {{dialed_directly: true}}' in "
                  "service-defaults also works",
                  model::first_release_with(model::kEntrySettingsLevel)))};
}

}  // namespace mesh::agent::doctor
