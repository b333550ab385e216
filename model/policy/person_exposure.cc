#include "model/policy/person_exposure.h"

#include <fmt/ranges.h>

#include <algorithm>

#include "model/names.h"

namespace mesh::model {
namespace {

constexpr std::size_t kExposedNamesShownMax = 5;

std::string exposed_names_text(const std::vector<std::string>& names) {
  const std::size_t shown = std::min(names.size(), kExposedNamesShownMax);
  return fmt::format("{}{}", fmt::join(std::span(names).first(shown), ", "),
                     shown == names.size() ? "" : fmt::format(" and {} more", names.size() - shown));
}

// The catalog omits a socket's path, and gives its port the number 0.
bool has_unix_socket_port(const InstanceView& view) {
  return std::ranges::count(view.instance->ports, 0, &ServicePort::port) != 0;
}

bool is_on_loopback_host(const InstanceView& view) {
  return view.node != nullptr && view.node->mesh_port != 0 && has_loopback_address(*view.node);
}

}  // namespace

bool has_loopback_address(const Node& node) {
  return node.address.starts_with("127.") || node.address == "::1";
}

bool has_rule_for_people(const Catalog& catalog, std::string_view service, WallTime now) {
  const auto allows = [](const Intention* rule) {
    return rule->action != IntentionAction::Deny || !rule->permissions.empty();
  };
  for (const std::string_view destination : {service, std::string_view(kAnyService)})
    for (const std::string_view prefix : {kPersonPrefix, kGroupPrefix})
      if (std::ranges::any_of(catalog.intentions_to(destination, prefix), allows)) return true;
  return std::ranges::any_of(catalog.grants(), [&](const Grant* grant) {
    return is_principal_source(grant->source) && is_in_force(*grant, now) &&
           (grant->destination == kAnyService || same_name(grant->destination, service));
  });
}

std::vector<std::string> person_warnings(const Catalog& catalog, std::string_view destination,
                                         const std::function<bool(std::string_view)>& is_visible) {
  std::vector<std::string> names;
  if (destination == kAnyService)
    for (const ServiceSummary& service : catalog.services()) names.emplace_back(service.name);
  else if (catalog.instance_count(destination) != 0)
    names.emplace_back(destination);
  else
    return {fmt::format("cannot check whether people will look like localhost to {}: it has no instances",
                        destination)};

  std::vector<std::string> warnings;
  if (std::erase_if(names, std::not_fn(is_visible)) != 0)
    warnings.emplace_back(
        "cannot check whether people will look like localhost to the services that your token cannot read");
  std::vector<std::string> on_socket;
  std::vector<std::string> on_loopback;
  for (const std::string& name : names) {
    const std::vector<InstanceView> instances = catalog.instances_of(name);
    if (std::ranges::any_of(instances, has_unix_socket_port))
      on_socket.push_back(name);
    else if (std::ranges::any_of(instances, is_on_loopback_host))
      on_loopback.push_back(name);
  }
  if (!on_socket.empty())
    warnings.push_back(fmt::format(
        "people reach {} through a Unix socket, so they get whatever the application grants to the agent's "
        "user on its own host; require a password there, or use a TCP port",
        exposed_names_text(on_socket)));
  if (!on_loopback.empty())
    warnings.push_back(fmt::format(
        "people look like localhost to {} unless meshd-steer is running, because the host's own address is "
        "loopback; check that the application does not trust localhost",
        exposed_names_text(on_loopback)));
  return warnings;
}

}  // namespace mesh::model
