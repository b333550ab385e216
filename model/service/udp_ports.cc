#include "model/service/udp_ports.h"

#include <algorithm>
#include <set>

#include "base/text/integer.h"
#include "model/faults.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(UdpPort, MESH_UDP_PORT_FIELDS)

namespace {

std::uint16_t udp_mesh_port(const UdpPort& port) { return port.mesh_port != 0 ? port.mesh_port : port.port; }

}  // namespace

std::vector<UdpPort> udp_ports_of(const ServiceInstance& instance) {
  std::vector<UdpPort> ports;
  for (const auto& [tag, at] : instance.tagged_addresses) {
    if (!is_udp_tag(tag) || at.port == 0 || ports.size() == kServicePortsMax) continue;
    const std::string_view number = std::string_view(tag).substr(kUdpPortTag.size());
    const auto mesh_port = parse_integer<std::uint16_t>(number);
    if (mesh_port && !number.starts_with('0')) ports.push_back({.port = at.port, .mesh_port = *mesh_port});
  }
  std::ranges::sort(ports, {}, &UdpPort::mesh_port);
  return ports;
}

bool has_udp_ports(const ServiceInstance& instance) { return !udp_ports_of(instance).empty(); }

std::string udp_port_name(std::uint16_t mesh_port) { return "udp/" + std::to_string(mesh_port); }

void udp_port_faults(const ServiceDefinition& definition, Faults& faults) {
  faults.at_most("udp_ports", definition.udp_ports.size(), kServicePortsMax);
  if (!definition.udp_ports.empty() && definition.tls != ServiceTls{})
    faults.add(
        "udp_ports cannot be combined with tls, because datagrams would reach the application "
        "unencrypted; declare them in a separate service");
  std::set<std::uint16_t> seen;
  for (std::size_t i = 0; i < definition.udp_ports.size() && i < kServicePortsMax; ++i) {
    const UdpPort& port = definition.udp_ports[i];
    if (port.port == 0)
      faults.add("udp_ports[{}].port is missing", i);
    else if (!seen.insert(udp_mesh_port(port)).second)
      faults.add("udp_ports[{}].mesh_port {} is used twice", i, udp_mesh_port(port));
  }
}

void add_udp_tags(const ServiceDefinition& definition, ServiceInstance& instance) {
  for (const UdpPort& port : definition.udp_ports)
    instance.tagged_addresses[fmt::format("{}{}", kUdpPortTag, udp_mesh_port(port))] = {
        .address = instance.address, .port = port.port};
}

}  // namespace mesh::model
