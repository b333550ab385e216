// The UDP ports of a service. The catalog holds each as a tagged address, which released servers, agents and
// peers preserve and never take for a TCP port, so UDP needs no command level. Pure; any thread.
#pragma once

#include "model/service/service.h"

namespace mesh::model {

class Faults;

// Followed by the mesh port.
inline constexpr std::string_view kUdpPortTag = "meshd_udp_";

[[nodiscard]] inline bool is_udp_tag(std::string_view tag) { return tag.starts_with(kUdpPortTag); }

// Sorted by mesh port, with both numbers set. Malformed tags are skipped.
[[nodiscard]] std::vector<UdpPort> udp_ports_of(const ServiceInstance& instance);
[[nodiscard]] bool has_udp_ports(const ServiceInstance& instance);

// "udp/514", which names the port in the proxy, between agents and in messages.
[[nodiscard]] std::string udp_port_name(std::uint16_t mesh_port);

void udp_port_faults(const ServiceDefinition& definition, Faults& faults);
// REQUIRES no faults.
void add_udp_tags(const ServiceDefinition& definition, ServiceInstance& instance);

}  // namespace mesh::model
