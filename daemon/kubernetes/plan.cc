#include "daemon/kubernetes/plan.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <set>

#include "agent/containers/firewall.h"
#include "agent/containers/labels.h"
#include "agent/proxy/snapshot/snapshot.h"
#include "net/address.h"

namespace mesh::kubernetes {

MESH_MESSAGE_TABLE(LocalPod, MESH_LOCAL_POD_FIELDS)
MESH_MESSAGE_TABLE(Plan, MESH_NODE_PLAN_FIELDS)

namespace {

using agent::containers::Container;

struct PlannedPod {
  const std::string& key;
  const Pod& pod;
  std::set<std::uint16_t> target_ports{};  // of the Services that select it
  Container container{};

  [[nodiscard]] bool is_meshed() const { return !pod.opted_out && !pod.host_network; }
  [[nodiscard]] bool protects(std::uint16_t port) const {
    return is_meshed() && std::ranges::count(container.firewall.open_ports, port) == 0;
  }
  // Empty if the mesh cannot reach the port.
  [[nodiscard]] std::optional<proxy::Backend> backend(std::uint16_t port) const {
    const model::ServiceDefinition& service = container.service;
    for (const model::ServicePort& own : service.ports)
      if (own.port == port && container.failure.empty())
        return proxy::Backend{service.name, service.id, pod.node, own.name};
    return std::nullopt;
  }
};

// 0 if the pod has no port of that name.
std::uint16_t target_port(const Pod& pod, const PodPort& target) {
  for (const PodPort& port : pod.ports)
    if (!target.name.empty() && port.name == target.name) return port.number;
  return target.number;
}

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
    if (std::ranges::count(service.ports, number, &model::ServicePort::port) != 0) return;
    const bool is_main = mapped && service.ports.empty();
    service.ports.push_back(
        {.name = is_main ? std::string(model::kMainPort) : std::to_string(number), .port = number});
  };
  for (const PodPort& port : planned.pod.ports) add(port.number);
  // A new Service must not make a running pod invalid.
  for (const std::uint16_t number : planned.target_ports)
    if (service.ports.size() < model::kServicePortsMax) add(number);
}

