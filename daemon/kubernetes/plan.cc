#include "daemon/kubernetes/plan.h"

#include <fmt/ranges.h>

#include <algorithm>

#include "agent/containers/firewall.h"
#include "agent/containers/labels.h"
#include "agent/doctor/finding.h"
#include "daemon/kubernetes/frontends.h"
#include "net/address.h"

namespace mesh::kubernetes {

MESH_MESSAGE_TABLE(LocalPod, MESH_LOCAL_POD_FIELDS)
MESH_MESSAGE_TABLE(Plan, MESH_NODE_PLAN_FIELDS)

namespace {

using agent::containers::Container;

constexpr std::size_t kSplitServicesBytesMax = 2048;

Error invalid_annotation(const MapOf<std::string>::value_type& setting, std::string_view expected) {
  return error(Code::Invalid, "annotation {}: expected {}, got {}", setting.first, expected,
               JsonValue(setting.second).describe());
}

// "http" applies to all ports, and "8080=http" to one.
bool set_protocols(const std::string& text, std::vector<model::ServicePort>& ports) {
  for (const std::string& item : agent::containers::split_items(text, ',')) {
    const std::size_t equals = item.find('=');
    const auto protocol = agent::containers::parse_protocol(item.substr(equals + 1));
    const auto number = net::parse_port(equals == std::string::npos ? "0" : item.substr(0, equals));
    if (!protocol || !number.ok()) return false;
    for (model::ServicePort& port : ports)
      if (*number == 0 || port.port == *number) port.protocol = *protocol;
  }
  return true;
}

Status apply_annotation(const MapOf<std::string>::value_type& setting, Container& container) {
  using agent::containers::kPreserveClientIpLabel;
  const auto& [key, value] = setting;
  if (key == "mesh.open-ports") {
    auto ports = agent::containers::parse_open_ports(value);
    if (!ports.ok()) return invalid_annotation(setting, ports.error().message);
    container.firewall.open_ports = std::move(*ports);
  } else if (key == "mesh.protocol") {
    if (!set_protocols(value, container.service.ports))
      return invalid_annotation(setting, "tcp, http, http2 or grpc, or a list such as 80=http,9090=grpc");
  } else if (key == "mesh.capture" || key == kEnabledKey || key == kPreserveClientIpLabel) {
    if (value != "true" && value != "false") return invalid_annotation(setting, "true or false");
    if (key == "mesh.capture") container.firewall.capture = value == "true";
    if (key == kPreserveClientIpLabel) container.service.preserve_client_ip = value == "true";
  } else if (key.find('/') == std::string::npos) {  // a key with a prefix belongs to another project
    return error(Code::Invalid,
                 "unknown annotation {:?}; use mesh.enabled, mesh.protocol, mesh.open-ports, mesh.capture or "
                 "mesh.preserve-client-ip",
                 key);
  }
  return {};
}

// Unrelated applications can share a default identity, so its ports are named by number. A mapped one may
// also run on VMs, where the first port is "main".
void add_ports(const PlannedPod& planned, model::ServiceDefinition& service) {
  const bool mapped = service.name.find(cli::kIdentitySeparator) == std::string::npos;
  const auto add = [&](std::uint16_t number) {
    if (service.ports.size() == model::kServicePortsMax) return;  // the others count as undeclared
    if (std::ranges::count(service.ports, number, &model::ServicePort::port) != 0) return;
    const bool is_main = mapped && service.ports.empty();
    service.ports.push_back(
        {.name = is_main ? std::string(model::kMainPort) : std::to_string(number), .port = number});
  };
  for (const PodPort& port : planned.pod.ports) add(port.number);
  for (const std::uint16_t number : planned.target_ports) add(number);
}

Container closed_workload(const std::string& key, const Result<std::string>& service_name) {
  Container container;
  container.name = "pod " + key;
  container.firewall = {.closed = true, .scheduled = true};
  container.service.id = instance_id_of(key);
  container.service.meta["pod"] = key;
  if (service_name.ok()) container.service.name = *service_name;
  return container;
}

Status define_workload(PlannedPod& planned, const cli::PodIdentities& identities) {
  const Pod& pod = planned.pod;
  Container& container = planned.container;
  const auto name = identities.service_of(namespace_of(planned.key), pod.account);
  container = closed_workload(planned.key, name);
  container.firewall.probe_ports = pod.probe_ports;
  model::ServiceDefinition& service = container.service;
  add_ports(planned, service);
  Status annotated;
  for (const auto& setting : pod.settings)
    if (Status applied = apply_annotation(setting, container); !applied.ok()) annotated = std::move(applied);
  if (pod.host_network)
    return error(Code::Unsupported,
                 "it uses the host's network; give it the annotation mesh.enabled: \"false\"");
  if (!name.ok()) return name.error();
  MESH_TRY_STATUS(annotated);
  const auto faults = model::service_definition_faults(service);
  return faults.empty() ? Status() : error(Code::Invalid, "{}", fmt::join(faults, "; "));
}

model::CheckDefinition readiness_check(const Pod& pod) {
  return agent::containers::reported_check("Pod readiness", pod.ready && !pod.deleting,
                                           pod.deleting ? "the pod is being deleted"
                                           : pod.ready  ? "the pod is ready"
                                                        : "the pod is not ready");
}

// Copies the fields that a pod may choose, so any other field, including a future one, must have its default.
bool is_valid_pod(const std::string& key, const LocalPod& pod, const cli::PodIdentities& identities) {
  const Container& given = pod.container;
  Container allowed = closed_workload(key, identities.service_of(namespace_of(key), pod.account));
  allowed.failure = given.failure;
  allowed.service.ports = given.service.ports;
  allowed.service.preserve_client_ip = given.service.preserve_client_ip;
  allowed.firewall.open_ports = given.firewall.open_ports;
  allowed.firewall.probe_ports = given.firewall.probe_ports;
  allowed.firewall.capture = given.firewall.capture;
  const auto is_port = [](std::uint32_t port) { return port != 0 && port <= UINT16_MAX; };
  return given == allowed && std::ranges::all_of(given.firewall.open_ports, is_port) &&
         std::ranges::all_of(given.firewall.probe_ports, is_port) &&
         (!given.failure.empty() || model::service_definition_faults(given.service).empty()) &&
         (pod.health == readiness_check({}) || pod.health == readiness_check({.ready = true}) ||
          pod.health == readiness_check({.deleting = true}));
}

}  // namespace

Plan make_plan(const Cluster& cluster, const cli::PodIdentities& identities, const std::string& node) {
  std::vector<PlannedPod> pods;
  pods.reserve(cluster.pods.size());
  for (const auto& [key, pod] : cluster.pods) pods.push_back({key, pod});
  const ServiceTargets targets = find_targets(cluster, pods);
  Plan plan{.namespaces = cluster.namespaces, .counted = cluster.counted};
  for (PlannedPod& planned : pods) {
    const Pod& pod = planned.pod;
    if (pod.opted_out && pod.node == node)
      plan.opted_out[planned.key] = {.uid = pod.uid, .account = pod.account};
    if (pod.opted_out) continue;
    if (const Status defined = define_workload(planned, identities); !defined.ok())
      planned.container.failure = defined.error().message;
    if (pod.node == node)
      plan.pods[planned.key] = {pod.uid, planned.container, readiness_check(pod),
                                !pod.ip.empty() && !pod.deleting, pod.account};
  }
  Frontends frontends = make_frontends(cluster, pods, targets, node);
  plan.frontends = std::move(frontends.table);
  plan.split_services = agent::doctor::abbreviated_names(frontends.split_services);
  plan.split_services.resize(std::min(plan.split_services.size(), kSplitServicesBytesMax));
  return plan;
}

Status validate_plan(const Plan& plan, const cli::PodIdentities& identities) {
  for (const auto& [key, pod] : plan.pods)
    if (!is_valid_pod(key, pod, identities))
      return error(Code::Invalid, "the plan for pod {:?} is invalid", key.substr(0, 320));
  for (const auto& [text, frontend] : plan.frontends.by_address)
    if (!net::Address::parse(text).ok() || frontend.service.empty())
      return error(Code::Invalid, "the plan for frontend {:?} is invalid", text.substr(0, 64));
  if (plan.split_services.size() > kSplitServicesBytesMax)
    return error(Code::Invalid, "the plan's list of split Services is too long");
  return {};
}

}  // namespace mesh::kubernetes
