#include "daemon/kubernetes/objects.h"

#include <algorithm>

#include "base/text/json.h"
#include "net/address.h"

namespace mesh::kubernetes {

MESH_MESSAGE_TABLE(PodPort, MESH_POD_PORT_FIELDS)
MESH_MESSAGE_TABLE(Pod, MESH_POD_FIELDS)
MESH_MESSAGE_TABLE(ServicePort, MESH_CLUSTER_PORT_FIELDS)
MESH_MESSAGE_TABLE(Service, MESH_CLUSTER_SERVICE_FIELDS)
MESH_MESSAGE_TABLE(Cluster, MESH_KUBERNETES_CLUSTER_FIELDS)

namespace {

std::uint16_t port_number(const JsonValue& value) {
  const std::int64_t number = value.integer().value_or(0);
  return number > 0 && number <= UINT16_MAX ? static_cast<std::uint16_t>(number) : 0;
}

bool is_tcp(const JsonValue& port) {
  const std::string protocol = port.string_at("protocol");
  return protocol.empty() || protocol == "TCP";
}

bool is_routable_ipv4(const std::string& text) {
  const auto ip = net::IpAddress::parse(text);
  return ip.ok() && ip->is_v4() && !ip->is_loopback() && !ip->is_any();
}

MapOf<std::string> strings_with_prefix(const JsonValue& object, std::string_view prefix) {
  MapOf<std::string> strings;
  for (const auto& [key, value] : object.members())
    if (key.starts_with(prefix)) strings[key] = value.string().value_or("");
  return strings;
}

// The kubelet resolves a port's name within the container.
void add_probe_ports(const JsonValue& container, const JsonValue& handler, Pod& pod) {
  for (const std::string_view kind : {"httpGet", "tcpSocket", "grpc"}) {
    const JsonValue& port = handler.at({kind, "port"});
    std::uint16_t number = port_number(port);
    for (const JsonValue& declared : container.at("ports").items())
      if (port.is_string() && declared.string_at("name") == port.string())
        number = port_number(declared.at("containerPort"));
    if (number != 0 && std::ranges::count(pod.probe_ports, number) == 0) pod.probe_ports.push_back(number);
  }
}

void add_container(const JsonValue& container, Pod& pod) {
  for (const JsonValue& port : container.at("ports").items())
    if (const std::uint16_t number = port_number(port.at("containerPort")); number != 0 && is_tcp(port))
      pod.ports.push_back({port.string_at("name"), number});
  for (const std::string_view probe : {"startupProbe", "livenessProbe", "readinessProbe"})
    add_probe_ports(container, container.at(probe), pod);
  for (const std::string_view hook : {"postStart", "preStop"})
    add_probe_ports(container, container.at({"lifecycle", hook}), pod);
}

}  // namespace

std::string key_of(const JsonValue& object) {
  const std::string ns = object.string_at({"metadata", "namespace"});
  return (ns.empty() ? "" : ns + "/") + object.string_at({"metadata", "name"});
}

bool has_opted_in(const JsonValue& namespace_object) {
  return namespace_object.string_at({"metadata", "labels", kEnabledKey}) == "true";
}

bool is_deleting(const JsonValue& object) { return object.at({"metadata", "deletionTimestamp"}).is_string(); }

Pod pod_of(const JsonValue& object) {
  const JsonValue& annotations = object.at({"metadata", "annotations"});
  const JsonValue& spec = object.at("spec");
  Pod pod;
  pod.uid = object.string_at({"metadata", "uid"});
  pod.node = spec.string_at("nodeName");
  pod.account = spec.string_at("serviceAccountName");
  pod.labels = strings_with_prefix(object.at({"metadata", "labels"}), "");
  pod.settings = strings_with_prefix(annotations, "mesh.");
  for (const JsonValue& address : object.at({"status", "podIPs"}).items())
    if (is_routable_ipv4(address.string_at("ip"))) pod.ip = address.string_at("ip");
  for (const std::string_view list : {"containers", "initContainers"})
    for (const JsonValue& container : spec.at(list).items()) add_container(container, pod);
  for (const JsonValue& condition : object.at({"status", "conditions"}).items())
    if (condition.string_at("type") == "Ready") pod.ready = condition.string_at("status") == "True";
  pod.deleting = is_deleting(object);
  pod.host_network = spec.at("hostNetwork").boolean().value_or(false);
  pod.opted_out = annotations.string_at(kEnabledKey) == "false" ||
                  annotations.find("kubernetes.io/config.mirror") != nullptr;
  return pod;
}

Service service_of(const JsonValue& object) {
  const JsonValue& spec = object.at("spec");
  Service service;
  for (const JsonValue& address : spec.at("clusterIPs").items())
    if (std::string text(address.string().value_or("")); is_routable_ipv4(text)) service.ip = std::move(text);
  service.selector = strings_with_prefix(spec.at("selector"), "");
  for (const JsonValue& port : spec.at("ports").items()) {
    const std::uint16_t number = port_number(port.at("port"));
    PodPort target{port.string_at("targetPort"), port_number(port.at("targetPort"))};
    if (target.name.empty() && target.number == 0) target.number = number;
    if (number != 0 && is_tcp(port)) service.ports.push_back({number, std::move(target)});
  }
  service.sticky = spec.string_at("sessionAffinity") == "ClientIP";
  service.node_local = spec.string_at("internalTrafficPolicy") == "Local";
  service.includes_unready = spec.at("publishNotReadyAddresses").boolean().value_or(false);
  service.routed = object.string_at({"metadata", "annotations", "mesh.routing"}) == "true";
  return service;
}

}  // namespace mesh::kubernetes