Container closed_workload(const std::string& key, const Result<std::string>& service_name) {
  Container container;
  container.name = "pod " + key;
  container.firewall = {.closed = true, .scheduled = true};
  container.service.id = name_of(key) + "." + namespace_of(key);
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

// The pods that each Service selects.
std::map<std::string, std::vector<PlannedPod*>> select_pods(const Cluster& cluster,
                                                            std::vector<PlannedPod>& pods) {
  using Label = std::tuple<std::string, std::string_view, std::string_view>;  // with the namespace
  std::map<Label, std::vector<PlannedPod*>> by_label;
  for (PlannedPod& planned : pods)
    for (const auto& [key, value] : planned.pod.labels)
      by_label[{namespace_of(planned.key), key, value}].push_back(&planned);
  std::map<std::string, std::vector<PlannedPod*>> selections;
  for (const auto& [key, service] : cluster.services) {
    const std::vector<PlannedPod*>* fewest = nullptr;
    for (const auto& [label, value] : service.selector) {
      const auto& having = by_label[{namespace_of(key), label, value}];
      if (fewest == nullptr || having.size() < fewest->size()) fewest = &having;
    }
    if (fewest == nullptr) continue;
    for (PlannedPod* planned : *fewest) {
      const MapOf<std::string>& labels = planned->pod.labels;
      if (!std::includes(labels.begin(), labels.end(), service.selector.begin(), service.selector.end()))
        continue;
      selections[key].push_back(planned);
      for (const ServicePort& port : service.ports)
        if (port.target.number != 0) planned->target_ports.insert(port.target.number);
    }
  }
  return selections;
}

// Selects backends as kube-proxy does. Empty if kube-proxy should keep the port, because no pod is protected
// or only unprotected ones are ready.
std::optional<proxy::Frontend> service_frontend(const Service& service, const ServicePort& port,
                                                const std::vector<PlannedPod*>& selected,
                                                const std::string& node) {
  proxy::Frontend frontend{.sticky = service.sticky, .routed = service.routed};
  std::vector<proxy::Backend> terminating;
  bool has_protected = false;
  bool has_unprotected = false;
  for (const PlannedPod* planned : selected) {
    const Pod& pod = planned->pod;
    const std::uint16_t target = target_port(pod, port.target);
    if (target == 0) continue;
    // A routed call needs a backend only for its service and port.
    const bool serves = service.routed || ((pod.ready || service.includes_unready) && !pod.ip.empty() &&
                                           (!service.node_local || pod.node == node));
    has_protected |= planned->protects(target);
    has_unprotected |= !planned->protects(target) && serves && !pod.deleting;
    const auto backend = planned->protects(target) ? planned->backend(target) : std::nullopt;
    if (backend) frontend.service = backend->service;
    if (backend && serves) (pod.deleting ? terminating : frontend.backends).push_back(*backend);
  }
  if (!has_protected || (frontend.backends.empty() && has_unprotected)) return std::nullopt;
  if (frontend.backends.empty()) frontend.backends = std::move(terminating);
  return frontend.service.empty() ? std::nullopt : std::optional(std::move(frontend));
}

// For headless Services, and applications that advertise their own address.
void add_pod_frontends(const PlannedPod& planned, proxy::FrontendTable& table) {
  const Container& container = planned.container;
  if (planned.pod.ip.empty() || !planned.is_meshed() || !container.failure.empty()) return;
  const auto add = [&](std::uint16_t port, std::string_view name, const ListOf<std::uint32_t>& open_ports) {
    const std::string address = fmt::format("{}:{}", planned.pod.ip, port);
    const model::ServiceDefinition& service = container.service;
    // The address of a pod that is being deleted may belong to another one already.
    if (!planned.pod.deleting || !table.by_address.contains(address))
      table.by_address[address] = {
          .name = container.name,
          .service = service.name,
          .backends = {{service.name, service.id, planned.pod.node, std::string(name)}},
          .open_ports = open_ports};
  };
  for (const model::ServicePort& port : container.service.ports)
    if (planned.protects(port.port)) add(port.port, port.name, {});
  add(0, proxy::kAnyPort, container.firewall.open_ports);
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
  const auto selections = select_pods(cluster, pods);
  Plan plan{.namespaces = cluster.namespaces};
  for (PlannedPod& planned : pods) {
    const Pod& pod = planned.pod;
    if (pod.opted_out && pod.node == node)
      plan.opted_out[planned.key] = {.uid = pod.uid, .account = pod.account};
    if (pod.opted_out) continue;
    if (const Status defined = define_workload(planned, identities); !defined.ok())
      planned.container.failure = defined.error().message;
    add_pod_frontends(planned, plan.frontends);
    if (pod.node == node)
      plan.pods[planned.key] = {pod.uid, planned.container, readiness_check(pod),
                                !pod.ip.empty() && !pod.deleting, pod.account};
  }
  for (const auto& [key, selected] : selections) {
    const Service& service = cluster.services.at(key);
    for (const ServicePort& port : service.ports) {
      auto frontend = service.ip.empty() ? std::nullopt : service_frontend(service, port, selected, node);
      if (!frontend) continue;
      frontend->name = "Service " + key;
      plan.frontends.by_address[fmt::format("{}:{}", service.ip, port.number)] = std::move(*frontend);
    }
  }
  return plan;
}

Status validate_plan(const Plan& plan, const cli::PodIdentities& identities) {
  for (const auto& [key, pod] : plan.pods)
    if (!is_valid_pod(key, pod, identities))
      return error(Code::Invalid, "the plan for pod {:?} is invalid", key.substr(0, 320));
  // The helper ignores an address that does not parse, which an IPv4-mapped ClusterIP causes.
  for (const auto& [text, frontend] : plan.frontends.by_address)
    if (const auto address = net::Address::parse(text);
        (address.ok() && !address->ip.is_v4()) || frontend.service.empty())
      return error(Code::Invalid, "the plan for frontend {:?} is invalid", text.substr(0, 64));
  return {};
}

}  // namespace mesh::kubernetes
