// What the mesh needs to know of Kubernetes objects. Pure; any thread.
#pragma once

#include <string>

#include "base/schema/message.h"
#include "base/text/json.h"

namespace mesh::kubernetes {

// As a label, it opts a namespace in. As an annotation with the value "false", it opts a pod out.
inline constexpr std::string_view kEnabledKey = "mesh.enabled";

#define MESH_POD_PORT_FIELDS(F) F(1, std::string, name, "Name", "") F(2, std::uint16_t, number, "Number", "")
struct PodPort {
  MESH_MESSAGE(PodPort, MESH_POD_PORT_FIELDS)
};

#define MESH_POD_FIELDS(F)                                                                \
  F(1, std::string, uid, "UID", "")                                                       \
  F(2, std::string, node, "Node", "")                                                     \
  F(3, std::string, account, "Account", "")                                               \
  F(4, MapOf<std::string>, labels, "Labels", "")                                          \
  F(5, MapOf<std::string>, settings, "Settings", "the annotations that start with mesh.") \
  F(6, std::string, ip, "IP", "IPv4; empty until it has one")                             \
  F(7, ListOf<PodPort>, ports, "Ports", "TCP")                                            \
  F(8, ListOf<std::uint32_t>, probe_ports, "ProbePorts", "of probes and lifecycle hooks") \
  F(9, bool, ready, "Ready", "")                                                          \
  F(10, bool, deleting, "Deleting", "")                                                   \
  F(11, bool, host_network, "HostNetwork", "")                                            \
  F(12, bool, opted_out, "OptedOut", "by its annotation, or because it is a static pod")
struct Pod {
  MESH_MESSAGE(Pod, MESH_POD_FIELDS)
};

#define MESH_CLUSTER_PORT_FIELDS(F)         \
  F(1, std::uint16_t, number, "Number", "") \
  F(2, PodPort, target, "Target", "has either a name or a number")
struct ServicePort {
  MESH_MESSAGE(ServicePort, MESH_CLUSTER_PORT_FIELDS)
};

#define MESH_CLUSTER_SERVICE_FIELDS(F)                                        \
  F(1, std::string, ip, "IP", "the IPv4 ClusterIP; empty if it is headless")  \
  F(2, MapOf<std::string>, selector, "Selector", "")                          \
  F(3, ListOf<ServicePort>, ports, "Ports", "TCP")                            \
  F(4, bool, sticky, "Sticky", "sessionAffinity: ClientIP")                   \
  F(5, bool, node_local, "NodeLocal", "internalTrafficPolicy: Local")         \
  F(6, bool, includes_unready, "IncludesUnready", "publishNotReadyAddresses") \
  F(7, bool, routed, "Routed", "the annotation mesh.routing")
struct Service {
  MESH_MESSAGE(Service, MESH_CLUSTER_SERVICE_FIELDS)
};

// Holds only the namespaces that have opted in, and their objects by NAMESPACE/NAME.
#define MESH_KUBERNETES_CLUSTER_FIELDS(F)                               \
  F(1, MapOf<std::string>, namespaces, "Namespaces", "the UID by name") \
  F(2, MapOf<Pod>, pods, "Pods", "")                                    \
  F(3, MapOf<Service>, services, "Services", "")
struct Cluster {
  MESH_MESSAGE(Cluster, MESH_KUBERNETES_CLUSTER_FIELDS)
};

// NAMESPACE/NAME, or NAME for a namespace.
[[nodiscard]] std::string key_of(const JsonValue& object);
[[nodiscard]] inline std::string namespace_of(const std::string& key) { return key.substr(0, key.find('/')); }
[[nodiscard]] inline std::string name_of(const std::string& key) { return key.substr(key.find('/') + 1); }

// These ignore whatever has an unexpected type.
[[nodiscard]] bool has_opted_in(const JsonValue& namespace_object);
[[nodiscard]] bool is_deleting(const JsonValue& object);
[[nodiscard]] Pod pod_of(const JsonValue& object);
[[nodiscard]] Service service_of(const JsonValue& object);

}  // namespace mesh::kubernetes
