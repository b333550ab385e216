#include "daemon/kubernetes/objects.h"

#include <algorithm>

#include "agent/containers/labels.h"
#include "net/address.h"

namespace mesh::kubernetes {

using agent::containers::json_at;
using agent::containers::text_at;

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
  const std::string protocol = text_at(port, {"protocol"});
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
    const JsonValue& port = json_at(handler, {kind, "port"});
    std::uint16_t number = port_number(port);
    for (const JsonValue& declared : json_at(container, {"ports"}).items())
      if (port.is_string() && text_at(declared, {"name"}) == port.string())
        number = port_number(json_at(declared, {"containerPort"}));
    if (number != 0 && std::ranges::count(pod.probe_ports, number) == 0) pod.probe_ports.push_back(number);
  }
}

void add_container(const JsonValue& container, Pod& pod) {
  for (const JsonValue& port : json_at(container, {"ports"}).items())
    if (const std::uint16_t number = port_number(json_at(port, {"containerPort"}));
        number != 0 && is_tcp(port))
      pod.ports.push_back({text_at(port, {"name"}), number});
  for (const std::string_view probe : {"startupProbe", "livenessProbe", "readinessProbe"})
    add_probe_ports(container, json_at(container, {probe}), pod);
  for (const std::string_view hook : {"postStart", "preStop"})
    add_probe_ports(container, json_at(container, {"lifecycle", hook}), pod);
}

}  // namespace

std::string key_of(const JsonValue& object) {
  const std::string ns = text_at(object, {"metadata", "namespace"});
  return (ns.empty() ? "" : ns + "/") + text_at(object, {"metadata", "name"});
}

bool has_opted_in(const JsonValue& namespace_object) {
  return text_at(namespace_object, {"metadata", "labels", kEnabledKey}) == "true";
}

bool is_deleting(const JsonValue& object) {
  return json_at(object, {"metadata", "deletionTimestamp"}).is_string();
}

Pod pod_of(const JsonValue& object) {
  const JsonValue& annotations = json_at(object, {"metadata", "annotations"});
  const JsonValue& spec = json_at(object, {"spec"});
  Pod pod;
  pod.uid = text_at(object, {"metadata", "uid"});
  pod.node = text_at(spec, {"nodeName"});
  pod.account = text_at(spec, {"serviceAccountName"});
  pod.labels = strings_with_prefix(json_at(object, {"metadata", "labels"}), "");
  pod.settings = strings_with_prefix(annotations, "mesh.");
  for (const JsonValue& address : json_at(object, {"status", "podIPs"}).items())
    if (is_routable_ipv4(text_at(address, {"ip"}))) pod.ip = text_at(address, {"ip"});
  for (const std::string_view list : {"containers", "initContainers"})
    for (const JsonValue& container : json_at(spec, {list}).items()) add_container(container, pod);
  for (const JsonValue& condition : json_at(object, {"status", "conditions"}).items())
    if (text_at(condition, {"type"}) == "Ready") pod.ready = text_at(condition, {"status"}) == "True";
  pod.deleting = is_deleting(object);
  pod.host_network = json_at(spec, {"hostNetwork"}).boolean().value_or(false);
  pod.opted_out = text_at(annotations, {kEnabledKey}) == "false" ||
                  annotations.find("kubernetes.io/config.mirror") != nullptr;
  return pod;
}

Service service_of(const JsonValue& object) {
  const JsonValue& spec = json_at(object, {"spec"});
  Service service;
  for (const JsonValue& address : json_at(spec, {"clusterIPs"}).items())
    if (std::string text(address.string().value_or("")); is_routable_ipv4(text)) service.ip = std::move(text);
  service.selector = strings_with_prefix(json_at(spec, {"selector"}), "");
  for (const JsonValue& port : json_at(spec, {"ports"}).items()) {
    const std::uint16_t number = port_number(json_at(port, {"port"}));
    PodPort target{text_at(port, {"targetPort"}), port_number(json_at(port, {"targetPort"}))};
    if (target.name.empty() && target.number == 0) target.number = number;
    if (number != 0 && is_tcp(port)) service.ports.push_back({number, std::move(target)});
  }
  service.sticky = text_at(spec, {"sessionAffinity"}) == "ClientIP";
  service.node_local = text_at(spec, {"internalTrafficPolicy"}) == "Local";
  service.includes_unready = json_at(spec, {"publishNotReadyAddresses"}).boolean().value_or(false);
  service.routed = text_at(object, {"metadata", "annotations", "mesh.routing"}) == "true";
  return service;
}

}  // namespace mesh::kubernetes
