#include "model/service/service_settings.h"

#include <fmt/core.h>

#include <algorithm>
#include <array>

#include "model/names.h"

namespace mesh::model {
namespace {

// Every other field of a definition, apart from its name and ports, is a host setting.
constexpr auto kInstanceFields = std::to_array<std::string_view>(
    {"id", "tags", "address", "tagged_addresses", "meta", "weights", "enable_tag_override", "check", "checks",
     "token", "kind", "proxy", "connect", "netns", "socket_path"});

bool is_instance_field(const FieldRow& row) { return std::ranges::count(kInstanceFields, row.name) != 0; }

bool is_host_setting(const FieldRow& row) {
  return !is_instance_field(row) && row.name != "name" && row.name != "port" && row.name != "ports" &&
         row.name != "protocol";
}

// These qualify `exposure`, so they come from the same source even if they are empty there.
bool qualifies_exposure(const FieldRow& row, const ServiceDefinition& settings) {
  return settings.exposure != Exposure::Open && row.name.starts_with("exposure_");
}

template <class T>
bool has_setting(const T& value) {
  return value != T{};
}

// visit(row, member of `to`, member of `from`)
template <class Visit>
void each_definition_field(ServiceDefinition& to, const ServiceDefinition& from, const Visit& visit) {
  const MessageTable& table = ServiceDefinition::table();
#define MESH_VISIT_FIELD(number, type, member, ...) visit(*table.find(number), to.member, from.member);
  MESH_SERVICE_DEFINITION_FIELDS(MESH_VISIT_FIELD)
#undef MESH_VISIT_FIELD
}

// The settings' ports with the registered one in front, followed by the other registered ports.
ListOf<ServicePort> merged_ports(const ServiceDefinition& registration, const ServiceDefinition& settings) {
  ListOf<ServicePort> own = registration.ports;
  put_default_port_first(own);
  if (own.empty() && registration.port != 0)
    own.push_back({.port = registration.port, .protocol = registration.protocol});
  if (own.empty()) return declared_service(settings).ports;
  ListOf<ServicePort> ports = settings.ports;
  put_default_port_first(ports);
  if (const auto same = std::ranges::find(ports, own.front().port, &ServicePort::port); same != ports.end())
    std::rotate(ports.begin(), same, same + 1);
  ports.front().port = own.front().port;
  if (ports.front().protocol == Protocol::Tcp) ports.front().protocol = own.front().protocol;
  if (ports.size() > 1 && ports[1].port == 0) ports.erase(ports.begin() + 1);  // it describes no port now
  for (const ServicePort& port : std::span(own).subspan(1)) {
    const auto is_same = [&port](const ServicePort& other) {
      return other.port == port.port || same_name(other.name, port.name);
    };
    if (std::ranges::none_of(ports, is_same)) ports.push_back(port);
  }
  return ports;
}

}  // namespace

std::vector<std::string> service_settings_faults(const ServiceDefinition& settings) {
  ServiceDefinition sample;
  sample.name = settings.name;
  sample.port = 1;  // stands for a registration
  if (settings.port != 0) sample.port = settings.port;
  std::vector<std::string> faults = service_definition_faults(with_settings(sample, settings));
  each_definition_field(sample, settings, [&faults](const FieldRow& row, const auto&, const auto& value) {
    if (is_instance_field(row) && has_setting(value))
      faults.push_back(
          fmt::format("{} describes an instance and comes from the application's registration; "
                      "remove it, or define the instance under services",
                      row.name));
  });
  if (settings.port != 0 && !settings.ports.empty())
    faults.emplace_back("port and ports are mutually exclusive; specify only one");
  const bool names_main_port = settings.port != 0 || (!settings.ports.empty() && settings.ports[0].port != 0);
  if (settings.exposure != Exposure::Open && settings.process == ProcessMatch{} && !names_main_port)
    faults.emplace_back(
        "exposure requires process or port, or a registration could close any port of this host");
  return faults;
}

ServiceDefinition with_settings(ServiceDefinition registration, const ServiceDefinition& settings) {
  each_definition_field(
      registration, settings, [&settings](const FieldRow& row, auto& own, const auto& value) {
        if (is_host_setting(row) && (has_setting(value) || qualifies_exposure(row, settings))) own = value;
      });
  if (!settings.ports.empty()) registration.ports = merged_ports(registration, settings);
  if (settings.protocol == Protocol::Tcp) return registration;
  registration.protocol = settings.protocol;
  put_default_port_first(registration.ports);
  if (!registration.ports.empty()) registration.ports.front().protocol = settings.protocol;
  return registration;
}

ServiceDefinition without_settings(ServiceDefinition registration, const ServiceDefinition& settings) {
  each_definition_field(
      registration, settings, [&settings](const FieldRow& row, auto& own, const auto& value) {
        if (is_host_setting(row) && (has_setting(value) || qualifies_exposure(row, settings)))
          own = std::remove_reference_t<decltype(own)>{};
      });
  return registration;
}

ServiceDefinition inherited_settings(const ServiceDefinition& configured,
                                     const ServiceDefinition& registration) {
  ServiceDefinition security = configured;
  ServiceDefinition all = configured;
  each_definition_field(security, registration, [&configured](const FieldRow& row, auto& value, const auto&) {
    if (row.name != "name" && row.name != "process" && row.name != "exposure" &&
        !qualifies_exposure(row, configured))
      value = std::remove_reference_t<decltype(value)>{};
  });
  each_definition_field(all, registration, [&configured](const FieldRow& row, auto& value, const auto& own) {
    const bool fixed =
        row.name == "name" || row.name == "port" || row.has(kSecurity) || qualifies_exposure(row, configured);
    if (is_instance_field(row) || (has_setting(own) && !fixed))
      value = std::remove_reference_t<decltype(value)>{};
  });
  if (registration.port == 0) all.ports.clear();
  // Releases accepted this registration, so the file's other settings must not make it invalid.
  return service_definition_faults(with_settings(registration, all)).empty() ? all : security;
}

ServiceDefinition declared_service(ServiceDefinition settings) {
  put_default_port_first(settings.ports);
  if (!settings.ports.empty() && settings.ports.front().port == 0)
    settings.ports.erase(settings.ports.begin());
  return settings;
}

void put_default_port_first(ListOf<ServicePort>& ports) {
  if (std::ranges::count(ports, true, &ServicePort::is_default) != 1) return;  // several fail validation
  const auto main = std::ranges::find(ports, true, &ServicePort::is_default);
  main->is_default = false;
  std::rotate(ports.begin(), main, main + 1);
}

void reconcile_main_port(ServiceDefinition& request, const ServiceInstance* present) {
  ListOf<ServicePort>& ports = request.ports;
  const bool has_default = std::ranges::any_of(ports, &ServicePort::is_default);
  put_default_port_first(ports);
  if (request.port == 0 || ports.empty() || ports.front().port == request.port) return;
  const auto named = std::ranges::find(ports, request.port, &ServicePort::port);
  const bool port_is_unchanged = present != nullptr && present->port == request.port;
  if (port_is_unchanged || (has_default && named != ports.end())) {
    request.port = ports.front().port;
  } else if (named != ports.end()) {
    std::rotate(ports.begin(), named, named + 1);
  } else {
    if (ports.front().mesh_port == ports.front().port) ports.front().mesh_port = 0;  // it was the default
    ports.front().port = request.port;
  }
}

}  // namespace mesh::model
