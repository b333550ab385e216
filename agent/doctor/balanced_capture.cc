#include "agent/doctor/balanced_capture.h"

#include <algorithm>
#include <map>
#include <set>

#include "agent/capture/address_claims.h"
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

struct DialingByService {
  std::map<std::string, std::set<std::string>> pinned;  // node names
  std::map<std::string, std::set<std::string>> interchangeable;
};

DialingByService declared_dialing(const model::Catalog& catalog) {
  DialingByService declared;
  for (const std::string& id : nodes_with_changed_rows(catalog, {})) {
    const model::NodeAddresses node = model::addresses_on(catalog, id);
    for (const model::InstanceAddress& at : node.ports) {
      if (at.dialed_directly) declared.pinned[at.service].emplace(catalog.node_name_of(id));
      if (at.interchangeable) declared.interchangeable[at.service].emplace(catalog.node_name_of(id));
    }
  }
  return declared;
}

}  // namespace

Findings balanced_capture_findings(const model::Catalog& catalog) {
  std::set<std::string> services = services_with_choice(catalog, false);
  const DialingByService declared = declared_dialing(catalog);
  std::erase_if(services, [&](const auto& name) {
    return declared.interchangeable.contains(name) || model::dialed_directly_entry(catalog, name).has_value();
  });
  if (services.empty()) return {};
  return {
      warning({"services", "capture"},
              fmt::format("a captured connection to one instance's address can reach another instance of {}",
                          abbreviated_names(services)),
              "add 'dialed_directly: true' to their definitions; if the instances are interchangeable, set "
              "it to false there, or set 'transparent_proxy: {dialed_directly: false}' in service-defaults "
              "or proxy-defaults")};
}

Findings mixed_dialing_findings(const model::Catalog& catalog) {
  const DialingByService declared = declared_dialing(catalog);
  Findings findings;
  for (const auto& [service, hosts] : declared.interchangeable) {
    const std::string claim =
        fmt::format("its instances are interchangeable according to {}", abbreviated_names(hosts));
    if (const auto pinned = declared.pinned.find(service); pinned != declared.pinned.end())
      findings.push_back(warning(
          {"services", service},
          fmt::format("{}, but pinned on {}", claim, abbreviated_names(pinned->second)),
          "give 'dialed_directly' the same value on all hosts, or repeat 'meshctl adopt' with the same "
          "choice of --interchangeable or --pinned"));
    else if (model::dialed_directly_entry(catalog, service) == true)
      findings.push_back(
          warning({"services", service}, claim + ", but a config entry pins them",
                  "set 'transparent_proxy: {dialed_directly: false}' in its service-defaults"));
  }
  return findings;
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
